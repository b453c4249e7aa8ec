"""Sleeps, signals and parking, with threads and with asyncio."""

import asyncio
import gc
import importlib
import math
import threading
import time
import unittest
import warnings
import weakref
from collections.abc import AsyncIterator, Callable
from concurrent import futures
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from datetime import timedelta
from functools import partial
from importlib.util import find_spec
from typing import Any
from unittest.mock import patch

from gate import Gate
from support import LIMIT_SECONDS, Case
from support_aio import work_in_background

from compasso import CallError, Client, Job, Postponed, aio
from compasso.aio._probe import Probe

DAY = timedelta(days=1)
ASYNCIO: Any = asyncio
needs_3_11 = unittest.skipUnless(hasattr(asyncio, "TaskGroup"), "it needs Python 3.11")
never_late = patch("compasso._steps.turns.BUSY_WARNING_SECONDS", math.inf)


class Waiting(Case):
    """Each test has one job with one attempt, and gets no warning."""

    def setUp(self) -> None:
        super().setUp()
        self.own = self.queue(attempts=1)
        self.steps = self.queue("steps")
        self.n = self.own.add(None).n
        self.notes: list[Any] = []

    def tearDown(self) -> None:
        self.assertEqual([line for line in self.log.lines if "the cluster" not in line], [])

    def signal(self, *names: str) -> None:
        for name in names:
            self.own.signal(self.n, name, name)

    def until_parked(self, name: str | None) -> None:
        """None stands for a step."""

        def is_parked() -> bool:
            job = self.job(self.n)
            self.assertNotIn(job["state"], ("dead", "done"), job)
            return name in [None if one["kind"] == "step" else one["name"] for one in job.get("waits_for", [])]

        self.until(is_parked)

    def check_named(self, cause: str) -> None:
        """For a handler that notes its start, and returns the signal "a". It is named at once, and keeps its slot."""
        self.until(lambda: self.log.count("cannot park"))
        self.signal("a")
        self.assertEqual([self.result(self.n), self.notes], ["a", ["begun"]])
        self.assertIn(cause, self.log.lines.pop())

    def check_race(self) -> None:
        """For a handler that notes the winners of "a" and "b" after some work, and then waits for "end"."""
        self.until_parked("a")
        self.signal("b")
        self.until_parked("end")
        self.signal("a", "end")
        self.result(self.n)
        self.assertGreater(len(self.notes), 1)
        self.assertEqual(set(self.notes), {"b"})


class Threads(Waiting):
    def test_counts_have_parked_jobs_if_there_are_any(self) -> None:
        self.assertNotIn("parked", self.own.counts())
        self.own.work(lambda job: job.wait_for("a"))
        self.until_parked("a")
        counts = self.own.counts()
        self.assertEqual((counts["delayed"], counts.get("parked")), (1, 1))

    def test_an_order_is_reminded_until_it_is_approved(self) -> None:
        def handle(job: Job) -> Any:
            job.send_to(self.steps, "shipped")
            for turn, timeout_ms in enumerate([50, 50, None]):
                try:
                    return [job.wait_for("approval", timeout_ms=timeout_ms), turn, job.attempt]
                except CallError as error:
                    job.step(f"remind {turn}", self.steps, error.code)

        self.steps.work(lambda _: None)
        self.own.work(handle)
        self.until(lambda: self.steps.counts()["done"] == 2)
        self.until_parked("approval")
        self.own.set(paused=True)
        replies = [self.own.signal(self.n, "approval", value) for value in (b"yes", "no")]
        self.own.set(paused=False)
        self.assertEqual([self.result(self.n), [one["duplicate"] for one in replies]], [[b"yes", 2, 1], [False, True]])
        self.assertEqual(self.payloads(self.steps.name), ["wait_timeout", "wait_timeout", "shipped"])
        with self.refused("not_found"):
            self.signal("approval")

    def test_a_time_out_is_final_and_a_retry_waits_anew(self) -> None:
        self.own.set(attempts=5, backoff_ms=0)
        self.own.work(lambda job: job.wait_for("a", timeout_ms=10), on_error=lambda *_: None)
        with self.refused("job_dead", "wait_timeout"):
            self.result(self.n)
        self.assertEqual(self.job(self.n)["attempt"], 1)
        self.signal("a")
        self.own.retry(self.n)
        self.assertEqual(self.result(self.n), "a")

    def test_a_handler_that_swallows_the_interruption_completes_nothing_and_is_forgotten(self) -> None:
        def handle(job: Job) -> None:
            self.notes.append(weakref.ref(job))
            with suppress(BaseException):
                job.sleep("day", DAY)
            with suppress(BaseException):
                job.step("ship", self.steps, 1)
            job.send_to(self.steps, 2)

        self.own.work(handle)
        self.until_parked("day")
        self.assertEqual(self.payloads(self.steps.name), [])
        self.until(lambda: gc.collect() >= 0 and self.notes[0]() is None)

    @patch("compasso._lease.lease.UNWINDING_SECONDS", 0.1)
    def test_a_handler_that_hangs_after_the_interruption_holds_no_slot(self) -> None:
        self.addCleanup((may_end := threading.Event()).set)

        def handle(job: Job) -> None:
            try:
                job.wait_for("a")
            except BaseException:
                may_end.wait()

        self.own.work(handle)
        self.until_parked("a")
        self.signal("a")
        self.result(self.n)
        self.assertIn("no longer waits", self.log.lines.pop())

    def race(self, job: Job) -> None:
        pool = futures.ThreadPoolExecutor()
        done, _ = futures.wait([pool.submit(job.wait_for, name) for name in "ab"], return_when=futures.FIRST_COMPLETED)
        pool.shutdown(wait=False)
        job.signal.wait(0.2)
        self.notes += [one.result() for one in done]
        job.wait_for("end")

    def test_a_race_keeps_its_winner_and_its_loser_parks_nothing(self) -> None:
        self.own.work(self.race)
        self.check_race()

    def test_a_job_parks_only_after_the_work_of_its_pool(self) -> None:
        def branch(job: Job, name: str) -> Any:
            time.sleep(0.2 if name == "b" else 0)
            return job.wait_for(name)

        def handle(job: Job) -> Any:
            with futures.ThreadPoolExecutor(2) as pool:
                return list(pool.map(partial(branch, job), "abc"))

        self.own.work(handle)
        self.until_parked("b")
        self.signal(*"abc")
        self.assertEqual(self.result(self.n), [*"abc"])

    def wait_in_pool(self, job: Job, timeout: float | None = None) -> Any:
        self.notes.append("begun")
        with futures.ThreadPoolExecutor() as pool:
            return pool.submit(job.wait_for, "a").result(timeout)

    @never_late
    def test_a_local_time_out_is_named_at_once(self) -> None:
        self.own.work(partial(self.wait_in_pool, timeout=LIMIT_SECONDS))
        self.check_named("local time-out")

    @never_late
    def test_a_job_keeps_its_slot_if_pools_are_not_recognised(self) -> None:
        loop = vars(importlib.import_module("concurrent.futures.thread"))["_worker"]
        with patch("concurrent.futures.thread._worker", lambda *arguments: loop(*arguments)):
            self.own.work(self.wait_in_pool)
            self.check_named("does not recognise the internals of Python 3.")

    def test_a_step_parks_its_parent_only_with_the_option(self) -> None:
        def handle(job: Job) -> Any:
            job.sleep("none", -1)
            return [job.step("a", self.steps, 1), job.attempt]

        worker = self.own.work(handle)
        self.until(lambda: self.payloads(self.steps.name))
        time.sleep(0.5)
        self.assertEqual(self.job(self.n)["state"], "leased")
        worker.stop()
        self.own.work(handle, park=True)
        self.until_parked(None)
        self.steps.work(lambda _: "done")
        self.assertEqual(self.result(self.n), ["done", 1])

    def test_a_replay_reads_its_ended_waits_together(self) -> None:
        def handle(job: Job) -> None:
            for _ in range(30):
                job.sleep("tick", 0)
            job.wait_for("end")

        self.addCleanup((gate := Gate()).end)
        with Client(gate.url) as client:
            client.work(self.name, handle)
            self.until_parked("end")
            gate.requests.clear()
            self.signal("end")
            self.result(self.n)
        self.assertEqual(len(gate.sent("wait:add")), 1)

    def test_sleepers_of_a_serial_batch_keep_their_order(self) -> None:
        def handle(job: Job) -> None:
            job.sleep("a", 50 * (job.payload % 2))
            self.notes.append(job.payload)

        serial = self.queue("serial", serial=True)
        jobs = [serial.add(index) for index in range(4)]
        serial.work(handle, batch=4, concurrency=2)
        jobs[-1].result(deadline_ms=LIMIT_SECONDS * 1000)
        self.assertEqual(self.notes, [0, 1, 2, 3])


class Tasks(Waiting):
    def check_all(self, join: Callable[[list[Any]], Any]) -> None:
        async def handle(job: aio.Job) -> Any:
            async def late() -> Any:
                await asyncio.sleep(0.1)
                return await job.wait_for("b")

            return sorted(await join([job.wait_for("a"), late(), job.step("c", self.steps, "c")]))

        work_in_background(self, handle)
        self.until_parked("b")
        self.signal("b", "a")
        self.steps.work(lambda job: job.payload)
        self.assertEqual(self.result(self.n), [*"abc"])

    def test_gather(self) -> None:
        self.check_all(lambda waits: asyncio.gather(*waits, return_exceptions=True))

    @needs_3_11
    def test_task_group(self) -> None:
        async def join(waits: list[Any]) -> Any:
            async with vars(asyncio)["TaskGroup"]() as group:
                tasks = [group.create_task(one) for one in waits]
            return [task.result() for task in tasks]

        self.check_all(join)

    def test_as_completed(self) -> None:
        async def join(waits: list[Any]) -> Any:
            return [await one for one in asyncio.as_completed(waits)]

        self.check_all(join)

    async def race(self, job: aio.Job, first: Any = None) -> None:
        tasks = [asyncio.create_task(one) for one in (first or job.wait_for("a"), job.wait_for("b"))]
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        await asyncio.sleep(0.2)
        self.notes += [task.result() for task in done]
        await job.wait_for("end")

    def test_a_race_keeps_its_winner_and_its_loser_parks_nothing(self) -> None:
        work_in_background(self, self.race)
        self.check_race()

    def test_the_earlier_of_two_early_signals_wins(self) -> None:
        self.signal("b", "a", "end")
        work_in_background(self, self.race)
        self.result(self.n)
        self.assertEqual(self.notes, ["b"])

    def test_a_step_that_has_lost_a_race_loses_it_again(self) -> None:
        self.signal("b")
        work_in_background(self, lambda job: self.race(job, job.step("a", self.steps, 1)))
        self.until_parked("end")
        self.steps.work(lambda _: "a")
        self.until(lambda: len(self.notes) > 1)
        self.assertEqual(self.notes, ["b", "b"])
        self.signal("end")
        self.result(self.n)

    def test_a_handler_that_swallows_its_cancellation_completes_nothing(self) -> None:
        async def handle(job: aio.Job) -> None:
            for wait in (job.sleep("day", DAY), job.step("ship", self.steps, 1), job.wait_for("a")):
                with suppress(BaseException):
                    await wait

        work_in_background(self, handle)
        self.until_parked("day")
        self.assertEqual(self.payloads(self.steps.name), [])

    @patch("compasso._steps.turns.BUSY_WARNING_SECONDS", 0)
    def test_the_waits_of_a_job_that_cannot_park_end_all_the_same(self) -> None:
        async def handle(job: aio.Job) -> Any:
            self.notes.append("begun")
            await asyncio.wait_for(job.sleep("a", 100), LIMIT_SECONDS)
            return await asyncio.wait_for(job.wait_for("b"), LIMIT_SECONDS)

        work_in_background(self, handle)
        self.until(lambda: self.log.count("cannot park"))
        self.signal("b")
        self.assertEqual([self.result(self.n), self.notes], ["b", ["begun"]])
        self.log.lines.pop()

    async def ask(self) -> None:
        await asyncio.sleep(0.5)
        self.notes.append("asked")

    def check_asked_first(self, handle: Callable[[aio.Job], Any]) -> None:
        work_in_background(self, handle)
        self.until_parked("a")
        self.assertEqual(self.notes, ["asked"])

    async def ask_in_group(self, job: aio.Job) -> None:
        async with ASYNCIO.TaskGroup() as group:
            group.create_task(self.ask())
            await job.wait_for("a")

    @needs_3_11
    def test_own_work_in_a_task_group_ends_first(self) -> None:
        self.check_asked_first(self.ask_in_group)

    @needs_3_11
    def test_own_work_in_the_task_group_of_a_generator_ends_first(self) -> None:
        async def approvals(job: aio.Job) -> AsyncIterator[None]:
            await self.ask_in_group(job)
            yield

        async def handle(job: aio.Job) -> None:
            async for _ in approvals(job):
                pass

        self.check_asked_first(handle)

    @needs_3_11
    def test_own_work_in_the_task_group_of_an_exit_stack_ends_first(self) -> None:
        async def handle(job: aio.Job) -> None:
            async with AsyncExitStack() as stack:
                group = await stack.enter_async_context(ASYNCIO.TaskGroup())
                group.create_task(self.ask())
                await job.wait_for("a")

        self.check_asked_first(handle)

    def check_asked_within(self, manager: Callable[[], Any]) -> None:
        async def handle(job: aio.Job) -> None:
            async with manager():
                await job.wait_for("a")

        self.check_asked_first(handle)

    def check_hidden_group(self, make_group: Callable[[], Any], start: Callable[[Any], object]) -> None:
        @asynccontextmanager
        async def asking() -> AsyncIterator[None]:
            async with make_group() as group:
                start(group)
                yield

        self.check_asked_within(asking)

    @needs_3_11
    def test_own_work_in_the_task_group_of_a_context_manager_ends_first(self) -> None:
        self.check_hidden_group(ASYNCIO.TaskGroup, lambda group: group.create_task(self.ask()))

    @unittest.skipUnless(find_spec("anyio"), "it needs anyio")
    def test_own_work_in_a_task_group_of_anyio_ends_first(self) -> None:
        anyio = importlib.import_module("anyio")
        self.check_hidden_group(anyio.create_task_group, lambda group: group.start_soon(self.ask))

    @needs_3_11
    def test_own_work_in_the_task_group_of_an_object_ends_first(self) -> None:
        ask = self.ask

        class Asking:
            async def __aenter__(self) -> None:
                self.group = await ASYNCIO.TaskGroup().__aenter__()
                self.group.create_task(ask())

            async def __aexit__(self, *error: object) -> None:
                await self.group.__aexit__(*error)

        self.check_asked_within(Asking)

    def test_own_work_in_a_gather_that_is_awaited_later_ends_first(self) -> None:
        async def handle(job: aio.Job) -> None:
            asking = asyncio.gather(self.ask())
            await job.wait_for("a")
            await asking

        self.check_asked_first(handle)

    def test_own_work_that_an_ended_task_has_started_ends_first(self) -> None:
        tasks: dict[str, asyncio.Task[None]] = {}

        async def start() -> None:
            tasks["ask"] = asyncio.create_task(self.ask())

        async def handle(job: aio.Job) -> None:
            await asyncio.create_task(start())
            await job.wait_for("a")

        self.check_asked_first(handle)

    def test_own_work_that_waits_for_the_lock_of_another_job_ends_first(self) -> None:
        async def ask(lock: asyncio.Lock) -> None:
            async with lock:
                self.notes.append("asked")

        async def handle(job: aio.Job) -> None:
            lock = asyncio.Lock()
            await lock.acquire()
            asyncio.get_running_loop().call_later(0.5, lock.release)
            asking = asyncio.create_task(ask(lock))
            await job.wait_for("a")
            await asking

        self.check_asked_first(handle)

    @patch("compasso.aio._activity.LOOSE_WORK_SECONDS", 3)
    def test_an_endless_heartbeat_only_delays_parking(self) -> None:
        async def beat() -> None:
            await self.ask()
            await asyncio.Event().wait()

        @asynccontextmanager
        async def beating() -> AsyncIterator[None]:
            task = asyncio.create_task(beat())
            try:
                yield
            finally:
                task.cancel()

        self.check_asked_within(beating)

    @patch("compasso.aio._activity.LOOSE_WORK_SECONDS", math.inf)
    def test_the_tasks_of_another_job_do_not_delay_parking(self) -> None:
        async def handle(job: aio.Job) -> None:
            if not self.notes:
                self.notes.append(asyncio.create_task(asyncio.Event().wait()))
            else:
                await job.wait_for("a")

        work_in_background(self, handle)
        self.result(self.n)
        self.n = self.own.add(None).n
        self.until_parked("a")

    @never_late
    @patch("compasso.aio._activity.PROBE", Probe())
    @patch("asyncio.all_tasks", lambda *_: set())
    def test_a_job_keeps_its_slot_if_python_hides_its_tasks(self) -> None:
        async def handle(job: aio.Job) -> Any:
            self.notes.append("begun")
            return await job.wait_for("a")

        work_in_background(self, handle)
        self.check_named("does not recognise the internals of Python 3.")

    def test_a_time_out_around_work_or_a_step_beside_a_wait_causes_no_warning(self) -> None:
        def handle(job: aio.Job) -> Any:
            limited = [asyncio.wait_for(one, LIMIT_SECONDS) for one in (job.step("b", self.steps, 1), self.ask())]
            return asyncio.gather(job.wait_for("a"), *limited)

        self.steps.work(lambda _: time.sleep(1))
        self.check_asked_first(handle)

    @needs_3_11
    @never_late
    def test_a_local_time_out_fires_and_is_named_once(self) -> None:
        async def handle(job: aio.Job) -> str:
            try:
                async with ASYNCIO.timeout(LIMIT_SECONDS) as timeout:
                    self.notes.append(partial(asyncio.get_running_loop().call_soon_threadsafe, timeout.reschedule, 0))
                    await job.wait_for("a")
            except TimeoutError:
                return "timed out"
            return "signalled"

        work_in_background(self, handle)
        for n in (self.n, self.own.add(None).n):
            self.until(lambda: self.notes and self.log.count("cannot park"))
            time.sleep(0.3)
            expire = self.notes.pop()
            expire()
            self.assertEqual(self.result(n), "timed out")
        self.assertIn("local time-out", self.log.lines.pop())

    @never_late
    def test_wait_for_of_asyncio_is_named_at_once(self) -> None:
        async def handle(job: aio.Job) -> Any:
            self.notes.append("begun")
            return await asyncio.wait_for(job.wait_for("a"), LIMIT_SECONDS)

        work_in_background(self, handle)
        self.check_named("local time-out")

    @needs_3_11
    @never_late
    @patch("compasso.aio._activity.PROBE", Probe())
    @patch("gc.get_referents", lambda *_: [])
    def test_a_job_keeps_its_slot_if_python_hides_the_stacks_of_coroutines(self) -> None:
        async def handle(job: aio.Job) -> Any:
            self.notes.append("begun")
            return await job.wait_for("a")

        work_in_background(self, handle)
        self.check_named("does not recognise the internals of Python 3.")

    def test_a_wait_that_is_not_awaited_parks_nothing(self) -> None:
        async def handle(job: aio.Job) -> None:
            self.notes.append(asyncio.create_task(job.sleep("a", DAY)))
            await asyncio.sleep(0.3)

        work_in_background(self, handle)
        self.result(self.n)

    def test_steps_under_a_semaphore_park_without_a_warning(self) -> None:
        async def handle(job: aio.Job) -> Any:
            slots = asyncio.Semaphore(10)

            async def limited(step: Any) -> Any:
                async with slots:
                    return await step

            return await asyncio.gather(*(limited(job.step(str(i), self.steps, i)) for i in range(50)))

        with warnings.catch_warnings(record=True) as caught:
            work_in_background(self, handle, park=True)
            self.until_parked(None)
            self.steps.work(lambda job: job.payload, batch=10)
            self.assertEqual(self.result(self.n), [*range(50)])
            gc.collect()
        self.assertEqual([str(one.message) for one in caught], [])


class WithoutWorker(unittest.TestCase):
    def test_a_job_of_a_unit_test_checks_arguments_and_does_not_sleep(self) -> None:
        item = {"n": 1, "id": "a", "attempt": 1, "timestamp": 0, "channel": "q"}
        job: Job = Job(item, 1, threading.Event())
        job.sleep("a", DAY)
        asyncio.run(aio.Job(item, 1).sleep("a", DAY))
        for name, ms in ("", 1), ("a", math.nan), ("a", 401 * DAY):
            self.assertRaises(ValueError, job.sleep, name, ms)
        self.assertRaises(TypeError, job.postpone, "30")
        self.assertRaisesRegex(RuntimeError, "no worker", job.wait_for, "a")
        with self.assertRaises(Postponed) as caught:
            job.postpone(0.5, whole_key=True)
        self.assertEqual([caught.exception.delay_ms, caught.exception.whole_key], [1, True])
