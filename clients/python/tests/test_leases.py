"""Jobs that leave their lease by a postponement, a drop or a crash, and what becomes of their neighbours."""

import asyncio
import math
import os
import time
from contextlib import suppress
from contextvars import ContextVar
from typing import Any
from unittest.mock import patch

from gate import Gate
from support import Case
from support_aio import work_in_background

from compasso import Client, Job, JobError, aio

HOUR_MS = 3_600_000


class Postponing(Case):
    def test_a_postponed_job_uses_no_attempt_however_its_handler_ends(self) -> None:
        numbers = self.fill("return", "raise", "step", attempts=1)
        other = self.queue("other")

        def handle(job: Job) -> None:
            job.send_to(other, 1)
            with suppress(BaseException):
                job.postpone(HOUR_MS)
            if job.payload == "raise":
                raise JobError("no", final=True)
            if job.payload == "step":
                job.step("a", other, 1)

        self.client.work(self.name, handle)
        self.until(lambda: [(job["state"], job["attempt"]) for job in map(self.job, numbers)] == [("delayed", 0)] * 3)
        self.assertEqual([self.payloads(other.name), self.log.count("has failed")], [[], 0])

    def test_a_task_postpones_its_job_beside_a_wait(self) -> None:
        [n] = self.fill(None, attempts=1)

        async def call_api(job: aio.Job) -> None:
            await asyncio.sleep(0.1)
            job.postpone(HOUR_MS)

        work_in_background(self, lambda job: asyncio.gather(job.wait_for("a"), call_api(job), return_exceptions=True))
        self.until(lambda: self.job(n)["state"] == "delayed")
        self.assertNotIn("parked", self.job(n))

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

    @patch("compasso._job.UPGRADE_PAUSE_SECONDS", 0.05)
    def test_on_an_older_cluster_a_job_neither_dies_nor_passes_its_wait(self) -> None:
        errors: dict[int, list[str]] = {}

        def handle(job: Job) -> None:
            with suppress(BaseException):
                job.wait_for("approval") if job.payload else job.postpone(1)

        def note(error: BaseException, job: Job) -> None:
            errors.setdefault(job.n, []).append(str(error))

        with Client(os.environ["HELD_BROKER"]) as client:
            queue = client.queue(self.name)
            queue.set(attempts=1)
            numbers = [queue.add(waits).n for waits in (True, False)]
            worker = queue.work(handle, park=True, concurrency=2, on_error=note)
            self.until(lambda: all(len(errors.get(n, [])) > 1 for n in numbers))
            worker.stop()
            self.assertEqual(queue.counts()["waiting"], 2)
        for n in numbers:
            self.assertIn("needs level 17", errors[n][0])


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
    def check_resuming(self, park: bool) -> None:
        numbers = self.fill(*range(5), attempts=2, lease_ms=1000, backoff_ms=0)
        idle = self.queue("idle")
        self.client.call("queue.take", {"queue": self.name, "max": 5})
        self.until(lambda: self.job(numbers[-1])["state"] == "waiting")
        [new] = self.fill("new", lease_ms=HOUR_MS)
        self.client.work(
            self.name, lambda job: job.n == new or job.step("a", idle, job.attempt), concurrency=6, park=park
        )
        self.result(new)
        self.until(lambda: self.payloads(idle.name) == [2] * 5)

    def test_all_parents_resume_and_new_jobs_begin(self) -> None:
        self.check_resuming(False)

    def test_so_do_parents_that_park(self) -> None:
        self.check_resuming(True)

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

    def test_a_step_inherits_the_priority_unless_it_has_one(self) -> None:
        queue = self.queue()
        steps = self.queue("steps")
        steps.work(lambda job: job.priority)
        queue.work(lambda job: [job.step(str(given), steps, 1, priority=given) for given in (None, 0, 2)])
        self.assertEqual(self.result(queue.add(1, priority=7).n), [7, 0, 2])
