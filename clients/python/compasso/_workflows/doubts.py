"""Finds the signals that a wait may have swallowed. Only the loop uses this.

In a task or thread that nobody cancels, a wait cannot tell that it has lost a race, so it still gets a signal. Such a
signal is *doubtful* if the handler has gone on while the wait was open, and has begun nothing in reaction to the
signal. But a `gather` or a flag looks the same. So a trial decides (trial.py), once the signal has somewhere else to
go: to a newer wait of its name, or to the next round.

No replay depends on these doubts. Whatever follows from them is in the record before the handler sees it.
"""

from typing import NamedTuple

from .replay import Delivery, Operation, Replay


class Suspicion(NamedTuple):
    lists: list[list[Operation]]
    """The waits with doubtful signals, for each name in the order of their delivery."""
    heir: Operation | None
    """The wait that would get them, or None for the next round."""


class Doubts:
    def __init__(self) -> None:
        self.by_name: dict[str, list[Delivery]] = {}
        self._latest: Delivery | None = None
        """The signal to which the handler is reacting, if that is doubtful so far."""

    def note_delivery(self, delivery: Delivery) -> None:
        if delivery.is_late_signal:
            self._latest = delivery

    def note_going_on(self) -> None:
        """The handler has begun an operation, or begins again."""
        self._latest = None

    def note_rest(self) -> None:
        """The handler has reacted to all that it has got."""
        if self._latest is not None:
            self.by_name.setdefault(self._latest.receiver.name, []).append(self._latest)
        self._latest = None

    def take_for_heir(self, replay: Replay) -> Suspicion | None:
        """Removes the doubtful signals of one name for which there is a newer wait."""
        for name, deliveries in self.by_name.items():
            if (heir := replay.newest_wait(name)) is None:
                continue
            if older := [one.operation for one in deliveries if one.receiver.since < heir.demand.since]:
                deliveries[:] = [one for one in deliveries if one.receiver.since >= heir.demand.since]
                if not deliveries:
                    del self.by_name[name]
                return Suspicion([older], heir)
        return None

    def take_all(self) -> Suspicion | None:
        lists = [[one.operation for one in deliveries] for deliveries in self.by_name.values()]
        self.by_name.clear()
        return Suspicion(lists, None) if lists else None
