"""A *trial* is a further replay beside a running execution, in which the handler does not get certain signals.

It calls no function, and stores nothing. If the handler makes the same calls all the same, those signals were
*needless*: the wait that got them has lost a race, and they belong to the next one. Only the loop uses this.
"""

from collections import Counter
from collections.abc import Callable, Generator
from functools import partial
from typing import NamedTuple

from .._codec import Data
from .._errors import CallError
from .._flag import Flag
from .._loop import Timer
from .._threads import Task
from .driver import Driver, Reaction
from .endings import OnFailure
from .parent import Parent
from .record import Diverged, Ending, Record, endings_of, key_of_operation, read_record, record_of
from .replay import Demand, Operation, Replay

# A replay has left its path if it awaits an operation for this long, and has still not begun a recorded one. The time
# is for a branch of the handler that waits for something else meanwhile.
MISSING_SECONDS = 1
# How long a trial may await no operation at all. It may need a lock that the execution holds.
BUSY_SECONDS = 10

Deliver = Callable[[Demand, Ending], None]
StartHandler = Callable[[Record, Driver, Flag], Deliver]
Inputs = dict[tuple[str, str, int], object]


class Calls:
    """The calls that a handler has made, of its operations and of `begin_again`."""

    def __init__(self) -> None:
        self.inputs: Inputs = {}
        """The encoded payload or the time of each, by its kind, name and index."""
        self.has_pauses = False
        """Whether a call may have come after the handler had waited for something that is no operation."""
        self._counts: Counter[tuple[str, str]] = Counter()

    def add(self, reaction: Reaction) -> list[tuple[str, str, int]]:
        """Returns the keys of the new calls."""
        added = []
        for change, demand in reaction.changes:
            if change == "begun":
                added.append(key := (demand.kind, demand.name, self._counts[demand.kind, demand.name]))
                self._counts[demand.kind, demand.name] += 1
                self.inputs[key] = demand.ms if demand.fields is None else demand.fields.get("payload")
        if reaction.end is not None and reaction.end.kind == "again" and (key := ("again", "", 0)) not in self.inputs:
            added.append(key)
            self.inputs[key] = reaction.end.value
        return added


class TrialHost(NamedTuple):
    parent: Parent
    calls: Calls
    """What the handler of the execution has done."""
    seen: int
    """The highest number of an ending that it has got."""
    start_handler: StartHandler
    """Calls the handler with a job of its own, which is abandoned when the flag is set."""
    on_failure: OnFailure


def find_needless(lists: list[list[Operation]], host: TrialHost, on_found: Callable[[list[Operation]], None]) -> None:
    """`lists` has the doubtful signals of each name."""
    search = _search(lists, host.calls.inputs)

    def go_on(inputs: Inputs | None) -> None:
        try:
            Trial(search.send(inputs), host, go_on)
        except StopIteration as end:
            on_found(end.value)

    go_on(None)


def _search(lists: list[list[Operation]], inputs: Inputs) -> Generator[list[Operation], Inputs | None, list[Operation]]:
    """Yields what each trial withholds.

    Newer waits get their signals first, and older ones have lost, so the needless signals are at the end of each list.
    """
    needless: list[Operation] = []
    for signals in lists:
        end = count = len(signals)
        while (count := min(count, end)) > 0:
            withheld = signals[end - count : end] + needless
            without = yield withheld
            changed = [key for key, value in (without or {}).items() if value != inputs[key]]
            if changed:
                # An input that differs in each replay, as with the time in it, says nothing about the signals.
                with_all = yield []
                changed = [key for key in changed if with_all is not None and with_all[key] == inputs[key]]
            if without is None or changed:
                count //= 2
            else:
                needless, end = withheld, end - count
    return needless


class Trial:
    """`on_end` gets the inputs of the handler's calls, or None unless those are the same calls as in the execution."""

    def __init__(self, withheld: list[Operation], host: TrialHost, on_end: Callable[[Inputs | None], None]) -> None:
        self._host = host
        self._on_end = on_end
        self._calls = Calls()
        self._deliveries = 0
        self._over = Flag()
        self._timer = Timer()
        # It reads the record anew, because a handler may change the values that it gets.
        read_record(host.parent, partial(self._start, {one.key for one in withheld}))

    def _start(self, withheld: set[str], pages: Data | CallError) -> None:
        host = self._host
        try:
            if isinstance(pages, CallError):
                raise pages
            record = record_of(pages)
            self._replay = Replay((), partial(key_of_operation, host.parent, record.round))
            self._replay.endings.extend(one for one in endings_of(record, host.seen) if one.key not in withheld)
            host.parent.ended.listen(self._abandon)
            self._deliver = host.start_handler(record, self, self._over)
            self._limit(BUSY_SECONDS, self._give_up)
        except (Diverged, CallError, RuntimeError) as error:
            self.fail(error)

    def react(self, reaction: Reaction) -> None:
        if self._over.is_set:
            return
        calls = self._host.calls
        self._limit(BUSY_SECONDS, self._give_up)
        for change, demand in reaction.changes:
            if change == "lost":
                demand.is_awaited = False
            else:
                self._replay.begin(demand)
        end = reaction.end
        if any(key not in calls.inputs for key in self._calls.add(reaction)) or (end and end.kind != "again"):
            self._end(None)
        elif reaction.deliveries != self._deliveries:
            return
        elif end is None and (delivery := self._replay.deliver_next()) is not None:
            self._deliveries += 1
            self._deliver(delivery.receiver, delivery.ending)
        elif len(self._calls.inputs) == len(calls.inputs):
            self._end(self._calls.inputs)
        elif end is None and self._replay.awaited() is None:
            return
        elif end is None and calls.has_pauses:
            self._limit(MISSING_SECONDS, partial(self._end, None))
        else:
            self._end(None)

    def fail(self, error: BaseException) -> None:
        self._abandon()
        self._host.on_failure(error)

    def _limit(self, seconds: float, task: Task) -> None:
        self._timer.cancel()
        self._timer = self._host.parent.brokers.loop.after(seconds, task)

    def _give_up(self) -> None:
        self._host.parent.warn("a second replay is stuck outside job.run, so a wait that has lost may keep a signal")
        self._end(None)

    def _end(self, inputs: Inputs | None) -> None:
        self._abandon()
        self._on_end(inputs)

    def _abandon(self) -> None:
        self._host.parent.ended.forget(self._abandon)
        self._timer.cancel()
        self._over.set()
