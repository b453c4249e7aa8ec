"""Matches the *operations* that a handler begins (runs, steps, sleeps and waits) with the workflow's record.

The handler gets their *endings* in the cluster's order, one at a time, so it takes the same path in every replay. This
has no timers and makes no requests. Only the loop uses it.

- A wait that has lost a race may still take a signal. That signal is *held* for the next wait of its name.
- The operations of a cancellation get none of their endings. When the last has had its turn, all of them raise.
- An operation of the record is *missing* until the handler has begun it again. No later ending is delivered.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import NamedTuple

from .branches import Cancellation
from .demand import Demand
from .record import Ending


@dataclass(eq=False)
class Operation:
    key: str
    index: int
    """How many operations with this kind and name came before it."""
    demand: Demand
    after: int
    """The highest number of a failure that the handler had got when it began this, or 0. That failure is then final."""
    seen: int
    """The same for any outcome."""


class Delivery(NamedTuple):
    receiver: Demand | None
    """None if the ending cancels the workflow."""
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
        self._cancellations: list[tuple[Cancellation, set[str]]] = []
        """Those under way, each with the keys of its operations whose endings have not had their turn."""

    @property
    def missing(self) -> str | None:
        """The key of the first operation of the record that the handler has not begun."""
        while self._missing and self._missing[0] in self._begun:
            self._missing.popleft()
        return self._missing[0] if self._missing else None

    @property
    def unread(self) -> list[Operation]:
        """The waits whose signals are held."""
        return [self._pending[ending.key] for ending in self._held if self._is_signal(ending)]

    @property
    def awaited_in_vain(self) -> Demand | None:
        """An operation that the handler awaits although the record has it as cancelled."""
        demands = (self._pending[ending.key].demand for ending in self._held if ending.cancels)
        return next((demand for demand in demands if demand.is_awaited), None)

    def awaited(self, *kinds: str) -> Demand | None:
        """The first operation that the handler or a cancellation awaits, or the first of these kinds."""
        for key, operation in self._pending.items():
            demand = operation.demand
            is_awaited = demand.is_awaited or any(key in left for _, left in self._cancellations)
            if is_awaited and (not kinds or demand.kind in kinds):
                return demand
        return None

    def begin(self, demand: Demand) -> Operation | None:
        """Returns None if it takes over the wait of a loser. So a loop of races keeps only one wait open."""
        kind, name = demand.kind, demand.name
        for spare in self._waits[name] if demand.is_endless else ():
            if spare.demand.is_endless and spare.demand.cancelled_with is None and not spare.demand.is_awaited:
                spare.demand = demand
                return None
        index = self._counts[kind, name]
        self._counts[kind, name] += 1
        operation = Operation(self._key_of(kind, name, index), index, demand, self._last_failure, self.seen)
        self._pending[operation.key] = operation
        self._begun.add(operation.key)
        if kind == "signal":
            self._waits[name].append(operation)
        return operation

    def cancel(self, cancellation: Cancellation) -> list[Operation]:
        """Returns the operations that have still to end. Each needs an ending, or a call of `forget`."""
        held = {ending.key for ending in self._held}
        by_demand = {one.demand: one for key, one in self._pending.items() if key not in held}
        left = [by_demand[demand] for demand in cancellation.demands if demand in by_demand]
        self._cancellations.append((cancellation, {operation.key for operation in left}))
        return left

    def forget(self, key: str) -> None:
        """For a cancelled operation that was never stored, and so gets no ending."""
        self._close(key)
        self._note_turn(key)

    def deliver_next(self) -> Delivery | Cancellation | None:
        """Returns the next ending that the handler awaits, or a cancellation whose operations have all ended.

        The handler must react to it before the next call.
        """
        at = 0
        while True:
            if at == len(self._held):
                for place, (cancellation, left) in enumerate(self._cancellations):
                    if not left:
                        del self._cancellations[place]
                        return cancellation
                if (ending := self._take_next()) is None:
                    return None
                if ending.cancels == "workflow":
                    self.seen = max(self.seen, ending.end)
                    return Delivery(None, ending)
                self._held.append(ending)
                self._note_turn(ending.key)
            ending = self._held[at]
            if (receiver := self._receiver_of(ending)) is None:
                at += 1
                continue
            del self._held[at]
            if self._deliver(receiver, ending):
                return Delivery(receiver, ending)

    def _take_next(self) -> Ending | None:
        is_due = self.endings and (self.endings[0].cancels == "workflow" or self.endings[0].key in self._pending)
        return self.endings.popleft() if is_due else None

    def _note_turn(self, key: str) -> None:
        for _, left in self._cancellations:
            left.discard(key)

    def _is_signal(self, ending: Ending) -> bool:
        return ending.has_value and self._pending[ending.key].demand.kind == "signal"

    def _receiver_of(self, ending: Ending) -> Demand | None:
        owner = self._pending[ending.key].demand
        if ending.cancels:
            # The winner of its race may still be on its way to its end.
            return None if owner.is_awaited else owner
        if owner.is_awaited or not self._is_signal(ending):
            return owner
        return next((wait.demand for wait in self._waits[owner.name] if wait.demand.is_awaited), None)

    def _close(self, key: str) -> None:
        operation = self._pending.pop(key)
        if operation.demand.kind == "signal":
            self._waits[operation.demand.name].remove(operation)

    def _deliver(self, receiver: Demand, ending: Ending) -> bool:
        """Returns whether the handler is to get it."""
        self._close(ending.key)
        # A settled one is a wait that has got the signal of another one, and this is its time-out.
        if receiver.is_settled or (receiver.has_lost and receiver.cancelled_with is None):
            receiver.is_settled = True
            return False
        self.seen = max(self.seen, ending.end)
        if not ending.has_value:
            self._last_failure = max(self._last_failure, ending.end)
        if receiver.cancelled_with is not None:
            return False
        receiver.is_settled = True
        if ending.error is not None:
            self.failures.append(ending)
        return True
