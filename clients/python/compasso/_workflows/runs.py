"""Has the functions of a workflow's runs called, and stores each value or error with `workflow:run`.

The servers count a run's failures. They either end it as failed, or name a time for the next call. The workflow is
usually parked until then, so that a later replay makes that call. Only the loop uses `Runs`.
"""

import math
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from .._codec import Data, Fields, encode_fields
from .._errors import CallError, FinalStepError
from .._flag import Flag
from .._interruption import Interruption, Signal
from .._loop import Timer
from .._threads import Task
from .calling import Called, CallEnd, Calling, RunContext, Stop, unstorable_value
from .demand import Demand
from .endings import Endings, OnFailure
from .ids import Ids
from .parent import Parent
from .record import Record, failure_in
from .replay import Operation

# The pause before a value is sent again, if the servers have no capacity for it.
FULL_PAUSE_SECONDS = 1
# A function that takes longer is shown to operators, and from then on the worker watches for a cancellation.
SLOW_SECONDS = 0.5
# After its time limit, a function has so long to end. Then the workflow goes on beside it, because it may never.
GRACE_SECONDS = 1
# After these refusals of a value, calling the function again would end in the same way.
UNSTORABLE = ("bad_request", "too_large")
# The servers' limit for one round.
MOST_RUNS = 10_000
CANCELLED = Called(encode_fields({"error": "it was cancelled", "cancelled": True}), {})


@dataclass(eq=False)
class Run:
    operation: Operation
    failures: int
    last_failure: Data
    slow: Timer = field(default_factory=Timer)
    timer: Timer = field(default_factory=Timer)
    """For its back-off, its time limit, or the grace after that."""

    @property
    def is_cancelled(self) -> bool:
        return self.operation.demand.cancelled_with is not None

    @property
    def is_wanted(self) -> bool:
        return self.is_cancelled or not self.operation.demand.has_lost


class RunsHost(NamedTuple):
    ids: Ids
    timeout_ms: int | None
    """The queue's time limit."""
    aborted: Flag
    interruption: Interruption
    """Once `close()` has disturbed the handler, the outcome of a function must not count."""
    call_function: Callable[[Calling], None]
    on_time_out: Callable[[Demand, CallError], None]
    on_called: Task


class Runs:
    def __init__(
        self, parent: Parent, record: Record, endings: Endings, host: RunsHost, on_change: Task, on_failure: OnFailure
    ) -> None:
        self.calling: dict[Run, Calling] = {}
        self._under_way = 0
        """How many runs are being called or stored."""
        self._count = sum(entry["kind"] == "run" for entry in record.entries.values())
        """How many runs the record has, or will have once the started ones are stored."""
        self._parent = parent
        self._loop = parent.brokers.loop
        self._round = record.round
        self._endings = endings
        self._host = host
        self._on_change = on_change
        self._on_failure = on_failure
        self._due: list[Run] = []
        self._backing_off: dict[Run, float] = {}
        """Each with the time of its next attempt."""
        self._final = record.final
        """The failures up to this number are known to be final."""
        parent.ended.listen(self._stop_back_offs)
        for flag in (host.aborted, host.interruption.asked):
            flag.listen(partial(self._loop.soon, self._signal_all))

    @property
    def is_idle(self) -> bool:
        return self._under_way == 0

    @property
    def has_due(self) -> bool:
        return any(run.is_wanted for run in self._due)

    @property
    def back_off_seconds(self) -> float:
        """How long it is until the next attempt at a failed run."""
        return min(self._backing_off.values(), default=math.inf) - time.monotonic()

    def add(self, operation: Operation, entry: Data) -> None:
        """The entry is empty unless the run has failed before."""
        self._make_due(Run(operation, entry.get("attempt", 0), failure_in(entry)), entry.get("wait_ms", 0))

    def stop_cancelled(self) -> None:
        """Call this when operations were cancelled. It stops their functions, and ends their back-offs."""
        for calling in self.calling.values():
            if (error := calling.demand.cancelled_with) is not None:
                calling.stop.ask(error)
        for run in [run for run in self._backing_off if run.is_cancelled]:
            self._make_due(run, 0)

    def start_due(self) -> None:
        """A run that nobody awaits any more is not started, because the handler may have undone its effect meanwhile.

        If it has failed before, that failure becomes its last, or it would keep waking the workflow. A cancelled one is
        stored even if it is new, because an earlier attempt may have called it.
        """
        due, self._due = self._due, []
        for run in due:
            if run.is_wanted:
                self._count += run.failures == 0
                # The servers would refuse it only after its effect, and in every attempt.
                if self._count > MOST_RUNS:
                    text = f"a workflow may have at most {MOST_RUNS} runs; let it begin again"
                    raise FinalStepError("too_large", text)
                self._under_way += 1
                # It may undo something because of a failure. From its first effect on, no retry may reopen that.
                if run.operation.after > self._final and not run.is_cancelled:
                    self._send(run, {}, partial(self._call, run))
                else:
                    self._call(run, {})
            elif run.failures > 0:
                self._under_way += 1
                self._store(run, Called(encode_fields({**run.last_failure, "final": True}), run.last_failure))
            else:
                # Its branch may still be cancelled.
                self._due.append(run)

    def _make_due(self, run: Run, ms: int) -> None:
        run.timer.cancel()
        if ms > 0 and not run.is_cancelled:
            self._backing_off[run] = time.monotonic() + ms / 1000
            run.timer = self._loop.after(ms / 1000, partial(self._make_due, run, 0))
        else:
            self._backing_off.pop(run, None)
            self._due.append(run)
            self._on_change()

    def _stop_back_offs(self) -> None:
        for run in self._backing_off:
            run.timer.cancel()

    def _signal_all(self) -> None:
        for calling in self.calling.values():
            calling.stop.signal.set()

    def _call(self, run: Run, reply: Data | CallError) -> None:
        if isinstance(reply, CallError):
            return self._end(reply)
        if run.is_cancelled:
            return self._store(run, CANCELLED)
        host, demand = self._host, run.operation.demand
        ms = (host.timeout_ms if demand.ms is None else demand.ms) or 0
        id = host.ids.of(self._round, "run", demand.name, run.operation.index)
        context = RunContext(id, run.failures + 1, Stop(Signal(host.interruption)))

        def end(called: CallEnd) -> None:
            self._loop.soon(partial(self._hear_called, run, calling, called))

        calling = self.calling[run] = Calling(demand, context, ms > 0, end)
        run.slow = self._loop.after(SLOW_SECONDS, partial(self._report_slow, run))
        if ms > 0:
            run.timer = self._loop.after(ms / 1000, partial(self._time_out, run, calling, ms))
        if host.interruption.asked.is_set:
            calling.stop.signal.set()
        host.call_function(calling)

    def _report_slow(self, run: Run) -> None:
        if not self._parent.ended.is_set:
            self._endings.watch_all()
            # The request that stores the outcome gets the same refusals.
            self._parent.ask("workflow:run", self._parent.fields(running=True) | _names_of(run), lambda _: None)

    def _time_out(self, run: Run, calling: Calling, ms: int) -> None:
        run.timer = self._loop.after(GRACE_SECONDS, partial(self._hear_called, run, calling, None))
        calling.stop.ask(CallError("timeout", f"the function has not ended within {ms} ms"))
        calling.stop.timed_out.set()

    def _hear_called(self, run: Run, calling: Calling, called: CallEnd) -> None:
        if calling.over.is_set:
            return
        calling.over.set()
        del self.calling[run]
        run.slow.cancel()
        run.timer.cancel()
        self._host.on_called()
        self._on_change()
        if self._parent.ended.is_set or self._host.interruption.is_noticed:
            self._end()
        elif isinstance(called, BaseException):
            self._end(called)
        elif called is not None and ("result" in called.fields or not run.is_cancelled):
            self._store(run, called)
        elif run.is_cancelled:
            self._store(run, CANCELLED)
        elif (timeout := calling.stop.reason) is not None:
            self._host.on_time_out(calling.demand, timeout)
            self._store(run, Called.with_error(calling.demand, timeout))
        else:
            calling.demand.has_lost = True
            self._count -= run.failures == 0
            self._make_due(run, 0)
            self._end()

    def _store(self, run: Run, called: Called) -> None:
        fields = _names_of(run) | encode_fields({"seen": run.operation.seen}) | called.fields
        self._send(run, fields, partial(self._hear_stored, run, called))

    def _hear_stored(self, run: Run, called: Called, reply: Data | CallError) -> None:
        if isinstance(reply, CallError):
            is_of_value = reply.code in UNSTORABLE and reply.reason != "too_many_waits" and "result" in called.fields
            self._end(unstorable_value(run.operation.demand, reply) if is_of_value else reply)
            return
        self._endings.note_newest(reply["ends"])
        state = "cancelled" if called is CANCELLED and reply.get("state") == "failed" else reply.get("state")
        if state == "open":
            run.failures, run.last_failure = reply["attempt"], called.entry
            self._make_due(run, reply.get("wait_ms", 0))
            self._end()
        elif state and reply.get("end"):
            entry = {"kind": "run", "name": run.operation.demand.name, "state": state, "end": reply["end"]}
            self._endings.add_run(run.operation.key, entry | called.entry)
            self._end()
        else:
            self._end(CallError("lease_lost", f"job {self._parent.n} has left its lease"))

    def _send(self, run: Run, fields: Fields, on_reply: Callable[[Data | CallError], None]) -> None:
        def hear(reply: Data | CallError) -> None:
            if not isinstance(reply, CallError):
                self._final = max(self._final, run.operation.after)
            elif reply.code == "full":
                self._loop.after(FULL_PAUSE_SECONDS, partial(self._send, run, fields, on_reply))
                return
            on_reply(reply)

        self._endings.ask("workflow:run", self._parent.fields(after=run.operation.after) | fields, hear)

    def _end(self, failure: BaseException | None = None) -> None:
        self._under_way -= 1
        if failure is not None:
            self._on_failure(failure)
        self._on_change()


def _names_of(run: Run) -> Fields:
    return encode_fields({"name": run.operation.demand.name, "index": run.operation.index, "attempt": run.failures + 1})
