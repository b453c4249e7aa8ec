"""Matches the *operations* that a handler begins (runs, steps, sleeps and waits) with the workflow's record.

The handler gets their *endings* in the cluster's order, one at a time, so it takes the same path in every replay. This
has no timers and makes no requests. Only the loop uses it.

- A wait that has lost a race is still open in the cluster, and takes the next signal of its name. That signal is *held*
  for the next wait of that name.
- An operation of the record is *missing* until the handler has begun it again. No later ending is delivered.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import NamedTuple

from .._codec import Fields
from .record import Ending


@dataclass(eq=False)
class Demand:
    """One call of `job.run`, `job.step`, `job.sleep` or `job.wait_for`."""

    kind: str
    name: str
    ms: int | None = None
    queue: str = ""
    fields: Fields | None = None
    """The job of a step, without its `dedupe`."""
    mistake: Exception | None = None
    """Why that job cannot be stored."""
    is_awaited: bool = True
    """False once it has its outcome, or has lost a race."""

    @property
    def is_endless(self) -> bool:
        """Waits of one name without a time-out can stand in for each other."""
        return self.kind == "signal" and self.ms is None


@dataclass(eq=False)
class Operation:
    key: str
    index: int
    """How many operations with this kind and name came before it."""
    demand: Demand
    after: int
    """The highest number of a failure that the handler had got when it began this, or 0. That failure is then final."""


class Delivery(NamedTuple):
    receiver: Demand
    ending: Ending


class Replay:
    def __init__(self, recorded: Iterable[str], key_of: Callable[[str, str, int], str]) -> None:
        self.seen = 0
        """The highest number of an ending that the handler has got."""
        self.failures: list[Ending] = []
        """Those that the handler has got."""
        self.endings: deque[Ending] = deque()
        """Append each ending once, in their order."""
        self._key_of = key_of
        self._last_failure = 0
        self._missing = deque(recorded)
        self._begun: set[str] = set()
        self._pending: dict[str, Operation] = {}
        """The operations that the handler has begun, and whose endings are not delivered."""
        self._waits: defaultdict[str, list[Operation]] = defaultdict(list)
        """Those of `_pending` that wait for signals, by their name."""
        self._counts: Counter[tuple[str, str]] = Counter()
        self._held: list[Ending] = []

    @property
    def missing(self) -> str | None:
        """The key of the first operation of the record that the handler has not begun."""
        while self._missing and self._missing[0] in self._begun:
            self._missing.popleft()
        return self._missing[0] if self._missing else None

    @property
    def unread(self) -> list[Operation]:
        """The waits whose signals are held."""
        return [self._pending[ending.key] for ending in self._held]

    def awaited(self, *kinds: str) -> Demand | None:
        """The first operation that the handler awaits, or the first of these kinds."""
        demands = (operation.demand for operation in self._pending.values())
        return next((one for one in demands if one.is_awaited and (not kinds or one.kind in kinds)), None)

    def begin(self, demand: Demand) -> Operation | None:
        """Returns None if it takes over the wait of a loser. So a loop of races keeps only one wait open."""
        kind, name = demand.kind, demand.name
        for spare in self._waits[name] if demand.is_endless else ():
            if spare.demand.is_endless and not spare.demand.is_awaited:
                spare.demand = demand
                return None
        index = self._counts[kind, name]
        self._counts[kind, name] += 1
        operation = Operation(self._key_of(kind, name, index), index, demand, self._last_failure)
        self._pending[operation.key] = operation
        self._begun.add(operation.key)
        if kind == "signal":
            self._waits[name].append(operation)
        return operation

    def deliver_next(self) -> Delivery | None:
        """Returns the next ending that the handler awaits. The handler must react to it before the next call."""
        for ending in self._held:
            if (receiver := self._receiver_of(ending)) is not None:
                self._held.remove(ending)
                return self._deliver(receiver, ending)
        while self.endings and self.endings[0].key in self._pending:
            ending = self.endings.popleft()
            if (receiver := self._receiver_of(ending)) is not None:
                return self._deliver(receiver, ending)
            if self._is_signal(ending):
                self._held.append(ending)
            else:
                self._close(ending)
        return None

    def _is_signal(self, ending: Ending) -> bool:
        return ending.error is None and self._pending[ending.key].demand.kind == "signal"

    def _receiver_of(self, ending: Ending) -> Demand | None:
        owner = self._pending[ending.key].demand
        others = [wait.demand for wait in self._waits[owner.name]] if self._is_signal(ending) else []
        return next((demand for demand in [owner, *others] if demand.is_awaited), None)

    def _close(self, ending: Ending) -> None:
        operation = self._pending.pop(ending.key)
        if operation.demand.kind == "signal":
            self._waits[operation.demand.name].remove(operation)

    def _deliver(self, receiver: Demand, ending: Ending) -> Delivery:
        self._close(ending)
        receiver.is_awaited = False
        self.seen = max(self.seen, ending.end)
        if ending.error is not None:
            self.failures.append(ending)
            self._last_failure = max(self._last_failure, ending.end)
        return Delivery(receiver, ending)
