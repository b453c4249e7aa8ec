"""The job of a workflow whose handler runs in an event loop.

An operation is awaited while its coroutine runs, and has lost when asyncio cancels that. The handler is at rest when it
has begun and ended nothing for a number of ticks, in which an outcome passes through its tasks, groups and locks.
"""

import asyncio
import inspect
import threading
from collections.abc import Awaitable, Callable, Iterator
from contextvars import Context, ContextVar, copy_context
from functools import partial
from typing import Any, NamedTuple, NoReturn, TypeVar, Unpack, overload

from .._errors import CallError, log
from .._generics import Next, NextResult, Payload, PayloadOf
from .._handle import BaseQueue
from .._job import BaseJob
from .._options import Duration, RunOptions, StepOptions
from .._workflows.branches import Awaited, Branch, Group, Method
from .._workflows.calling import CallEnd, Calling, RunContext
from .._workflows.context import BaseContext
from .._workflows.demand import Demand, Outcome
from .._workflows.reaction import Moved, Verdict
from .._workflows.side_by_side import Caller, Member, Strand
from ._order import BranchOrder
from ._plans import post, resolve
from ._runner import spawn
from ._time_limits import find_time_limit

Value = TypeVar("Value")
Other = TypeVar("Other")

# Each `gather`, `wait`, task group or lock between two operations takes up to three ticks.
REST_TICKS = 48

_enclosing_strand: "ContextVar[tuple[object, Strand] | None]" = ContextVar("compasso_strand", default=None)
"""With its job. The tasks that a branch makes inherit it."""


class Waiter(NamedTuple):
    outcome: "asyncio.Future[Outcome]"
    function: Callable[[RunContext], Any] | None
    variables: Context


class WorkflowContext(BaseContext[Payload]):
    """Like `compasso.WorkflowContext`. An operation begins when it is awaited, and parking cancels the handler."""

    _has_own_task = True
    _event_loop: asyncio.AbstractEventLoop

    def __init__(
        self, attempt: BaseJob[Any], signal: threading.Event, on_error: Callable[[BaseException, Any], Any]
    ) -> None:
        super().__init__(attempt, signal, on_error)
        self._strands: dict[asyncio.Future[Any], Strand] = {}
        """The open branches, by their tasks."""
        self._has_other_tasks = False
        self._waiters: dict[Awaited, Waiter] = {}
        self._functions: set[asyncio.Task[CallEnd]] = set()
        self._order = BranchOrder()
        self._ticks_left = 0
        self._is_counting = False
        self._coming_end: Verdict | None = None
        """It counts only at rest, because the handler may just have made tasks that begin operations."""

    @overload
    async def run(
        self, name: str, function: Callable[[RunContext], Awaitable[Value]], **options: Unpack[RunOptions]
    ) -> Value: ...
    @overload
    async def run(self, name: str, function: Callable[[RunContext], Value], **options: Unpack[RunOptions]) -> Value: ...
    async def run(self, name: str, function: Callable[[RunContext], Any], **options: Unpack[RunOptions]) -> Any:
        """See `compasso.WorkflowContext.run`. The function may be async.

        It has a task of its own, which is cancelled at its time limit. A cancellation of its branch only sets its
        `signal`, and waits for it. If asyncio cancels only this call, that task goes on, so that its value is stored.
        """
        return await self._perform(self._make_run(name, function, options), function)

    async def step(
        self, name: str, queue: BaseQueue[Next, NextResult], payload: PayloadOf[Next], **options: Unpack[StepOptions]
    ) -> NextResult:
        """Adds a job to a queue, or starts a workflow, and waits for its result. A replay gets the same job."""
        result: NextResult = await self._perform(self._make_step(name, queue, payload, options))
        return result

    async def sleep(self, name: str, ms: Duration) -> None:
        """Waits without a worker. The first call fixes when the sleep ends."""
        await self._perform(self._make_sleep(name, ms))

    async def wait_for(self, name: str, *, timeout_ms: Duration | None = None) -> Any:
        """Waits without a worker for the next signal of this name, and returns its value."""
        return await self._perform(self._make_wait_for(name, timeout_ms))

    @overload
    async def race(self, first: Awaitable[Value], second: Awaitable[Other], /) -> Value | Other: ...
    @overload
    async def race(self, first: Awaitable[Any], /, *others: Awaitable[Any]) -> Any: ...
    async def race(self, first: Awaitable[Any], /, *others: Awaitable[Any]) -> Any:
        """Gives the outcome of the branch that ends first. The others get Cancelled, and may clean up."""
        return await self._branch("race", (first, *others))

    async def all(self, *branches: Awaitable[Value]) -> list[Value]:
        """Gives the results of the branches. If one raises, the others are cancelled as in a race, and this raises too.

        Branches that sleep or wait beside others need this in place of `asyncio.gather`.
        """
        return await self._branch("all", branches) if branches else []

    async def shield(self, branch: Awaitable[Value]) -> Value:
        """Awaits what no cancellation may interrupt, such as an undo. Only then does this raise Cancelled."""
        value: Value = await self._branch("shield", (branch,))
        return value

    def begin_again(self, payload: Payload) -> NoReturn:
        """See `compasso.WorkflowContext.begin_again`. It needs no `await`."""
        again = self._make_again(payload)
        if not self._is_over:
            self._check_is_not_doomed(self._current_strand())
            self._handler_end = again
            self._expect_rest()
        raise asyncio.CancelledError

    def _note_root(self) -> None:
        self._event_loop = asyncio.get_running_loop()
        self._side_by_side.root.task = asyncio.current_task()
        self._over.listen(partial(post, self._event_loop, self._cancel_functions))

    async def _branch(self, method: Method, awaitables: tuple[Awaitable[Any], ...]) -> Any:
        """Gives each branch a task and a strand. In the end, it cancels the tasks that are left, and waits for them."""
        if not all(map(inspect.isawaitable, awaitables)):
            raise TypeError(f"with asyncio, job.{method} needs awaitables, as in job.{method}(work()), not functions")
        if self._is_over:
            for coroutine in filter(inspect.iscoroutine, awaitables):
                coroutine.close()
            raise asyncio.CancelledError
        group = Group(method, len(awaitables))
        member = self._enter_from_task(group)
        waiter = self._waiters[group] = Waiter(self._event_loop.create_future(), None, copy_context())
        strands: list[Strand] = []
        try:
            for branch, awaitable in zip(group.branches, awaitables, strict=True):
                strands.append(self._start_branch(member, branch, awaitable))
                strands[-1].task.add_done_callback(partial(self._end_branch, strands[-1], waiter))
            self._expect_rest()
            outcome = await waiter.outcome
        except BaseException:
            self._leave_early(member)
            self._expect_rest()
            raise
        else:
            # Among the branches that end together, the library of 0.5.0 has let the first in the list win.
            if member.is_left and method == "race":
                return next(strand.task for strand in strands if strand.task.done()).result()
            return outcome.unwrap()
        finally:
            del self._waiters[group]
            for strand in strands:
                strand.task.cancel()
            try:
                await asyncio.gather(*(strand.task for strand in strands), return_exceptions=True)
            finally:
                for task in (task for strand in strands for task in _parts_of(strand.task)):
                    self._strands.pop(task, None)
                self._side_by_side.end(member, strands)

    def _start_branch(self, group: Member, branch: Branch, awaitable: Awaitable[Any]) -> Strand:
        strand = Strand(branch, group)
        context = copy_context()
        context.run(_enclosing_strand.set, (self, strand))
        strand.task = context.run(asyncio.ensure_future, awaitable)
        tasks = dict.fromkeys(_parts_of(strand.task), strand)
        branch.is_borrowed = not tasks
        self._strands.update(tasks.items())
        # A task that the handler has made itself may be awaiting something already.
        if strand.task is awaitable:
            for member in [one for one in group.strand.members if one.task in tasks]:
                member.caller = "own" if member.task is awaitable else member.caller
                self._side_by_side.move(member, strand)
                self._changes.append(Moved(member.awaited, branch))
        return strand

    def _end_branch(self, strand: Strand, group: Waiter, task: "asyncio.Future[Any]") -> None:
        error = asyncio.CancelledError() if task.cancelled() else task.exception()
        outcome = Outcome(task.result()) if error is None else Outcome(error=error)
        if not group.outcome.done() and (of_group := self._end_strand(strand, outcome)) is not None:
            group.outcome.set_result(of_group)
        self._expect_rest()

    def _current_strand(self) -> Strand:
        job, inherited = _enclosing_strand.get() or (None, None)
        task = asyncio.current_task()
        own = None if task is None else self._strands.get(task)
        return own or (inherited if job is self else None) or self._side_by_side.root

    def _enter_from_task(self, awaited: Awaited) -> Member:
        task, strand = asyncio.current_task(), self._current_strand()
        assert task is not None
        is_bare = getattr(task.get_coro(), "cr_code", None) in OPERATIONS
        caller: Caller = "own" if task is strand.task else "bare" if is_bare else "foreign"
        return self._enter(awaited, strand, caller, task)

    def _find_fault(self) -> str | None:
        return find_time_limit(self._side_by_side) or super()._find_fault()

    async def _perform(self, demand: Demand, function: Callable[[RunContext], Any] | None = None) -> Any:
        if asyncio.get_running_loop() is not self._event_loop:
            raise RuntimeError(f"the operation {demand.name!r} must be awaited in the event loop of its handler")
        if self._is_over:
            raise asyncio.CancelledError
        if (refusal := self._order.refusal_of(demand, self._deliveries)) is not None:
            self._loop.soon(partial(self._execution.fail, refusal))
        waiter = self._waiters[demand] = Waiter(self._event_loop.create_future(), function, copy_context())
        member = self._enter_from_task(demand)
        self._has_other_tasks |= asyncio.current_task() is not self._side_by_side.root.task
        # A handler with one task is at rest now. If it has made another, a run does not park it before that begins.
        if demand.kind == "run" and not self._has_other_tasks:
            self._ticks_left = 0
            self._react()
        else:
            self._expect_rest()
        try:
            outcome = await waiter.outcome
        except asyncio.CancelledError:
            self._leave_early(member)
            self._expect_rest()
            raise
        finally:
            del self._waiters[demand]
            self._side_by_side.leave(member)
        return outcome.unwrap()

    def _expect_rest(self) -> None:
        self._ticks_left = REST_TICKS
        if not (self._is_counting or self._over.is_set):
            self._is_counting = True
            self._event_loop.call_soon(self._count_tick)

    def _count_tick(self) -> None:
        self._ticks_left -= 1
        self._is_counting = self._ticks_left > 0
        if self._is_counting:
            self._event_loop.call_soon(self._count_tick)
        elif self._ticks_left == 0:
            self._handler_end = self._handler_end or self._coming_end
            self._react()

    def _deliver(self, outcomes: dict[Awaited, Outcome], abandons_losers: bool) -> None:
        def deliver() -> None:
            self._deliveries += 1
            self._abandons_losers = abandons_losers
            for awaited, outcome in outcomes.items():
                if (waiter := self._waiters.get(awaited)) is not None:
                    resolve(waiter.outcome, outcome)
            self._expect_rest()

        post(self._event_loop, deliver)

    def _call_function(self, calling: Calling) -> None:
        def begin() -> None:
            waiter = self._waiters.get(calling.demand)
            if waiter is None or self._over.is_set or calling.stop.reason is not None:
                calling.end(None)
                return
            task = self._event_loop.create_task(self._call(calling, waiter), context=waiter.variables.copy())
            self._functions.add(task)
            task.add_done_callback(end)
            # A cancelled task may have sent a request, or left a thread, whose effect would land after its undo.
            calling.stop.timed_out.listen(partial(post, self._event_loop, stop, task))

        def stop(task: "asyncio.Task[CallEnd]") -> None:
            # A flag may call its listener twice, and the second cancellation would hit a `finally` block.
            if not task.cancelling():
                calling.stop.is_heeded = True
                task.cancel()

        def end(task: "asyncio.Task[CallEnd]") -> None:
            self._functions.discard(task)
            if not task.cancelled():
                calling.end(task.exception() or task.result())
            elif calling.stop.reason is None:
                calling.end(RuntimeError(f"the function of the run {calling.demand.name!r} was cancelled"))
            else:
                calling.end(None)

        post(self._event_loop, begin)

    async def _call(self, calling: Calling, waiter: Waiter) -> CallEnd:
        assert waiter.function is not None
        try:
            with self._inside(calling):
                value = waiter.function(calling.run)
                return calling.with_value(await value if inspect.isawaitable(value) else value)
        except Exception as error:
            if (called := calling.with_error(error)) is not None:
                await self._report(error)
            return called

    def _report_time_out(self, run: Demand, error: CallError) -> None:
        def begin() -> None:
            if (waiter := self._waiters.get(run)) is not None:
                waiter.variables.run(spawn, self._report(error))

        post(self._event_loop, begin)

    async def _report(self, error: Exception) -> None:
        try:
            if inspect.isawaitable(told := self._on_error(error, self)):
                await told
        except Exception:
            log.exception("on_error has failed")

    def _cancel_functions(self) -> None:
        for task in self._functions:
            task.cancel()

    def _end(self, end: Verdict) -> None:
        self._coming_end = end
        self._side_by_side.root.task = None
        self._expect_rest()

    def _close(self) -> None:
        """Ends the tasks that the handler has left behind."""
        for waiter in self._waiters.values():
            post(self._event_loop, waiter.outcome.cancel)


def _parts_of(future: "asyncio.Future[Any]") -> "Iterator[asyncio.Task[Any]]":
    """The tasks that belong to a branch. Those of `asyncio.gather` are older than it, and are not public.

    If a later Python keeps them elsewhere, such a loser is only cancelled by asyncio, like any other future.
    """
    if isinstance(future, asyncio.Task):
        yield future
    else:
        for child in getattr(future, "_children", ()):
            yield from _parts_of(child)


OPERATIONS = [getattr(WorkflowContext, name).__code__ for name in ("run", "step", "sleep", "wait_for")]
