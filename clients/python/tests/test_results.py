"""Threads and tasks that wait for results share their polls, and each keeps its own outcome."""

import asyncio
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest.mock import patch

from gate import Gate
from support import LIMIT_SECONDS, Case
from support_aio import cancel, until

from compasso import CallError, aio


class Results(Case, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)
        self.gate = Gate()
        self.addCleanup(self.gate.end)
        self.reader = aio.Client(self.gate.url)
        self.addAsyncCleanup(self.reader.close, 0)

    def finish(self, **outcomes: Any) -> None:
        lease = self.client.call("queue.take", {"queue": self.name, "max": 1000})["lease"]
        self.client.call("queue.finish", {"queue": self.name, "lease": lease, **outcomes})

    async def test_each_reader_of_a_shared_poll_gets_its_own_outcome(self) -> None:
        done, dead, dropped = self.fill(1, 2, 3)
        self.finish(done=[{"n": done, "result": [b"a", 2**63]}], failed=[{"n": dead, "error": "no", "final": True}])
        self.client.call("queue.drop", {"queue": self.name, "jobs": [dropped]})

        reads = [self.reader.result(self.name, n) for n in (done, done, dead, dropped, 2**40, -1)]
        ends: list[Any] = await asyncio.gather(*reads, return_exceptions=True)
        self.assertEqual(ends[:2], 2 * [[b"a", 2**63]])
        self.assertIsNot(ends[0], ends[1])
        self.assertEqual([end.code for end in ends[2:]], ["job_dead", "job_dropped", "not_found", "bad_request"])
        self.assertEqual([data["n"] for data in self.gate.sent("queue.job")], [-1])

    # On a busy machine, the last look at the job may take longer than its usual limit.
    @patch("compasso._result.LAST_LOOK_SECONDS", LIMIT_SECONDS)
    async def test_a_deadline_or_a_cancellation_ends_only_its_own_wait(self) -> None:
        (n,) = self.fill(1)
        cancelled, *others = [asyncio.create_task(self.reader.result(self.name, n)) for _ in range(500)]
        with self.refused("timeout", "is still waiting"):
            await self.reader.result(self.name, n, deadline_ms=50)
        await cancel(cancelled)
        self.finish(done=[{"n": n, "result": 7}])
        self.assertEqual(await asyncio.gather(*others), 499 * [7])
        self.assertEqual(await self.reader.result(self.name, n, deadline_ms=0), 7)
        self.assertLess(len(self.gate.requests), 499)

    async def test_close_ends_the_waits(self) -> None:
        waiting = asyncio.create_task(self.reader.result(self.name, self.fill(1)[0]))
        await until(lambda: self.gate.sent("queue:results"))
        await self.reader.close()
        with self.assertRaises(CallError):
            await waiting

    def test_each_thread_gets_its_own_result(self) -> None:
        numbers = self.fill(*range(20))
        with ThreadPoolExecutor(20) as pool:
            results = pool.map(self.result, numbers)
            self.finish(done=[{"n": n, "result": n} for n in numbers])
            self.assertEqual(list(results), numbers)
