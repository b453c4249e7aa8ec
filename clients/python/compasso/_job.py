"""One attempt at a job: what its handler sees, and what comes of it."""

import inspect
import math
import os
import threading
from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from typing import Any, Literal, NamedTuple

from ._codec import Data, encode
from ._errors import CallError, JobError, forked, in_ms, text_of
from ._threads import run_handler

LONGEST_DELAY_MS = 400 * 86_400_000


class Job:
    """A message of the queue's channel, for one attempt."""

    def __init__(self, item: Data, lease: int, signal: threading.Event) -> None:
        self.n: int = item["n"]
        """The job's number: its position in the order of all events."""
        self.id: str = item["id"]
        """The same in every attempt, so it can be an idempotency key for other systems."""
        self.attempt: int = item["attempt"]
        self.lease = lease
        """It only rises, so it can fence writes to your own database."""
        self.timestamp: int = item["timestamp"]
        self.channel: str = item["channel"]
        self.key: str | None = item.get("key")
        self.payload: Any = item.get("payload")
        self.message: str = item.get("message", "")
        self.user: str = item.get("user", "")
        self.signal = signal
        """Set when the worker learns that it has lost the lease, or when the time for its stop is over."""
        self._send: list[bytes] = []
        self._unsendable: CallError | None = None
        self._has_ended = False
        self._pid = os.getpid()

    def send(
        self,
        channel: str,
        payload: Any,
        *,
        key: str | None = None,
        delay_ms: float | timedelta | None = None,
        due: float | str | datetime | None = None,
    ) -> None:
        """Adds a follow-up. It is sent with the result, exactly once, and only if this attempt is the one that counts.

        A number for `due` is in milliseconds since 1970, and a datetime without a zone is in this machine's.
        """
        if self._has_ended:
            raise RuntimeError(f"job {self.n} cannot send anything after its handler has ended")
        if self._pid != os.getpid():
            raise forked(f"job {self.n}")
        if isinstance(due, datetime) and due.utcoffset() is None:
            due = due.astimezone()
        options = _given(key=key, delay_ms=_rounded(in_ms(delay_ms)), due=due)
        try:
            self._send.append(encode({"channel": channel, **options, "payload": payload}, "a follow-up"))
        except CallError as error:
            self._unsendable = self._unsendable or error


Handler = Callable[[Job], Any]
OnError = Callable[[BaseException, Job], None]


class Outcome(NamedTuple):
    """`entry` belongs into the list `kind` of a `queue.finish`."""

    job: Job
    kind: Literal["done", "failed", "released"]
    entry: bytes
    send: Sequence[bytes] = ()


def attempt(handler: Handler, job: Job) -> tuple[Outcome, BaseException | None]:
    """Runs the handler. Returns the outcome, and the error if that is a failure.

    Raises TypeError if the handler turns out to be async, as behind a decorator. That is not the job's fault.
    """
    try:
        result = run_handler(handler, job)
    except BaseException as error:
        return failed(job, error), error
    finally:
        job._has_ended = True
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError("the handler has returned a coroutine; run that with asyncio.run in the handler")
    try:
        if job._unsendable is not None:
            raise job._unsendable
        return Outcome(job, "done", encode(_given(n=job.n, result=result), "the result"), job._send), None
    except CallError as refusal:
        return unstorable(job, refusal)


def unstorable(job: Job, refusal: CallError) -> tuple[Outcome, CallError]:
    """The failure is final, because another attempt would repeat the handler's effects and end in the same way."""
    error = CallError(refusal.code, f"the handler has run, but its outcome cannot be stored: {refusal.description}")
    return failed(job, JobError(str(error), final=True)), error


def failed(job: Job, error: BaseException) -> Outcome:
    entry = {"n": job.n, "error": text_of(error)}
    if isinstance(error, JobError):
        entry |= _given(final=bool(error.final) or None, delay_ms=_clamped(error.delay_ms))
    return Outcome(job, "failed", encode(entry))


def released(job: Job) -> Outcome:
    return Outcome(job, "released", encode(job.n))


def _given(**fields: Any) -> Data:
    return {name: value for name, value in fields.items() if value is not None}


def _rounded(delay_ms: Any) -> Any:
    """Leaves what is not a finite number to the servers, which say what is wrong with it."""
    try:
        return math.ceil(max(delay_ms, 0))
    except (TypeError, ValueError, ArithmeticError):
        return delay_ms


def _clamped(delay_ms: Any) -> int | None:
    """The queue's back-off replaces what is not a number."""
    try:
        wanted = delay_ms if isinstance(delay_ms, int) else float(delay_ms)
        return math.ceil(min(max(wanted, 0), LONGEST_DELAY_MS))
    except (TypeError, ValueError, ArithmeticError):
        return None
