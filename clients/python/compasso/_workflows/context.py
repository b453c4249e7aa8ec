"""What the jobs of workflows for threads and for asyncio share: fields, checks, and the way to the loop."""

import inspect
import math
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from typing import Any, ClassVar, Generic

from .._codec import Data, encode
from .._errors import CallError
from .._generics import Payload
from .._handle import BaseQueue
from .._job import BaseJob
from .._options import Duration, RunOptions, StepOptions, job_fields, run_fields, whole_ms
from .branches import Awaited, error_for_losers
from .calling import Calling
from .demand import Demand, Outcome
from .execution import Execution
from .ids import hash_payload
from .reaction import Begun, Change, Ended, Left, Reaction, Refused, Verdict
from .record import label_of, unstorable
from .side_by_side import Caller, Member, SideBySide, Strand

NAME_LENGTH = 128

_enclosing_run: ContextVar[Calling | None] = ContextVar("compasso_run", default=None)


class BaseContext(Generic[Payload]):
    """A subclass carries out the operations, and calls `_react` whenever the handler has come to rest."""

    _has_own_task: ClassVar[bool]
    _execution: Execution
    payload: Payload
    """That of `start`, or of the last `begin_again`."""

    def __init__(
        self, attempt: BaseJob[Any], signal: threading.Event, on_error: Callable[[BaseException, Any], Any]
    ) -> None:
        self.id: str = attempt.id
        """The id that `start` was given."""
        self.n: int = attempt.n
        self.attempt: int = attempt.attempt
        """It counts only since the last progress."""
        self.timestamp: int = attempt.timestamp
        self.key: str | None = attempt.key
        self.priority: int = attempt.priority
        self.meta: Data | None = attempt.meta
        self.payload = attempt.payload
        self._job = attempt
        self._over = attempt._over
        assert attempt._origin is not None
        self._loop = attempt._origin.brokers.loop
        self._on_error = on_error
        self._changes: list[Change] = []
        self._deliveries = 0
        self._side_by_side = SideBySide()
        self._handler_end: Verdict | None = None
        self._calling: set[Calling] = set()
        self._abandons_losers = False
        """Whether the handler replays what a library of 0.5.0 has decided, which ends a group without cancelling."""

    def progress(self, value: Any) -> None:
        """Reports up to 1 KiB of JSON, which `get` returns, also while the workflow waits. A replay keeps it."""
        self._job.progress(value)

    @property
    def _is_over(self) -> bool:
        """Whether the handler has ended, or is abandoned."""
        return self._handler_end is not None or self._over.is_set

    def _make_run(self, name: str, function: object, options: RunOptions) -> Demand:
        example = 'job.run("now", lambda run: time.time())'
        _check_name(name, "a run", example)
        try:
            # Some functions that are written in C do not show their parameters.
            with suppress(ValueError):
                inspect.signature(function, follow_wrapped=False).bind(None)  # type: ignore[arg-type]
        except TypeError:
            raise TypeError(f"the run {name!r} needs a function with one parameter, as in {example}") from None
        fields = run_fields(options)
        return self._checked(Demand("run", name, fields.pop("timeout_ms", None), fields))

    def _make_step(self, name: str, queue: BaseQueue[Any, Any], payload: Any, options: StepOptions) -> Demand:
        if not (isinstance(name, str) and isinstance(queue, BaseQueue)):
            raise TypeError('step needs a name and a queue, as in job.step("ship", client.queue("shipping"), payload)')
        job = job_fields(payload, options, StepOptions)
        # A step without a priority inherits its workflow's.
        if options.get("priority") == 0:
            job["priority"] = 0
        encode([name, queue.name], "the name or the queue of a step")
        demand = Demand("step", name, queue=queue.name)
        try:
            demand.fields = {field: encode(value, field) for field, value in self._job._with_trace(job).items()}
            demand.payload_hash = hash_payload(demand.fields["payload"])
        except (CallError, RecursionError) as refusal:
            demand.mistake = unstorable(f"the step {name!r}", refusal)
        return self._checked(demand)

    def _make_sleep(self, name: str, ms: Duration) -> Demand:
        _check_name(name, "a wait", 'job.sleep("a minute", 60_000)')
        return self._checked(Demand("sleep", name, whole_ms(ms, "sleep")))

    def _make_wait_for(self, name: str, timeout_ms: Duration | None) -> Demand:
        _check_name(name, "a wait", 'job.wait_for("approval")')
        ms = None if timeout_ms is None or timeout_ms == math.inf else whole_ms(timeout_ms, "timeout_ms")
        return self._checked(Demand("signal", name, ms))

    def _make_again(self, payload: Any) -> Verdict:
        self._check_outside_runs("call begin_again")
        try:
            return Verdict("again", encode(payload, "it"))
        except CallError as refusal:
            return Verdict("failed", unstorable("the payload of begin_again", refusal))

    def _checked(self, demand: Demand) -> Demand:
        self._check_outside_runs(f"begin the {label_of(demand.kind, demand.name)}")
        return demand

    def _check_outside_runs(self, action: str) -> None:
        self._job._check_process()
        if (calling := _enclosing_run.get()) is not None and calling in self._calling:
            name = calling.demand.name
            raise TypeError(f"the function of the run {name!r} cannot {action}, because a replay does not call it")

    @contextmanager
    def _inside(self, calling: Calling) -> Iterator[None]:
        self._calling.add(calling)
        token = _enclosing_run.set(calling)
        try:
            yield
        finally:
            self._calling.discard(calling)
            _enclosing_run.reset(token)

    def _enter(self, awaited: Awaited, strand: Strand, caller: Caller, task: Any = None) -> Member:
        """Notes that the strand begins an operation or a group, and awaits it."""
        self._changes.append(Begun(awaited, strand.branch))
        return self._side_by_side.enter(Member(awaited, strand, caller, self._deliveries, task))

    def _leave_early(self, member: Member) -> None:
        """Notes that its strand no longer awaits it, although it has no outcome from the execution."""
        if not member.is_left:
            member.is_left = True
            self._changes.append(Left(member.awaited))

    def _end_strand(self, strand: Strand, outcome: Outcome) -> Outcome | None:
        """Returns the outcome of its group if that ends at once. The caller must then end the other strands."""
        member, group = strand.group, strand.branch.group
        assert member is not None and group is not None
        if self._is_over or member.is_left:
            return None
        self._changes.append(Ended(strand.branch, outcome))
        member.outcomes[strand.branch] = outcome
        is_decided = group.method != "all" or outcome.error is not None
        if is_decided and member.first is None:
            member.first = strand.branch
        if not (self._abandons_losers and (is_decided or len(member.outcomes) == len(group.branches))):
            return None
        self._leave_early(member)
        return outcome if is_decided else Outcome([member.outcomes[branch].value for branch in group.branches])

    def _check_is_not_doomed(self, strand: Strand) -> None:
        """The loser of a race must not end the round of its winner, and a cancelled workflow would begin for ever."""
        if (error := _doom_of(strand)) is not None:
            strand.refused_with = error
            self._changes.append(Refused(strand.branch, error))
            raise error
        if (cancellation := _cancellation_of(strand)) is not None:
            raise cancellation

    def _find_fault(self) -> str | None:
        return self._side_by_side.find_fault()

    def _react(self, parks_after_seconds: float = 0) -> None:
        changes, self._changes = self._changes, []
        fault = None if self._is_over else self._find_fault()
        reaction = Reaction(changes, self._deliveries, self._handler_end, fault, parks_after_seconds)
        self._loop.soon(partial(self._execution.react, reaction))

    def _note_root(self) -> None:
        """The handler's thread or task calls this first."""
        raise NotImplementedError

    def _deliver(self, outcomes: dict[Awaited, Outcome], abandons_losers: bool) -> None:
        """The loop calls this."""
        raise NotImplementedError

    def _call_function(self, calling: Calling) -> None:
        """The loop calls this."""
        raise NotImplementedError

    def _report_time_out(self, run: Demand, error: CallError) -> None:
        """The loop calls this, so that `on_error` gets the error, whether or not the function has ended."""
        raise NotImplementedError

    def _end(self, end: Verdict) -> None:
        """The handler has returned or raised."""
        raise NotImplementedError

    def _close(self) -> None:
        """The attempt is over."""


def _doom_of(strand: Strand) -> CallError | None:
    """The error that a strand is about to get. The loop may not have heard yet that its race is decided."""
    branch, member = strand.branch, strand.group
    error = branch.doomed_with
    if strand.refused_with or branch.state in ("cancelled", "abandoned") or (member is not None and member.is_left):
        return None
    if error is not None or member is None or branch.group is None or branch.group.method == "shield":
        return error
    return _doom_of(member.strand) if member.first in (None, branch) else error_for_losers(branch.group)


def _cancellation_of(strand: Strand) -> Exception | None:
    """The error with which it, or a strand around it, was cancelled."""
    if error := strand.refused_with or strand.branch.cancelled_with:
        return error
    return None if strand.group is None else _cancellation_of(strand.group.strand)


def _check_name(name: object, of: str, example: str) -> None:
    if not isinstance(name, str):
        raise TypeError(f"{of} needs a name, as in {example}, got {name!r}")
    if not 1 <= len(name) <= NAME_LENGTH:
        raise ValueError(f"the name of {of} must have 1 to {NAME_LENGTH} characters, got {len(name)}")
    encode(name, f"the name of {of}")
