"""Finds runs and steps that a replay could not tell apart.

Operations of one kind and name are told apart by the order in which they begin. `asyncio.as_completed` starts its
coroutines in the order of a set, so in a replay they would get each other's values. A task shows only in its `repr`
that it is such a branch. If a later Python shows that differently, nothing is refused.
"""

import asyncio
import re

from .._errors import JobError
from .._workflows.demand import Demand
from .._workflows.record import label_of

# The callback that `as_completed` adds to its tasks, until Python 3.12 and from 3.13 on.
AS_COMPLETED = re.compile(r"\bas_completed\.<locals>\.|\b_AsCompletedIterator\.")


class BranchOrder:
    def __init__(self) -> None:
        self._begun_after: dict[tuple[str, str], int] = {}

    def refusal_of(self, demand: Demand, deliveries: int) -> JobError | None:
        """Call this when the current task begins an operation, after the handler has got so many outcomes."""
        if demand.kind not in ("run", "step"):
            return None
        key = demand.kind, demand.name
        # An outcome between two operations fixes their order.
        is_simultaneous = self._begun_after.get(key) == deliveries
        self._begun_after[key] = deliveries
        if not (is_simultaneous and AS_COMPLETED.search(repr(asyncio.current_task()))):
            return None
        return JobError(
            f"two branches of asyncio.as_completed have begun the {label_of(*key)}, and a replay may start them in "
            "another order; give each its own name, or use asyncio.gather",
            final=True,
        )
