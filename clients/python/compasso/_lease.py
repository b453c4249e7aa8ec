"""The jobs of one take. One thread runs them in order, while the loop extends their lease. Each gets one outcome."""

import math
import threading
import time
from collections.abc import Callable
from functools import partial

from ._calls import Brokers, Call
from ._codec import Data, encode_fields
from ._errors import CallError
from ._finish import Plan, Refusals, finish
from ._job import Handler, Job, OnError, Outcome, attempt, released
from ._threads import Task

# A lease is extended after this part of its time, so that an extension may be late.
EXTEND_AFTER = 1 / 3
# An extension without an answer is overdue after this part of the lease's time, or after a second.
OVERDUE_AFTER = 1 / 6


class Lease:
    """All methods but `run` belong to the loop."""

    def __init__(
        self, brokers: Brokers, queue: str, taken: Data, on_overdue: Task, on_settled: Callable[["Lease"], None]
    ) -> None:
        self.refusals: Refusals = []
        self._brokers = brokers
        self._loop = brokers.loop
        self._queue = queue
        self._names = encode_fields({"queue": queue, "lease": taken["lease"]})
        self._is_serial = taken.get("serial") is True
        self._on_overdue = on_overdue
        self._on_settled = on_settled
        self._signal = threading.Event()
        self._jobs = [Job(item, taken["lease"], self._signal) for item in taken["jobs"]]
        self._outcomes: list[Outcome] = []
        self._is_settling = False
        self._is_settled = False
        self._extension: Call | None = None
        self._finish: Call | None = None
        self._finish_seconds = math.inf
        self._seconds: float = taken["lease_ms"] / 1000
        # The reply to a repeated take tells of a lease that has begun earlier.
        age = max(0, self._seconds - (taken["until"] - taken["timestamp"]) / 1000)
        self._plan_extension(time.monotonic() - age)

    def run(self, handler: Handler, on_error: OnError, stopping: threading.Event) -> None:
        for job in self._jobs:
            self._loop.give_way()
            if stopping.is_set() or self._signal.is_set() or not self._loop.is_running:
                return
            outcome, error = attempt(handler, job)
            self._outcomes.append(outcome)
            if error is not None:
                on_error(error, job)
                if self._is_serial:
                    return

    def settle(self) -> None:
        """Sends the outcomes so far, and gives back the other jobs. Only the first call counts."""
        if self._is_settling:
            return
        self._is_settling = True
        outcomes = self._outcomes[:]
        rest = self._jobs[len(outcomes) :]
        if rest:
            self._signal.set()
        self._follow(finish([*outcomes, *map(released, rest)], self._is_serial, self.refusals), None)

    def limit(self, seconds: float) -> None:
        """From now on, a request with outcomes is given up after this time."""
        self._finish_seconds = min(self._finish_seconds, seconds)
        if self._finish is not None:
            self._finish.limit(seconds)

    def _follow(self, plan: Plan, reply: Data | CallError | None) -> None:
        try:
            fields = plan.send(reply if isinstance(reply, CallError) else None)
            self._finish = Call(self._brokers, "queue.finish", {**self._names, **fields}, insists=True)
        except CallError as refusal:
            self._loop.soon(partial(self._follow, plan, refusal))
        except StopIteration:
            self._is_settled = True
            self.overdue_at = math.inf
            self._timer.cancel()
            if self._extension is not None:
                self._extension.give_up()
            self._on_settled(self)
        else:
            self._finish.start(partial(self._follow, plan), self._finish_seconds)

    def _plan_extension(self, begun_at: float) -> None:
        due_at = begun_at + self._seconds * EXTEND_AFTER
        self._patience = min(1, self._seconds * OVERDUE_AFTER)
        self.overdue_at = due_at + self._patience
        self._timer = self._loop.after(due_at - time.monotonic(), self._extend)

    def _extend(self) -> None:
        self._extension = Call(self._brokers, "queue.extend", self._names, insists=True, patience=self._patience)
        self._extension.start(partial(self._hear_extension, time.monotonic()))
        self._timer = self._loop.after(self.overdue_at - time.monotonic(), self._on_overdue)

    def _hear_extension(self, sent_at: float, reply: Data | CallError) -> None:
        self._timer.cancel()
        if self._is_settled:
            return
        if not isinstance(reply, CallError):
            self._seconds = (reply["lease_ms"] or 0) / 1000 or self._seconds
            self._plan_extension(sent_at)
        elif reply.code == "internal":
            self._timer = self._loop.after(self._patience, self._extend)
        else:
            self.overdue_at = math.inf
            # A result is still offered: it counts if nobody else has taken the job meanwhile.
            if not self._is_settling:
                self._signal.set()
                text = "the worker of queue %r has lost the lease of job %d: %s"
                self._loop.warn(text, self._queue, self._jobs[0].n, reply)
