"""What the jobs of workflows for threads and for asyncio share: fields, checks, and the way to the loop."""

import inspect
import math
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from typing import Any, ClassVar, Generic, Literal

from .._codec import Data, encode
from .._errors import CallError
from .._generics import Payload
from .._handle import BaseQueue
from .._job import BaseJob
from .._options import Duration, StepOptions, job_fields, whole_ms
from .execution import Execution
from .reaction import Reaction, Verdict
from .record import Ending, label_of, unstorable
from .replay import Demand
from .runs import OnCalled, RunContext
from .side_by_side import Caller, Member, SideBySide, Strand

NAME_LENGTH = 128

_enclosing_run: ContextVar[Demand | None] = ContextVar("compasso_run", default=None)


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
        self._changes: list[tuple[Literal["begun", "lost"], Demand]] = []
        self._deliveries = 0
        self._side_by_side = SideBySide()
        self._handler_end: Verdict | None = None
        self._calling: set[Demand] = set()

    def progress(self, value: Any) -> None:
        """Reports up to 1 KiB of JSON, which `get` returns, also while the workflow waits. A replay keeps it."""
        self._job.progress(value)

    @property
    def _is_over(self) -> bool:
        """Whether the handler has ended, or is abandoned."""
        return self._handler_end is not None or self._over.is_set

    def _make_run(self, name: str, function: object) -> Demand:
        example = 'job.run("now", lambda run: time.time())'
        _check_name(name, "a run", example)
        try:
            # Some functions that are written in C do not show their parameters.
            with suppress(ValueError):
                inspect.signature(function, follow_wrapped=False).bind(None)  # type: ignore[arg-type]
        except TypeError:
            raise TypeError(f"the run {name!r} needs a function with one parameter, as in {example}") from None
        return self._checked(Demand("run", name))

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
        except CallError as refusal:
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
        if (run := _enclosing_run.get()) is not None and run in self._calling:
            raise TypeError(f"the function of the run {run.name!r} cannot {action}, because a replay does not call it")

    @contextmanager
    def _inside(self, run: Demand) -> Iterator[None]:
        self._calling.add(run)
        token = _enclosing_run.set(run)
        try:
            yield
        finally:
            self._calling.discard(run)
            _enclosing_run.reset(token)

    def _enter(self, awaited: Demand | str, strand: Strand, caller: Caller, task: Any = None) -> Member:
        """Notes that the strand awaits an operation, or the method of this name."""
        if isinstance(awaited, str):
            kind, label = "group", f"job.{awaited}"
        else:
            kind, label = awaited.kind, f"the {label_of(awaited.kind, awaited.name)}"
        return self._side_by_side.enter(Member(kind, label, strand, caller, self._deliveries, task))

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

    def _deliver(self, demand: Demand, ending: Ending) -> None:
        """The loop calls this."""
        raise NotImplementedError

    def _call_function(self, demand: Demand, run: RunContext, on_called: OnCalled) -> None:
        """The loop calls this. `on_called` must be called exactly once, from any thread."""
        raise NotImplementedError

    def _end(self, end: Verdict) -> None:
        """The handler has returned or raised."""
        raise NotImplementedError

    def _close(self) -> None:
        """The attempt is over."""


def _check_name(name: object, of: str, example: str) -> None:
    if not isinstance(name, str):
        raise TypeError(f"{of} needs a name, as in {example}, got {name!r}")
    if not 1 <= len(name) <= NAME_LENGTH:
        raise ValueError(f"the name of {of} must have 1 to {NAME_LENGTH} characters, got {len(name)}")
    encode(name, f"the name of {of}")
