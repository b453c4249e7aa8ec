"""Waits for the ends of one parent's stored steps, with a bounded number of requests. Only the loop uses it."""

import time
from collections.abc import Callable
from functools import partial
from typing import Any

from .._awaited import AwaitedJobs, Reader
from .._calls import Call, Pace
from .._codec import Data
from .._errors import CallError, FinalStepError
from .._loop import Timer
from .._wire import WAIT_MS
from .step import Parent, Step

# After the cursor has gone back, an answer may begin with steps that are not wanted.
LEAST_ASKED = 16
MOST_ASKED = 1000
# A deadlock counts when so many answers in a row have reported it, over at least so long.
DEADLOCK_ANSWERS = 5
DEADLOCK_SECONDS = 5
# On an older server, each step without a link needs a poll of its own.
MOST_POLLS = 100

NEEDS = {
    "place": "for a place, and jobs that wait have all places of that queue; "
    "raise its concurrency or per_key, or use another queue",
    "key": "behind it with the same key; give the step another key",
    "order": "behind it in a serial queue; use another queue",
}

OnEnd = Callable[[Step, Any, CallError | None], None]


class LinkedResults:
    """One `step:wait` at a time. `on_failure` is called when the attempt cannot go on."""

    def __init__(
        self, parent: Parent, on_end: OnEnd, on_failure: Callable[[CallError], None], is_waiting: Callable[[], bool]
    ) -> None:
        self._parent = parent
        self._on_end = on_end
        self._on_failure = on_failure
        self._is_waiting = is_waiting
        self._open: dict[int, Step] = {}
        self._after = 0
        self._poll: Call | None = None
        self._pausing = Timer()
        self._pace = Pace()
        self._deadlocked_lease: int | None = None
        self._deadlocked_at: list[float] = []

    def add(self, steps: list[Step], after: int) -> None:
        is_covered = bool(self._open) and after >= self._after
        self._open.update((step.n, step) for step in steps)
        if is_covered:
            return
        self._after = after
        self._pausing.cancel()
        outdated, self._poll = self._poll, None
        if outdated is not None:
            outdated.give_up()
        self._ask()

    def _ask(self) -> None:
        most = min(max(len(self._open), LEAST_ASKED), MOST_ASKED)
        fields = self._parent.fields(after=self._after, max=most, wait_ms=WAIT_MS)
        self._poll = self._parent.ask("step:wait", fields, partial(self._hear, time.monotonic()))

    def _hear(self, sent_at: float, reply: Data | CallError) -> None:
        if self._poll is None:
            return
        self._poll = None
        if isinstance(reply, CallError):
            self._on_failure(reply)
            return
        # An old state may show a step as dead that has been retried since.
        if reply.get("stale"):
            reply = {"ended": [], "after": self._after}
        if reply["after"] != self._after:
            self._after = reply["after"]
            self._pace.reset()
        for ended in reply["ended"]:
            if (step := self._open.pop(ended["n"], None)) is not None:
                self._on_end(step, ended.get("result"), step.error_of(ended))
        self._watch(reply.get("deadlock"))
        if self._open:
            self._pausing = self._parent.brokers.loop.after(self._pace.after_empty(sent_at), self._ask)

    def _watch(self, deadlock: Data | None) -> None:
        if deadlock is None or not self._is_waiting():
            self._deadlocked_lease = None
            return
        if deadlock["lease"] != self._deadlocked_lease:
            self._deadlocked_lease, self._deadlocked_at = deadlock["lease"], []
        times = self._deadlocked_at
        times.append(time.monotonic())
        if len(times) >= DEADLOCK_ANSWERS and times[-1] - times[0] >= DEADLOCK_SECONDS:
            path = " → ".join(map(repr, [*deadlock["queues"], self._parent.queue]))
            waits = f"job {self._parent.n} waits for job {deadlock['step']} through the queues {path}"
            # A parent that fails gives up its slot, but keeps its key and its position in a serial queue.
            kind = CallError if deadlock["needs"] == "place" else FinalStepError
            self._on_failure(kind("deadlock", f"{waits}, but that waits {NEEDS[deadlock['needs']]}"))


class UnlinkedResults:
    """Steps without links are awaited as any other jobs are."""

    def __init__(self, parent: Parent, on_end: OnEnd) -> None:
        self._awaited = AwaitedJobs(parent.brokers.loop, parent.ask, MOST_POLLS)
        self._on_end = on_end

    def add(self, steps: list[Step]) -> None:
        self._awaited.add([Reader(step.queue, step.n, partial(self._hear, step)) for step in steps])

    def _hear(self, step: Step, end: Data | CallError) -> None:
        if isinstance(end, CallError):
            self._on_end(step, None, step.error_of({"state": "erased"}) if end.code == "expired" else end)
        else:
            self._on_end(step, end.get("result"), step.error_of(end))
