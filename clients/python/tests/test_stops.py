"""What only Python has of batches and stops: signals, `with` and cancellation."""

import asyncio
import signal
from typing import Any
from unittest.mock import patch

from gate import Gate
from support import LIMIT_MS, LIMIT_SECONDS, Case, worker_key
from support_aio import cancel, until

from compasso import Client, Job, aio


class Batches(Case):
    def test_the_steps_of_each_parent_are_finished_in_a_request_of_their_own(self) -> None:
        def check(is_serial: bool, expected: list[list[str]]) -> None:
            steps, parents = self.queue(f"steps{is_serial}", serial=is_serial), self.workflow(str(is_serial))
            parents.work(lambda job: job.step("only", steps, job.payload), concurrency=2)
            steps.add("plain")
            for name in "ab":
                parents.start(name, name)
                self.until(lambda: name in self.payloads(steps.name))  # noqa: B023
            last = steps.add("plain")
            self.addCleanup((gate := Gate()).end)
            with Client(gate.url) as client:
                client.work(steps.name, lambda job: job.payload, batch=4)
                last.result(deadline_ms=LIMIT_MS)
            self.assertEqual([[one["result"] for one in data["done"]] for data in gate.sent("queue.finish")], expected)

        check(False, [["plain", "plain"], ["a"], ["b"]])
        check(True, [["plain"], ["a"], ["b"], ["plain"]])

    @patch("compasso._lease.checker.CHECK_SECONDS", 0.1)
    def test_a_job_that_is_dropped_before_its_turn_does_not_run_and_disturbs_no_other(self) -> None:
        first, dropped, last = self.fill(1, 2, 3, lease_ms=3_600_000)
        ran: list[tuple[int, int, bool]] = []

        def handle(job: Job) -> None:
            if job.n == first:
                self.client.call("queue.drop", {"queue": self.name, "jobs": [dropped]})
                self.until(lambda: self.job(last)["state"] == "waiting")
            ran.append((job.payload, job.attempt, job.signal.is_set()))

        self.client.work(self.name, handle, batch=3)
        self.result(last)
        self.assertEqual(ran, [(1, 1, False), (3, 1, False)])


class Stops(Case):
    def test_a_signal_gives_back_a_workflow_after_its_finally(self) -> None:
        idle, n = self.queue("idle", limit=1), self.workflow().start("a", None).n
        idle.add("so that the workflow keeps its slot")
        child = self.program("""
            def handle(job):
                while signal.getsignal(signal.SIGTERM) == signal.SIG_DFL: time.sleep(0.01)
                print("begun", flush=True)
                try: job.step("a", client.queue(NAME + "idle"), 1)
                except Exception: print("refund")
                finally: print(client.call("queue.job", {"queue": NAME, "n": job.n})["state"])
            client.workflow(NAME).work(handle)
            client.wait()
        """)
        self.assertEqual(self.line(child), "begun")
        child.send_signal(signal.SIGTERM)
        self.assertEqual([self.output(child), self.job(n)["state"], self.job(n)["attempt"]], ["leased", "waiting", 0])

    @patch("compasso._base_client.PATIENCE_SECONDS", 0.1)
    def test_a_cancelled_block_waits_for_its_job_and_its_call(self) -> None:
        [n] = self.fill(None)
        begun: list[object] = []

        async def handle(given: object) -> Any:
            begun.append(given)
            await until(lambda: self.log.count("close() is waiting"))
            return {"ended": True}

        async def work(ready: asyncio.Event) -> None:
            async with aio.Client(key=worker_key("stopping")) as client:
                client.work(self.name, handle)
                await client.serve("stopping", handle).ready.wait()
                ready.set()
                await client.wait()

        async def main() -> Any:
            task = asyncio.create_task(work(ready := asyncio.Event()))
            await ready.wait()
            reply = asyncio.create_task(asyncio.to_thread(self.client.call, "stopping"))
            await until(lambda: len(begun) == 2)
            await cancel(task)
            return await reply

        self.assertEqual([asyncio.run(main())["ended"], self.job(n)["state"]], [True, "done"])

    def test_a_limit_that_cuts_a_call_is_logged(self) -> None:
        client = self.connect(key=worker_key("stopping"))

        def handle(_: object) -> None:
            client.serve("stopping", lambda _: {"by": "the next worker"}).ready.wait(LIMIT_SECONDS)
            serving.stop(0)
            serving.wait()

        serving = client.serve("stopping", handle)
        serving.ready.wait(LIMIT_SECONDS)
        self.assertEqual(self.client.call("stopping")["by"], "the next worker")
        serving.wait()
        self.assertEqual(self.log.count("running calls are given back"), 1)
