"""One execution of a workflow's handler, from its first line until the worker gives the workflow back.

replay.py gives the handler the outcomes of its operations, runs.py and senders.py carry out new ones, and endings.py
collects their outcomes. After each change, `_turn` decides what happens next. Only the loop uses this. The handler's
side tells it through `react` what the handler has done, whenever that has come to rest.

- Nothing new starts until the handler has begun all recorded operations, and has got all outcomes that it awaits.
- The handler gets no error that is not in the record. If the execution ends early, the handler is abandoned.
- An execution ends only when no run is under way, unless it is aborted.
"""

import unicodedata
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from .._codec import Data
from .._errors import CallError, ungrouped
from .._flag import Flag
from .._loop import Timer
from .._threads import Task
from .endings import Endings
from .parent import Parent
from .reaction import Reaction, Verdict
from .record import Diverged, Ending, Record, endings_of, key_of_operation, label_of
from .replay import Demand, Operation, Replay
from .runs import CallFunction, Runs, RunsHost
from .senders import Senders

# How long a stopping worker waits for the cluster to store what a workflow has done.
STORING_SECONDS = 15
# A replay has left its path if it awaits an operation for this long, and has still not begun a recorded one. The time
# is for a branch of the handler that waits for something else meanwhile.
MISSING_SECONDS = 1
# The causes of an error may form a cycle.
DEEPEST_CAUSE = 8


class ExecutionHost(NamedTuple):
    aborted: Flag
    stopping: Flag
    linger_seconds: float
    is_cut_short: Callable[[], bool]
    deliver: Callable[[Demand, Ending], None]
    call_function: CallFunction
    on_called: Task
    on_run_replayed: Task
    """The handler has begun a recorded run, or has got the outcome of any run."""
    on_caught_up: Task
    """The handler has come at least as far as in all earlier executions."""
    on_verdict: Callable[[Verdict], None]


class Execution:
    """Making one raises what `ending_of` raises."""

    def __init__(self, parent: Parent, record: Record, host: ExecutionHost) -> None:
        self._parent = parent
        self._loop = parent.brokers.loop
        self._record = record
        self._host = host
        self._unsent: list[Operation] = []
        self._deliveries = 0
        self._reaction: Reaction | None = None
        self._handler_end: Verdict | None = None
        self._failure: BaseException | None = None
        """Why the execution cannot go on. The runs that are under way are still stored."""
        self._is_beyond_record = False
        """Whether the handler has begun an operation that the record lacks."""
        self._tolerates_faults = False
        """Whether the record has shown that an earlier release has let the handler go on in spite of one."""
        self._has_verdict = False
        self._is_turn_planned = False
        self._timer = Timer()
        self._timed = ""
        """What `_has_waited` is timing. A delivery ends it."""
        self._endings = Endings(parent, record.ends, self._plan_turn, self.fail)
        runs_host = RunsHost(host.call_function, host.is_cut_short, host.on_called, self._plan_turn, self.fail)
        self._runs = Runs(parent, record, self._endings, runs_host)
        self._senders = Senders(parent, self._endings, self._plan_turn, self.fail)
        self._replay = Replay(record.entries, partial(key_of_operation, parent, record.round))
        self._replay.endings.extend(endings_of(record, record.ends))
        for key, entry in record.entries.items():
            # An entry on a later page may have ended since the first page was read. The poll then reports it.
            if entry["kind"] != "run" and not 0 < entry["end"] <= record.ends:
                self._senders.resume(key, entry, record.timestamp)
        host.stopping.listen(self._plan_turn)
        host.aborted.listen(self._plan_turn)

    def react(self, reaction: Reaction) -> None:
        if self._has_verdict:
            return
        for change, demand in reaction.changes:
            if change == "lost":
                demand.is_awaited = False
            elif (operation := self._replay.begin(demand)) is not None:
                self._note_begun(operation, self._record.entries.get(operation.key))
        if reaction.fault is not None and not self._tolerates_faults:
            # Nothing more is stored, so that a retry without a change stops here again.
            if self._is_beyond_record and self._replay.missing is None:
                self.fail(Diverged(reaction.fault))
            else:
                self._tolerates_faults = True
        self._reaction = reaction
        self._handler_end = self._handler_end or reaction.end
        self._plan_turn()

    def fail(self, error: BaseException) -> None:
        if self._failure is None:
            self._failure = error
        self._plan_turn()

    def _note_begun(self, operation: Operation, entry: Data | None) -> None:
        demand = operation.demand
        self._is_beyond_record |= entry is None
        if demand.kind == "run":
            if entry is not None:
                self._host.on_run_replayed()
            if entry is None or entry["state"] == "open":
                self._runs.add(operation, entry or {})
        elif entry is None and demand.mistake is not None:
            self.fail(demand.mistake)
        elif entry is None:
            self._unsent.append(operation)
        elif demand.kind == "step" and _normal(entry.get("queue", demand.queue)) != _normal(demand.queue):
            queues = f"to the queue {demand.queue!r}, but it is recorded for {entry['queue']!r}"
            self.fail(Diverged(f"the handler has sent the step {demand.name!r} {queues}"))

    def _plan_turn(self) -> None:
        """Any thread may call this, because it listens to flags."""
        if not (self._is_turn_planned or self._has_verdict):
            self._is_turn_planned = True
            self._loop.soon(self._take_turn)

    def _take_turn(self) -> None:
        self._is_turn_planned = False
        try:
            if not self._has_verdict:
                self._turn()
        except (Diverged, CallError) as error:
            self.fail(error)

    def _turn(self) -> None:
        host = self._host
        if host.aborted.is_set:
            self._parent.ended.set()
            # A function that still runs keeps the worker's slot.
            if not self._runs.calling:
                self._end(Verdict("failed", host.aborted.error()))
        elif self._failure is not None:
            self._end_when_stored(Verdict("failed", self._failure))
        elif host.is_cut_short():
            self._end_when_stored(Verdict("released"))
        elif self._reaction is None or self._reaction.deliveries != self._deliveries:
            return
        elif not self._deliver():
            self._go_on(self._reaction)

    def _deliver(self) -> bool:
        for ending in self._endings.take():
            self._senders.note_ended(ending.key)
            self._replay.endings.append(ending)
        if self._handler_end is not None or (delivery := self._replay.deliver_next()) is None:
            return False
        if delivery.receiver.kind == "run":
            self._host.on_run_replayed()
        self._stop_timing()
        self._deliveries += 1
        self._host.deliver(delivery.receiver, delivery.ending)
        return True

    def _go_on(self, reaction: Reaction) -> None:
        end, missing, is_stopping = self._handler_end, self._replay.missing, self._host.stopping.is_set
        if end is not None and end.kind == "raised":
            cause = _lowest_behind(end.value, {id(one.error): one.end for one in self._replay.failures})
            # Any other error is a passing fault, after which a replay may well follow the record.
            if cause is None or missing is None:
                return self._end_when_stored(end._replace(end=cause))
        if missing is not None:
            return self._check_path(self._record.entries[missing])
        self._host.on_caught_up()
        if end is None and is_stopping and (self._unsent or self._runs.has_due):
            return self._end_when_stored(Verdict("released"))
        unsent, self._unsent = self._unsent, []
        self._senders.add(unsent)
        self._runs.start_due()
        if not (self._runs.is_idle and self._senders.is_idle):
            self._endings.watch()
            if is_stopping:
                self._end_when_stored(Verdict("released"))
        elif end is not None:
            self._finish(end)
        elif self._replay.awaited() is not None:
            self._park(reaction.parks_after_seconds)

    def _finish(self, end: Verdict) -> None:
        if (left := self._replay.awaited("run", "step")) is not None:
            self._parent.warn(f"a handler has ended before the {label_of(left.kind, left.name)}, whose value is unused")
        self._end(end._replace(end=self._replay.seen, unread=tuple(self._replay.unread)))

    def _check_path(self, missing: Data) -> None:
        if self._handler_end is not None:
            instead = "has ended"
        elif (awaited := self._replay.awaited()) is not None and self._has_waited("missing", MISSING_SECONDS):
            instead = f"awaits the {label_of(awaited.kind, awaited.name)}"
        else:
            return
        label = label_of(missing["kind"], missing.get("name"))
        raise Diverged(f"the handler {instead}, and has left out the recorded {label}")

    def _park(self, seconds: float) -> None:
        # A step may end soon, so the workflow first lingers, which saves a replay.
        if not self._host.stopping.is_set and self._replay.awaited("step") is not None:
            seconds = max(seconds, self._host.linger_seconds)
        if (after := self._endings.caught_up_to) is None:
            self._endings.watch()
            self._limit_stop()
        elif seconds > 0 and not self._has_waited("parking", seconds):
            self._endings.watch()
        else:
            self._end(Verdict("parked", end=after))

    def _end_when_stored(self, verdict: Verdict) -> None:
        if self._runs.is_idle and self._senders.is_idle_or_blocked:
            self._end(verdict)
        else:
            self._limit_stop()

    def _limit_stop(self) -> None:
        """A stopping worker waits for a function as long as it takes, but not for a cluster that does not answer."""
        if self._host.stopping.is_set and not self._runs.calling and self._has_waited("stop", STORING_SECONDS):
            self._end(Verdict("released"))

    def _has_waited(self, purpose: str, seconds: float) -> bool:
        """The first call starts a timer, after which there is a turn."""
        if self._timed != purpose:
            self._timer.cancel()
            self._timed, self._timer = purpose, self._loop.after(seconds, self._plan_turn)
        return self._timer.task is None

    def _stop_timing(self) -> None:
        self._timer.cancel()
        self._timed = ""

    def _end(self, verdict: Verdict) -> None:
        self._has_verdict = True
        self._stop_timing()
        self._parent.ended.set()
        self._host.on_verdict(verdict)


def _normal(queue: str) -> str:
    return unicodedata.normalize("NFC", queue)


def _lowest_behind(error: BaseException, ends: dict[int, int], depth: int = 0) -> int | None:
    """The lowest of the `ends` of an error, its members and its causes, which are known by their ids."""
    found = []
    for one in ungrouped(error):
        if id(one) in ends:
            found.append(ends[id(one)])
        elif one.__cause__ is not None and depth < DEEPEST_CAUSE:
            found.append(_lowest_behind(one.__cause__, ends, depth + 1) or 0)
    return min(filter(None, found), default=None)
