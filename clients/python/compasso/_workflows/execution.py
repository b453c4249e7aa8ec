"""One execution of a workflow's handler, from its first line until the worker gives the workflow back.

replay.py gives the handler the outcomes of its operations, runs.py and senders.py carry out new ones, interrupts.py
ends those that branches.py cancels, and endings.py collects their outcomes. After each change, `_turn` decides what
happens next. Only the loop uses this. The handler's side tells it through `react` what the handler has done, whenever
that has come to rest.

- Nothing new starts until the handler has begun all recorded operations, and has got all outcomes that it awaits.
- Nor does anything start before the cluster knows of all cancellations, and of the workflow's deadline.
- The handler gets no error that is not in the record. If the execution ends early, the handler is abandoned.
- An execution ends only when no run is under way, unless it is aborted.
"""

import math
import time
import unicodedata
from collections.abc import Callable
from functools import partial
from typing import Literal, NamedTuple

from .._codec import Data
from .._errors import CallError
from .._flag import Flag
from .._loop import Timer
from .._threads import Task
from .branches import Awaited, Branch, Branches, Cancellation, Group
from .demand import Demand, Outcome
from .endings import Endings
from .errors import lowest_behind
from .interrupts import Interrupts
from .parent import Parent
from .reaction import Begun, Change, Ended, Left, Moved, Reaction, Refused, Verdict
from .record import BY_DEADLINE, Diverged, Record, endings_of, key_of_entry, key_of_operation, label_of
from .repeated_steps import RepeatedSteps
from .replay import Operation, Replay
from .runs import Runs, RunsHost
from .senders import Senders

# How long a stopping worker waits for the cluster to store what a workflow has done.
STORING_SECONDS = 15
# A replay has left its path if it awaits an operation for this long, and has still not begun a recorded one. The time
# is for a branch of the handler that waits for something else meanwhile.
MISSING_SECONDS = 1
# How long a handler may take between two operations, unless the queue has a time limit.
HANGING_MS = 60_000
# A back-off up to this length is spent in a worker that has a free slot, so that the handler keeps what it holds.
SHORT_BACK_OFF_SECONDS = 5
DEADLINE_KEY = key_of_entry({"kind": "cancel", "name": BY_DEADLINE})


class ExecutionHost(NamedTuple):
    runs: RunsHost
    root: Branch
    """That of the handler itself."""
    stopping: Flag
    linger_seconds: float
    has_free_slot: Callable[[], bool]
    deadline_at: float | None
    """When the workflow is to be cancelled, by `time.monotonic()`."""
    deliver: Callable[[dict[Awaited, Outcome], bool], None]
    """It also gets `abandons_losers`, which holds until the next delivery."""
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
        self._unsent: dict[Operation, None] = {}
        self._branches = Branches()
        self._repeated_steps = RepeatedSteps()
        self._cancelled_with: CallError | None = None
        """The error of the workflow's cancellation, once that has had its turn."""
        is_known = host.deadline_at is None or DEADLINE_KEY in record.entries
        self._deadline: Literal["unsent", "sent", "known"] = "known" if is_known else "unsent"
        self._last_delivered: Demand | None = None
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
        recorded = (key for key, entry in record.entries.items() if entry["kind"] != "cancel")
        self._replay = Replay(recorded, partial(key_of_operation, parent, record.round))
        self._runs = Runs(parent, record, self._endings, host.runs, self._plan_turn, self.fail)
        self._senders = Senders(parent, self._endings, self._plan_turn, self.fail, self._replay.forget)
        self._interrupts = Interrupts(parent, record.first_interrupt, self._endings, self._plan_turn, self.fail)
        self._replay.endings.extend(endings_of(record, record.ends))
        for key, entry in record.entries.items():
            # An entry on a later page may have ended since the first page was read. The poll then reports it.
            if entry["kind"] != "run" and not 0 < entry["end"] <= record.ends:
                self._senders.resume(key, entry, record.timestamp)
        host.stopping.listen(self._plan_turn)
        host.runs.aborted.listen(self._plan_turn)
        self._check_hanging()

    @property
    def abandons_losers(self) -> bool:
        """Whether the record shows that a library of 0.5.0, which cancels nothing, has gone on from here."""
        is_early = self._host.runs.ids.is_numbered and self._replay.seen < self._record.first_interrupt
        return is_early and self._replay.missing is not None

    def react(self, reaction: Reaction) -> None:
        if self._has_verdict:
            return
        for change in reaction.changes:
            self._apply(change)
        if reaction.changes and self._timed == "hanging":
            self._stop_timing()
        if reaction.fault is not None and not self._tolerates_faults:
            # Nothing more is stored, so that a retry without a change stops here again.
            if self._is_beyond_record and self._replay.missing is None:
                self.fail(Diverged(reaction.fault))
            else:
                self._tolerates_faults = True
        self._reaction = reaction
        if self._handler_end is None and (end := reaction.end) is not None:
            is_cancelled = end.kind == "raised" and lowest_behind(end.value, lambda one: one is self._cancelled_with)
            self._handler_end = Verdict("cancelled") if is_cancelled else end
        self._plan_turn()

    def fail(self, error: BaseException) -> None:
        if self._failure is None:
            self._failure = error
        self._plan_turn()

    def _apply(self, change: Change) -> None:
        match change:
            case Begun(awaited, branch):
                self._branches.add(awaited, branch)
                if isinstance(awaited, Group) and awaited.method == "shield":
                    self._interrupts.shielded = self._replay.seen
                if isinstance(awaited, Demand) and (operation := self._replay.begin(awaited)) is not None:
                    self._note_begun(operation, self._record.entries.get(operation.key))
            case Moved(awaited, branch):
                self._branches.move(awaited, branch)
            case Left(Group() as group):
                self._branches.abandon(group)
            case Left(Demand() as demand):
                demand.has_lost = True
            case Ended(branch, outcome):
                self._branches.note_outcome(branch, outcome)
            case Refused(branch, error):
                self._branches.doom(branch, error)
                self._end_operations(self._branches.take_cancellation(branch))

    def _note_begun(self, operation: Operation, entry: Data | None) -> None:
        demand = operation.demand
        self._is_beyond_record |= entry is None
        if demand.kind == "run":
            if entry is not None:
                self._host.on_run_replayed()
            if entry is None or entry["state"] == "open":
                self._runs.add(operation, entry or {})
            return
        try:
            if demand.kind == "step":
                self._check_step(operation, entry)
        except Diverged as error:
            return self.fail(error)
        if entry is None:
            self._unsent[operation] = None

    def _check_step(self, operation: Operation, entry: Data | None) -> None:
        demand = operation.demand
        if entry is not None and _normal(entry.get("queue", demand.queue)) != _normal(demand.queue):
            queues = f"to the queue {demand.queue!r}, but it is recorded for {entry['queue']!r}"
            raise Diverged(f"the handler has sent the step {demand.name!r} {queues}")
        if entry is not None and "payload_hash" not in entry:
            return
        if demand.mistake is not None:
            raise demand.mistake
        self._repeated_steps.check(operation, entry is not None and entry["payload_hash"] != demand.payload_hash)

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
        host = self._host.runs
        if host.aborted.is_set:
            self._parent.ended.set()
            # A function that still runs keeps the worker's slot.
            if not self._runs.calling:
                self._end(Verdict("failed", host.aborted.error()))
        elif self._failure is not None:
            self._end_when_stored(Verdict("failed", self._failure))
        elif host.interruption.is_noticed:
            self._end_when_stored(Verdict("released"))
        elif self._reaction is None or self._reaction.deliveries != self._deliveries:
            self._check_hanging()
        elif self._branches.outcomes and self._handler_end is None:
            self._deliver()
        else:
            self._turn_at_rest(self._reaction)

    def _turn_at_rest(self, reaction: Reaction) -> None:
        for ending in self._endings.take():
            self._senders.note_ended(ending.key)
            self._replay.endings.append(ending)
        self._cancel_branches()
        if self._senders.is_withdrawing:
            # A replay finds at once that a withdrawn step was not stored, so no outcome may overtake that news.
            self._limit_stop()
        elif self._handler_end is not None or not self._take_next():
            self._go_on(reaction)
        elif self._branches.outcomes:
            self._deliver()
        else:
            self._plan_turn()

    def _take_next(self) -> bool:
        """Returns whether an ending or a cancellation has had its turn."""
        if (delivery := self._replay.deliver_next()) is None:
            return False
        self._stop_timing()
        if isinstance(delivery, Cancellation):
            self._branches.conclude(delivery)
            return True
        receiver, ending = delivery
        if receiver is None:
            self._cancelled_with = self._cancelled_with or ending.error
            return True
        if receiver.kind == "run":
            self._host.on_run_replayed()
        self._last_delivered = receiver
        self._branches.outcomes[receiver] = Outcome(ending.value, ending.error)
        return True

    def _deliver(self) -> None:
        outcomes, self._branches.outcomes = self._branches.outcomes, {}
        self._deliveries += 1
        self._host.deliver(outcomes, self.abandons_losers)
        self._stop_timing()
        self._check_hanging()

    def _cancel_branches(self) -> None:
        if self.abandons_losers:
            return
        if self._cancelled_with is not None and self._handler_end is None:
            self._branches.doom(self._host.root, self._cancelled_with)
        self._end_operations(self._branches.take_cancellation())

    def _end_operations(self, cancellation: Cancellation | None) -> None:
        if cancellation is None:
            return
        sent = []
        for operation in self._replay.cancel(cancellation):
            if operation in self._unsent:
                del self._unsent[operation]
                self._replay.forget(operation.key)
            elif operation.demand.kind != "run" and not self._record.entries.get(operation.key, {}).get("end"):
                sent.append(operation)
        self._runs.stop_cancelled()
        self._senders.withdraw({operation.key for operation in sent})
        self._interrupts.add(sent, self._replay.seen)

    def _go_on(self, reaction: Reaction) -> None:
        end, missing, is_stopping = self._handler_end, self._replay.missing, self._host.stopping.is_set
        if end is not None and end.kind == "raised":
            ends = {id(one.error): one.end for one in self._replay.failures}
            cause = lowest_behind(end.value, lambda error: ends.get(id(error)))
            # Any other error is a passing fault, after which a replay may well follow the record.
            if cause is None or missing is None:
                return self._end_when_stored(end._replace(end=cause))
        if missing is not None:
            return self._check_path(self._record.entries[missing])
        self._host.on_caught_up()
        if end is None and is_stopping and (self._unsent or self._runs.has_due):
            return self._end_when_stored(Verdict("released"))
        if not self._has_told_cluster():
            self._endings.watch()
            return self._limit_stop()
        unsent, self._unsent = self._unsent, {}
        self._senders.add(unsent, self._host.runs.ids, self._record.round)
        self._runs.start_due()
        if not (self._runs.is_idle and self._senders.is_idle):
            self._endings.watch()
            if is_stopping:
                self._end_when_stored(Verdict("released"))
        elif end is not None:
            self._finish(end)
        elif (cancelled := self._replay.awaited_in_vain) is not None:
            self._check_cancelled(cancelled)
        elif self._replay.awaited() is not None:
            self._park(reaction.parks_after_seconds)
        else:
            self._check_hanging()

    def _has_told_cluster(self) -> bool:
        """Sends what must be stored before anything new may start."""
        if self._senders.has_settled_withdrawn:
            self._interrupts.send()
        if self._deadline == "unsent" and self._handler_end is None and (at := self._host.deadline_at) is not None:
            self._senders.add_deadline(max(0, math.ceil(1000 * (at - time.monotonic()))))
            self._deadline = "sent"
        # The deadline may have passed already.
        if self._deadline == "sent" and self._senders.is_idle and self._endings.caught_up_to is not None:
            self._deadline = "known"
        return self._interrupts.is_idle and self._deadline != "sent"

    def _finish(self, end: Verdict) -> None:
        if end.kind != "cancelled" and (left := self._replay.awaited("run", "step")) is not None:
            self._parent.warn(f"a handler has ended before the {label_of(left.kind, left.name)}, whose value is unused")
        self._end(end._replace(end=self._replay.seen, unread=tuple(self._replay.unread)))

    def _check_path(self, missing: Data) -> None:
        if self._handler_end is not None:
            instead = "has ended"
        elif (awaited := self._replay.awaited()) is None:
            return self._check_hanging()
        elif self._has_waited("missing", MISSING_SECONDS):
            instead = f"awaits the {label_of(awaited.kind, awaited.name)}"
        else:
            return
        label = label_of(missing["kind"], missing.get("name"))
        raise Diverged(f"the handler {instead}, and has left out the recorded {label}")

    def _check_cancelled(self, demand: Demand) -> None:
        if self._has_waited("missing", MISSING_SECONDS):
            label, remedy = label_of(demand.kind, demand.name), "to begin it anew, retry the workflow from it"
            raise Diverged(f"the handler awaits the {label}, which is recorded as cancelled; {remedy}")

    def _check_hanging(self) -> None:
        ms, last = self._host.runs.timeout_ms or HANGING_MS, self._last_delivered
        if self._has_waited("hanging", ms / 1000):
            place = "from its beginning" if last is None else f"after the {label_of(last.kind, last.name)}"
            remedy = "put slow work, limiters and locks inside job.run"
            raise CallError("timeout", f"the handler has awaited no operation for {ms} ms, {place}; {remedy}")

    def _park(self, seconds: float) -> None:
        is_stopping = self._host.stopping.is_set
        # A step may end soon, so the workflow first lingers, which saves a replay.
        if not is_stopping and self._replay.awaited("step") is not None:
            seconds = max(seconds, self._host.linger_seconds)
        if (after := self._endings.caught_up_to) is None:
            self._endings.watch()
            self._limit_stop()
        elif not is_stopping and self._runs.back_off_seconds <= SHORT_BACK_OFF_SECONDS and self._host.has_free_slot():
            self._endings.watch_all()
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
