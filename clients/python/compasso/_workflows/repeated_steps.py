"""Notices that a replay gives a repeated step another payload.

Steps of one name are told apart only by their order, so a loop that has changed its order would take one item's outcome
for another's. A name that is used once stands for its work whatever the payload, which may well have the time in it.
"""

from .record import Diverged
from .replay import Operation

REMEDY = "begin them in the recorded order, and put the item into the name of each new step"


class RepeatedSteps:
    def __init__(self) -> None:
        self._changed: set[str] = set()
        """The names whose first step has another payload than its entry."""

    def check(self, step: Operation, has_changed: bool) -> None:
        """Call this for each step that the handler begins. Raises Diverged."""
        name = step.demand.name
        if step.index == 0 and has_changed:
            self._changed.add(name)
        if step.index > 0 and (has_changed or name in self._changed):
            raise Diverged(f"the step {name!r} repeats, and has another payload than is recorded; {REMEDY}")
