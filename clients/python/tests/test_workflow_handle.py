"""The rules of docs/reference/workflows.md. Most handlers are written once, and run both as tasks and in threads."""

import asyncio
import math
import threading
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import partial
from itertools import product
from typing import Any, cast
from unittest.mock import patch

from support import KEY, LIMIT_MS, LIMIT_SECONDS, Case
from support_threads import InThread, drive

from compasso import CallError, Job, JobError, RunContext, RunError, Workflow, WorkflowContext, aio

DAY = timedelta(days=1)
Context = aio.WorkflowContext[Any]
Handler = Callable[[Context], Coroutine[Any, Any, Any]]


async def gather(job: Context, *branches: Coroutine[Any, Any, Any]) -> list[Any]:
    """For branches with only runs and steps."""
    if isinstance(view := cast(object, job), InThread):
        return view.job.gather(*(partial(drive, branch) for branch in branches))
    return await asyncio.gather(*branches)


def fail(error: Exception) -> Any:
    raise error


class Declined(Exception):
    code = "card_declined"


class Scene(Case):
    def setUp(self) -> None:
        super().setUp()
        self.effects: list[Any] = []

    def flows(self, suffix: str = "", **settings: Any) -> Workflow:
        return self.workflow(suffix, **{"backoff_ms": 10, **settings})

    def steps(self, suffix: str, handler: Callable[[Any], Any], **settings: Any) -> Any:
        queue = self.queue(suffix, **settings)
        queue.work(lambda job: handler(job.payload), concurrency=4, on_error=lambda *_: None)
        return queue

    def effect(self, value: Any) -> Callable[[RunContext], Any]:
        def note(_: RunContext) -> Any:
            self.effects.append(value)
            return value

        return note

    def work(self, flows: Workflow, handler: Handler, **options: Any) -> Callable[[], None]:
        """Returns what stops the worker."""
        raise NotImplementedError

    def hanging(self, effect: str, on_stop: Callable[[], object] = bool) -> Callable[[RunContext], Any]:
        """The function of a run that ends only when it is stopped, and has then called `on_stop`."""
        raise NotImplementedError

    def finish(self, flows: Workflow, id: str = "a") -> Any:
        return flows.result(id, deadline_ms=LIMIT_MS)

    def outcome(self, handler: Handler, payload: Any = None, **settings: Any) -> Any:
        flows = self.flows(**settings)
        self.work(flows, handler)
        return flows.start("a", payload).result(deadline_ms=LIMIT_MS)

    def status(self, flows: Workflow, id: str = "a") -> dict[str, Any]:
        return dict(flows.get(id) or {})

    def until_parked(self, flows: Workflow, count: int = 1) -> None:
        self.until(lambda: flows.counts().get("parked") == count)

    def assert_parks(self, suffix: str, handler: Handler) -> None:
        """Two slots suffice for five waiting orders, and the last one goes on after its approval."""
        flows = self.flows(suffix)
        stop = self.work(flows, handler, concurrency=2)
        for id in "abcde":
            flows.start(id, None)
        self.until_parked(flows, 5)
        self.assertEqual(flows.signal("e", "approval", "ana"), {"taken": True, "duplicate": False})
        self.assertEqual(self.finish(flows, "e"), "ana")
        stop()


class InThreads(Scene):
    def work(self, flows: Workflow, handler: Handler, **options: Any) -> Callable[[], None]:
        return flows.work(lambda job: drive(handler(cast(Context, InThread(job)))), **options).stop

    def hanging(self, effect: str, on_stop: Callable[[], object] = bool) -> Callable[[RunContext], Any]:
        def hang(run: RunContext) -> None:
            self.effects.append(effect)
            run.signal.wait()
            on_stop()

        return hang


class InTasks(Scene):
    def work(self, flows: Workflow, handler: Handler, **options: Any) -> Callable[[], None]:
        ended = threading.Event()

        async def main() -> None:
            async with aio.Client(key=KEY) as client:
                client.workflow(flows.name).work(handler, **options)
                await asyncio.to_thread(ended.wait)

        def stop() -> None:
            ended.set()
            thread.join()

        thread = threading.Thread(target=asyncio.run, args=(main(),))
        thread.start()
        self.addCleanup(stop)
        return stop

    def hanging(self, effect: str, on_stop: Callable[[], object] = bool) -> Callable[[RunContext], Any]:
        async def hang(run: RunContext) -> None:
            self.effects.append(effect)
            try:
                await asyncio.to_thread(run.signal.wait)
            finally:
                await asyncio.to_thread(on_stop)

        return hang


class Rules(Scene):
    def test_an_order_goes_through_all_kinds_of_operations(self) -> None:
        shipping = self.steps("-shipping", lambda what: f"shipped {what}")
        done: list[Any] = []

        async def order(job: Context) -> Any:
            price = await job.run("quote", self.effect(700))
            manager = await job.wait_for("approval", timeout_ms=7 * DAY)
            await job.sleep("cooling off", DAY)
            await job.run("charge", self.effect(-price))
            return [job.id, manager, await job.step("ship", shipping, job.payload)]

        flows = self.flows()
        self.work(flows, order, on_done=lambda result, job: done.append((job.id, result)))
        first = flows.start("a", "a piano")
        self.until_parked(flows)
        flows.signal("a", "approval", "ana")
        flows.skip_wait("a", "cooling off", deadline_ms=LIMIT_MS)
        self.assertEqual(self.finish(flows), ["a", "ana", "shipped a piano"])
        self.assertEqual(self.effects, [700, -700])
        again = flows.start("a", "another")
        self.assertEqual((first.existed, again.existed, again.n), (False, True, first.n))
        self.until(lambda: done)
        self.assertEqual(done, [("a", ["a", "ana", "shipped a piano"])])
        with self.refused("not_found"):
            flows.signal("a", "approval")
        self.assertEqual(self.log.lines, [])

    def test_the_first_execution_gets_the_values_that_a_replay_gets(self) -> None:
        odd = [(1, 2.0), {2: b"\0", 1: None}, {"9": 1, "1": 2}, -0.0, 1e21, 2**64 - 1, math.nan, "é😀"]
        values = [None, odd, datetime(2027, 1, 5, tzinfo=UTC), "é" * 300_000, {"odd": odd, "x": "x" * 300_000}]
        seen: list[str] = []

        async def handler(job: Context) -> None:
            seen.append(repr([await job.run("value", self.effect(value)) for value in values]))
            await job.sleep("pause", DAY)

        flows = self.flows()
        self.work(flows, handler)
        flows.start("a", None)
        self.until_parked(flows)
        flows.skip_wait("a")
        self.finish(flows)
        self.assertEqual((len(seen), len(self.effects)), (2, len(values)))
        self.assertTrue(seen[0] == seen[1], [one[:300] for one in seen])

    def test_the_error_of_a_step_has_the_same_text_in_a_replay_whatever_its_name(self) -> None:
        failing = self.steps("-failing", lambda _: fail(Declined("no bank")), attempts=1)

        async def handler(job: Context) -> None:
            for index, name in enumerate(("a/b", "a/b", "v#1.2", "x" * 200)):
                try:
                    await job.step(name, failing, None)
                except CallError as error:
                    self.effects.append((index, error.description))
            await job.sleep("pause", DAY)

        flows = self.flows()
        self.work(flows, handler)
        flows.start("a", None)
        self.until(lambda: len(dict(self.effects)) == 4 and flows.counts().get("parked"))
        flows.skip_wait("a", deadline_ms=LIMIT_MS)
        self.finish(flows)
        self.assertEqual([text.split("'")[1] for _, text in sorted(set(self.effects))], ["a/b", "a/b", "v#1.2", "…"])

    def test_a_failed_run_is_tried_again_with_its_id_while_the_workflow_is_parked(self) -> None:
        errors: list[Any] = []

        def charge(run: RunContext) -> None:
            self.effects.append(run)
            raise Declined("no money")

        async def handler(job: Context) -> Any:
            try:
                await job.run("charge", charge)
            except RunError as error:
                seen = [error.code, error.original_code, error.description]
                await job.run("note", self.effect(seen))
                await job.sleep("replay", 50)
                return seen

        flows = self.flows(attempts=3, backoff_ms=timedelta(hours=1))
        self.work(flows, handler, on_error=lambda error, job: errors.append((type(error), job.id)))
        flows.start("a", None)
        for calls in (1, 2):
            self.until(lambda: len(self.effects) == calls and flows.counts().get("parked"))  # noqa: B023
            flows.skip_wait("a", "charge")
        expected = ["run_failed", "card_declined", "run 'charge' has failed: Declined: no money"]
        self.assertEqual(self.finish(flows), expected)
        self.assertEqual(self.effects, [*(RunContext(self.effects[0].id, one) for one in (1, 2, 3)), expected])
        self.assertEqual(errors, [(Declined, "a")] * 3)

    def test_a_retry_repeats_only_the_operation_that_the_workflow_has_died_of(self) -> None:
        def charge(_: RunContext) -> str:
            self.effects.append("charge")
            return "paid" if len(self.effects) > 2 else fail(JobError("declined", final=True))

        async def handler(job: Context) -> Any:
            await job.run("book", self.effect("book"))
            try:
                paid = await job.run("charge", charge)
            except RunError as error:
                raise ValueError("no trip") from error
            return [paid, await job.wait_for("approval", timeout_ms=DAY)]

        flows = self.flows(attempts=5)
        self.work(flows, handler)
        flows.start("a", None)
        with self.refused("job_dead", "declined"):
            self.finish(flows)
        flows.retry("a")
        flows.skip_wait("a", "approval", deadline_ms=LIMIT_MS)
        with self.refused("job_dead", "wait_timeout"):
            self.finish(flows)
        flows.retry(["a"])
        flows.signal("a", "approval", "ana")
        self.assertEqual(self.finish(flows), ["paid", "ana"])
        self.assertEqual(self.effects, ["book", "charge", "charge"])

    def test_the_errors_of_a_result_name_the_id(self) -> None:
        async def handler(job: Context) -> None:
            raise JobError(f"job {job.n} is wrong", final=True)

        flows = self.flows()
        self.work(flows, handler)
        id = "order\\17"
        started = flows.start(id, None)
        label = f"workflow {id!r} of queue {flows.name!r}"
        with self.refused("job_dead", f"{label} is dead: job {started.n} is wrong"):
            self.finish(flows, id)
        flows.drop(id)
        with self.refused("job_dropped", f"{label} was dropped"):
            started.result(deadline_ms=LIMIT_MS)
        with self.refused("not_found", f"has no workflow {id!r}"):
            replace(started, n=1).result(deadline_ms=LIMIT_MS)

        async def in_task() -> None:
            async with aio.Client(key=KEY) as client:
                await (await client.workflow(flows.name).start("later", None, delay_ms=DAY)).result(deadline_ms=0)

        with self.refused("timeout", "workflow 'later' of queue"):
            asyncio.run(in_task())

    def test_a_saga_that_has_compensated_does_not_go_on_as_if_it_had_not(self) -> None:
        charges = self.steps("-charges", lambda _: fail(OSError("the bank does not answer")), attempts=1)
        hotels = self.steps("-hotels", self.effects.append)

        async def trip(job: Context) -> None:
            await job.run("book", self.effect("book"))
            try:
                await job.step("charge", charges, 900)
            except CallError:
                await (
                    job.run("cancel", self.effect("cancel")) if job.payload else job.step("cancel", hotels, "cancel")
                )
                raise

        flows = self.flows()
        self.work(flows, trip)
        for id, has_run in (("a", True), ("b", False)):
            flows.start(id, has_run)
            with self.refused("job_dead", "the bank does not answer"):
                self.finish(flows, id)
            with self.assertRaises(CallError) as caught:
                flows.retry(id)
            self.assertEqual((caught.exception.reason, charges.counts()["dead"]), ("final", 0))
        self.assertEqual(self.effects, ["book", "cancel"] * 2)

    def test_a_workflow_that_has_gone_on_has_its_attempts_again(self) -> None:
        failed: set[int] = set()

        async def subscription(job: Context) -> None:
            for month in range(12):
                if month not in failed:
                    failed.add(month)
                    raise OSError("a passing fault")
                await job.run("charge", self.effect(month))
                await job.sleep("a month", 10)

        self.outcome(subscription, attempts=2)
        self.assertEqual(self.effects, list(range(12)))

    def test_one_approval_runs_one_tool_and_the_progress_stays(self) -> None:
        shown: list[Any] = []

        async def agent(job: Context) -> None:
            for tool in ("read", "empty", "mail"):
                job.progress(tool)
                if await job.wait_for("approval"):
                    await job.run("tool", self.effect(tool))

        def is_asking(tool: str) -> bool:
            shown.append((status := self.status(flows)).get("progress"))
            return shown[-1] == tool and "parked" in status

        flows = self.flows()
        self.work(flows, agent)
        flows.start("a", None)
        self.until(partial(is_asking, "read"))
        self.assertEqual(flows.signal("a", "approval", True, dedupe="1"), {"taken": True, "duplicate": False})
        self.assertTrue(flows.signal("a", "approval", True, dedupe="1")["duplicate"])
        self.until(partial(is_asking, "empty"))
        shown.clear()
        flows.signal("a", "approval", False)
        self.until(partial(is_asking, "mail"), 0)
        self.assertLessEqual(set(shown), {"empty", "mail"})
        flows.signal("a", "approval", False)
        self.finish(flows)
        self.assertEqual(self.effects, ["read"])

    def test_a_cancellation_during_the_last_charge_of_a_round_reaches_the_next_round(self) -> None:
        def charge(month: int, _: RunContext) -> None:
            self.effects.append(month)
            if month == 2:
                self.client.workflow(self.name).signal("a", "cancel", True)

        async def subscription(job: Context) -> Any:
            month = job.payload["month"]
            if await job.race(job.wait_for("cancel"), job.sleep("a month", 20 if month < 3 else DAY)):
                return month, len(job.payload["notes"])
            await job.run("charge", partial(charge, month))
            job.begin_again({"month": month + 1, "notes": "x" * 150_000 * month})

        self.assertEqual(self.outcome(subscription, {"month": 1}), [3, 300_000])
        self.assertEqual((self.effects, self.log.lines), ([1, 2], []))

    def test_a_wait_that_has_lost_a_race_does_not_swallow_the_next_signal(self) -> None:
        def charge(month: int, _: RunContext) -> None:
            if month == 3:
                self.client.workflow(self.name).signal("a", "cancel", True)

        async def subscription(job: Context) -> Any:
            for month in range(1, 6):
                cancel = job.wait_for("cancel", timeout_ms=DAY if month == 4 else None)
                if await job.race(cancel, job.sleep("a month", 20 if month < 4 else DAY)):
                    return month
                await job.run("charge", partial(charge, month))

        self.assertEqual(self.outcome(subscription), 4)

    def test_a_race_has_the_same_winner_in_every_replay(self) -> None:
        async def handler(job: Context) -> None:
            self.effects.append(await job.race(job.wait_for("first"), job.wait_for("second")))
            await job.wait_for("end")

        flows = self.flows()
        stop = self.work(flows, handler)
        flows.start("a", None)
        self.until_parked(flows)
        stop()
        for name in ("second", "first"):
            flows.signal("a", name, name)
        self.work(flows, handler)
        self.until(lambda: self.effects and flows.counts().get("parked"))
        flows.signal("a", "end")
        self.finish(flows)
        self.assertEqual(self.effects, ["second", "second"])

    def test_a_run_that_has_lost_a_race_is_not_called_again(self) -> None:
        def charge(_: RunContext) -> None:
            self.effects.append("charge")
            raise JobError("later", delay_ms=DAY)

        async def handler(job: Context) -> Any:
            reason = await job.race(job.run("charge", charge), job.wait_for("cancel"))
            await job.wait_for("end")
            return reason

        flows = self.flows()
        self.work(flows, handler)
        flows.start("a", None)
        self.until_parked(flows)
        flows.signal("a", "cancel", "too late")
        flows.signal("a", "end")
        self.assertEqual((self.finish(flows), self.effects), ("too late", ["charge"]))

    def test_branches_run_steps_runs_and_other_workflows_side_by_side(self) -> None:
        doubles = self.steps("-doubles", lambda value: 2 * value, limit=5)
        children = self.flows("-children")
        children.work(lambda job: job.run("negate", lambda _: -job.payload), concurrency=4)

        async def branch(job: Context, index: int) -> Any:
            value = await job.step(f"double {index}", doubles, await job.run(f"note {index}", self.effect(index)))
            return await job.step(f"child {index}", children, value)

        async def handler(job: Context) -> Any:
            values = await gather(job, *(branch(job, index) for index in range(20)))
            await job.sleep("replay", 50)
            return values

        self.assertEqual(self.outcome(handler), [-2 * index for index in range(20)])
        self.assertEqual((sorted(self.effects), doubles.counts()["done"]), (list(range(20)), 20))

    def test_a_run_beside_a_wait_is_stored_before_the_workflow_parks(self) -> None:
        async def mail(job: Context) -> None:
            await job.run("write", self.effect("write"))
            await job.run("send", self.effect("send"))

        async def handler(job: Context) -> Any:
            return (await job.all(job.wait_for("approval"), mail(job)))[0]

        self.assert_parks("", handler)
        self.assertEqual(Counter(self.effects), {"write": 5, "send": 5})

    def test_a_record_of_several_pages_is_replayed(self) -> None:
        async def handler(job: Context) -> int:
            total = 0
            for round in range(11):
                runs = (job.run(f"run {index}", self.effect(100 * round + index)) for index in range(100))
                total += sum(await gather(job, *runs))
            await job.sleep("replay", 500)
            return total

        self.assertEqual(self.outcome(handler), sum(range(1100)))
        self.assertEqual(len(self.effects), 1100)

    def test_a_run_beyond_the_limit_is_not_called(self) -> None:
        async def handler(job: Context) -> None:
            for index in range(5):
                await job.run("count", self.effect(index))
                await job.sleep("replay", 10)

        with patch("compasso._workflows.runs.MOST_RUNS", 3), self.refused("job_dead", "at most 3 runs"):
            self.outcome(handler)
        self.assertEqual(self.effects, [0, 1, 2])

    def test_a_replay_that_leaves_its_path_runs_nothing(self) -> None:
        async def handler(name: str, job: Context) -> Any:
            await job.run(name, self.effect(name))
            return await job.wait_for("approval")

        flows = self.flows(attempts=1)
        stop = self.work(flows, partial(handler, "charge"))
        flows.start("a", None)
        self.until_parked(flows)
        stop()
        stop = self.work(flows, partial(handler, "pay"))
        flows.signal("a", "approval", "ana")
        self.until(lambda: self.log.count("awaits the run 'pay', and has left out the recorded run 'charge'"))
        stop()
        self.assertEqual(self.status(flows)["state"], "delayed")
        self.work(flows, partial(handler, "charge"))
        flows.retry("a")
        self.assertEqual((self.finish(flows), self.effects), ("ana", ["charge"]))

    def test_the_handler_sees_no_error_that_is_not_recorded(self) -> None:
        async def handler(job: Context) -> None:
            try:
                await job.step("ship", self.client.queue(f"{self.name}-missing"), None)
            except Exception:
                await job.run("refund", self.effect("refund"))

        with self.refused("job_dead", "step 'ship'"):
            self.outcome(handler, attempts=2)
        self.until(lambda: self.log.count("has met an error") == 2)
        self.assertEqual(self.effects, [])

    def test_a_handler_that_swallows_its_parking_runs_and_returns_nothing(self) -> None:
        async def handler(job: Context) -> Any:
            try:
                return await job.wait_for("approval")
            except BaseException:
                try:
                    await job.run("undo", self.effect("undo"))
                except BaseException:
                    return "wrong"

        self.assert_parks("", handler)
        self.assertEqual(self.effects, [])

    def test_a_value_that_cannot_be_stored_stops_the_workflow_where_no_handler_sees_it(self) -> None:
        shipping, large = self.queue("-shipping"), b"x" * (17 << 20)

        def charge(value: Any, _: RunContext) -> Any:
            self.effects.append("charge")
            return value

        async def again(job: Context, value: Any) -> None:
            job.begin_again(value)

        async def result(_: Context, value: Any) -> Any:
            return value

        places: dict[str, Callable[[Context, Any], Awaitable[Any]]] = {
            "run": lambda job, value: job.run("charge", partial(charge, value)),
            "step": lambda job, value: job.step("ship", shipping, value),
            "again": again,
            "result": result,
        }
        values: list[Any] = [Decimal(1), large]

        async def handler(job: Context) -> Any:
            place, index = job.payload
            try:
                return await places[place](job, values[index])
            except Exception:
                await job.run("refund", self.effect("refund"))

        flows = self.flows(attempts=3)
        self.work(flows, handler, on_error=lambda *_: None)
        for payload in product(places, range(len(values))):
            with self.subTest(payload):
                id = flows.start(str(payload), payload).id
                self.until(lambda: self.status(flows, id)["state"] not in ("waiting", "leased"))  # noqa: B023
                self.assertTrue(self.status(flows, id).get("diverged"))
                self.assertIn("cannot be stored", self.status(flows, id)["error"])
        values[0] = "paid"
        flows.retry("('run', 0)")
        self.assertEqual((self.finish(flows, "('run', 0)"), self.effects), ("paid", ["charge"] * 3))

    def test_mistakes_get_errors_that_name_them(self) -> None:
        anything: Any = None
        mistakes: dict[str, Callable[[Context], Awaitable[Any]]] = {
            "needs a function with one parameter": lambda job: job.run("now", cast(Any, lambda: 1)),
            "a run needs a name": lambda job: job.run(anything, self.effect(1)),
            "step needs a name and a queue": lambda job: job.step("ship", anything, None),
            "cannot call begin_again": lambda job: job.run("outer", lambda _: job.begin_again(None)),
            "the run 'outer' cannot begin the sleep": lambda job: job.run("outer", lambda _: drive(job.sleep("x", 1))),
        }

        async def handler(job: Context) -> None:
            await mistakes[job.id](job)

        flows = self.flows(attempts=1)
        self.work(flows, handler)
        for text in mistakes:
            with self.subTest(text), self.refused("job_dead", text):
                flows.start(text, None).result(deadline_ms=LIMIT_MS)


class Threads(InThreads, Rules):
    def test_a_stop_stores_the_run_that_is_under_way_and_starts_no_other(self) -> None:
        def first(_: RunContext) -> None:
            self.effects.append("first")
            if len(self.effects) == 1:
                worker.stop()

        def handler(job: WorkflowContext[None]) -> None:
            job.run("first", first)
            job.run("second", self.effect("second"))

        flows = self.flows(attempts=1)
        worker = flows.work(handler)
        flows.start("a", None)
        worker.wait()
        self.assertEqual((self.effects, self.status(flows)["state"]), (["first"], "waiting"))
        flows.work(handler)
        self.finish(flows)
        self.assertEqual(self.effects, ["first", "second"])

    def test_a_drop_sets_the_signal_of_a_run_and_nothing_follows(self) -> None:
        def long(job: WorkflowContext[None], _: RunContext) -> None:
            self.effects.append("begun")
            self.effects.append(job.signal.wait(LIMIT_SECONDS))

        def handler(job: WorkflowContext[None]) -> None:
            try:
                job.run("long", partial(long, job))
            finally:
                job.run("undo", self.effect("undo"))

        flows = self.flows()
        worker = flows.work(handler)
        n = flows.start("a", None).n
        self.until(lambda: self.effects)
        self.assertEqual(flows.drop("a"), {"leased": [n]})
        worker.stop()
        self.assertEqual(self.effects, ["begun", True])

    def test_operations_work_in_the_threads_of_a_pool(self) -> None:
        def handler(job: WorkflowContext[None]) -> Any:
            with ThreadPoolExecutor(2) as pool:
                values = list(pool.map(lambda index: job.run(f"run {index}", self.effect(index)), range(5)))
                return [values, pool.submit(job.wait_for, "approval").result()]

        flows = self.flows()
        flows.work(handler)
        flows.start("a", None)
        self.until(lambda: len(self.effects) == 5 and flows.counts().get("parked"))
        flows.signal("a", "approval", "ana")
        self.assertEqual((self.finish(flows), len(self.effects)), ([[0, 1, 2, 3, 4], "ana"], 5))

    def test_the_handle_refuses_what_is_of_the_wrong_kind(self) -> None:
        flows, plain = self.flows(), self.queue("-plain")
        anything: Any = None
        for wrong in (anything, "", 17):
            with self.assertRaisesRegex(TypeError, "must be a text"):
                flows.start(cast(Any, wrong), None)
        with self.assertRaisesRegex(TypeError, 'got 17; .*"queue:signal" with queue, n'):
            flows.signal(cast(Any, 17), "approval")
        with self.assertRaisesRegex(TypeError, "no option 'dedupe'"):
            flows.start("a", None, **cast(Any, {"dedupe": "b"}))
        self.assertIsNone(flows.get("unknown"))
        with self.refused("not_found"):
            flows.result("unknown")

        def handle(job: Job[None]) -> None:
            self.effects.append(job.n)

        with self.refused("already_exists"):
            self.client.workflow(plain.name).set()
        for refused in (
            self.client.workflow(plain.name).work(lambda _: None).wait,
            self.client.queue(flows.name).work(handle).wait,
        ):
            with self.assertRaises(CallError) as caught:
                refused()
            self.assertEqual(caught.exception.reason, "wrong_kind")
        flows.start("a", None)
        with self.assertRaises(CallError) as caught:
            flows.skip_wait("a", deadline_ms=0)
        self.assertEqual(caught.exception.reason, "not_waiting")


class Tasks(InTasks, Rules):
    def test_ordinary_handlers_park(self) -> None:
        async def limited(job: Context) -> Any:
            limit = asyncio.Semaphore(1)

            async def wait(name: str) -> Any:
                async with limit:
                    return await (job.wait_for(name) if name == "approval" else job.sleep(name, 0))

            return (await job.all(wait("approval"), wait("later")))[0]

        async def completed(job: Context) -> Any:
            return await next(iter(asyncio.as_completed([job.wait_for("approval"), job.wait_for("never")])))

        async def waited(job: Context) -> Any:
            tasks = [asyncio.create_task(job.wait_for(name)) for name in ("approval", "never")]
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            return done.pop().result()

        async def shielded(job: Context) -> Any:
            return await asyncio.wait_for(asyncio.shield(job.wait_for("approval")), None)

        for handler in (limited, completed, waited, shielded):
            with self.subTest(handler.__name__):
                self.assert_parks(handler.__name__, handler)

    def test_a_task_group_mails_the_manager_while_its_body_awaits_the_approval(self) -> None:

        async def send(_: RunContext) -> None:
            await asyncio.sleep(0.2)
            self.effects.append("mail")

        async def handler(job: Context) -> Any:
            async with asyncio.TaskGroup() as group:
                group.create_task(job.run("mail", send))
                return await job.wait_for("approval")

        self.assert_parks("", handler)
        self.assertEqual(self.effects, ["mail"] * 5)

    def test_branches_of_as_completed_need_names_of_their_own(self) -> None:
        async def handler(job: Context) -> Any:
            async def fetch(item: int) -> list[int]:
                value = await job.run(job.payload.format(item), self.effect(item))
                return [item, value, await job.run("save", lambda _: item)]

            rows = [await row for row in asyncio.as_completed([fetch(item) for item in range(12)])]
            await job.sleep("replay", 50)
            return sorted(rows)

        flows = self.flows()
        self.work(flows, handler)
        with self.refused("job_dead", "two branches of asyncio.as_completed have begun the run 'fetch'"):
            flows.start("shared", "fetch").result(deadline_ms=LIMIT_MS)
        self.assertEqual(self.effects, [])
        rows = flows.start("own", "fetch {}").result(deadline_ms=LIMIT_MS)
        self.assertEqual((rows, sorted(self.effects)), ([[item] * 3 for item in range(12)], list(range(12))))

    def test_a_run_whose_call_asyncio_cancels_ends_and_is_stored_with_the_variables_of_its_caller(self) -> None:
        customer: ContextVar[str] = ContextVar("customer")

        async def handler(job: Context) -> None:
            async def slow(_: RunContext) -> None:
                begun.set()
                await gone_on.wait()
                self.effects.append(customer.get())

            begun, gone_on = asyncio.Event(), asyncio.Event()
            customer.set("ana")
            task = asyncio.create_task(job.run("slow", slow))
            await job.run("watch", lambda _: begun.wait())
            task.cancel()
            await job.run("go on", lambda _: gone_on.set())
            await job.sleep("replay", 50)

        self.outcome(handler)
        self.assertEqual(self.effects, ["ana"])

    def test_the_handle_has_all_methods(self) -> None:
        async def handler(job: aio.WorkflowContext[int]) -> float:
            await job.wait_for("approval", timeout_ms=DAY)
            return job.payload + await job.run("now", lambda _: 0 * time.time())

        async def main() -> None:
            async with aio.Client(key=KEY) as client:
                flows: aio.Workflow[int, float] = client.workflow(self.name)
                await flows.set(attempts=2)
                await flows.declare()
                flows.work(handler)
                started = await flows.start("a", 1)
                await flows.start("b", 2)
                await flows.drop(["b"])
                await flows.skip_wait("a", deadline_ms=LIMIT_MS)
                with self.refused("job_dead", "wait_timeout"):
                    await started.result()
                await flows.retry("a")
                await flows.signal("a", "approval")
                self.assertEqual(await flows.result("a"), 1)
                self.assertEqual(dict(await flows.get("b") or {})["state"], "dropped")
                self.assertEqual((await flows.counts())["done"], 1)
                self.assertEqual([one["id"] for one in await flows.list(state="done")], ["a"])
                later = await flows.start("c", 3, delay_ms=DAY)
                await flows.cancel("c")
                with self.assertRaises(aio.Cancelled):
                    await later.result()
                self.assertEqual(len(await flows.schedule("yearly", 4, cron="0 0 1 1 *")), 3)
                await flows.unschedule("yearly")

        asyncio.run(main())


del Rules
