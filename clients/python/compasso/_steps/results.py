"""Waits for the ends of one parent's stored steps, with a bounded number of requests. Only the loop uses it."""

import time
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any

from .._calls import Call, Pace
from .._codec import Data, encode_fields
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
# Steps without links need a poll each. If they are more than this, they take turns.
MOST_POLLS = 100
TURN_MS = 1000

NEEDS = {
    "place": "for a place, and jobs that wait have all places of that queue; "
    "raise its concurrency, or use another queue",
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
            # A parent that fails gives up its place, but keeps its key and its position in a serial queue.
            kind = CallError if deadlock["needs"] == "place" else FinalStepError
            self._on_failure(kind("deadlock", f"{waits}, but that waits {NEEDS[deadlock['needs']]}"))


class UnlinkedResults:
    """A `queue.job` for each step."""

    def __init__(self, parent: Parent, on_end: OnEnd) -> None:
        self._parent = parent
        self._on_end = on_end
        self._unasked: deque[Step] = deque()
        self._polls = 0
        self._pace = Pace()

    def add(self, steps: list[Step]) -> None:
        self._unasked.extend(steps)
        while self._unasked and self._polls < MOST_POLLS:
            wait_ms = TURN_MS if self._polls + len(self._unasked) >= MOST_POLLS else WAIT_MS
            step = self._unasked.popleft()
            self._polls += 1
            fields = encode_fields({"queue": step.queue, "n": step.n, "wait_ms": wait_ms})
            self._parent.ask("queue.job", fields, partial(self._hear, step, time.monotonic()))

    def _hear(self, step: Step, sent_at: float, reply: Data | CallError) -> None:
        if isinstance(reply, CallError):
            self._on_end(step, None, step.error_of({"state": "erased"}) if reply.code == "expired" else reply)
        elif reply["state"] in ("done", "dropped") or (reply["state"] == "dead" and not reply.get("stale")):
            self._on_end(step, reply.get("result"), step.error_of(reply))
        else:
            self._parent.brokers.loop.after(self._pace.after_empty(sent_at), partial(self._end_poll, [step]))
            return
        self._end_poll([])

    def _end_poll(self, still_open: list[Step]) -> None:
        self._polls -= 1
        self.add(still_open)
