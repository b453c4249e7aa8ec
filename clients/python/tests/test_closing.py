"""The invariants in src/client/closing/README.md, with a `close()` that interrupts at once."""

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from unittest.mock import patch

from support import KEY, LIMIT_MS, LIMIT_SECONDS, Case, worker_key
from support_aio import until

from compasso import CallError, Data, Job, WorkflowContext, aio


class Closing(Case):
    def setUp(self) -> None:
        super().setUp()
        impatient = patch("compasso._base_client.PATIENCE_SECONDS", 0)
        impatient.start()
        self.addCleanup(impatient.stop)
        self.idle = self.queue("idle")
        self.begun = threading.Event()

    def fate(self, n: int) -> str:
        return "{state} {attempt}".format(**self.job(n))


class Threads(Closing):
    def close_during(self, handler: Callable[[Job], object]) -> str:
        def handle(job: Job) -> object:
            job.signal.is_set()
            self.begun.set()
            return handler(job)

        [n] = self.fill(0, attempts=1)
        with suppress(ZeroDivisionError), self.connect() as self.closing:
            self.closing.work(self.name, handle)
            self.until(self.begun.is_set)
            raise ZeroDivisionError
        return self.fate(n)

    def test_a_handler_that_returns_on_its_signal_loses_no_attempt(self) -> None:
        self.assertEqual(self.close_during(lambda job: job.signal.wait(LIMIT_SECONDS)), "waiting 0")

    def test_a_handler_that_waits_for_a_result_loses_no_attempt(self) -> None:
        n = self.idle.add(0).n
        fate = self.close_during(lambda _: self.closing.result(self.idle.name, n, deadline_ms=LIMIT_MS))
        self.assertEqual(fate, "waiting 0")

    def test_a_workflow_that_is_cut_short_adds_no_step(self) -> None:
        def handle(job: WorkflowContext[None]) -> None:
            self.begun.set()
            job.signal.wait(LIMIT_SECONDS)
            job.step("refund", self.idle, 0)

        n = self.workflow(attempts=1).start("a", None).n
        with self.connect() as client:
            client.workflow(self.name).work(handle)
            self.until(self.begun.is_set)
        self.assertEqual([self.fate(n), self.payloads(self.idle.name)], ["waiting 0", []])

    def test_a_handler_that_no_longer_looks_at_its_signal_is_done(self) -> None:
        fate = self.close_during(lambda job: self.assertTrue(threading.Event.wait(job.signal, LIMIT_SECONDS)))
        self.assertEqual(fate, "done 1")

    def test_a_handler_that_closes_its_client_is_done(self) -> None:
        self.assertEqual(self.close_during(lambda _: self.closing.close()), "done 1")


class Tasks(Closing):
    def test_close_ends_a_wait_for_a_result_and_cancels_no_handler(self) -> None:
        jobs, awaited = self.fill("waits", "works", attempts=1), self.idle.add(0).n
        begun: list[int] = []

        async def main() -> None:
            async def handle(job: aio.Job) -> None:
                begun.append(job.n)
                if job.payload == "waits":
                    with suppress(BaseException):
                        await client.result(self.idle.name, awaited, deadline_ms=LIMIT_MS)
                else:
                    await until(lambda: self.job(jobs[0])["state"] != "leased")

            async with aio.Client(key=KEY) as client:
                client.work(self.name, handle, concurrency=2)
                await until(lambda: len(begun) == 2)

        asyncio.run(main())
        self.assertEqual([self.fate(n) for n in jobs], ["waiting 0", "done 1"])

    def test_close_gives_back_all_jobs_that_share_a_wait(self) -> None:
        jobs, awaited = self.fill("begins", "shares", attempts=1), self.idle.add(0).n
        waits: list[asyncio.Future[object]] = []

        async def main() -> None:
            async def handle(_: aio.Job) -> None:
                waits.append(waits[0] if waits else asyncio.ensure_future(client.result(self.idle.name, awaited)))
                with suppress(CallError):
                    await waits[0]

            async with aio.Client(key=KEY) as client:
                client.work(self.name, handle, concurrency=2)
                await until(lambda: len(waits) == 2)

        asyncio.run(main())
        self.assertEqual([self.fate(n) for n in jobs], ["waiting 0", "waiting 0"])

    def test_close_waits_for_the_cleanup_of_a_handler_that_it_cancels(self) -> None:
        [n] = self.fill(0)

        async def main() -> None:
            async def handle(_: aio.Job) -> None:
                try:
                    self.begun.set()
                    await asyncio.Future()
                finally:
                    await until(lambda: worker._ended.is_set)
                    await client.queue(self.idle.name).add("cleaned up")

            client = aio.Client(key=KEY)
            worker = client.work(self.name, handle)
            await until(self.begun.is_set)
            await client.close(0)

        asyncio.run(main())
        self.assertEqual([self.fate(n), self.payloads(self.idle.name)], ["waiting 0", ["cleaned up"]])

    def test_a_program_that_fails_cancels_its_handlers_and_keeps_their_leases_until_they_end(self) -> None:
        [n] = self.fill(0, attempts=1)
        fates: list[str] = []

        async def handle(_: aio.Job) -> None:
            self.begun.set()
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(LIMIT_SECONDS)
            fates.append(await asyncio.to_thread(self.fate, n))

        async def main() -> None:
            async with aio.Client(key=KEY) as client:
                client.work(self.name, handle)
                await until(self.begun.is_set)
                raise ZeroDivisionError

        self.assertRaises(ZeroDivisionError, asyncio.run, main())
        self.assertEqual([*fates, self.fate(n)], ["leased 1", "waiting 0"])

    def test_close_gives_up_a_handler_that_suppresses_its_cancellation(self) -> None:
        self.fill(0)

        async def handle(_: aio.Job) -> None:
            self.begun.set()
            with suppress(asyncio.CancelledError):
                await asyncio.Future()
            await asyncio.sleep(LIMIT_SECONDS)

        async def main() -> None:
            client = aio.Client(key=KEY)
            client.work(self.name, handle)
            await until(self.begun.is_set)
            await client.close(0)

        with patch("compasso._running.CLEANUP_SECONDS", 0):
            asyncio.run(main())
        self.assertEqual(self.log.count("no longer waits for its cancelled handlers"), 1)


class Calls(Closing):
    def serve_next(self) -> None:
        serving = self.connect(key=worker_key("closing")).serve("closing", lambda _: {"by": "the next worker"})
        serving.ready.wait(LIMIT_SECONDS)

    def test_a_call_goes_to_another_worker_only_if_its_handler_is_cut_short(self) -> None:
        n = self.idle.add(0).n

        def handle(request: Data) -> Data:
            client.close()
            self.until(lambda: serving._interrupted.is_set)
            if request["waits"]:
                self.serve_next()
                with suppress(CallError):
                    client.result(self.idle.name, n, deadline_ms=LIMIT_MS)
            return {"by": "the first worker"}

        for waits, by in ((False, "the first worker"), (True, "the next worker")):
            client = self.connect(key=worker_key("closing"))
            serving = client.serve("closing", handle)
            serving.ready.wait(LIMIT_SECONDS)
            self.assertEqual(self.client.call("closing", {"waits": waits}, deadline_ms=LIMIT_MS)["by"], by)
            client.close()

    def test_a_program_that_fails_cancels_its_handler_and_gives_the_call_back(self) -> None:
        async def handle(_: Data) -> Data:
            self.begun.set()
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(LIMIT_SECONDS)
            return {"by": "the first worker"}

        async def main() -> Data:
            with suppress(ZeroDivisionError):
                async with aio.Client(key=worker_key("closing")) as client:
                    await client.serve("closing", handle).ready.wait()
                    reply = asyncio.create_task(asyncio.to_thread(self.client.call, "closing", deadline_ms=LIMIT_MS))
                    await until(self.begun.is_set)
                    self.serve_next()
                    raise ZeroDivisionError
            return await reply

        self.assertEqual(asyncio.run(main())["by"], "the next worker")
