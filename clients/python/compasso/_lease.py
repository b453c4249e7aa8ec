"""The jobs of one take. They run one after another, and are finished together while a thread extends their lease.

Every job gets exactly one outcome. A `queue.finish` is all or nothing, so a refused one is halved until the jobs at
fault stand alone.
"""

import threading
from collections.abc import Callable
from datetime import datetime
from typing import Any, Literal, NamedTuple

from ._calls import Calls
from ._errors import CallError, JobError, text_of
from ._wire import Condition, Data

# A lease is extended after this part of its time, so that an extension may be late.
EXTEND_AFTER = 1 / 3
# These refusals are not about any one job.
OF_ALL = ("not_found", "key_refused", "unauthorised", "closed")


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
        self._send: list[Data] = []
        self._has_ended = False

    def send(
        self,
        channel: str,
        payload: Any,
        *,
        key: str | None = None,
        delay_ms: int | None = None,
        due: int | datetime | None = None,
    ) -> None:
        """Adds a follow-up. It is sent with the result, exactly once, and only if this attempt is the one that counts.

        Do not change the payload afterwards. A number for `due` is in milliseconds since 1970.
        """
        if self._has_ended:
            raise RuntimeError(f"job {self.n} cannot send anything after its handler has ended")
        due_ms = int(due.timestamp() * 1000) if isinstance(due, datetime) else due
        self._send.append({"channel": channel, **_given(key=key, delay_ms=delay_ms, due=due_ms), "payload": payload})


Handler = Callable[[Job], Any]
OnError = Callable[[BaseException, Job], None]


class Outcome(NamedTuple):
    job: Job
    kind: Literal["done", "failed", "released"]
    entry: Data | int


def _given(**fields: Any) -> Data:
    return {name: value for name, value in fields.items() if value is not None}


def _failed(job: Job, error: BaseException) -> Outcome:
    wishes = _given(final=error.final or None, delay_ms=error.delay_ms) if isinstance(error, JobError) else {}
    return Outcome(job, "failed", {"n": job.n, "error": text_of(error), **wishes})


def _released(job: Job) -> Outcome:
    return Outcome(job, "released", job.n)


class Lease:
    def __init__(self, calls: Calls, queue: str, taken: Data, on_error: OnError) -> None:
        self._calls = calls
        self._names = {"queue": queue, "lease": taken["lease"]}
        self._is_serial = taken.get("serial") is True
        self._on_error = on_error
        self._signal = threading.Event()
        self._jobs = [Job(item, taken["lease"], self._signal) for item in taken["jobs"]]
        self._outcomes: list[Outcome] = []
        self._settling = threading.Lock()
        self._settled = threading.Event()
        threading.Thread(target=self._extend, args=(taken["lease_ms"],), name="compasso-lease", daemon=True).start()

    def run(self, handler: Handler, is_stopping: Condition) -> None:
        for job in self._jobs:
            if is_stopping() or self._signal.is_set():
                return
            try:
                self._outcomes.append(Outcome(job, "done", _given(n=job.n, result=handler(job))))
            except BaseException as error:
                self._outcomes.append(_failed(job, error))
                self._on_error(error, job)
                if self._is_serial:
                    return
            finally:
                job._has_ended = True

    def settle(self, abort: Condition) -> None:
        """Sends the outcomes so far, and gives back the other jobs. Only the first call counts."""
        with self._settling:
            if self._settled.is_set():
                return
            outcomes = self._outcomes[:]
            rest = self._jobs[len(outcomes) :]
            if rest:
                self._signal.set()
            try:
                self._finish([*outcomes, *map(_released, rest)], abort)
            finally:
                self._settled.set()

    def _finish(self, outcomes: list[Outcome], abort: Condition) -> bool:
        """Returns whether all outcomes were accepted as they are."""
        refusal = self._offer(outcomes, abort)
        if refusal is None:
            return True
        is_of_all = refusal.retriable or refusal.code in OF_ALL
        if len(outcomes) > 1 and not is_of_all:
            half = len(outcomes) // 2
            is_accepted = self._finish(outcomes[:half], abort)
            rest = outcomes[half:]
            # In a serial queue, no job may be done after an earlier one that is not.
            if self._is_serial and not is_accepted:
                rest = [_released(outcome.job) for outcome in rest]
            return self._finish(rest, abort) and is_accepted
        for job, kind, _ in outcomes:
            if kind == "released":
                continue
            if not is_of_all and refusal.code != "lease_lost":
                what = "the result or a follow-up" if kind == "done" else "the failure"
                self._offer([_failed(job, JobError(f"{what} was refused: {refusal}"))], abort)
            self._on_error(refusal, job)
        return False

    def _offer(self, outcomes: list[Outcome], abort: Condition) -> CallError | None:
        fields: Data = dict(self._names)
        for job, kind, entry in outcomes:
            fields.setdefault(kind, []).append(entry)
            if kind == "done" and job._send:
                fields.setdefault("send", []).extend(job._send)
        try:
            self._calls.call("queue.finish", fields, abort=abort)
        except CallError as refusal:
            return refusal
        return None

    def _extend(self, lease_ms: int) -> None:
        try:
            while not self._settled.wait(lease_ms / 1000 * EXTEND_AFTER):
                reply = self._calls.call("queue.extend", self._names, abort=self._settled.is_set)
                lease_ms = reply["lease_ms"] or lease_ms
        except CallError:
            # A result is still offered: it counts if nobody else has taken the job meanwhile.
            if not self._settled.is_set():
                self._signal.set()
