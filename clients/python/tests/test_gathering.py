"""The adds of one turn of an event loop share a request, and each keeps its meaning."""

import asyncio
import unittest
from collections.abc import Awaitable, Iterable
from typing import Any
from unittest.mock import patch

from gate import Gate
from support import Case
from support_aio import cancel, until

from compasso import aio
from compasso.aio import CallError, Data


async def outcomes(adds: Iterable[Awaitable[Any]]) -> list[Any]:
    """The number of each job, or the code of its error."""
    ends = await asyncio.gather(*adds, return_exceptions=True)
    return [end.code if isinstance(end, CallError) else getattr(end, "n", end) for end in ends]


class Gathering(Case, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)
        self.gate = Gate()
        self.addCleanup(self.gate.end)
        self.sender = aio.Client(self.gate.url)
        self.addAsyncCleanup(self.sender.close, 0)
        self.jobs: aio.Queue = self.sender.queue(self.name)
        await self.jobs.set()

    def sizes(self) -> list[int | None]:
        """The number of jobs in each `enqueue`; None for the form with one job."""
        return [len(data["jobs"]) if "jobs" in data else None for data in self.gate.sent("enqueue")]

    def begin(self, *payloads: Any) -> "list[asyncio.Task[Any]]":
        return [asyncio.create_task(self.jobs.add(payload)) for payload in payloads]

    async def test_a_lone_add_has_the_form_for_one_job_and_needs_no_other_request(self) -> None:
        await self.jobs.add(1, key="a")
        await self.jobs.add(2, dedupe="b")
        wanted: list[Data] = [{"key": "a", "payload": 1}, {"jobs": [{"dedupe": "b", "payload": 2}]}]
        self.assertEqual(self.gate.sent("enqueue"), [{"channel": self.name, **data} for data in wanted])
        self.assertEqual(self.gate.sent("queues"), [])

    async def test_the_adds_of_a_turn_share_a_request_for_each_queue_and_get_their_own_jobs(self) -> None:
        other = self.queue("other").name
        added = await asyncio.gather(
            self.jobs.add("a", priority=3),
            self.sender.queue(other).add("x"),
            self.sender.queue(self.name).add("b", dedupe="b"),
            self.jobs.add("again", dedupe="b"),
            self.sender.queue(other).add("y"),
        )
        self.assertCountEqual(self.sizes(), [3, 2])
        self.assertEqual([job.existed for job in added], [False, False, False, True, False])
        items = [
            item for name in (self.name, other) for item in self.client.call("history", {"channel": name})["items"]
        ]
        payloads = {item["n"]: item["payload"] for item in items}
        self.assertEqual([payloads[job.n] for job in added], ["a", "x", "b", "b", "y"])
        self.assertEqual([len(items), items[0]["priority"]], [4, 3])

    async def test_a_payload_is_copied_at_its_call_and_a_bad_one_fails_alone(self) -> None:
        shared = [0]

        async def add(value: int) -> Any:
            shared[0] = value
            return await self.jobs.add(shared)

        ends = await outcomes([add(1), self.jobs.add({1}), add(2)])
        self.assertEqual([ends[1], self.payloads(self.name), self.sizes()], ["bad_request", [[1], [2]], [2]])

    async def test_after_a_refusal_each_add_gets_its_own_answer(self) -> None:
        adds = self.begin(1, 2)
        with self.refused("bad_request", "priority"):
            await asyncio.gather(self.jobs.add(3, priority=256), *adds)
        await asyncio.gather(*adds)
        self.assertEqual(self.sizes(), [3, None, None, None])
        await self.jobs.set(limit=4)
        self.assertEqual((await outcomes(self.begin(4, 5, 6, 7, 8))).count("full"), 3)
        self.assertEqual(len(self.payloads(self.name)), 4)

    async def test_many_or_long_jobs_go_in_parts(self) -> None:
        self.assertEqual(len(set(await outcomes(self.begin(*range(1002))))), 1002)
        self.assertEqual(self.sizes(), [1000, 2])
        self.gate.requests.clear()
        ends = await outcomes(self.begin(*["x" * 120_000] * 3, "x" * 400_000, "x" * (17 << 20)))
        self.assertEqual([list(map(type, ends[:4])), ends[4]], [[int] * 4, "too_large"])
        self.assertEqual(self.sizes(), [2, None, None])
        self.gate.requests.clear()
        # As JSON, each of these characters takes six bytes.
        self.assertEqual(list(map(type, await outcomes(self.begin(*["\x01" * 30_000] * 4)))), [int] * 4)
        self.assertEqual(self.sizes(), [4, 2, 2])

    async def test_a_time_out_adds_no_job_twice(self) -> None:
        self.gate.unanswered.add("enqueue")
        with patch("compasso.aio._gathering.DEADLINE_MS", 1000):
            first, second = await asyncio.gather(*self.begin(1, 2), return_exceptions=True)
        self.assertIsNot(first, second)
        for error in (first, second):
            self.assertTrue(isinstance(error, CallError) and error.retriable, error)
        await until(lambda: self.payloads(self.name) == [1, 2])
        self.assertEqual(self.sizes(), [2])

    async def test_the_refusal_of_a_repeated_request_holds_for_all_its_copies(self) -> None:
        await self.jobs.set(limit=1)
        self.gate.held.add("enqueue")
        with patch("compasso._calls.REPEAT_SECONDS", 0.1):
            adds = self.begin(1, 2)
            await until(lambda: [one.service for one in self.gate.requests].count("enqueue") > 1)
        self.gate.held.clear()
        self.assertEqual([(await outcomes(adds)).count("full"), len(self.payloads(self.name))], [1, 1])

    async def test_a_job_with_a_key_has_a_request_of_its_own(self) -> None:
        await asyncio.gather(*(self.jobs.add(n, key="a") if n == 2 else self.jobs.add(n) for n in range(5)))
        self.assertEqual(self.sizes(), [2, None, 2])

    async def test_a_cancelled_add_does_not_cancel_the_others_and_is_not_sent_again(self) -> None:
        await self.jobs.set(limit=1)
        self.gate.held.add("enqueue")
        early, late, kept = self.begin("early", "late", "kept")
        await asyncio.sleep(0)
        await cancel(early)
        await until(self.sizes)
        await cancel(late)
        self.gate.held.clear()
        await kept
        self.assertEqual([self.sizes(), self.payloads(self.name)], [[2, None], ["kept"]])

    async def test_a_request_ends_when_all_its_adds_are_cancelled(self) -> None:
        self.gate.held.add("enqueue")
        with patch("compasso.aio._gathering.DEADLINE_MS", 3_600_000):
            adds = self.begin(1, 2)
            await until(self.sizes)
        await cancel(*adds)
        await until(lambda: not self.sender._brokers.calls)

    async def test_close_waits_for_the_adds_that_have_begun(self) -> None:
        adds = self.begin(1, 2, 3)
        await asyncio.sleep(0)
        await self.sender.close(None)
        self.assertEqual([list(map(type, await outcomes(adds))), self.payloads(self.name)], [[int] * 3, [1, 2, 3]])
        self.assertEqual(await outcomes(self.begin(4, 5)), ["closed"] * 2)

    async def test_close_does_not_wait_for_ever(self) -> None:
        self.gate.held.add("enqueue")
        with patch("compasso.aio._gathering.DEADLINE_MS", 3_600_000):
            adds = self.begin(1, 2)
            await until(self.sizes)
        await self.sender.close(0)
        self.assertEqual(await outcomes(adds), ["timeout"] * 2)
