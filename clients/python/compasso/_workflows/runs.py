"""Has the functions of a workflow's runs called, and stores each value or error with `workflow:run`.

The servers count a run's failures. They either end it as failed, or name a time for the next call. The workflow is
usually parked until then, so that a later replay makes that call. Only the loop uses `Runs`.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple

from .._codec import Data, Fields, decode, encode, encode_fields
from .._errors import CallError, FinalStepError, text_of
from .._job import wishes_of
from .._loop import Timer
from .._stacks import MARK, with_frames
from .._threads import Task
from .endings import Endings, OnFailure
from .parent import Parent
from .record import Diverged, Record, id_of_run, unstorable
from .replay import Demand, Operation

# The pause before a value is sent again, if the servers have no capacity for it.
FULL_PAUSE_SECONDS = 1
# After these refusals of a value, calling the function again would end in the same way.
UNSTORABLE = ("bad_request", "too_large")
# The servers' limit for one round.
MOST_RUNS = 10_000


@dataclass(frozen=True)
class RunContext:
    """What the function of a run gets."""

    id: str
    """The same in every attempt at this run, and different for all other runs. Use it as an idempotency key."""
    attempt: int
    """1, plus the number of this run's failures."""


class Called(NamedTuple):
    """How a function has ended."""

    fields: Fields
    """For `workflow:run`."""
    entry: Data
    """What a replay will find in the record."""

    @classmethod
    def with_value(cls, run: Demand, value: Any) -> "Called | Diverged":
        try:
            packed = encode(value, "it")
            return cls({"result": packed}, {"result": decode(packed)})
        except Exception as error:
            return _unstorable(run, error)

    @classmethod
    def with_error(cls, error: BaseException) -> "Called":
        text = with_frames(text_of(error), error)
        code = _code_of(error)
        fields = encode_fields({"error": text, **code, **wishes_of(error)})
        return cls(fields, {"error": text.rsplit(MARK, 1)[0], **code})


def _code_of(error: BaseException) -> Data:
    """The field with the error's `code`, if the servers can store it."""
    try:
        code = getattr(error, "code", None)
    except Exception:
        return {}
    text = str(int(code)) if isinstance(code, int) else code
    return {"code": "".join(text)} if isinstance(text, str) and re.fullmatch(r"[ -~]{1,64}", text) else {}


def _unstorable(run: Demand, why: Exception) -> Diverged:
    return unstorable(f"the run {run.name!r} has had its effect, which a retry repeats, but its value", why)


# It gets a BaseException if the execution cannot go on, and None if nobody awaits the run any more.
OnCalled = Callable[[Called | BaseException | None], None]
CallFunction = Callable[[Demand, RunContext, OnCalled], None]


@dataclass(eq=False)
class Run:
    operation: Operation
    failures: int
    last_failure: Data
    back_off: Timer = field(default_factory=Timer)


class RunsHost(NamedTuple):
    call_function: CallFunction
    is_cut_short: Callable[[], bool]
    """Whether `close()` has disturbed the handler, so that the outcome of a function must not count."""
    on_called: Task
    on_change: Task
    on_failure: OnFailure


class Runs:
    def __init__(self, parent: Parent, record: Record, endings: Endings, host: RunsHost) -> None:
        self.calling = 0
        self._under_way = 0
        """How many runs are being called or stored."""
        self._count = sum(entry["kind"] == "run" for entry in record.entries.values())
        """How many runs the record has, or will have once the started ones are stored."""
        self._parent = parent
        self._round = record.round
        self._endings = endings
        self._host = host
        self._due: list[Run] = []
        self._backing_off: set[Run] = set()
        self._final = record.final
        """The failures up to this number are known to be final."""
        parent.ended.listen(self._stop_timers)

    @property
    def is_idle(self) -> bool:
        return self._under_way == 0

    @property
    def has_due(self) -> bool:
        return any(run.operation.demand.is_awaited for run in self._due)

    def add(self, operation: Operation, entry: Data) -> None:
        """The entry is empty unless the run has failed before."""
        last_failure: Data = {name: entry[name] for name in ("error", "code") if name in entry}
        self._make_due(Run(operation, entry.get("attempt", 0), last_failure), entry.get("wait_ms", 0))

    def start_due(self) -> None:
        """A run that has lost a race is not started, because the handler may have undone its effect meanwhile.

        If it has failed before, that failure becomes its last, or it would keep waking the workflow.
        """
        due, self._due = self._due, []
        for run in due:
            if run.operation.demand.is_awaited:
                self._count += run.failures == 0
                # The servers would refuse it only after its effect, and in every attempt.
                if self._count > MOST_RUNS:
                    text = f"a workflow may have at most {MOST_RUNS} runs; let it begin again"
                    raise FinalStepError("too_large", text)
                self._under_way += 1
                # It may undo something because of a failure. From its first effect on, no retry may reopen that.
                if run.operation.after > self._final:
                    self._send(run, {}, partial(self._call, run))
                else:
                    self._call(run, {})
            elif run.failures > 0:
                self._under_way += 1
                fields = encode_fields({"error": "", **run.last_failure, "final": True})
                self._store(run, Called(fields, run.last_failure))

    def _make_due(self, run: Run, ms: int) -> None:
        if ms > 0:
            self._backing_off.add(run)
            run.back_off = self._parent.brokers.loop.after(ms / 1000, partial(self._make_due, run, 0))
        else:
            self._backing_off.discard(run)
            self._due.append(run)
            self._host.on_change()

    def _stop_timers(self) -> None:
        for run in self._backing_off:
            run.back_off.cancel()

    def _call(self, run: Run, reply: Data | CallError) -> None:
        demand = run.operation.demand
        if isinstance(reply, CallError):
            self._end(reply)
        else:
            self.calling += 1
            id = id_of_run(self._parent, self._round, demand.name, run.operation.index)
            context = RunContext(id, run.failures + 1)
            soon = self._parent.brokers.loop.soon
            self._host.call_function(demand, context, lambda called: soon(partial(self._hear_called, run, called)))

    def _hear_called(self, run: Run, called: Called | BaseException | None) -> None:
        self.calling -= 1
        self._host.on_called()
        if self._parent.ended.is_set or self._host.is_cut_short():
            self._end()
        elif called is None:
            run.operation.demand.is_awaited = False
            self._make_due(run, 0)
            self._end()
        elif isinstance(called, BaseException):
            self._end(called)
        else:
            self._store(run, called)

    def _store(self, run: Run, called: Called) -> None:
        operation = run.operation
        names = encode_fields({"name": operation.demand.name, "index": operation.index, "attempt": run.failures + 1})
        self._send(run, names | called.fields, partial(self._hear_stored, run, called))

    def _hear_stored(self, run: Run, called: Called, reply: Data | CallError) -> None:
        if isinstance(reply, CallError):
            is_of_value = reply.code in UNSTORABLE and reply.reason != "too_many_waits" and "result" in called.fields
            self._end(_unstorable(run.operation.demand, reply) if is_of_value else reply)
            return
        self._endings.note_newest(reply["ends"])
        if reply.get("state") == "open":
            run.failures, run.last_failure = reply["attempt"], called.entry
            self._make_due(run, reply.get("wait_ms", 0))
            self._end()
        elif reply.get("state") and reply.get("end"):
            entry = {"kind": "run", "name": run.operation.demand.name, "state": reply["state"], "end": reply["end"]}
            self._endings.add_run(run.operation.key, entry | called.entry)
            self._end()
        else:
            self._end(CallError("lease_lost", f"job {self._parent.n} has left its lease"))

    def _send(self, run: Run, fields: Fields, on_reply: Callable[[Data | CallError], None]) -> None:
        def hear(reply: Data | CallError) -> None:
            if not isinstance(reply, CallError):
                self._final = max(self._final, run.operation.after)
            elif reply.code == "full":
                self._parent.brokers.loop.after(FULL_PAUSE_SECONDS, partial(self._send, run, fields, on_reply))
                return
            on_reply(reply)

        self._endings.ask("workflow:run", self._parent.fields(after=run.operation.after) | fields, hear)

    def _end(self, failure: BaseException | None = None) -> None:
        self._under_way -= 1
        if failure is not None:
            self._host.on_failure(failure)
        self._host.on_change()
