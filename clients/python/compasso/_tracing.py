"""Carries OpenTelemetry's traces in the `meta` of jobs, as W3C `traceparent` and `tracestate`.

- Until the program has imported OpenTelemetry and set a provider, nothing is imported, and no request changes.
- A trace never makes a job fail. It is left out if the request or the `meta` cannot take it, or if the provider raises.
- The program's `meta` is never changed, and its own trace fields win.
"""

import json
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache
from importlib import import_module
from typing import Any

from ._codec import Data
from ._errors import CallError, text_of

FIELDS = ("traceparent", "tracestate")
META_BYTES = 16 * 1024
# The servers write a number such as 1e+20 with all its digits.
EXPONENT_BYTES = 16


class Tracer:
    def __init__(self, trace: Any) -> None:
        self.trace = trace
        self.context: Any = import_module("opentelemetry.context")
        # The global propagator might use another format than the workers do, or store baggage.
        self.format = import_module("opentelemetry.trace.propagation.tracecontext").TraceContextTextMapPropagator()
        self._own = trace.get_tracer("compasso")

    def start(self, operation: str, kind: str, queue: str, parent: Any, more: Data) -> Any:
        attributes = {
            "messaging.system": "compasso",
            "messaging.destination.name": queue,
            "messaging.operation.name": operation,
            "messaging.operation.type": operation,
            **more,
        }
        kind = self.trace.SpanKind[kind]
        sender = None if parent is None else self.trace.get_current_span(parent).get_span_context()
        links = [self.trace.Link(sender)] if sender is not None and sender.is_valid else []
        name = f"{operation} {queue}"
        return self._own.start_span(name, context=parent, kind=kind, attributes=attributes, links=links)


_tracer_of = cache(Tracer)


def _find_tracer() -> Tracer | None:
    if (trace := sys.modules.get("opentelemetry.trace")) is None:
        return None
    is_unset = isinstance(trace.get_tracer_provider(), (trace.ProxyTracerProvider, trace.NoOpTracerProvider))
    return None if is_unset else _tracer_of(trace)


class Span:
    """An add or an attempt. As a context manager, it only ends the span."""

    def __init__(self, tracer: Tracer, span: Any) -> None:
        self._tracer = tracer
        self._span = span

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        if isinstance(error, Exception):
            self.fail(error)
        with suppress(Exception):
            self._span.end()

    def fail(self, error: BaseException) -> None:
        self.note("error.type", error.code if isinstance(error, CallError) else type(error).__name__)
        with suppress(Exception):
            self._span.set_status(self._tracer.trace.Status(self._tracer.trace.StatusCode.ERROR, text_of(error)))
            self._span.record_exception(error)

    def note(self, attribute: str, value: str | int) -> None:
        with suppress(Exception):
            self._span.set_attribute(attribute, value)

    def run(self, handler: Callable[[Any], Any], has_own_task: bool, job: Any) -> Any:
        """Calls the handler with this span active. In a task, it stays active, because the coroutine runs later."""
        token = self._tracer.context.attach(self._tracer.trace.set_span_in_context(self._span))
        try:
            return handler(job)
        finally:
            if not has_own_task:
                self._tracer.context.detach(token)

    def innermost(self) -> "Span":
        """The active span, or this one in a thread that has none, such as that of a pool."""
        active = self._tracer.trace.get_current_span()
        return Span(self._tracer, active) if active.get_span_context().is_valid else self

    def meta_with_trace(self, meta: Any) -> Data | None:
        """Returns None if the `meta` must stay as it is."""
        with suppress(Exception):
            carrier: Data = {}
            self._tracer.format.inject(carrier, self._tracer.trace.set_span_in_context(self._span))
            is_free = meta is None or (isinstance(meta, Mapping) and not any(name in meta for name in FIELDS))
            if carrier and is_free and _fits(whole := {**(meta or {}), **carrier}):
                return whole
        return None

    def carry(self, job: Data) -> Data:
        meta = self.meta_with_trace(job.get("meta"))
        return job if meta is None else {**job, "meta": meta}


def _fits(meta: Data) -> bool:
    """It never counts less than the servers do."""
    text = json.dumps(meta, separators=(",", ":"), default=dict)
    return len(text) + EXPONENT_BYTES * (text.count("e+") + text.count("e-")) <= META_BYTES


def start_send(queue: str) -> Span | None:
    try:
        if (tracer := _find_tracer()) is None:
            return None
        return Span(tracer, tracer.start("send", "PRODUCER", queue, None, {}))
    except Exception:
        return None


def start_attempt(queue: str, item: Data) -> Span | None:
    """A job without a valid trace begins one. It never joins the span in which its worker was started."""
    try:
        if (tracer := _find_tracer()) is None:
            return None
        meta = item.get("meta") or {}
        carrier = {name: meta[name] for name in FIELDS if isinstance(meta.get(name), str)}
        parent = tracer.format.extract(carrier, tracer.context.Context())
        more = {"messaging.message.id": str(item["n"]), "compasso.attempt": item["attempt"]}
        return Span(tracer, tracer.start("process", "CONSUMER", queue, parent, more))
    except Exception:
        return None


def run_outside_traces(hook: Callable[[Any], Any], has_own_task: bool, job: Any) -> Any:
    """For a worker's hooks, whose spans would otherwise all join the trace in which the worker was started."""
    tracer = None
    with suppress(Exception):
        tracer = _find_tracer()
    return hook(job) if tracer is None else Span(tracer, tracer.trace.INVALID_SPAN).run(hook, has_own_task, job)
