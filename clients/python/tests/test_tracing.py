"""Traces with OpenTelemetry's real SDK. A process has one provider for good, so this file needs its own."""

import asyncio
import os
import unittest
from concurrent.futures import ThreadPoolExecutor
from importlib.util import find_spec
from typing import Any
from unittest.mock import patch

from support import KEY, LIMIT_MS, Case

from compasso import Data, Job, JobError, NewJob, WorkflowContext, aio

HAS_SDK = bool(os.environ.get("CI") or (find_spec("opentelemetry") and find_spec("opentelemetry.sdk")))
if HAS_SDK:
    from opentelemetry import trace
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import SimpleSpanProcessor
    from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

    trace.set_tracer_provider(provider := TracerProvider())
    provider.add_span_processor(SimpleSpanProcessor(exporter := InMemorySpanExporter()))
    span = trace.get_tracer("test").start_as_current_span

FOREIGN = {"traceparent": f"00-{'a' * 32}-{'b' * 16}-01", "tracestate": "shop=1"}


@unittest.skipUnless(HAS_SDK, "opentelemetry-sdk is not installed")
class Tracing(Case, unittest.IsolatedAsyncioTestCase):
    def setUp(self) -> None:
        super().setUp()
        exporter.clear()

    def paths(self) -> list[str]:
        """Each span after its ancestors. The test's queue is called q."""
        spans: dict[Any, Any] = {one.context[:2]: one for one in exporter.get_finished_spans()}

        def path(one: Any) -> str:
            name: str = one.name.replace(self.name, "q") + ("" if one.status.is_ok else "!")
            return name if one.parent is None else f"{path(spans[one.parent[:2]])} > {name}"

        return sorted(map(path, spans.values()))

    def metas(self, channel: str) -> list[Any]:
        return [item.get("meta") for item in self.client.call("history", {"channel": channel, "after": 0})["items"]]

    def test_one_trace_goes_through_attempts_and_follow_ups(self) -> None:
        def handle(job: Job) -> None:
            if job.attempt == 1:
                raise JobError("again")
            with span("own"):
                job.send_to(other, 0)

        queue, other = self.queue(backoff_ms=0), self.queue("2")
        queue.work(handle, on_done=lambda *_: trace.get_tracer("test").start_span("outside").end())
        other.work(lambda _: None)
        with span("web"):
            self.result(queue.add(0).n)
        self.until(lambda: other.counts()["done"] == 1)
        self.client.close()
        ends = ["", " > own", " > own > process q2", "!"]
        wanted = ["outside", "web", "web > send q", *(f"web > send q > process q{end}" for end in ends)]
        self.assertEqual(self.paths(), wanted)

    def test_a_step_in_a_thread_joins_the_trace_of_its_workflow_which_then_parks(self) -> None:
        def handle(job: WorkflowContext[int]) -> None:
            with ThreadPoolExecutor() as pool:
                pool.submit(job.step, "a", other, 0).result()

        flows, other = self.workflow(), self.queue("2")
        worker = flows.work(handle)
        flows.start("a", 0)
        self.until(lambda: flows.counts().get("parked"))
        worker.stop()
        self.assertEqual((exporter.get_finished_spans()[-1].attributes or {})["compasso.outcome"], "parked")
        other.work(lambda _: None)
        self.until(lambda: other.counts()["done"])
        self.assertEqual(self.paths(), ["send q", "send q > process q", "send q > process q > process q2"])

    async def test_tasks_that_share_a_request_and_a_batch_keep_their_own_traces(self) -> None:
        async def add(name: str) -> int:
            with span(name):
                return (await queue.add(name)).n

        async def handle(job: aio.Job) -> None:
            with span(job.payload):
                if job.payload == "b":
                    await asyncio.sleep(0)
                    job.send_to(other, 0)

        other = self.queue("2")
        other.work(lambda _: None)
        async with aio.Client(key=KEY) as client:
            queue = client.queue(self.name)
            ns = [*self.fill("plain"), *await asyncio.gather(add("a"), add("b"))]
            with span("start"):
                queue.work(handle, batch=3)
            await asyncio.gather(*(queue.result(n, deadline_ms=LIMIT_MS) for n in ns))
        await asyncio.to_thread(self.until, lambda: other.counts()["done"])
        for path in ("a > send q > process q > a", "b > send q > process q > b > process q2", "process q > plain"):
            self.assertIn(path, self.paths())

    async def test_on_done_does_not_join_the_trace_in_which_the_worker_was_started(self) -> None:
        async def handle(_: aio.Job) -> None: ...

        async def on_done(*_: object) -> None:
            with span("outside"):
                told.set()

        told = asyncio.Event()
        self.fill(0)
        with span("start"):
            async with aio.Client(key=KEY) as client:
                client.queue(self.name).work(handle, on_done=on_done)
                await asyncio.wait_for(told.wait(), LIMIT_MS / 1000)
        self.assertEqual(self.paths(), ["outside", "process q", "start"])

    def test_an_attempt_links_to_its_sender_and_says_how_it_has_ended(self) -> None:
        def handle(job: Job) -> None:
            if job.attempt == 1:
                raise KeyError("a")
            if job.attempt == 2:
                job.signal.wait()
            else:
                job.postpone(3_600_000)

        queue = self.queue(attempts=4, backoff_ms=0, timeout_ms=2000)
        queue.add(0)
        queue.work(handle)
        self.until(lambda: len(exporter.get_finished_spans()) == 4)
        spans: list[Any] = sorted(exporter.get_finished_spans(), key=lambda one: one.start_time or 0)
        ends = [(one.status.is_ok, *map(one.attributes.get, ("error.type", "compasso.outcome"))) for one in spans[1:]]
        self.assertEqual(ends, [(False, "KeyError", None), (False, "timeout", None), (True, None, "postponed")])
        self.assertEqual([one.links[0].context.span_id for one in spans[1:]], [spans[0].context.span_id] * 3)

    def test_the_meta_of_the_program_wins(self) -> None:
        queue, other = self.queue(), self.queue("2")
        kept: list[Data] = [FOREIGN, {"traceparent": 5}, {"a": "x" * 16_370}, {"a": [1e20] * 744}]
        own = {"a": 1}
        jobs = queue.add_many(NewJob(0, meta=meta) for meta in [*kept, own])
        *stored, traced = self.metas(self.name)
        self.assertEqual([stored, list(traced), own], [kept, ["a", "traceparent"], {"a": 1}])
        queue.work(lambda job: job.send_to(other, 0))
        self.result(jobs[-1].n)
        first, *rest = self.metas(other.name)
        self.assertEqual([first["traceparent"][3:35], first["tracestate"], len(rest)], ["a" * 32, "shop=1", 4])

    def test_follow_ups_that_fit_only_without_traces_are_stored(self) -> None:
        def handle(job: Job) -> None:
            for n in range(1000):
                job.send_to(other, "x" * 280, meta={"a": 1} if n == 1 else None)

        other = self.queue("2")
        self.queue().work(handle)
        self.result(*self.fill(0))
        self.assertEqual(self.metas(other.name)[:2], [None, {"a": 1}])

    def test_traces_do_not_divide_a_list(self) -> None:
        queue = self.queue(limit=999)
        for entries in (0, 2, 6):
            state = trace.TraceState([(f"k{n}", "x" * 250) for n in range(entries)])
            parent = trace.NonRecordingSpan(trace.SpanContext(1, 2, True, trace_state=state))
            with trace.use_span(parent), self.refused("full", "1000 more"):
                queue.add_many([NewJob("x" * 90)] * 1000)

    def test_a_provider_that_raises_fails_no_job(self) -> None:
        queue = self.queue(attempts=1)
        queue.work(lambda job: job.payload)
        for method in ("start", "end"):
            with patch(f"opentelemetry.sdk.trace.Span.{method}", side_effect=RuntimeError):
                self.assertEqual(self.result(queue.add(method).n), method)

    def test_without_a_provider_nothing_is_imported_or_sent(self) -> None:
        self.queue()
        child = self.program("""
            queue = client.queue(NAME)
            queue.work(lambda job: job.meta)
            print(queue.add(0).result(), "opentelemetry" in sys.modules)
            from opentelemetry import trace
            with trace.use_span(trace.NonRecordingSpan(trace.SpanContext(1, 2, True))):
                print(queue.add(0).result())
            client.close()
        """)
        self.assertEqual(self.output(child).split(), ["None", "False", "None"])
