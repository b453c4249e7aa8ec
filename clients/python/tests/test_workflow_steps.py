"""The steps of workflows and their order, with threads and with asyncio."""

import asyncio
import threading
from typing import Any
from unittest.mock import patch

import test_workflow_handle as handle
from gate import Gate
from support import LIMIT_MS
from test_workflow_handle import Context, fail

from compasso import CallError, JobError, WorkflowContext, aio


class Steps(handle.Scene):
    def bank(self) -> Any:
        return self.steps("-bank", lambda what: fail(JobError("declined", final=True)) if what == "charge" else what)

    def test_a_step_inherits_the_priority_unless_it_has_one(self) -> None:
        async def handler(job: Context) -> Any:
            return [await job.step(str(given), steps, 1, priority=given) for given in (None, 0, 2)]

        flows, steps = self.flows(), self.queue("-steps")
        steps.work(lambda job: job.priority)
        self.work(flows, handler)
        self.assertEqual(flows.start("a", 1, priority=7).result(deadline_ms=LIMIT_MS), [7, 0, 2])

    def test_an_undo_does_not_wait_behind_the_dead_step_of_its_own_workflow(self) -> None:
        async def handler(job: Context) -> Any:
            try:
                await job.step("charge", bank, "charge", key="account 17")
            except CallError:
                return await job.step("undo", bank, "undo", key="account 17")

        bank = self.bank()
        self.assertEqual(self.outcome(handler), "undo")

    def test_a_workflow_that_is_done_leaves_no_dead_step(self) -> None:
        async def handler(job: Context) -> Any:
            try:
                await job.step("charge", bank, "charge")
            except CallError as error:
                return error.code

        bank = self.bank()
        self.assertEqual([self.outcome(handler), bank.counts()["dead"]], ["job_dead", 0])

    def test_a_finished_step_keeps_its_result_when_its_queue_is_deleted(self) -> None:
        async def handler(job: Context) -> Any:
            return [await job.step("only", steps, 1), await job.wait_for("go")]

        flows, steps = self.flows(), self.queue("-steps")
        worker = steps.work(lambda _: "first")
        self.work(flows, handler)
        flows.start("a", None)
        self.until(lambda: [wait.get("name") for wait in self.status(flows).get("waits_for", [])] == ["go"])
        worker.stop()
        self.client.call("queue.delete", {"queue": steps.name})
        steps.set(from_="last")
        flows.signal("a", "go", "on")
        self.assertEqual([self.finish(flows), self.payloads(steps.name)], [["first", "on"], [1]])

    def test_the_workflows_of_a_serial_queue_keep_their_order(self) -> None:
        async def handler(job: Context) -> None:
            await job.all(job.sleep("a", 50 * (job.payload % 2)), job.step("b", steps, job.payload))
            await job.run("note", self.effect(job.payload))

        flows, steps = self.flows(serial=True), self.steps("-steps", lambda _: None)
        for index in range(4):
            flows.start(str(index), index)
        self.work(flows, handler, concurrency=2)
        self.finish(flows, "3")
        self.assertEqual([self.effects, self.payloads(steps.name)], [[0, 1, 2, 3]] * 2)

    def test_the_earlier_of_two_early_signals_wins(self) -> None:
        async def handler(job: Context) -> Any:
            return await job.race(job.wait_for("x"), job.wait_for("y"))

        flows = self.flows()
        flows.start("a", None)
        for name in "yx":
            flows.signal("a", name, name)
        self.work(flows, handler)
        self.assertEqual(self.finish(flows), "y")


class Threads(handle.InThreads, Steps):
    @patch("compasso._lease.lease.UNWINDING_SECONDS", 0.1)
    def test_a_handler_that_hangs_after_its_parking_holds_no_slot(self) -> None:
        def handler(job: WorkflowContext[None]) -> Any:
            try:
                return job.wait_for("approval")
            except BaseException:
                may_end.wait()

        self.addCleanup((may_end := threading.Event()).set)
        flows = self.flows()
        flows.work(handler)
        flows.start("a", None)
        self.until_parked(flows)
        flows.signal("a", "approval", "ana")
        self.assertEqual([self.finish(flows), self.log.count("no longer waits")], ["ana", 1])


class Tasks(Steps):
    work: Any = handle.InTasks.work

    def test_many_steps_take_few_requests(self) -> None:
        async def handler(job: Context) -> Any:
            return await asyncio.gather(*(job.step(str(index), steps, index) for index in range(2000)))

        async def main() -> Any:
            async with aio.Client(gate.url) as client:
                client.workflow(flows.name).work(handler)
                return await asyncio.to_thread(self.finish, flows)

        self.addCleanup((gate := Gate()).end)
        flows, steps = self.flows(), self.queue("-steps")
        steps.work(lambda job: job.payload, batch=100)
        flows.start("a", None)
        self.assertEqual(asyncio.run(main()), [*range(2000)])
        self.assertLess(len(gate.requests), 500)

    def test_steps_under_a_semaphore_begin_in_their_turn(self) -> None:
        async def handler(job: Context) -> Any:
            slots = asyncio.Semaphore(3)

            async def limited(index: int) -> Any:
                async with slots:
                    return await job.step(str(index), steps, index)

            return await asyncio.gather(*map(limited, range(12)))

        flows, steps = self.flows(), self.queue("-steps")
        self.work(flows, handler)
        flows.start("a", None)
        self.until_parked(flows)
        self.assertEqual(self.payloads(steps.name), [0, 1, 2])
        steps.work(lambda job: job.payload)
        self.assertEqual([self.finish(flows), self.payloads(steps.name)], [[*range(12)]] * 2)


del Steps
