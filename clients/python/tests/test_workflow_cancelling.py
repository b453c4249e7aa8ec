"""The cancellation of workflows and of the losers of races, with their clean-up."""

import asyncio
import threading
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any

import test_workflow_handle as handle
from support import LIMIT_MS, LIMIT_SECONDS
from support_aio import work_in_background
from test_workflow_handle import DAY, Context, fail

from compasso import Cancelled, Job, JobError, RunContext, RunError, Workflow, aio


class Rules(handle.Scene):
    async def undoing(self, job: Context, work: Callable[[], Awaitable[Any]], undo: str = "refund") -> Any:
        try:
            return await work()
        except Cancelled:
            await job.run(undo, self.effect(undo))
            raise

    async def dawdle(self) -> None:
        """Awaits something other than an operation, if the handler can."""

    def until_waits_for(self, flows: Workflow, name: str) -> None:
        self.until(lambda: name in [wait.get("name") for wait in self.status(flows).get("waits_for", ())])

    def begin(self, handler: handle.Handler, **options: Any) -> Workflow:
        flows = self.flows()
        self.work(flows, handler)
        flows.start("a", None, **options)
        return flows

    def assert_cancelled(self, flows: Workflow) -> None:
        with self.assertRaisesRegex(Cancelled, "cancelled: workflow 'a' of queue .* was cancelled"):
            self.finish(flows)
        self.assertEqual([self.status(flows)[name] for name in ("state", "cancelled")], ["dropped", True])

    def test_the_refund_never_comes_before_the_charge(self) -> None:
        may_land = threading.Event()

        def land() -> None:
            self.effects.append("stopping")
            may_land.wait(LIMIT_SECONDS)
            self.effects.append("charge")

        async def order(job: Context) -> Any:
            charge = partial(job.run, "charge", self.hanging("begun", land))
            reason = await job.race(self.undoing(job, charge), job.wait_for("cancel"))
            await job.run("mail", self.effect("mail"))
            await job.sleep("replay", 50)
            return reason

        flows = self.begin(order)
        self.until(lambda: self.effects)
        flows.signal("a", "cancel", "too dear")
        self.until(lambda: "stopping" in self.effects and self.status(flows).get("running"))
        may_land.set()
        self.assertEqual(self.finish(flows), "too dear")
        self.assertEqual((self.effects, self.log.lines), (["begun", "stopping", "charge", "refund", "mail"], []))

    def test_a_sleep_limits_a_tool_that_hangs(self) -> None:
        async def agent(job: Context) -> Any:
            await job.race(job.run("tool", self.hanging("tool")), job.sleep("time limit", DAY))
            return "gave up"

        flows = self.begin(agent)
        self.until(lambda: self.effects)
        flows.skip_wait("a", "time limit")
        self.assertEqual((self.finish(flows), self.effects), ("gave up", ["tool"]))

    def test_a_waiting_step_never_ships_nor_does_one_that_waits_for_room(self) -> None:
        shipping = self.queue("-shipping", limit=1)

        async def sale(job: Context) -> None:
            async def ship() -> None:
                await job.all(job.step("first", shipping, 1), job.step("second", shipping, 2))

            await job.race(self.undoing(job, ship), job.wait_for("cancel"))
            await job.sleep("replay", 50)

        flows = self.begin(sale)
        self.until(lambda: shipping.counts()["waiting"])
        flows.signal("a", "cancel")
        self.finish(flows)
        counts = shipping.counts()
        self.assertEqual((counts["waiting"], counts["dropped"], self.payloads(shipping.name)), (0, 1, [1]))
        self.assertEqual(self.effects, ["refund"])

    def test_a_leased_step_is_told_and_awaited(self) -> None:
        shipping = self.queue("-shipping")
        may_end = threading.Event()
        self.addCleanup(may_end.set)

        def ship(step: Job[None]) -> None:
            self.effects.append("begun")
            self.effects.append(step.signal.wait(LIMIT_SECONDS))
            may_end.wait()
            self.effects.append("stopped")
            raise OSError("it has been stopped")

        async def sale(job: Context) -> None:
            await self.undoing(job, partial(job.step, "ship", shipping, None))

        shipping.work(ship)
        flows = self.begin(sale)
        self.until(lambda: self.effects)
        flows.cancel("a")
        self.until(lambda: True in self.effects and "parked" in self.status(flows))
        may_end.set()
        self.assert_cancelled(flows)
        self.assertEqual(self.effects, ["begun", True, "stopped", "refund"])
        self.assertEqual((shipping.counts()["failed"], shipping.counts()["dropped"], self.log.lines), (0, 1, []))

    def test_a_child_cleans_up_before_its_parent(self) -> None:
        children = self.flows("-children")

        async def child(job: Context) -> None:
            await self.undoing(job, partial(job.wait_for, "never"), "cancel the hotel")

        async def parent(job: Context) -> None:
            await self.undoing(job, partial(job.step, "book", children, None))

        self.work(children, child)
        flows = self.begin(parent)
        self.until_parked(children)
        flows.cancel("a")
        self.assert_cancelled(flows)
        self.assertEqual(self.effects, ["cancel the hotel", "refund"])
        self.assertEqual([one.get("cancelled") for one in children.list(state="dropped")], [True])

    def test_a_parked_workflow_cleans_up_and_nothing_interrupts_that(self) -> None:
        async def handler(job: Context) -> None:
            try:
                await job.wait_for("approval")
            finally:
                await job.run("release", self.effect(await job.wait_for("receipt")))

        flows = self.begin(handler)
        self.until_parked(flows)
        flows.cancel("a")
        self.until_waits_for(flows, "receipt")
        flows.cancel("a")
        flows.signal("a", "receipt", "received")
        self.assert_cancelled(flows)
        self.assertEqual((self.effects, self.log.lines), (["received"], []))
        with self.refused("not_found"):
            flows.cancel("a")

    def test_a_slow_run_is_shown_and_notices_a_cancellation_from_which_the_handler_may_recover(self) -> None:
        async def handler(job: Context) -> Any:
            try:
                await job.run("render", self.hanging("begun"))
            except Cancelled as error:
                return [error.code, error.description]

        flows = self.begin(handler)
        self.until(lambda: self.status(flows).get("running"))
        self.assertEqual([(run["name"], run["attempt"]) for run in self.status(flows)["running"]], [("render", 1)])
        flows.cancel("a")
        self.assertEqual((self.finish(flows), self.effects), (["cancelled", "the workflow is cancelled"], ["begun"]))

    def test_a_cancellation_between_quick_runs_is_noticed(self) -> None:
        async def handler(job: Context) -> None:
            await job.run("cancel", lambda _: self.client.workflow(self.name).cancel("a"))
            await job.run("charge", self.effect("charge"))

        self.assert_cancelled(self.begin(handler))
        self.assertEqual(self.effects, [])

    def test_a_deadline_cancels_a_workflow_and_a_child(self) -> None:
        children = self.flows("-children")

        async def wait(job: Context) -> None:
            await self.undoing(job, partial(job.wait_for, "never"), job.payload or "refund")

        async def parent(job: Context) -> None:
            with self.refused("job_dropped"):
                await job.step("child", children, "child", deadline_ms=300)

        self.work(children, wait)
        children.start("a", None, deadline_ms=0)
        self.assert_cancelled(children)
        self.finish(self.begin(parent, deadline_ms=DAY))
        self.assertEqual(self.effects, ["refund", "child"])

    def test_a_shield_ends_its_work_and_only_then_raises(self) -> None:
        async def handler(job: Context) -> None:
            async def transfer() -> None:
                await job.run("debit", self.effect("debit"))
                await job.run("credit", self.effect(await job.wait_for("credit")))

            self.assertEqual(await job.shield(job.run("quote", lambda _: 7)), 7)
            await self.undoing(job, lambda: job.shield(transfer()))
            await job.run("mail", self.effect("mail"))

        flows = self.begin(handler)
        self.until_waits_for(flows, "credit")
        flows.cancel("a")
        flows.signal("a", "credit", "credit")
        self.assert_cancelled(flows)
        self.assertEqual(self.effects, ["debit", "credit", "refund"])

    def test_the_group_raises_the_error_of_a_failed_clean_up(self) -> None:
        async def handler(job: Context) -> Any:
            async def loser() -> None:
                try:
                    await job.wait_for("never")
                except Exception:
                    await job.run("refund", lambda _: fail(JobError("the bank is closed", final=True)))

            try:
                await job.race(loser(), job.sleep("patience", 50))
            except RunError as error:
                return error.description

        self.assertEqual(self.outcome(handler), "run 'refund' has failed: the bank is closed")

    def test_a_failure_in_all_cancels_the_branches_of_its_branches(self) -> None:
        async def handler(job: Context) -> Any:
            async def both() -> None:
                await job.all(*(self.undoing(job, partial(job.wait_for, part), part) for part in ("hotel", "flight")))

            charge = job.run("charge", lambda _: fail(JobError("declined", final=True)))
            await job.all(self.undoing(job, both, "trip"), charge)

        with self.refused("job_dead", "declined"):
            self.outcome(handler)
        self.assertEqual((sorted(self.effects[:2]), self.effects[2:]), (["flight", "hotel"], ["trip"]))

    def test_a_handler_that_awaits_what_is_recorded_as_cancelled_diverges(self) -> None:
        async def handler(has_race: bool, job: Context) -> None:
            await (job.race if has_race else job.all)(job.wait_for("approval"), job.sleep("patience", 0))
            await job.run("mail", self.effect("mail"))
            raise JobError("stop here", final=True)

        flows = self.flows()
        stop = self.work(flows, partial(handler, True))
        with self.refused("job_dead"):
            flows.start("a", None).result(deadline_ms=LIMIT_MS)
        stop()
        self.work(flows, partial(handler, False))
        flows.retry("a")
        self.until(lambda: self.status(flows).get("diverged"))
        self.assertIn("awaits the wait 'approval'", self.status(flows)["error"])
        self.assertEqual(self.effects, ["mail"])

    def test_a_loser_cannot_end_the_round_of_its_winner(self) -> None:
        async def handler(job: Context) -> Any:
            async def win() -> str:
                return "won"

            async def again() -> None:
                await self.dawdle()
                job.begin_again("again")

            winner = job.payload or await job.race(win(), self.undoing(job, again))
            await job.sleep("replay", 50)
            return winner

        self.assertEqual((self.outcome(handler), self.effects), ("won", ["refund"]))

    def test_a_cancelled_workflow_cannot_begin_again(self) -> None:
        async def handler(job: Context) -> None:
            with suppress(Cancelled):
                await job.wait_for("approval")
            job.begin_again(None)

        flows = self.begin(handler)
        self.until_parked(flows)
        flows.cancel("a")
        self.assert_cancelled(flows)

    def record_as_the_last_release(self, *runs: str) -> Workflow:
        """Its race is lost by the wait `approval`. These runs follow, and then the wait `end`."""
        flows = self.flows()
        n = flows.start("a", None).n
        lease = self.client.call("queue.take", {"queue": flows.name, "workflow": True, "waits": True})["lease"]

        def call(service: str, **fields: Any) -> None:
            self.client.call(service, {"queue": flows.name, "n": n, "lease": lease, **fields})

        call("wait:add", waits=[{"kind": "signal", "name": "approval"}, {"kind": "sleep", "name": "patience", "ms": 0}])
        for name in runs:
            call("workflow:run", name=name, attempt=1, result="recorded")
        call("wait:add", waits=[{"kind": "signal", "name": "end"}])
        self.client.call("queue.finish", {"queue": flows.name, "lease": lease, "released": [n]})
        flows.signal("a", "end")
        return flows

    async def two_races(self, job: Context) -> Any:
        async def loser() -> None:
            try:
                await self.undoing(job, partial(job.wait_for, "approval"))
            finally:
                await job.run("tidy", self.effect("tidy"))

        await job.race(loser(), job.sleep("patience", 0))
        await job.wait_for("end")
        self.assertEqual(self.effects, [])
        await job.race(loser(), job.sleep("patience", 0))
        return await job.run("id", lambda run: run.id.startswith(f"{job.n}-"))


class Threads(handle.InThreads, Rules):
    def test_the_loser_of_a_race_that_the_last_release_has_decided_begins_nothing(self) -> None:
        flows = self.record_as_the_last_release()
        self.work(flows, self.two_races)
        self.assertEqual((self.finish(flows), self.effects), (True, ["refund", "tidy"]))

    def test_the_value_of_a_function_that_has_looked_at_its_signal_does_not_count(self) -> None:
        def render(run: RunContext) -> str:
            return "half" if run.attempt == 1 and run.signal.wait(LIMIT_SECONDS) else "whole"

        async def handler(job: Context) -> Any:
            return await job.run("render", render, timeout_ms=300)

        self.assertEqual(self.outcome(handler), "whole")


class Tasks(handle.InTasks, Rules):
    async def dawdle(self) -> None:
        await asyncio.sleep(0.05)

    def test_the_loser_of_a_race_that_the_last_release_has_decided_runs_only_its_finally(self) -> None:
        flows = self.record_as_the_last_release("tidy")
        self.work(flows, self.two_races)
        self.assertEqual((self.finish(flows), self.effects), (True, ["refund", "tidy"]))

    def test_tasks_and_gatherings_are_cancelled_like_other_branches(self) -> None:
        shipping = self.queue("-shipping")

        async def handler(job: Context) -> None:
            ship = partial(job.step, "ship", shipping, None)
            older = asyncio.create_task(self.undoing(job, ship, "older"))
            await job.run("pause", lambda _: None)
            await job.race(older, asyncio.gather(self.undoing(job, ship, "gathered")), job.sleep("patience", 50))
            await job.run("mail", self.effect("mail"))

        self.outcome(handler)
        self.assertEqual((sorted(self.effects[:2]), self.effects[2:]), (["gathered", "older"], ["mail"]))
        self.assertEqual(shipping.counts()["dropped"], 2)

    def test_a_task_behind_a_shield_of_asyncio_outlasts_its_race(self) -> None:
        shipping = self.queue("-shipping")

        async def handler(job: Context) -> Any:
            shipped = asyncio.create_task(job.step("ship", shipping, None))
            await job.race(asyncio.shield(shipped), job.sleep("patience", 50))
            await job.run("remind", self.effect("remind"))
            return await shipped

        flows = self.begin(handler)
        self.until(lambda: self.effects)
        shipping.work(lambda _: "shipped")
        self.assertEqual(self.finish(flows), "shipped")

    def test_the_undo_waits_for_the_threads_of_a_run_and_a_step(self) -> None:
        shipping, sales = self.queue(), self.flows("-sales")

        async def slowly(effect: str) -> None:
            def land() -> None:
                # Each worker hears of a cancellation within a second or two.
                time.sleep(3)
                self.effects.append(effect)

            self.effects.append("begun")
            await asyncio.to_thread(land)

        async def sale(job: Context) -> None:
            charge = job.run("charge", lambda _: slowly("landed"))
            await self.undoing(job, partial(job.all, charge, job.step("ship", shipping, None)))

        async def ship(_: aio.Job[None]) -> None:
            await slowly("landed")

        work_in_background(self, ship)
        self.work(sales, sale)
        sales.start("a", None)
        self.until(lambda: len(self.effects) == 2)
        sales.cancel("a")
        self.assert_cancelled(sales)
        self.assertEqual((self.effects[2:], shipping.counts()["failed"]), (["landed", "landed", "refund"], 0))

    def test_a_shield_in_a_finally_does_not_hold_up_parking(self) -> None:
        async def handler(job: Context) -> None:
            try:
                await job.wait_for("go")
            finally:
                await job.shield(job.run("close", self.effect("close")))

        with self.assertNoLogs("compasso", "WARNING"):
            flows = self.begin(handler)
            self.until_parked(flows)
        self.assertNotIn("close", self.effects)


del Rules
