"""Tells the cluster which sleeps, waits and steps the handler has cancelled. Only the loop uses it.

Their endings then come like any others. The first request also marks in the record from where on losers were cancelled.
Others say when the handler has entered a shield, whose work may undo all that came before.
"""

import math

from .._codec import Data
from .._errors import CallError
from .._handle import PART_JOBS
from .._threads import Task
from .endings import Endings, OnFailure
from .parent import Parent
from .replay import Operation


class Interrupts:
    def __init__(
        self, parent: Parent, first_seen: float, endings: Endings, on_change: Task, on_failure: OnFailure
    ) -> None:
        self._parent = parent
        self._endings = endings
        self._on_change = on_change
        self._on_failure = on_failure
        self._first_seen = first_seen
        """The `seen` of the first request that the record has, or is about to get."""
        self._unsent: list[Operation] = []
        self.shielded = 0
        """The highest end that the handler had got when it entered a shield."""
        self._sent_shielded = 0
        self._is_due = False
        self._is_sending = False

    @property
    def is_idle(self) -> bool:
        return not (self._is_due or self._is_sending) and self.shielded == self._sent_shielded

    def add(self, operations: list[Operation], seen: int) -> None:
        """`seen` is the highest end that the handler has got."""
        self._unsent += operations
        self._is_due |= bool(operations) or seen < self._first_seen
        self._first_seen = min(self._first_seen, seen)

    def send(self) -> None:
        """Call this only when the operations that will be stored are."""
        if self.is_idle or self._is_sending:
            return
        seen = self._first_seen if math.isfinite(self._first_seen) else None
        self._sent_shielded = self.shielded
        part, self._unsent = self._unsent[:PART_JOBS], self._unsent[PART_JOBS:]
        steps = [one.key for one in part if one.demand.kind == "step"]
        waits = [
            {"kind": one.demand.kind, "name": one.demand.name, "index": one.index}
            for one in part
            if one.demand.kind != "step"
        ]
        self._is_due, self._is_sending = bool(self._unsent), True
        fields = self._parent.fields(seen=seen, shielded=self.shielded, waits=waits, steps=steps)
        self._parent.ask("workflow:interrupt", fields, self._hear)

    def _hear(self, reply: Data | CallError) -> None:
        if isinstance(reply, CallError):
            self._on_failure(reply)
            return
        self._is_sending = False
        self._endings.note_newest(reply["ends"])
        self._on_change()
