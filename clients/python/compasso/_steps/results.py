"""Waits for the ends of one parent's steps and waits, with a bounded number of requests. Only the loop uses it."""

import time
from collections.abc import Callable
from functools import partial

from .._awaited import AwaitedJobs, Reader
from .._calls import Call, Pace
from .._codec import Data
from .._errors import CallError, FinalStepError
from .._loop import Timer
from .._threads import Task
from .._wire import WAIT_MS
from .step import Parent, Step

# After the cursor has gone back, an answer may begin with steps that are not wanted.
LEAST_ASKED = 16
MOST_ASKED = 1000
# The ends of waits are kept until a replay comes to them.
LEAST_ASKED_FOR_WAITS = 100
# A job usually parks within this time after its wait is stored, and then needs no poll.
PARKING_SECONDS = 0.05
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

# It gets the entry of a reply, or the reason why there is none.
OnEnd = Callable[[Step, Data | CallError], None]
WaitKey = tuple[str, str, int]


def _key_of(wait: Data) -> WaitKey:
    return wait["kind"], wait["name"], wait["index"]


class LinkedResults:
    """One `step:wait` at a time. `on_failure` is called when the attempt cannot go on."""

    def __init__(
        self,
        parent: Parent,
        on_end: OnEnd,
        on_failure: Callable[[CallError], None],
        is_waiting: Callable[[], bool],
        on_change: Task,
    ) -> None:
        self.after = 0
        """No open step or wait has an end up to this one."""
        self.has_seen_waits = False
        self._on_change = on_change
        self._open_waits: dict[WaitKey, Step] = {}
        self._unclaimed: dict[WaitKey, Data] = {}
        """The ends of waits that this attempt has not begun yet."""
        self._read_upto = 0
        self._ends: int | None = None
        """How many ends the job is known to have."""
        self._parent = parent
        self._on_end = on_end
        self._on_failure = on_failure
        self._is_waiting = is_waiting
        self._open: dict[int, Step] = {}
        self._poll: Call | None = None
        self._pausing = Timer()
        self._pace = Pace()
        self._deadlocked_lease: int | None = None
        self._deadlocked_at: list[float] = []

    @property
    def open_count(self) -> int:
        return len(self._open) + len(self._open_waits)

    @property
    def has_open_waits(self) -> bool:
        return bool(self._open_waits)

    @property
    def is_caught_up(self) -> bool:
        return self._ends is not None and self.after >= self._ends

    def add(self, steps: list[Step], after: int) -> None:
        is_covered = bool(self._open) and after >= self.after
        self._open.update((step.n, step) for step in steps)
        if is_covered:
            return
        # The cursor skips no end that is unread, because that may belong to a wait.
        self.after = min(after, self._read_upto) if self._parent.host.has_waits else after
        self._pausing.cancel()
        outdated, self._poll = self._poll, None
        if outdated is not None:
            outdated.give_up()
        self._ask()

    def add_wait(self, step: Step, wait: Data) -> bool:
        """Returns whether it must be sent, because its end is not known."""
        if (ended := self._unclaimed.pop(_key_of(wait), None)) is None:
            self._open_waits[_key_of(wait)] = step
        else:
            self._on_end(step, ended)
        return ended is None

    def forget_wait(self, step: Step) -> None:
        self._open_waits = {key: other for key, other in self._open_waits.items() if other is not step}

    def follow_waits(self, ends: int) -> None:
        self._ends = max(self._ends or 0, ends)
        if self._poll is None:
            self._ask_after(PARKING_SECONDS if self.is_caught_up and not self._open else 0)
        self._on_change()

    def _ask_after(self, seconds: float) -> None:
        self._pausing.cancel()
        if self.open_count:
            self._pausing = self._parent.brokers.loop.after(seconds, self._ask)

    def _ask(self) -> None:
        host = self._parent.host
        most = min(max(self.open_count, LEAST_ASKED_FOR_WAITS if self._open_waits else LEAST_ASKED), MOST_ASKED)
        # Only an answer shows that the steps are still open.
        needs_answer = not self.is_caught_up and (host.parks_for_steps or host.is_suspect or self.has_open_waits)
        more = {"waits": True} if host.has_waits else {}
        fields = self._parent.fields(after=self.after, max=most, wait_ms=0 if needs_answer else WAIT_MS, **more)
        self._poll = self._parent.ask("step:wait", fields, partial(self._hear, time.monotonic()))

    def _hear(self, sent_at: float, reply: Data | CallError) -> None:
        if self._poll is None:
            return
        self._poll = None
        if isinstance(reply, CallError):
            self._on_failure(reply)
            return
        # An old state may show a step as dead that has been retried since.
        is_certain = not reply.get("stale")
        if is_certain:
            self._read(reply)
        self._watch(reply.get("deadlock") if is_certain else None)
        self._ask_after(self._pace.after_empty(sent_at))

    def _read(self, reply: Data) -> None:
        is_news = reply["after"] != self.after or self._ends is None
        if is_news:
            self._pace.reset()
        self.after = reply["after"]
        # A cluster without waits does not count the ends, but its empty answer is the last.
        if "ends" in reply or not reply["ended"]:
            self._ends = reply.get("ends", self.after)
        for ended in reply.get("waits", ()):
            self.has_seen_waits = True
            if (step := self._open_waits.pop(_key_of(ended), None)) is not None:
                self._on_end(step, ended)
            elif ended["end"] > self._read_upto:
                self._unclaimed[_key_of(ended)] = ended
        self._read_upto = max(self._read_upto, self.after)
        for ended in reply["ended"]:
            if (step := self._open.pop(ended["n"], None)) is not None:
                self._on_end(step, ended)
        if is_news:
            self._on_change()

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
        is_gone = isinstance(end, CallError) and end.code == "expired"
        self._on_end(step, {"state": "erased"} if is_gone else end)
