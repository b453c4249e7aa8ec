"""Adds one workflow's steps to one queue, in their order, with one request at a time. Only the loop uses it.

A request is all or nothing, so a refused one is halved until the step at fault stands alone. If the queue is full, that
step waits.
"""

from collections.abc import Callable
from functools import partial

from .._codec import Data, join_list
from .._errors import CallError
from .._handle import PART_JOBS, parts_of
from .._loop import Timer
from .._threads import Task
from .parent import Parent, Step

OF_SOME = ("bad_request", "too_large", "full", "already_exists")
FIRST_PAUSE_SECONDS = 0.1
# Each refusal is a line in the servers' files, so the pause between two tries grows up to this.
LONGEST_PAUSE_SECONDS = 4


class StepSender:
    def __init__(
        self,
        parent: Parent,
        queue: str,
        on_stored: Callable[[list[Step]], None],
        on_refused: Callable[[Step, CallError], None],
        on_change: Task,
        on_no_links: Callable[[CallError], None],
        on_withdrawn: Callable[[str], None],
    ) -> None:
        self.unsent: list[Step] = []
        self.is_full = False
        """Whether the next step waits because its queue is full."""
        self.withdrawn: set[str] = set()
        """The keys of the cancelled steps of which it is still open whether they will be stored."""
        self._parent = parent
        self._loop = parent.brokers.loop
        self._queue = queue
        self._on_stored = on_stored
        self._on_refused = on_refused
        self._on_change = on_change
        self._on_no_links = on_no_links
        self._on_withdrawn = on_withdrawn
        self._most = PART_JOBS
        self._pause = FIRST_PAUSE_SECONDS
        self._pausing = Timer()
        self._may_have_room = False

    def add(self, step: Step) -> None:
        if not self.unsent:
            self._loop.soon(self._send)
        self.unsent.append(step)

    def withdraw(self, keys: set[str]) -> None:
        """Leaves out these steps, unless they are stored, or the request that is under way stores them."""
        self.withdrawn.update(step.key for step in self.unsent if step.key in keys)
        if self.withdrawn:
            self.note_room()

    def note_room(self) -> None:
        """Call this when a step of the queue has ended."""
        self._may_have_room = True
        if self._pausing.task is not None:
            self._pausing.cancel()
            self._loop.soon(self._send)

    def _leave_out_withdrawn(self) -> None:
        for step in self.unsent:
            if step.key in self.withdrawn:
                self._on_withdrawn(step.key)
        self.unsent = [step for step in self.unsent if step.key not in self.withdrawn]
        self.withdrawn.clear()
        self.is_full = False
        self._on_change()

    def _send(self) -> None:
        if self.withdrawn:
            self._leave_out_withdrawn()
        if not self.unsent:
            return
        self._may_have_room = False
        jobs = next(parts_of([step.encoded for step in self.unsent[: self._most]]))
        fields = self._parent.fields(inherit=self._parent.inherit, to=self._queue)
        self._parent.ask("step:add", {**fields, "jobs": join_list(jobs)}, partial(self._hear, self.unsent[: len(jobs)]))

    def _hear(self, part: list[Step], reply: Data | CallError) -> None:
        must_pause = self._handle_refusal(part, reply) if isinstance(reply, CallError) else self._store(part, reply)
        if must_pause and not self.withdrawn:
            self._pausing = self._loop.after(self._pause, self._end_pause)
        else:
            self._send()
        self._on_change()

    def _store(self, part: list[Step], reply: Data) -> bool:
        """Returns whether the next request has to wait, as `_handle_refusal` does."""
        for step, n in zip(part, reply["ns"], strict=True):
            step.n = n
        stored = [step for step in part if step.n]
        for step in stored:
            step.encoded = b""
        self.unsent[: len(part)] = [step for step in part if not step.n]
        self._most = min(2 * self._most, PART_JOBS)
        self._pause = FIRST_PAUSE_SECONDS
        self.is_full = False
        if stored:
            self._on_stored(stored)
        return not stored

    def _handle_refusal(self, part: list[Step], refusal: CallError) -> bool:
        if refusal.reason == "too_many_steps":
            self._on_no_links(refusal)
            return True
        if len(part) > 1 and refusal.code in OF_SOME:
            self._most = len(part) // 2
        elif refusal.code == "full":
            self._most = 1
            self.is_full = True
            return not self._may_have_room
        else:
            self.is_full = False
            del self.unsent[: len(part)]
            for step in part:
                self._on_refused(step, refusal)
        return False

    def _end_pause(self) -> None:
        if self._parent.ended.is_set:
            return
        if self.is_full and self._pause < LONGEST_PAUSE_SECONDS <= 2 * self._pause:
            self._parent.warn(f"it waits, because the queue of its step is full: {self._queue!r}")
        self._pause = min(2 * self._pause, LONGEST_PAUSE_SECONDS)
        self._send()
