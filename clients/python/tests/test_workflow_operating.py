"""What keeps workflows right in production: limits of runs, ids, changed code, late signals, lists and schedules."""

import asyncio
import threading
from datetime import timedelta
from functools import partial
from typing import Any, cast

import test_workflow_handle as handle
from support import LIMIT_MS, LIMIT_SECONDS
from test_workflow_handle import DAY, Context, fail

from compasso import CallError, RunContext, RunError, StepError, WorkflowContext


class Declined(Exception):
    code = 402

    def __init__(self, data: Any) -> None:
        super().__init__("no money")
        self.data = data


class Rules(handle.Scene):
    def test_the_time_limit_is_for_each_run_and_a_run_that_hangs_reaches_the_except(self) -> None:
        errors: list[Any] = []

        async def trip(job: Context) -> Any:
            await job.run("book", self.effect("book"))
            try:
                await job.run("charge", self.hanging("charge"))
            except RunError as error:
                await job.run("cancel", self.effect("cancel"))
                return [job.attempt, error.original_code, error.description]

        flows = self.flows(timeout_ms=1500, attempts=2)
        self.work(flows, trip, concurrency=2, on_error=lambda error, _: errors.append(error.code))
        text = "run 'charge' has failed: CallError: timeout: the function has not ended within 1500 ms"
        self.assertEqual(flows.start("a", None).result(deadline_ms=LIMIT_MS), [1, "timeout", text])
        self.assertEqual((self.effects, errors), (["book", "charge", "charge", "cancel"], ["timeout"] * 2))

    def test_the_options_of_a_run_replace_the_settings_and_the_workflow_goes_on_beside_a_deaf_function(self) -> None:
        gone_on = threading.Event()
        self.addCleanup(gone_on.set)

        async def handler(job: Context) -> None:
            limit = timedelta(milliseconds=300)
            with self.refused("run_failed", "within 300 ms"):
                await job.run("deaf", self.hanging("deaf", gone_on.wait), attempts=2, backoff_ms=0, timeout_ms=limit)

        self.outcome(handler, attempts=1, backoff_ms=timedelta(hours=1))
        gone_on.set()
        self.assertEqual(self.effects, ["deaf", "deaf"])

    def test_wrong_options_of_a_run_are_refused_before_its_effect(self) -> None:
        mistakes = {
            "no option 'retries'": {"retries": 1},
            "attempts must be a number": {"attempts": 1.5},
            "timeout_ms must be from 0": {"timeout_ms": -1},
            "backoff_ms must be from 0 to 3600000": {"backoff_ms": 4_000_000},
        }

        async def handler(job: Context) -> None:
            await job.run("charge", self.effect("charge"), **job.payload)

        flows = self.flows(attempts=1)
        self.work(flows, handler)
        for text, options in mistakes.items():
            with self.subTest(text), self.refused("job_dead", text):
                flows.start(text, options).result(deadline_ms=LIMIT_MS)
        self.assertEqual(self.effects, [])

    def test_a_short_back_off_is_spent_in_a_worker_with_a_free_slot(self) -> None:
        async def handler(job: Context) -> None:
            self.effects.append("entered")
            await job.run("call", lambda run: fail(OSError("HTTP 503")) if run.attempt < 3 else None)

        flows = self.flows(backoff_ms=200)
        self.work(flows, handler, concurrency=2)
        flows.start("a", None).result(deadline_ms=LIMIT_MS)
        self.assertEqual(self.effects, ["entered"])

    def test_failures_of_runs_and_steps_have_the_same_details_in_a_replay(self) -> None:
        given = [{"limit": 7.0, "cards": ["é"]}, b"bytes", "x" * 1000, "\u2028" * 200, 2**60]
        banks = self.steps("-banks", lambda index: fail(Declined(given[index])), attempts=1)
        children = self.flows("-children", attempts=1)
        children.work(lambda job: job.run("charge", lambda _: fail(Declined(given[job.payload]))))

        async def handler(job: Context) -> None:
            seen = []
            for index, data in enumerate(given):
                for name, queue in (("run", None), ("step", banks), ("child", children)):
                    try:
                        charge = partial(lambda data, _: fail(Declined(data)), data)
                        await (job.run(name, charge) if queue is None else job.step(name, queue, index))
                    except (RunError, StepError) as error:
                        seen.append([error.original_name, error.original_code, error.data])
            self.effects.append(repr(seen))
            await job.sleep("replay", 500)

        self.outcome(handler, attempts=1)
        expected = [["Declined", "402", data] for data in [{"limit": 7, "cards": ["é"]}, *[None] * 4] for _ in range(3)]
        self.assertEqual(set(self.effects), {repr(expected)})

    def test_the_ids_of_runs_and_steps_follow_the_id_and_not_the_number(self) -> None:
        """As after the restore of an older backup, each workflow is started again under another number."""
        payouts = self.queue("-payouts")
        payouts.work(lambda job: job.id)

        async def handler(job: Context) -> Any:
            return [await job.run("charge", lambda run: run.id), await job.step("pay", payouts, 100)]

        rounds = []
        for ids in ("ab", "ba"):
            flows = self.flows()
            stop = self.work(flows, handler)
            # The first take of a queue may number the workflows that it has by then.
            flows.start("first", None).result(deadline_ms=LIMIT_MS)
            rounds.append({id: flows.start(id, None).result(deadline_ms=LIMIT_MS) for id in ids})
            stop()
            self.client.call("queue.delete", {"queue": flows.name})
        self.assertEqual(rounds[0], rounds[1])
        self.assertEqual(len({*rounds[0]["a"], *rounds[0]["b"]}), 4)

    def test_a_late_approval_runs_no_tool(self) -> None:
        def approve_late(_: RunContext) -> None:
            with self.refused("expired"):
                self.client.workflow(self.name).signal("a", "approval", True)

        async def agent(job: Context) -> None:
            for tool, think in (("read", self.effect("think")), ("empty", approve_late)):
                await job.run("think", think)
                try:
                    await job.wait_for("approval", timeout_ms=50)
                except CallError:
                    continue
                await job.run("tool", self.effect(tool))

        self.outcome(agent, attempts=1)
        self.assertEqual(self.effects, ["think"])

    def test_one_signal_acts_once_although_only_a_run_reads_its_value(self) -> None:
        async def plan(job: Context) -> None:
            credit = await job.race(job.wait_for("credit"), job.sleep("month", 50 if job.payload > 1 else DAY))
            await job.run("charge", lambda _: self.effects.append(100 - (credit or 0)))
            if job.payload < 3:
                job.begin_again(job.payload + 1)

        flows = self.flows()
        self.work(flows, plan)
        flows.start("a", 1)
        flows.signal("a", "credit", 30)
        self.finish(flows)
        self.assertEqual(self.effects, [70, 100, 100])

    def test_a_replay_that_swaps_the_items_of_a_loop_diverges_and_sends_nothing(self) -> None:
        mails = self.steps("-mails", self.effects.append)

        async def remind(users: list[str], job: Context) -> None:
            await job.step("once", mails, users[0].upper())
            for user in users:
                await job.step("mail", mails, user)
                await job.wait_for("next")

        flows = self.flows()
        stop = self.work(flows, partial(remind, ["ana", "rui"]))
        flows.start("a", None)
        self.until(lambda: len(self.effects) == 2 and "parked" in self.status(flows))
        stop()
        stop = self.work(flows, partial(remind, ["rui", "ana"]))
        for _ in range(2):
            flows.signal("a", "next")
        self.until(lambda: self.log.count("the step 'mail' repeats, and has another payload than is recorded"))
        stop()
        self.work(flows, partial(remind, ["ana", "rui"]))
        self.finish(flows)
        self.assertEqual(self.effects, ["ANA", "ana", "rui"])

    def test_a_workflow_that_old_code_has_met_goes_on_by_itself_with_new_code(self) -> None:
        async def order(is_new: bool, job: Context) -> None:
            await job.run("ship", self.effect("ship"))
            if is_new:
                await job.run("survey", self.effect(await job.wait_for("delivered")))

        flows = self.flows()
        stop = self.work(flows, partial(order, True))
        flows.start("a", None)
        self.until_parked(flows)
        stop()
        stop = self.work(flows, partial(order, False))
        flows.signal("a", "delivered", "survey")
        self.until(lambda: self.log.count("cannot follow its record, and will be tried again"))
        stop()
        self.work(flows, partial(order, True))
        self.finish(flows)
        self.assertEqual(self.effects, ["ship", "survey"])

    def test_a_retry_from_an_operation_repeats_it_and_what_has_followed(self) -> None:
        async def handler(job: Context) -> None:
            for name in ("book", "quote", "charge"):
                await job.run(name, self.effect(name))
            await job.wait_for("end")

        flows = self.flows()
        self.work(flows, handler)
        flows.start("a", None)
        self.until_parked(flows)
        flows.retry("a", from_="quote")
        flows.signal("a", "end")
        self.finish(flows)
        self.assertEqual(self.effects, ["book", "quote", "charge", "quote", "charge"])

    def test_only_a_forced_retry_goes_back_behind_a_shield(self) -> None:
        async def handler(job: Context) -> None:
            async def refund() -> None:
                await job.run("refund", self.effect("refund"))

            await job.run("charge", self.effect("charge"))
            await job.shield(refund())
            await job.wait_for("end")

        flows = self.flows()
        self.work(flows, handler)
        flows.start("a", None)
        self.until_parked(flows)
        with self.assertRaisesRegex(CallError, "job.shield may have undone earlier work"):
            flows.retry("a", from_="charge")
        flows.retry("a", from_="charge", force=True)
        flows.signal("a", "end")
        self.finish(flows)
        self.assertEqual(self.effects, ["charge", "refund", "charge", "refund"])

    def test_a_scheduled_workflow_is_reachable_by_the_id_that_its_handler_sees(self) -> None:
        async def payroll(job: Context) -> Any:
            await job.run("mail a link", self.effect(job.id))
            return await job.wait_for("approval")

        flows = self.flows()
        self.work(flows, payroll)
        flows.schedule("nightly", None, every_ms=1000, overlap=False)
        self.until(lambda: self.effects)
        flows.unschedule("nightly")
        flows.signal(self.effects[0], "approval", "ana")
        self.assertEqual((self.finish(flows, self.effects[0]), self.effects[0][:8]), ("ana", "nightly "))


class Threads(handle.InThreads, Rules):
    def test_a_handler_that_hangs_outside_any_operation_loses_its_attempt_and_its_slot(self) -> None:
        ended = threading.Event()
        self.addCleanup(ended.set)

        def handler(job: WorkflowContext[None]) -> None:
            job.run("book", self.effect("book"))
            if job.id == "a":
                ended.wait(LIMIT_SECONDS)

        flows = self.flows(timeout_ms=1000, attempts=1)
        flows.work(handler)
        with self.refused("job_dead", "has awaited no operation for 1000 ms, after the run 'book'"):
            flows.start("a", None).result(deadline_ms=LIMIT_MS)
        flows.start("b", None).result(deadline_ms=LIMIT_MS)

    def test_the_renewer_gives_up_a_workflow_whose_interpreter_is_blocked_beyond_the_time_limit(self) -> None:
        flows = self.flows(lease_ms=1000, timeout_ms=2000, attempts=1)
        self.program("""
            import ctypes
            client.workflow(NAME).work(lambda job: job.run("block", lambda _: ctypes.PyDLL(None).sleep(600))).wait()
        """)
        flows.start("a", None)
        self.until(lambda: self.status(flows)["state"] == "dead")
        self.assertIn("the lease ran out", self.status(flows)["error"])

    def test_lists(self) -> None:
        flows = self.flows()
        flows.work(lambda job: job.wait_for("end"))
        for id in "abcd":
            flows.start(id, None, key=id)
        self.until_parked(flows, 4)
        flows.signal("c", "end")
        self.finish(flows, "c")
        flows.drop("d")

        def ids(**options: Any) -> list[str]:
            return [one["id"] for one in flows.list(**options)]

        self.assertEqual([ids(), ids(state="parked"), ids(limit=1), ids(key="b")], [["a", "b"]] * 2 + [["a"], ["b"]])
        self.assertEqual(
            [ids(state=state) for state in ("done", "dropped", "diverged", "dead")], [["c"], ["d"], [], []]
        )
        with self.assertRaisesRegex(ValueError, "state must be one of"):
            ids(state="open")
        with self.assertRaisesRegex(TypeError, "no option 'dedupe'"):
            flows.schedule("nightly", None, every_ms=DAY, **cast(Any, {"dedupe": "b"}))

    def test_a_list_has_all_pages(self) -> None:
        flows = self.flows()
        ids = [f"order {index}" for index in range(250)]
        self.client.call("enqueue", {"channel": flows.name, "jobs": [{"dedupe": id, "payload": 0} for id in ids]})
        self.assertEqual([one["id"] for one in flows.list()], ids)
        for start in range(0, len(ids), 10):
            flows.drop(ids[start : start + 10])
        self.assertEqual(sorted(one["id"] for one in flows.list(state="dropped")), sorted(ids))


class Tasks(handle.InTasks, Rules):
    def test_a_handler_that_hangs_outside_any_operation_loses_its_attempt(self) -> None:
        async def handler(_: Context) -> None:
            await asyncio.Future()

        with self.refused("job_dead", "has awaited no operation for 1000 ms, from its beginning"):
            self.outcome(handler, timeout_ms=1000, attempts=1)

    def test_a_limiter_that_all_workflows_share_survives_failed_calls(self) -> None:
        limit = asyncio.Semaphore(2)

        async def sync(job: Context) -> None:
            async with limit:
                await job.run("call", lambda run: fail(OSError("HTTP 503")) if run.attempt == 1 else None)

        flows = self.flows(backoff_ms=200)
        self.work(flows, sync, concurrency=4)
        for started in [flows.start(id, None) for id in "abcdef"]:
            started.result(deadline_ms=LIMIT_MS)
        self.assertEqual(flows.counts()["done"], 6)


del Rules
