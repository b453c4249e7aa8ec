"""A program that uses steps, waits or signals in a plain queue learns the upgrade step, and completes no job."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any
from unittest.mock import patch

from support import KEY, Case
from support_aio import work_in_background

from compasso import aio

STEP = "compasso queue convert NAME`, write client.workflow for client.queue and start for add"


class Removed(Case):
    def setUp(self) -> None:
        super().setUp()
        self.orders: Any = self.queue(attempts=5, backoff_ms=0)
        self.bank = self.queue("-bank")
        self.effects: list[str] = []
        self.calls: dict[str, Callable[[Any], Any]] = {
            "job.step": lambda job: job.step("charge", self.bank, 1),
            "job.sleep": lambda job: job.sleep("a day", 86_400_000),
            "job.wait_for": lambda job: job.wait_for("approval", timeout_ms=1),
            "signal of": lambda job: self.orders.signal(job.n, "approval"),
        }

    def assert_dead(self, *payloads: str) -> None:
        for job, payload in [(self.orders.add(payload), payload) for payload in payloads]:
            with self.refused("job_dead", STEP):
                self.result(job.n)
            self.assertEqual(self.job(job.n)["attempt"], 1)
            self.assertIn(payload, self.job(job.n)["error"])
        self.assertEqual([self.effects, self.payloads(self.bank.name)], [[], []])

    def test_no_handler_of_exceptions_runs_in_a_thread_and_the_batch_goes_on(self) -> None:
        def handle(job: Any) -> None:
            try:
                self.calls.get(job.payload, str)(job)
            except Exception:
                self.effects.append("refund")

        errors: list[BaseException] = []
        self.orders.set(paused=True)
        first, _, last = [self.orders.add(payload).n for payload in ("fine", "job.step", "fine")]
        self.orders.work(handle, batch=3, on_error=lambda error, _: errors.append(error))
        self.orders.set(paused=False)
        self.assert_dead(*self.calls)
        self.assertEqual([(self.result(n), self.job(n)["attempt"]) for n in (first, last)], [(None, 1)] * 2)
        self.assertEqual([STEP in str(error) for error in errors], [True] * 5)

    def test_a_task_does_not_get_the_error_as_a_value_of_gather(self) -> None:
        async def handle(job: Any) -> None:
            async def call() -> None:
                await self.calls[job.payload](job)

            with suppress(Exception):
                await asyncio.gather(call(), return_exceptions=True)
            self.effects.append("ship")

        work_in_background(self, handle)
        self.assert_dead(*self.calls)

    @patch("compasso._lease.lease.UNWINDING_SECONDS", 0.1)
    def test_the_job_is_dead_even_if_its_handler_swallows_the_error_and_returns_or_hangs(self) -> None:
        def handle(job: Any) -> None:
            job.send_to(self.bank, "shipped")
            with ThreadPoolExecutor() as pool:
                pool.submit(self.calls[job.payload], job)
            if job.payload == "job.sleep":
                may_end.wait()

        self.addCleanup((may_end := threading.Event()).set)
        self.orders.work(handle)
        self.assert_dead("job.sleep", "job.step")

    def test_a_worker_may_have_the_removed_options_turned_off(self) -> None:
        off: dict[str, Any] = {"park": False, "strict_steps": False}
        self.orders.work(lambda _: "done", **off)
        self.assertEqual(self.result(self.orders.add(None).n), "done")

    def test_outside_a_handler_it_is_a_type_error(self) -> None:
        clients: list[Any] = [self.client, aio.Client(key=KEY)]
        for client in clients:
            queue = client.queue(self.name)
            self.assertRaisesRegex(TypeError, STEP, queue.signal, 1, "approval")
            self.assertRaisesRegex(TypeError, f"option park .*{STEP}", queue.work, print, park=True)
            self.assertRaisesRegex(TypeError, "option strict_steps", client.work, self.name, print, strict_steps=True)
