"""compasso.aio, against a real cluster."""

import asyncio
import signal
import threading
from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from typing import Any
from unittest.mock import patch

from support import KEY, LIMIT_MS, LIMIT_SECONDS, Case, worker_key
from support_aio import cancel, until

from compasso import aio
from compasso.aio import CallError, Data, Job, JobError, NewJob, Queue


def in_event_loop(test: Callable[[Any, aio.Client], Any]) -> Callable[[Any], None]:
    """Gives the test a client, and checks that it leaves no task, no call and no complaint of asyncio behind."""

    async def run(case: Case) -> None:
        complaints: list[object] = []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: complaints.append(context))
        async with aio.Client(key=KEY) as client:
            await asyncio.wait_for(test(case, client), 2 * LIMIT_SECONDS)
        await until(lambda: len(asyncio.all_tasks()) == 1 and not client._brokers.calls)
        case.assertEqual(complaints, [])

    return lambda case: asyncio.run(run(case))


class Hanging:
    """A handler that ends only when it is cancelled."""

    def __init__(self) -> None:
        self.begun, self.cancelled = asyncio.Event(), asyncio.Event()

    async def __call__(self, _: object) -> Any:
        self.begun.set()
        try:
            await asyncio.Future()
        except asyncio.CancelledError:
            self.cancelled.set()
            raise


class Calls(Case):
    @in_event_loop
    async def test_the_handle_has_all_methods_of_that_for_threads(self, client: aio.Client) -> None:
        queue: Queue[int, str] = client.queue(self.name)
        await queue.set(attempts=1)
        first, again = await queue.add_many([NewJob(1, dedupe="a"), NewJob(2, dedupe="a")])
        self.assertEqual([again.n, again.existed], [first.n, True])
        await queue.purge()
        with self.refused("job_dropped"):
            await first.result()
        await queue.schedule(self.name, 1, cron="0 7 29 2 *")
        await queue.unschedule(self.name)
        with self.refused("not_found"):
            await queue.unschedule(self.name)
        with self.refused("unknown_channel"):
            await client.call("publish", {"channel": "nowhere", "payload": 1})
        with self.refused("bad_request", "cannot be encoded"):
            await queue.add({1})  # type: ignore[arg-type]

    @in_event_loop
    async def test_cancelled_waits_leave_nothing_behind_and_take_no_job(self, client: aio.Client) -> None:
        [later] = self.fill(1, paused=True)
        idle = self.queue("idle")
        waits = [asyncio.ensure_future(client.result(self.name, later)) for _ in range(20)]
        waits.append(asyncio.ensure_future(client.call("queue.take", {"queue": idle.name, "wait_ms": 30_000})))
        calls: set[Any] = client._brokers.calls
        await until(lambda: {call._service for call in calls.copy()} == {"queue:results", "queue.take"})
        await cancel(*waits)
        await client.call("users")
        self.assertEqual(client._brokers.calls, set())

        # This take has got its job when it is cancelled.
        [n] = self.fill(2, paused=False, lease_ms=3_600_000)
        take = asyncio.ensure_future(client.call("queue.take", {"queue": self.name, "max": 2, "wait_ms": 30_000}))
        await asyncio.sleep(0)
        self.until(lambda: self.job(n)["state"] == "leased")
        await cancel(take)
        await until(lambda: self.job(n)["state"] == "waiting")
        self.assertEqual(self.job(n)["attempt"], 0)

    @in_event_loop
    async def test_subscriptions_lose_nothing_when_their_reads_are_cancelled(self, client: aio.Client) -> None:
        self.fill("old")
        async with (
            await client.subscribe(self.name, from_=0) as ordered,
            await client.subscribe(self.name, live=True) as live,
        ):
            adding = asyncio.ensure_future(client.queue(self.name).add_many(map(NewJob, range(5))))
            for messages, wanted in ((ordered, ["old", *range(5)]), (live, [*range(5)])):
                heard: list[Any] = []
                while len(heard) < len(wanted):
                    await asyncio.wait([read := asyncio.ensure_future(anext(messages))], timeout=0.001)
                    await cancel(read)
                    with suppress(asyncio.CancelledError):
                        heard.append(read.result()["payload"])
                self.assertEqual(heard, wanted)
            await adding
            last = asyncio.ensure_future(anext(ordered, None))
            await asyncio.sleep(0)
            with self.assertRaisesRegex(RuntimeError, "another task"):
                await anext(ordered)
        self.assertIsNone(await last)
        with self.refused("unknown_channel"):
            await client.subscribe("nowhere", from_=0)

    @in_event_loop
    async def test_a_worker_by_name_answers_calls_at_once_and_its_stop_cancels_them(self, client: aio.Client) -> None:
        hanging = Hanging()

        async def handle(request: Data) -> Any:
            if "a" not in request:
                raise CallError("bad_request", "a is missing")
            # The broker may still have the hung call of an earlier run.
            return await hanging(request) if request["a"] == self.name else {"half": request["a"] / 2}

        async with aio.Client(key=worker_key("tasks")) as worker:
            serving = worker.serve("tasks", handle, concurrency=2)
            await serving.ready.wait()
            hung = asyncio.ensure_future(client.call("tasks", {"a": self.name}, deadline_ms=LIMIT_MS))
            await hanging.begun.wait()
            self.assertEqual((await client.call("tasks", {"a": 3}))["half"], 1.5)
            with self.refused("bad_request", "a is missing"):
                await client.call("tasks")
            await serving.stop(0)
            await hanging.cancelled.wait()
            await cancel(hung)
        with self.refused("unauthorised"):
            await client.serve("tasks", handle).wait()


class Workers(Case):
    @in_event_loop
    async def test_many_workflows_run_at_once_without_threads_and_repeat_no_step(self, client: aio.Client) -> None:
        double: Queue[int, int] = client.queue(self.queue("double").name)
        sums: aio.Workflow[list[int], int] = client.workflow(self.workflow(backoff_ms=0, attempts=2).name)
        threads = set(threading.enumerate())
        ran: list[int] = []
        errors: list[str] = []
        crashed: set[str] = set()
        together = asyncio.Event()

        async def run_double(job: Job[int]) -> int:
            ran.append(job.payload)
            if len(ran) == 60:
                self.assertLessEqual(set(threading.enumerate()), threads)
                together.set()
            await together.wait()
            return 2 * job.payload

        async def run_sum(job: aio.WorkflowContext[list[int]]) -> int:
            parts = await asyncio.gather(*(job.step(f"part {value}", double, value) for value in job.payload))
            if job.id not in crashed:
                crashed.add(job.id)
                raise JobError("crash")
            return sum(parts)

        async def note(error: BaseException, _: object) -> None:
            errors.append(str(error))

        double.work(run_double, concurrency=60)
        sums.work(run_sum, concurrency=20, on_error=note)
        jobs = [await sums.start(str(first), [first, first + 1, first + 2]) for first in range(0, 60, 3)]
        results = await asyncio.gather(*(job.result() for job in jobs))
        self.assertEqual(results, [6 * first + 6 for first in range(0, 60, 3)])
        self.assertEqual([sorted(ran), errors], [[*range(60)], ["crash"] * 20])

    @in_event_loop
    async def test_the_time_limit_cancels_a_handler_and_frees_its_place_in_any_case(self, client: aio.Client) -> None:
        queue = client.queue(self.queue(timeout_ms=1000, attempts=1).name)
        hanging, may_end = Hanging(), asyncio.Event()

        async def handle(job: Job) -> str:
            if job.payload == "hang":
                with suppress(asyncio.CancelledError):
                    await hanging(job)
                await may_end.wait()
            return "done"

        hung = await queue.add("hang")
        queue.work(handle)
        await hanging.cancelled.wait()
        await queue.set(timeout_ms=0)
        self.assertEqual(await (await queue.add("quick")).result(deadline_ms=LIMIT_MS), "done")
        may_end.set()
        with self.refused("job_dead", "time limit"):
            await hung.result()
        self.assertEqual(self.log.count("time limit"), 1)

    @in_event_loop
    async def test_a_lost_lease_cancels_its_handler_and_the_worker_goes_on(self, client: aio.Client) -> None:
        [n] = self.fill(None, lease_ms=1000)
        hanging = Hanging()
        errors: list[str] = []

        async def handle(job: Job) -> Any:
            return job.payload or await hanging(job)

        client.work(self.name, handle, on_error=lambda error, _: errors.append(str(error)))
        await hanging.begun.wait()
        await client.call("queue.drop", {"queue": self.name, "jobs": [n]})
        await hanging.cancelled.wait()
        [n] = self.fill("next", lease_ms=30_000)
        self.assertEqual(await client.result(self.name, n), "next")
        self.assertEqual([error.split(":")[0] for error in errors], ["lease_lost"])

    @in_event_loop
    async def test_a_handler_that_awaits_a_cancelled_task_fails(self, client: aio.Client) -> None:
        [n] = self.fill(None, attempts=1)

        async def handle(_: Job) -> None:
            task = asyncio.ensure_future(asyncio.sleep(3600))
            task.cancel()
            await task

        client.work(self.name, handle)
        with self.refused("job_dead", "CancelledError"):
            await client.result(self.name, n)

    @in_event_loop
    async def test_a_stop_cancels_handlers_after_its_grace_and_gives_their_jobs_back(self, client: aio.Client) -> None:
        [n] = self.fill(1)
        worker = client.work(self.name, hanging := Hanging())
        await hanging.begun.wait()
        await worker.stop(50)
        await hanging.cancelled.wait()
        await until(lambda: self.job(n)["state"] == "waiting")
        self.assertEqual([self.job(n)["attempt"], self.log.count("has failed")], [0, 0])

    @in_event_loop
    async def test_a_missing_await_fails_its_job_and_a_missing_async_gets_a_warning(self, client: aio.Client) -> None:
        async def forgetful(job: Job) -> Any:
            return asyncio.sleep(0) if job.payload else "fine"

        queue = client.queue(self.name)
        await queue.set(attempts=1)
        bad, good = await queue.add_many([NewJob(True), NewJob(False)])
        worker = queue.work(forgetful, on_error=lambda *_: None)
        with self.assertRaisesRegex(CallError, r"returned sleep\(…\) without await"):
            await bad.result()
        self.assertEqual(await good.result(deadline_ms=timedelta(seconds=LIMIT_SECONDS)), "fine")
        await worker.stop()
        with self.assertWarnsRegex(RuntimeWarning, "is not async, so it blocks"):
            queue.work(lambda _: "blocking")  # type: ignore[arg-type, return-value]
            self.assertEqual(await (await queue.add(None)).result(), "blocking")

    @in_event_loop
    async def test_a_handler_may_close_its_client(self, client: aio.Client) -> None:
        [n] = self.fill(1)
        await client.work(self.name, lambda _: client.close(None)).wait()
        self.assertEqual(self.job(n)["state"], "done")

    def test_a_worker_ends_with_its_event_loop_and_gives_its_job_back(self) -> None:
        [n] = self.fill(1, lease_ms=3_600_000)
        client = aio.Client(key=KEY)
        self.assertRaisesRegex(RuntimeError, "running event loop", client.work, self.name, Hanging())

        async def main() -> None:
            client.work(self.name, hanging := Hanging())
            await asyncio.wait_for(hanging.begun.wait(), LIMIT_SECONDS)

        asyncio.run(main())
        self.until(lambda: self.job(n)["state"] == "waiting")
        self.assertEqual([self.job(n)["attempt"], self.log.count("has failed"), self.log.count("go on")], [0, 0, 0])
        asyncio.run(client.close())

    def test_a_signal_stops_all_waiting_workers_and_lets_the_running_job_end(self) -> None:
        first, second = self.fill(1, 2)
        self.queue("idle")
        child = self.program("""
            import asyncio, compasso.aio
            async def main():
                async def handle(job):
                    print("begun")
                    while not worker._stopping.is_set(): await asyncio.sleep(0.01)
                    return "ended"
                client = compasso.aio.Client(key=os.environ["KEY"])
                idle, worker = client.work(NAME + "idle", handle), client.work(NAME, handle, batch=2)
                for wait in [asyncio.create_task(one.wait()) for one in (idle, worker)]: await wait
            async def start():
                task = asyncio.create_task(main())
                while len(compasso._signals._catchers) < 2: await asyncio.sleep(0.01)
                print("waiting")
                await task
            asyncio.run(start())
        """)
        self.assertEqual({self.line(child), self.line(child)}, {"begun", "waiting"})
        child.send_signal(signal.SIGTERM)
        self.output(child)
        self.assertEqual([self.job(first).get("result"), self.job(second)["attempt"]], ["ended", 0])


@patch("compasso._lease.prefetch.KEEP_SECONDS", 600)
class Ahead(Case):
    @patch("compasso._lease.lease.KEEP_SECONDS", 600)
    @in_event_loop
    async def test_jobs_share_a_lease_and_keep_their_order(self, client: aio.Client) -> None:
        numbers = self.fill(*range(20))
        begun: list[Job] = []

        async def handle(job: Job) -> None:
            begun.append(job)

        client.queue(self.name).work(handle, ahead=True)
        await client.result(self.name, numbers[-1])
        self.assertEqual([[job.n for job in begun], len({job.lease for job in begun})], [numbers, 3])

    @in_event_loop
    async def test_a_slow_job_keeps_no_others_and_its_drop_cancels_only_its_task(self, client: aio.Client) -> None:
        numbers = self.fill(*range(5))
        begun: list[tuple[int, int]] = []
        hanging = Hanging()

        async def handle(job: Job) -> None:
            begun.append((job.payload, job.attempt))
            if job.payload == 2:
                await hanging(job)

        client.work(self.name, handle, ahead=True)
        await hanging.begun.wait()
        await until(lambda: [self.job(n)["state"] for n in numbers] == ["done", "done", "leased", "waiting", "waiting"])
        self.assertFalse(hanging.cancelled.is_set())
        await client.call("queue.drop", {"queue": self.name, "jobs": numbers[2:4]})
        await hanging.cancelled.wait()
        await client.result(self.name, numbers[4])
        self.assertEqual(begun, [(0, 1), (1, 1), (2, 1), (4, 1)])
