"""What a handler may await beside a sleep or wait. test/sim/workflows/side-by-side.test.ts has the rule for Node."""

import asyncio
from collections.abc import Awaitable, Callable
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from functools import partial
from typing import Any

import test_workflow_handle as handle
from support_threads import drive
from test_workflow_handle import DAY, Context, Handler, fail

from compasso import JobError, RunError, Workflow

BESIDE = "make each a branch of job.race or job.all"
TIME_LIMIT = "under a time limit of asyncio"


class Rules(handle.Scene):
    async def race_carelessly(self, *branches: Any) -> Any:
        raise NotImplementedError

    async def ship_on_approval(self, job: Context) -> Any:
        await job.wait_for("approval")
        return await job.run("ship", self.effect("ship"))

    async def order(self, is_mended: bool, job: Context) -> Any:
        await job.run("charge", self.effect("charge"))
        race: Callable[..., Awaitable[Any]] = job.race if is_mended else self.race_carelessly
        return await race(self.ship_on_approval(job), job.sleep("deadline", DAY))

    def until_stopped(self, flows: Workflow, text: str, id: str = "a") -> None:
        self.until(lambda: {"diverged", "parked", "result"} & self.status(flows, id).keys())
        self.assertIn(text, self.status(flows, id).get("error") or "")

    def test_a_race_by_other_means_is_stopped_and_goes_on_with_mended_code(self) -> None:
        flows = self.flows()
        stop = self.work(flows, partial(self.order, False))
        flows.start("a", None)
        self.until_stopped(flows, BESIDE)
        flows.retry("a")
        self.until(lambda: self.log.count(BESIDE) == 2)
        self.until_stopped(flows, BESIDE)
        stop()
        self.work(flows, partial(self.order, True))
        flows.signal("a", "approval")
        flows.retry("a")
        self.assertEqual((self.finish(flows), self.effects), ("ship", ["charge", "ship"]))

    def test_a_workflow_that_the_last_release_has_parked_in_such_a_race_goes_on(self) -> None:
        """The mended code leaves the same record as that release."""
        flows = self.flows()
        stop = self.work(flows, partial(self.order, True))
        flows.start("a", None)
        self.until_parked(flows)
        stop()
        self.work(flows, partial(self.order, False))
        flows.signal("a", "approval")
        self.assertEqual((self.finish(flows), self.effects), ("ship", ["charge", "ship"]))

    def test_after_a_failure_in_all_the_other_branches_go_no_further(self) -> None:
        async def handler(job: Context) -> Any:
            try:
                await job.all(self.ship_on_approval(job), job.run("charge", lambda _: fail(JobError("no", final=True))))
            except RunError:
                await job.run("approve", lambda _: self.client.workflow(self.name).signal("a", "approval", "ana"))
            return [await job.all(), await job.all(job.sleep("nap", 50), job.wait_for("approval"))]

        self.assertEqual((self.outcome(handler), self.effects), ([[], [None, "ana"]], []))


class Threads(handle.InThreads, Rules):
    async def race_carelessly(self, *branches: Any) -> Any:
        pool = ThreadPoolExecutor()
        done, _ = wait([pool.submit(drive, branch) for branch in branches], return_when=FIRST_COMPLETED)
        pool.shutdown(wait=False)
        return done.pop().result()


class Tasks(handle.InTasks, Rules):
    async def race_carelessly(self, *branches: Any) -> Any:
        done, _ = await asyncio.wait(map(asyncio.create_task, branches), return_when=asyncio.FIRST_COMPLETED)
        return done.pop().result()

    async def book(self, job: Context) -> None:
        for part in ("hotel", "flight"):
            await job.run(part, self.effect(part))

    def start_each(self, *handlers: Handler) -> Workflow:
        flows, by_name = self.flows(), {handler.__name__: handler for handler in handlers}
        self.work(flows, lambda job: by_name[job.id](job))
        for name in by_name:
            flows.start(name, None)
        return flows

    def test_handlers_are_stopped_before_any_effect(self) -> None:
        async def gathered(job: Context) -> None:
            await asyncio.gather(self.book(job), job.wait_for("approval"))

        async def within_a_branch(job: Context) -> None:
            await job.all(gathered(job))

        async def beside_a_group(job: Context) -> None:
            await asyncio.gather(job.all(job.wait_for("approval")), job.run("mail", self.effect("mail")))

        async def wait_that_has_lost(job: Context) -> None:
            await self.race_carelessly(job.wait_for("approval"), job.sleep("patience", 0))
            await job.run("remind", self.effect("remind"))

        async def left_by_a_loser(job: Context) -> None:
            await job.race(asyncio.shield(self.ship_on_approval(job)), asyncio.sleep(0))
            await job.sleep("pause", DAY)

        async def timeout(job: Context) -> None:
            async with asyncio.timeout(1):
                await self.ship_on_approval(job)

        async def timeout_around_a_group(job: Context) -> None:
            async with asyncio.timeout(1):
                await job.all(job.sleep("nap", DAY))

        async def wait_for(job: Context) -> None:
            await asyncio.wait_for(job.wait_for("approval"), 1)

        shapes: dict[Handler, str] = {
            **dict.fromkeys((gathered, within_a_branch, beside_a_group, wait_that_has_lost, left_by_a_loser), BESIDE),
            **dict.fromkeys((timeout, timeout_around_a_group, wait_for), TIME_LIMIT),
        }
        flows = self.start_each(*shapes)
        for handler, text in shapes.items():
            with self.subTest(handler.__name__):
                self.until_stopped(flows, text, handler.__name__)
        self.assertEqual(self.effects, [])

    def test_what_a_handler_may_await(self) -> None:
        async def operations_themselves(job: Context) -> None:
            await asyncio.gather(job.sleep("nap", 50), job.run("mail", self.effect("mail")))

        async def runs_within_a_branch(job: Context) -> None:
            async def both() -> None:
                await asyncio.gather(self.book(job), self.book(job))

            await job.race(both(), job.wait_for("cancel"))

        async def tasks_as_branches(job: Context) -> None:
            await job.race(asyncio.create_task(self.ship_on_approval(job)), job.sleep("deadline", 50))

        async def time_limit_that_has_ended(job: Context) -> None:
            async with asyncio.timeout(60) as limit:
                await job.run("mail", self.effect("mail"))
            await job.sleep("nap", 50)
            self.assertFalse(limit.expired())

        shapes = operations_themselves, runs_within_a_branch, tasks_as_branches, time_limit_that_has_ended
        flows = self.start_each(*shapes)
        for handler in shapes:
            self.finish(flows, handler.__name__)
        self.assertEqual(sorted(self.effects), sorted(["mail", "hotel", "flight"] * 2))


del Rules
