"""Decides when a job that waits or parks gets its next end, and when it parks. Only the loop uses it.

- Ends are delivered one at a time, in the cluster's order, so a race has the same winner in every replay.
- A job parks only if its handler can do nothing until the next end. An open wait does not prove that, because it may
  have lost a race. In doubt the job keeps its lease, and its waits end all the same.
"""

import heapq
import itertools
import math
import time
from collections.abc import Callable
from functools import partial
from typing import NamedTuple, Protocol

from .._loop import Loop, Timer
from .._threads import Task
from .step import Activity, Step
from .waits import WaitSender

# A handler that stays busy has so long to act on an end before it gets the next: between steps, and beside a wait.
STEP_TURN_SECONDS = 0.05
WAIT_TURN_SECONDS = 0.5
# It has so long to begin a step or wait whose end is missing from the order.
GAP_SECONDS = 5
# It has so long to begin further waits for the same request.
GATHER_SECONDS = 0.05
BUSY_WARNING_SECONDS = 60
SHORTEST_PAUSE_SECONDS = 0.001
LONGEST_PAUSE_SECONDS = 1


class Workflow(Protocol):
    def knows_ends_before(self, end: int) -> bool:
        """Whether nothing that has begun can turn out to have ended earlier."""

    def can_park(self) -> bool:
        """Whether all that has begun is stored, and the cluster would wake the job."""

    def linger_seconds(self, awaited: list[Step]) -> float:
        """How long a handler that awaits these keeps its slot. That may be for ever."""

    def park(self) -> None: ...

    def warn_of_busy_handler(self, obstacle: str | None, is_late: bool) -> None: ...


class Held(NamedTuple):
    end: int
    arrival: int
    turn_seconds: float
    deliver: Task


class Turns:
    def __init__(self, loop: Loop, workflow: Workflow, activity: Activity, waits: WaitSender) -> None:
        self.is_ordered = False
        """Until this is set, ends are delivered at once, and the job does not park."""
        self._loop = loop
        self._workflow = workflow
        self._activity = activity
        self._waits = waits
        self._held: list[Held] = []
        self._arrivals = itertools.count()
        self._last_end = 0
        self._last_turn_seconds = 0.0
        self._delivered_at = -math.inf
        self._changes = 0
        self._changed_at = time.monotonic()
        self._gathering_since = math.inf
        self._is_looking = False
        self._is_stopped = False
        self._timer = Timer()

    @property
    def holds_ends(self) -> bool:
        return bool(self._held)

    def offer(self, step: Step, end: int, deliver: Task) -> None:
        """An `end` of 0 has no position in the order."""
        if self.is_ordered and end:
            turn_seconds = STEP_TURN_SECONDS if step.wait is None else WAIT_TURN_SECONDS
            heapq.heappush(self._held, Held(end, next(self._arrivals), turn_seconds, deliver))
        else:
            self._last_end = max(self._last_end, end)
            deliver()

    def note_change(self) -> None:
        """Call this when something has begun, was answered, or was delivered."""
        if self.is_ordered:
            self._changes += 1
            self._changed_at = time.monotonic()
            self._look_after(0)

    def stop(self) -> None:
        self._is_stopped = True
        self._timer.cancel()
        self._held.clear()

    def _look_after(self, seconds: float) -> None:
        self._timer.cancel()
        if not (self._is_looking or self._is_stopped):
            self._timer = self._loop.after(seconds, self._look)

    def _look_later(self) -> None:
        """Nothing reports that the handler's own work has ended."""
        pause = (time.monotonic() - self._changed_at) / 4
        self._look_after(min(max(pause, SHORTEST_PAUSE_SECONDS), LONGEST_PAUSE_SECONDS))

    def _look(self) -> None:
        if self._waits.can_send:
            self._gathering_since = min(self._gathering_since, time.monotonic())
            self._after_turn(self._send)
        elif not self._held:
            if self._workflow.can_park():
                self._survey(self._park)
        elif self._is_next_held():
            self._after_turn(self._deliver_next)
        elif self._workflow.knows_ends_before(self._held[0].end):
            self._survey(self._cross_gap)

    def _is_next_held(self) -> bool:
        return self._held[0].end == self._last_end + 1

    def _after_turn(self, act: Callable[[bool], None]) -> None:
        def hear(has_acted: bool) -> None:
            self._is_looking = False
            if not self._is_stopped:
                act(has_acted)

        self._is_looking = True
        self._activity.give_turn(hear)

    def _survey(self, act: Callable[[list[Step]], None]) -> None:
        def hear(changes: int, awaited: list[Step]) -> None:
            self._is_looking = False
            if changes != self._changes:
                self._look_after(0)
            elif not self._is_stopped:
                act(awaited)

        self._is_looking = True
        self._activity.survey(partial(hear, self._changes))

    def _send(self, has_acted: bool) -> None:
        if has_acted or time.monotonic() >= self._gathering_since + GATHER_SECONDS:
            self._gathering_since = math.inf
            self._waits.send()
        self._look_later()

    def _deliver_next(self, has_acted: bool) -> None:
        turn_seconds = max(self._last_turn_seconds, self._held[0].turn_seconds)
        is_turn_over = has_acted or time.monotonic() >= self._delivered_at + turn_seconds
        if is_turn_over and self._is_next_held():
            self._deliver()
        else:
            self._look_later()

    def _cross_gap(self, awaited: list[Step]) -> None:
        if awaited or time.monotonic() >= self._changed_at + GAP_SECONDS:
            self._deliver()
        else:
            self._look_later()

    def _deliver(self) -> None:
        held = heapq.heappop(self._held)
        self._last_end = held.end
        self._last_turn_seconds = held.turn_seconds
        self._delivered_at = time.monotonic()
        held.deliver()

    def _park(self, awaited: list[Step]) -> None:
        if not (awaited and self._workflow.can_park()):
            is_late = time.monotonic() >= self._changed_at + BUSY_WARNING_SECONDS
            self._workflow.warn_of_busy_handler(self._activity.obstacle, is_late)
            self._look_later()
        elif (left := self._changed_at + self._workflow.linger_seconds(awaited) - time.monotonic()) <= 0:
            self._workflow.park()
        elif left < math.inf:
            self._look_after(left)
