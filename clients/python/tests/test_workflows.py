"""What only Python has of workflows and stops: coroutines, batches, signals and `with`."""

import asyncio
import inspect
import signal
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any
from unittest.mock import patch

from gate import Gate
from support import KEY, LIMIT_MS, LIMIT_SECONDS, Case, worker_key
from support_aio import cancel, until

from compasso import CallError, Client, Job, JobError, aio
from compasso._features import FEATURES, Feature

MakeStep = Callable[[Any], Any]


class Threads(Case):
    def test_a_refusal_that_stays_in_a_future_is_logged(self) -> None:
        steps, [n] = self.queue("steps"), self.fill(None, attempts=1)

        def handle(job: Job) -> None:
            with ThreadPoolExecutor(1) as pool:
                for name, payload in ("twice", 1), ("twice", 2), ("large", "x" * (17 << 20)):
                    pool.submit(job.step, name, steps, payload)

        steps.work(lambda _: None)
        self.client.work(self.name, handle)
        self.result(n)
        self.assertEqual(self.log.count("2 of its steps were not added"), 1)


class DeadSteps(Case):
    """A done parent drops the dead steps whose errors its handler has received, and leaves the others."""

    def setUp(self) -> None:
        super().setUp()
        self.steps = self.queue("steps")
        self.steps.work(self.decline)

    def decline(self, job: Job) -> None:
        raise JobError("declined", final=True)

    def left(self) -> list[Any]:
        dead = self.client.call("queue.jobs", {"queue": self.steps.name, "state": "dead"})["jobs"]
        return sorted(status["payload"] for job in dead if (status := self.steps.get(job["n"])))

    def test_an_error_that_stays_in_a_future_or_ends_a_thread_is_not_received(self) -> None:
        [n] = self.fill(None, attempts=1)

        def handle(job: Job) -> None:
            def step(name: str) -> None:
                job.step(name, self.steps, name)

            def catch(name: str) -> None:
                with suppress(CallError):
                    step(name)

            catch("caught")
            thread = threading.Thread(target=step, args=["thread"])
            thread.start()
            thread.join()
            with ThreadPoolExecutor(3) as pool:
                pool.submit(step, "unread")
                pool.submit(catch, "caught in a pool")
                with suppress(CallError):
                    pool.submit(step, "read").result()

        with patch("threading.excepthook"):
            self.client.work(self.name, handle)
            self.result(n)
        self.assertEqual(self.left(), ["thread", "unread"])

    def test_an_error_that_no_coroutine_has_awaited_is_not_received(self) -> None:
        [n] = self.fill(None, attempts=1)

        async def handle(job: aio.Job) -> None:
            def step(name: str) -> Any:
                return job.step(name, self.steps, name)

            step("discarded")
            unread = asyncio.create_task(step("unread"))
            read = asyncio.create_task(step("read"))
            with suppress(CallError):
                await step("caught")
            await asyncio.gather(read, step("gathered"), return_exceptions=True)
            await asyncio.wait([unread])
            await until(lambda: self.steps.counts()["dead"] == 5)

        async def main() -> None:
            async with aio.Client(key=KEY) as client:
                client.work(self.name, handle)
                await asyncio.to_thread(self.result, n)

        asyncio.run(main())
        self.assertEqual(self.left(), ["discarded", "unread"])

    def test_gather_passes_on_only_its_first_error(self) -> None:
        [n] = self.fill(None, attempts=1)

        async def handle(job: aio.Job) -> None:
            with suppress(CallError):
                await asyncio.gather(*(job.step(name, self.steps, "gathered") for name in "abc"))
            await until(lambda: self.steps.counts()["dead"] == 3)
            await job.sleep("until all errors have arrived", 1)

        async def main() -> None:
            async with aio.Client(key=KEY) as client:
                client.work(self.name, handle)
                await asyncio.to_thread(self.result, n)

        asyncio.run(main())
        self.assertEqual(self.left(), ["gathered", "gathered"])

    def test_a_dead_step_stays_if_its_task_hides_whether_the_error_was_read(self) -> None:
        [n] = self.fill(None, attempts=1)

        class Hiding(asyncio.Task[Any]):
            def __getattribute__(self, name: str) -> Any:
                if name == "_log_traceback":
                    raise AttributeError(name)
                return super().__getattribute__(name)

        async def handle(job: aio.Job) -> None:
            await asyncio.wait([Hiding(job.step("unread", self.steps, "unread"))])

        async def main() -> None:
            async with aio.Client(key=KEY) as client:
                client.work(self.name, handle)
                await asyncio.to_thread(self.result, n)

        asyncio.run(main())
        self.assertEqual(self.left(), ["unread"])


class Coroutines(Case):
    def run_parent(self, handler: Callable[[MakeStep], Awaitable[Any]], gate: Gate | None = None) -> Any:
        """The handler gets a function that makes a step, whose result is its payload."""
        steps, [n] = self.queue("steps"), self.fill(None, attempts=1)

        def echo(job: Job) -> Any:
            if job.payload == "dead":
                raise JobError("declined", final=True)
            return job.payload

        async def main() -> Any:
            async with aio.Client(key=KEY) if gate is None else aio.Client(gate.url) as client:
                client.work(self.name, lambda job: handler(lambda value: job.step(str(value), steps, value)))
                return await asyncio.to_thread(self.result, n)

        steps.work(echo, batch=100)
        return asyncio.run(main())

    def stored(self) -> list[Any]:
        return self.payloads(self.name + "steps")

    def test_a_step_works_wherever_a_coroutine_does(self) -> None:
        async def handle(step: MakeStep) -> Any:
            loop = asyncio.get_running_loop()
            self.assertTrue(inspect.iscoroutine(first := step(1)))
            step("closed").close()
            asyncio.create_task(step("cancelled")).cancel()
            return [
                await asyncio.create_task(first),
                await asyncio.wait_for(step(2), LIMIT_SECONDS),
                await asyncio.to_thread(lambda: asyncio.run_coroutine_threadsafe(step(3), loop).result()),
                await asyncio.to_thread(lambda: asyncio.run(step(4))),
            ]

        self.assertEqual([self.run_parent(handle), self.stored()], [[1, 2, 3, 4]] * 2)

    def test_steps_that_are_built_first_begin_in_their_turn(self) -> None:
        async def handle(step: MakeStep) -> Any:
            places = asyncio.Semaphore(1)

            async def limited(one: Awaitable[Any]) -> int:
                async with places:
                    await one
                    return len(self.stored())

            steps = [step(i) for i in range(6)]
            return [await limited(one) for one in steps[:2:-1]] + await asyncio.gather(*map(limited, steps[:3]))

        self.assertEqual([self.run_parent(handle), self.stored()], [[1, 2, 3, 4, 5, 6], [5, 4, 3, 0, 1, 2]])

    def test_the_rest_of_a_list_does_not_run_when_the_handler_leaves_its_loop(self) -> None:
        async def handle(step: MakeStep) -> None:
            steps = [step("reserve"), step("dead"), step("ship")]
            step("audit")
            with suppress(CallError):
                for one in steps:
                    await one

        self.run_parent(handle)
        self.assertEqual(self.stored(), ["audit", "reserve", "dead"])
        self.assertEqual(self.log.count("1 were not added, beginning with 'ship'"), 1)

    def test_steps_that_are_kept_but_never_awaited_are_stored(self) -> None:
        kept: list[Any] = []

        async def handle(step: MakeStep) -> None:
            kept.append(asyncio.create_task(step(0)))
            _unused = step(1)
            await step(2)
            kept.extend(map(asyncio.create_task, [step(3), asyncio.wait_for(step(4), LIMIT_SECONDS)]))

        self.run_parent(handle)
        self.assertEqual(sorted(self.stored()), [0, 1, 2, 3, 4])

    def test_a_refusal_in_a_task_that_nobody_asks_fails_the_parent(self) -> None:
        async def handle(step: MakeStep) -> None:
            await asyncio.gather(step([[[[[[[[[[["too deep"]]]]]]]]]]]), return_exceptions=True)
            await until(asyncio.create_task(step({1})).done)

        with self.refused("job_dead", "cannot be encoded"):
            self.run_parent(handle)

    def test_many_steps_take_few_requests(self) -> None:
        self.addCleanup((gate := Gate()).end)
        self.assertEqual(self.run_parent(lambda step: asyncio.gather(*map(step, range(2000))), gate), [*range(2000)])
        self.assertLess(len(gate.requests), 500)

    @patch.dict(FEATURES, linked_steps=Feature(1000))
    def test_steps_without_links_take_turns_to_poll(self) -> None:
        self.addCleanup((gate := Gate()).end)
        gate.unknown.add("queue:results")
        gate.held.add("queue.job")

        async def handle(step: MakeStep) -> None:
            steps = asyncio.gather(*map(step, range(150)))
            await until(lambda: len(gate.sent("queue.job")) >= 100)
            await asyncio.sleep(0.2)
            self.assertEqual([len(gate.sent("queue.job")), gate.sent("step:add")], [100, []])
            gate.held.clear()
            self.assertEqual(await steps, [*range(150)])
            await step("dead")

        with self.refused("job_dead", "declined"):
            self.run_parent(handle, gate)


class Batches(Case):
    def test_the_steps_of_each_parent_are_finished_in_a_request_of_their_own(self) -> None:
        def check(is_serial: bool, expected: list[list[str]]) -> None:
            steps, parents = self.queue(f"steps{is_serial}", serial=is_serial), self.queue(str(is_serial))
            parents.work(lambda job: job.step("only", steps, job.payload), concurrency=2)
            steps.add("plain")
            for name in "ab":
                parents.add(name)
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

    def test_parents_in_a_serial_queue_keep_their_order(self) -> None:
        steps, numbers = self.queue("steps"), self.fill(*range(5), serial=True)
        steps.work(lambda _: len(self.payloads(steps.name)))
        self.client.work(self.name, lambda job: [job.step("a", steps, 0), job.attempt], batch=5, concurrency=2)
        self.assertEqual([self.result(n) for n in numbers], [[count, 1] for count in range(1, 6)])


class Stops(Case):
    def test_a_signal_gives_back_a_parent_after_its_finally(self) -> None:
        idle, [n] = self.queue("idle"), self.fill(None)
        child = self.program("""
            def handle(job):
                while signal.getsignal(signal.SIGTERM) == signal.SIG_DFL: time.sleep(0.01)
                try: job.step("a", client.queue(NAME + "idle"), 1)
                except Exception: print("refund")
                finally: print(client.call("queue.job", {"queue": NAME, "n": job.n})["state"])
            client.work(NAME, handle)
            client.wait()
        """)
        self.until(lambda: self.payloads(idle.name))
        child.send_signal(signal.SIGTERM)
        self.assertEqual([self.output(child), self.job(n)["state"], self.job(n)["attempt"]], ["leased", "waiting", 0])

    @patch("compasso._worker.PARENT_SECONDS", 0)
    @patch("compasso._lease.lease.UNWINDING_SECONDS", 0.2)
    def test_a_parent_that_catches_the_stop_is_given_back_whether_it_returns_or_hangs(self) -> None:
        idle, numbers, may_end = self.queue("idle"), self.fill(0, LIMIT_SECONDS), threading.Event()
        self.addCleanup(may_end.set)

        def handle(job: Job) -> None:
            with suppress(BaseException):
                job.step("a", idle, 1)
            may_end.wait(job.payload)

        with Client(key=KEY) as client:
            client.work(self.name, handle, concurrency=2)
            self.until(lambda: len(self.payloads(idle.name)) == 2)
        self.assertEqual([(job["state"], job["attempt"]) for job in map(self.job, numbers)], [("waiting", 0)] * 2)
        self.assertEqual(self.log.count(f"given back: job {numbers[1]}"), 1)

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
