"""One attempt at a job: what its handler sees, and what comes of it."""

import inspect
import math
import os
import threading
import weakref
from collections.abc import Callable, Sequence
from contextvars import Context, ContextVar, copy_context
from functools import partial
from typing import Any, Generic, Literal, NamedTuple, NoReturn, Unpack, cast

from ._calls import Brokers
from ._codec import Data, encode, join_map, split_map
from ._errors import CallError, FinalStepError, JobError, Postponed, forked, text_of, ungrouped
from ._flag import Flag
from ._generics import Next, Payload, PayloadOf
from ._handle import BaseQueue
from ._interruption import Interrupted, Interruption
from ._options import LONGEST_DELAY_MS, Duration, JobOptions, job_fields, whole_ms
from ._plans import Invoke, Plan
from ._progress import Progress, plain_progress
from ._stacks import with_frames
from ._tracing import Span, start_attempt
from ._workflows.errors import details_of

_running: "ContextVar[weakref.ref[BaseJob]]" = ContextVar("compasso_job")


class Origin(NamedTuple):
    """What the jobs of a lease need of their worker. A job that a test has made has none."""

    brokers: Brokers
    queue: str
    progress: Progress
    is_last: bool
    on_hold: Callable[[str, int], None]
    """A job has postponed this key by so many milliseconds. Only the loop calls it."""
    interruption: Interruption
    stopping: Flag
    """Set when the worker stops, or the lease ends."""
    on_deferral: "Callable[[BaseJob, Deferral], None]"
    """Ends the running attempt with this outcome, and abandons its handler. Only the loop calls it."""
    on_loss: Callable[[CallError], None]
    """The running job has left its lease. Only the loop calls it."""
    fresh: Sequence[int]
    """The workflows that have no record yet."""
    linger_seconds: float
    """How long a workflow keeps its slot for a step that may be quick."""
    has_free_slot: Callable[[], bool]
    """Whether a workflow may keep its slot for a short back-off. Only the loop calls it."""
    numbered_up_to: int
    """A library of 0.5.0 may have run the workflows up to this number."""
    timeout_ms: int | None
    """For workflows: the queue's time limit."""
    clock_offset: float
    """The servers' time in seconds, minus `time.monotonic()`."""


class Deferral(NamedTuple):
    """An outcome that counts whatever the handler does afterwards, such as that of a postponed job."""

    kind: Literal["parked", "postponed", "failed", "released", "diverged", "again", "cancelled"]
    entry: bytes
    holds_key: bool = False
    error: BaseException | None = None
    """For `failed`: what `on_error` gets."""


class BaseJob(Generic[Payload]):
    """What the jobs for threads and for asyncio share."""

    _has_own_task = False
    _span: Span | None = None
    """The span of the attempt, which its steps and follow-ups carry on."""
    _is_done = False
    """Whether the cluster has accepted its result."""
    _is_closed = False
    """Whether the cluster has said that nobody will run it again, as after a drop."""
    _is_cancelled = False
    """Whether it is a step that its parent has cancelled, so that an error is no failure."""
    _deferral: Deferral | None = None
    _time_limit_error: CallError | None = None
    _context: Context | None = None
    """The variables of a handler in a thread, which its hooks see too."""

    def __init__(self, item: Data, lease: int, origin: Origin | None = None) -> None:
        self.n: int = item["n"]
        """The job's number: its position in the order of all events."""
        self.id: str = item.get("step_id") or item["id"]
        """The same in every attempt, so it can be an idempotency key for other systems.

        If senders with different keys may choose the same ids, add `n`.
        """
        self.attempt: int = item["attempt"]
        self.lease = lease
        """It only rises, so it can fence writes to your own database."""
        self.timestamp: int = item["timestamp"]
        self.channel: str = item["channel"]
        self.key: str | None = item.get("key")
        self.priority: int = item.get("priority") or 0
        self.meta: Data | None = item.get("meta")
        self.payload: Payload = cast(Any, item.get("payload"))
        self.message: str = item.get("message", "")
        self.user: str = item.get("user", "")
        self.is_last: bool = origin is not None and origin.is_last
        """Whether a failure of this attempt makes the job dead."""
        self._item = item
        self._origin = origin
        self._over = Flag()
        """Set when the attempt ends or is aborted."""
        self._send: list[bytes] = []
        self._given_metas: dict[bytes, bytes | None] = {}
        """For each `meta` of a follow-up that has got a trace: what the handler has given."""
        self._unsendable: CallError | None = None
        self._has_ended = False
        self._pid = os.getpid()

    def send(self, channel: str, payload: Any, **options: Unpack[JobOptions]) -> None:
        """Adds a follow-up, with the options of `Queue.add`.

        It is sent with the result, exactly once, and only if this attempt is the one that counts.
        """
        self._check_running("send anything")
        follow_up = {"channel": channel, **job_fields(payload, options)}
        try:
            traced = self._with_trace(follow_up)
            self._send.append(encode(traced, "a follow-up"))
            if traced is not follow_up:
                self._given_metas[encode(traced["meta"])] = encode(follow_up["meta"]) if "meta" in follow_up else None
        except CallError as error:
            self._unsendable = self._unsendable or error

    def send_to(self, queue: BaseQueue[Next, Any], payload: PayloadOf[Next], **options: Unpack[JobOptions]) -> None:
        """Like `send`, to a queue whose type checks the payload."""
        if not isinstance(queue, BaseQueue):
            raise TypeError(f'send_to needs a queue such as client.queue("bills"), got {queue!r}')
        self.send(queue.name, payload, **options)

    def progress(self, value: Any) -> None:
        """Says how far the job is, with up to 1 KiB of JSON. It does not wait; the newest value is sent once a second.

        Raises CallError if the value is too large, or not JSON.
        """
        self._check_process()
        if not self._over.is_set:
            self._report_progress(plain_progress(value))

    def _fail_to_store(self, error: JobError) -> "Outcome":
        return failed(self, error)

    def _report_progress(self, plain: Any) -> None:
        if self._origin is not None:
            self._origin.progress.report(self.n, plain)

    def postpone(self, ms: Duration, *, whole_key: bool = False) -> NoReturn:
        """Gives the job back for so long, without using an attempt. With `whole_key`, all jobs of its key wait too.

        It raises Postponed. Even if the handler catches that, the job is neither done nor failed.
        """
        delay_ms = whole_ms(ms, "postpone")
        if not isinstance(whole_key, bool):
            raise TypeError(f"whole_key must be True or False, got {whole_key!r}")
        self._check_running("be postponed")
        origin, deferral = self._origin, postponement(self, delay_ms, whole_key)
        is_first = self._defer(deferral)
        if origin is not None and is_first and deferral.holds_key and self.key is not None and not self._over.is_set:
            origin.brokers.loop.soon(partial(origin.on_hold, self.key, delay_ms))
        raise Postponed(delay_ms, whole_key)

    def _end_at_once(self, error: JobError) -> bool:
        """Fails the attempt, and abandons its handler. Returns False if no worker is running this job here."""
        if (origin := self._origin) is None or self._has_ended or self._pid != os.getpid():
            return False
        deferral = Deferral("failed", failed(self, error).entry, error=error)
        if self._defer(deferral):
            origin.brokers.loop.soon(partial(origin.on_deferral, self, deferral))
            # A task is cancelled before it can read the error as a value of `gather`.
            self._over.set("closed", f"the attempt at job {self.n} has ended")
        return True

    def _defer(self, deferral: Deferral) -> bool:
        """Returns whether it is the first, which alone counts. One operation, because the loop calls this too."""
        return vars(self).setdefault("_deferral", deferral) is deferral

    def _with_trace(self, job: Data) -> Data:
        return job if self._span is None else self._span.innermost().carry(job)

    def _without_trace(self, follow_up: bytes) -> bytes:
        fields = split_map(follow_up)
        if fields.get("meta") in self._given_metas and (given := self._given_metas[fields.pop("meta")]):
            fields["meta"] = given
        return join_map(fields)

    def _attempt(self, handler: Callable[[Any], Any], following: int) -> "Attempting":
        return _attempt(handler, self, following)

    def _check_running(self, action: str) -> None:
        if self._has_ended:
            raise RuntimeError(f"job {self.n} cannot {action} after its handler has ended")
        self._check_process()

    def _check_process(self) -> None:
        if self._pid != os.getpid():
            raise forked(f"job {self.n}")


MakeJob = Callable[[Data, int, threading.Event, Origin], BaseJob]


def current_job() -> BaseJob | None:
    """The job whose handler has called this."""
    return None if (reference := _running.get(None)) is None else reference()


class Outcome(NamedTuple):
    """`entry` belongs into the list `kind` of a `queue.finish`. `again` and `cancelled` have services of their own."""

    job: BaseJob
    kind: Literal["done", "failed", "released", "parked", "postponed", "diverged", "again", "cancelled"]
    entry: bytes
    send: Sequence[bytes] = ()
    result: Any = None


Attempting = Plan[tuple[Outcome, BaseException | None]]


def attempt(handler: Callable[[Any], Any], job: BaseJob, following: int) -> Attempting:
    """Runs the handler. Returns the outcome, and the error if that is a failure.

    Raises TypeError if the result is a coroutine, as behind a decorator. That is not the job's fault.
    """
    # A strong reference would form a cycle with the job's context, and keep its payload in memory.
    _running.set(weakref.ref(job))
    if job._origin is None or (span := start_attempt(job._origin.queue, job._item)) is None:
        return job._attempt(handler, following)
    job._span = span
    return _within(span, job._attempt(partial(span.run, handler, job._has_own_task), following))


def _within(span: Span, attempting: Attempting) -> Attempting:
    with span:
        outcome, error = yield from attempting
        # A job that a stop releases has not failed.
        is_released = isinstance(error, Interrupted) or (isinstance(error, CallError) and error.code == "closed")
        if outcome.job._time_limit_error is not None:
            span.fail(outcome.job._time_limit_error)
        elif outcome.kind in ("parked", "postponed"):
            span.note("compasso.outcome", outcome.kind)
        elif error is not None and not (is_released or outcome.job._is_cancelled):
            span.fail(error)
        return outcome, error


def _attempt(handler: Callable[[Any], Any], job: BaseJob, following: int) -> Attempting:
    if not job._has_own_task:
        job._context = copy_context()
    try:
        result, error = yield Invoke(handler, job, job._over, following, job._context)
    finally:
        job._has_ended = True
        job._over.set("timeout", f"the attempt at job {job.n} has ended")
    if job._deferral is not None:
        return deferred(job, job._deferral), job._deferral.error
    if error is not None:
        return failed(job, error, with_frames(text_of(error), error)), error
    return done(job, result)


def done(job: BaseJob, result: Any) -> tuple[Outcome, BaseException | None]:
    if result is not None and inspect.iscoroutine(result):
        result.close()
        raise TypeError("the handler has returned a coroutine; await it with compasso.aio, or use asyncio.run")
    try:
        if job._unsendable is not None:
            raise job._unsendable
        entry = {"n": job.n} if result is None else {"n": job.n, "result": result}
        return Outcome(job, "done", encode(entry, "the result"), job._send, result), None
    except CallError as refusal:
        return unstorable(job, refusal)


def unstorable(job: BaseJob, refusal: CallError) -> tuple[Outcome, CallError]:
    """The failure is final, because another attempt would repeat the handler's effects and end in the same way.

    Only a follow-up's missing channel may be there the next time, and an upload that has ended may then succeed.
    """
    error = CallError(refusal.code, f"the handler has run, but its outcome cannot be stored: {refusal.description}")
    return job._fail_to_store(JobError(str(error), final=refusal.code not in ("unknown_channel", "expired"))), error


def failed(job: BaseJob, error: BaseException, text: str | None = None, **more: Any) -> Outcome:
    entry = _given(n=job.n, error=text_of(error) if text is None else text, **wishes_of(error))
    if "step_id" in job._item:
        entry["details"] = details_of(error)
    return Outcome(job, "failed", encode(entry | more))


def wishes_of(error: BaseException) -> Data:
    """The fields that say what is to follow a failure."""
    errors = ungrouped(error)
    wishes = [one for one in errors if isinstance(one, JobError)]
    delays = [delay for one in wishes if (delay := _clamped(one.delay_ms)) is not None]
    is_final = any(one.final for one in wishes) or any(isinstance(one, FinalStepError) for one in errors)
    return _given(final=is_final or None, delay_ms=max(delays, default=None))


def released(job: BaseJob) -> Outcome:
    return Outcome(job, "released", encode(job.n))


def deferred(job: BaseJob, deferral: Deferral) -> Outcome:
    return Outcome(job, deferral.kind, deferral.entry)


def postponement(job: BaseJob, delay_ms: int, whole_key: bool) -> Deferral:
    holds_key = whole_key and job.key is not None and delay_ms > 0
    return Deferral("postponed", encode(_given(n=job.n, delay_ms=delay_ms, whole_key=holds_key or None)), holds_key)


def _given(**fields: Any) -> Data:
    return {name: value for name, value in fields.items() if value is not None}


def _clamped(delay_ms: Any) -> int | None:
    """The queue's back-off replaces what is not a number."""
    try:
        wanted = delay_ms if isinstance(delay_ms, int) else float(delay_ms)
        return math.ceil(min(max(wanted, 0), LONGEST_DELAY_MS))
    except (TypeError, ValueError, ArithmeticError):
        return None
