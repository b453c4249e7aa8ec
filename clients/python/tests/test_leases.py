"""Jobs that leave their lease by a postponement, a drop or a crash, and what becomes of their neighbours."""

import asyncio
import math
import threading
import time
from contextlib import suppress
from contextvars import ContextVar
from typing import Any
from unittest.mock import patch

from gate import Gate
from support import Case
from support_aio import work_in_background

from compasso import Client, Job, JobError, Postponed, aio

HOUR_MS = 3_600_000


class Postponing(Case):
    def test_a_postponed_job_uses_no_attempt_however_its_handler_ends(self) -> None:
        numbers = self.fill("return", "raise", attempts=1)
        other = self.queue("other")

        def handle(job: Job) -> None:
            job.send_to(other, 1)
            with suppress(BaseException):
                job.postpone(HOUR_MS)
            if job.payload == "raise":
                raise JobError("no", final=True)

        self.client.work(self.name, handle)
        self.until(lambda: [(job["state"], job["attempt"]) for job in map(self.job, numbers)] == [("delayed", 0)] * 2)
        self.assertEqual([self.payloads(other.name), self.log.count("has failed")], [[], 0])

    def test_a_task_postpones_its_job_although_gather_returns_the_exception(self) -> None:
        [n] = self.fill(None, attempts=1)

        async def call_api(job: aio.Job) -> None:
            job.postpone(HOUR_MS)

        work_in_background(self, lambda job: asyncio.gather(call_api(job), return_exceptions=True))
        self.until(lambda: self.job(n)["state"] == "delayed")
        self.assertEqual(self.job(n)["attempt"], 0)

    def test_a_job_of_a_unit_test_checks_the_delay_and_raises(self) -> None:
        job: Job = Job({"n": 1, "id": "a", "attempt": 1, "timestamp": 0, "channel": "q"}, 1, threading.Event())
        self.assertRaises(TypeError, job.postpone, "30")
        for ms in math.nan, 401 * 24 * HOUR_MS:
            self.assertRaises(ValueError, job.postpone, ms)
        with self.assertRaises(Postponed) as caught:
            job.postpone(0.5, whole_key=True)
        self.assertEqual([caught.exception.delay_ms, caught.exception.whole_key], [1, True])

    def test_a_whole_key_waits_also_in_other_batches(self) -> None:
        queue = self.queue(per_key=10)
        jobs = [queue.add(index, key="ana") for index in range(6)]
        begun: list[Any] = []

        def handle(job: Job) -> None:
            begun.append(job.payload)
            self.until(lambda: len(begun) > 1)
            if job.payload == 0:
                job.postpone(HOUR_MS, whole_key=True)
            self.until(lambda: self.job(jobs[0].n)["state"] == "delayed")

        queue.work(handle, batch=3, concurrency=2)
        self.result(jobs[3].n)
        self.result(queue.add(6, key="bia").n)
        self.assertEqual(sorted(begun), [0, 3, 6])

    def test_nothing_overtakes_it_in_a_serial_batch(self) -> None:
        numbers = self.fill(0, 1, 2, serial=True)
        begun: list[int] = []

        def handle(job: Job) -> None:
            begun.append(job.payload)
            if begun == [0, 1]:
                job.postpone(50)

        self.client.work(self.name, handle, batch=3)
        self.result(numbers[-1])
        self.assertEqual(begun, [0, 1, 1, 2])


class Drops(Case):
    def run_batch(self, dropped: int, is_serial: bool) -> list[int]:
        """The third of six jobs drops one. Returns those that have begun."""
        queue = self.queue(f"{dropped}{is_serial}", serial=is_serial)
        jobs = [queue.add(index) for index in range(6)]
        begun: list[int] = []

        def handle(job: Job) -> None:
            begun.append(job.payload)
            if job.payload == 2:
                self.assertEqual(queue.drop(jobs[dropped].n), {"leased": [jobs[dropped].n]})
                time.sleep(0.03)

        queue.work(handle, batch=6)
        self.until(lambda: queue.counts()["done"] == 5)
        return begun

    def test_a_dropped_job_of_a_batch_does_not_begin(self) -> None:
        for is_serial in (False, True):
            self.assertEqual(self.run_batch(3, is_serial), [0, 1, 2, 4, 5])

    def test_no_neighbour_of_a_job_that_is_dropped_too_late_runs_twice(self) -> None:
        self.assertEqual(self.run_batch(0, True), [*range(6)])
        with patch("compasso._lease.checker.TRUST_SECONDS", math.inf):
            self.assertEqual(self.run_batch(2, True), [*range(6)])

    def test_a_job_that_is_dropped_during_its_fetch_does_not_begin(self) -> None:
        large, small = self.fill(bytes(400_000), 1)
        begun: list[int] = []
        self.addCleanup((gate := Gate()).end)
        gate.unanswered.add("upload:read")
        with Client(gate.url) as client:
            client.work(self.name, lambda job: begun.append(job.n))
            self.until(lambda: gate.sent("upload:read"))
            time.sleep(0.2)
            self.client.queue(self.name).drop(large)
            gate.unanswered.clear()
            self.result(small)
        self.assertEqual(begun, [small])

    def test_short_jobs_share_their_checks(self) -> None:
        numbers = self.fill(*range(50))
        self.addCleanup((gate := Gate()).end)
        with Client(gate.url) as client:
            client.work(self.name, lambda _: None, batch=50)
            self.result(numbers[-1])
        self.assertLess(len(gate.sent("queue.extend")), 10)


@patch("compasso._taker.SUSPECT_WAIT_SECONDS", 3600)
class Crashes(Case):
    def test_all_workflows_resume_and_new_ones_begin(self) -> None:
        flows, idle = self.workflow(attempts=2, lease_ms=1000, backoff_ms=0), self.queue("idle")
        numbers = [flows.start(id, None).n for id in "abcde"]
        self.client.call("queue.take", {"queue": self.name, "max": 5, "workflow": True, "waits": True})
        self.until(lambda: self.job(numbers[-1])["state"] == "waiting")
        flows.set(lease_ms=HOUR_MS)
        new = flows.start("new", None).n
        flows.work(lambda job: job.n == new or job.step("a", idle, job.attempt), concurrency=6)
        self.result(new)
        self.until(lambda: self.payloads(idle.name) == [2] * 5)

    def test_a_child_that_returns_from_the_handler_does_not_wait_for_a_lock_of_its_parent(self) -> None:
        self.fill(None)
        child = self.program("""
            import asyncio, compasso.aio
            async def main():
                async def handle(job):
                    [lease] = worker._taker.leases
                    holder = threading.Thread(target=lease._states.lock.acquire)
                    holder.start()
                    holder.join()
                    loop = asyncio.get_running_loop()
                    if os.fork():
                        os._exit(os.waitstatus_to_exitcode(os.wait()[1]))
                    asyncio._set_running_loop(loop)
                    loop.call_later(0.2, os._exit, 0)
                worker = compasso.aio.Client(key=os.environ["KEY"]).work(NAME, handle)
                await asyncio.Future()
            asyncio.run(main())
        """)
        self.output(child)


class Contents(Case):
    def test_the_context_variables_of_a_job_reach_its_hook_and_no_other_job(self) -> None:
        customer: ContextVar[str | None] = ContextVar("customer", default=None)
        numbers = self.fill(*"abc")
        told: list[str | None] = []

        def handle(job: Job) -> str | None:
            found = customer.get()
            customer.set(job.payload)
            return found

        self.client.work(self.name, handle, batch=2, on_done=lambda *_: told.append(customer.get()))
        self.assertEqual([self.result(n) for n in numbers], [None] * 3)
        self.until(lambda: told == [*"abc"])

    def test_get_gives_payload_key_and_meta(self) -> None:
        queue = self.queue()
        for payload in ({"order": b"1"}, None, bytes(400_000)):
            job = queue.get(queue.add(payload, key="ana", meta={"a": 1}).n)
            assert job is not None
            self.assertEqual([job["payload"], job["key"], job["meta"]], [payload, "ana", {"a": 1}])
