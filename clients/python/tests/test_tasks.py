"""What a handler of compasso.aio may expect of its task, wherever its job stands in a batch. No cluster takes part."""

import asyncio
import itertools
import math
import sys
import unittest
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from typing import Any
from unittest.mock import patch

from compasso import CallError
from compasso._flag import Flag
from compasso._plans import Invoke, Pause, Plan
from compasso.aio._runner import Tasks

JOBS = 200
ALL_DONE = [(n, None) for n in range(JOBS)]
# Many quick jobs come before this one.
MIDDLE = 40
variable: ContextVar[object] = ContextVar("variable")


def own_task() -> "asyncio.Task[Any]":
    task = asyncio.current_task()
    assert task is not None
    return task


class Batch(unittest.TestCase):
    def setUp(self) -> None:
        self.aborts = [Flag() for _ in range(JOBS)]
        self.answers: list[Any] = []
        self.turn = 0
        limit = patch("compasso.aio._series.TICK_SECONDS", math.inf)
        limit.start()
        self.addCleanup(limit.stop)

    def prepare(self, loop: asyncio.AbstractEventLoop) -> None:
        pass

    def plan(self, handler: Callable[[int], Any], jobs: range = range(JOBS)) -> Plan[None]:
        for n in jobs:
            self.answers.append((yield Invoke(handler, n, self.aborts[n], JOBS - 1 - n)))

    def follow(self, plan: Plan[None]) -> BaseException | None:
        def count() -> None:
            self.turn += 1
            asyncio.get_running_loop().call_soon(count)

        async def main() -> BaseException | None:
            loop = asyncio.get_running_loop()
            loop.set_exception_handler(lambda _, context: complaints.append(context))
            self.prepare(loop)
            count()
            variable.set("of the program")
            ended: asyncio.Future[BaseException | None] = loop.create_future()
            Tasks(1).run(plan, ended.set_result)
            error = await asyncio.wait_for(ended, 60)
            self.assertEqual(asyncio.all_tasks(), {own_task()})
            return error

        complaints: list[object] = []
        error = asyncio.run(main())
        self.assertEqual(complaints, [])
        return error

    def work(self, handler: Callable[[int], Any]) -> list[Any]:
        self.assertIsNone(self.follow(self.plan(handler)))
        return self.answers

    def failures(self, handler: Callable[[int], Any]) -> dict[int, type]:
        self.assertEqual(len(self.work(handler)), JOBS)
        return {n: type(error) for n, (_, error) in enumerate(self.answers) if error is not None}


class Isolation(Batch):
    def test_each_job_has_its_own_task_and_context_and_they_run_in_turn(self) -> None:
        tasks: list[asyncio.Task[Any]] = []

        async def handle(n: int) -> int:
            self.assertEqual([variable.get(), len(self.answers)], ["of the program", n])
            self.assertTrue(all(task.done() for task in tasks))
            variable.set(n)
            tasks.append(own_task())
            if n % MIDDLE < 2:
                await asyncio.sleep(n % MIDDLE / 1000)
            self.assertEqual([variable.get(), own_task()], [n, tasks[-1]])
            return n

        self.assertEqual(self.work(handle), ALL_DONE)

    def test_a_late_cancel_or_abort_hits_no_other_job(self) -> None:
        tasks: list[asyncio.Task[Any]] = []

        async def handle(n: int) -> int:
            if n % MIDDLE == 1:
                tasks[-1].cancel()
                self.aborts[n - 1].set()
                await asyncio.sleep(0.001)
            tasks.append(own_task())
            if n == MIDDLE:
                self.aborts[n].set()
            return n

        self.assertEqual(self.work(handle), ALL_DONE)

    def test_an_abort_a_cancel_and_an_error_fail_only_their_own_job(self) -> None:
        async def handle(n: int) -> None:
            if n == MIDDLE:
                self.aborts[n].set()
                await asyncio.Future()
            if n == 2 * MIDDLE:
                own_task().cancel()
            if n == 3 * MIDDLE:
                sys.exit()

        wanted = {MIDDLE: CallError, 2 * MIDDLE: asyncio.CancelledError, 3 * MIDDLE: SystemExit}
        self.assertEqual(self.failures(handle), wanted)

    def test_time_limits_and_task_groups_stay_within_their_job(self) -> None:
        async def fail() -> None:
            raise ValueError

        async def handle(n: int) -> None:
            self.assertEqual(own_task().cancelling(), 0)
            if n == MIDDLE:
                async with asyncio.timeout(0):
                    await asyncio.Future()
            if n == 2 * MIDDLE:
                with suppress(Exception):
                    async with asyncio.TaskGroup() as group:
                        group.create_task(fail())
                        await asyncio.Future()

        self.assertEqual(self.failures(handle), {MIDDLE: TimeoutError})

    def test_a_task_that_nobody_awaits_begins_before_its_job_ends(self) -> None:
        children: list[asyncio.Task[int]] = []

        async def count_ended() -> int:
            return len(self.answers)

        async def handle(n: int) -> None:
            if n % MIDDLE == 0:
                children.append(asyncio.create_task(count_ended()))

        self.work(handle)
        self.assertEqual([child.result() for child in children], [*range(0, JOBS, MIDDLE)])

    def test_the_callbacks_of_a_task_run_before_the_next_job(self) -> None:
        sessions: set[object] = set()

        async def handle(n: int) -> None:
            self.assertEqual(sessions, set())
            if n % MIDDLE == 0:
                sessions.add(own_task())
                own_task().add_done_callback(sessions.remove)

        self.assertEqual(self.failures(handle), {})

    def test_a_task_that_a_handler_wakes_goes_on_before_the_next_job(self) -> None:
        enough = asyncio.Event()
        waiters: list[asyncio.Task[int]] = []

        async def wait() -> int:
            await enough.wait()
            return len(self.answers)

        async def handle(n: int) -> None:
            if n == 0:
                waiters.append(asyncio.create_task(wait()))
            if n == MIDDLE:
                enough.set()

        self.work(handle)
        self.assertEqual(waiters[0].result(), MIDDLE)

    def test_a_callback_can_use_a_job_before_that_ends(self) -> None:
        sent: list[int] = []

        async def handle(job: list[int]) -> None:
            if job[0] % MIDDLE == 0:
                asyncio.get_running_loop().call_soon(lambda: job.append(job[0]))

        def plan() -> Plan[None]:
            for n in range(JOBS):
                yield Invoke(handle, job := [n], None, JOBS)
                sent.extend(job[1:])

        self.assertIsNone(self.follow(plan()))
        self.assertEqual(sent, [*range(0, JOBS, MIDDLE)])

    def test_all_callbacks_run_before_the_end_of_their_batch_is_reported(self) -> None:
        events: list[object] = []

        async def handle(_: object) -> None:
            asyncio.get_running_loop().call_soon(events.append, "flushed")

        async def main() -> None:
            self.prepare(asyncio.get_running_loop())
            ended: asyncio.Future[int] = asyncio.Future()
            plan = (Invoke(handle, object(), None, JOBS) for _ in range(JOBS))
            Tasks(1).run(plan, lambda _: ended.set_result(len(events)))
            self.assertEqual(await asyncio.wait_for(ended, 60), JOBS)

        asyncio.run(main())

    def test_a_plan_may_wait_end_or_fail_between_two_jobs(self) -> None:
        async def handle(n: int) -> int:
            return n

        def plan(error: Exception | None) -> Plan[None]:
            yield from self.plan(handle, range(MIDDLE))
            self.assertIsNone((yield Pause(0)))
            yield from self.plan(handle, range(MIDDLE, 2 * MIDDLE))
            if error is not None:
                raise error

        for error in (None, ValueError()):
            self.answers = []
            self.assertIs(self.follow(plan(error)), error)
            self.assertEqual(self.answers, ALL_DONE[: 2 * MIDDLE])


class IsolationWithTaskFactory(Isolation):
    def prepare(self, loop: asyncio.AbstractEventLoop) -> None:
        loop.set_task_factory(lambda loop, coroutine, **options: asyncio.Task(coroutine, loop=loop, **options))


class Turns(Batch):
    def jobs_by_turn(self, job_seconds: float) -> list[int]:
        turns: list[int] = []

        async def handle(_: object) -> None:
            turns.append(self.turn)
            asyncio.get_running_loop().call_soon(lambda: None)

        clock = patch("compasso.aio._series.monotonic", lambda: len(turns) * job_seconds)
        with clock, patch("compasso.aio._series.TICK_SECONDS", 10):
            self.assertIsNone(self.follow(Invoke(handle, object(), None, JOBS) for _ in range(JOBS)))
        return [len(list(same)) for _, same in itertools.groupby(turns)]

    def test_quick_jobs_share_turns_of_the_event_loop(self) -> None:
        self.assertLess(len(self.jobs_by_turn(0)), 10)

    def test_they_give_way_when_their_time_is_used(self) -> None:
        self.assertEqual(max(self.jobs_by_turn(1)), 10)

    def test_a_job_that_computes_has_its_own_turn(self) -> None:
        self.assertEqual(self.jobs_by_turn(10), [1] * JOBS)
