"""The job of a workflow whose handler runs in an event loop. It uses only the public interface of asyncio.

An operation is awaited while its coroutine runs, and has lost when that is cancelled. The handler is at rest when it
has begun and cancelled nothing for a number of ticks, in which an outcome passes through its tasks, groups and locks.
"""

import asyncio
import inspect
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from contextvars import Context, ContextVar, copy_context
from functools import partial
from typing import Any, NamedTuple, NoReturn, TypeVar, Unpack, overload

from .._errors import log
from .._generics import Next, NextResult, Payload, PayloadOf
from .._handle import BaseQueue
from .._job import BaseJob
from .._options import Duration, StepOptions
from .._workflows.context import BaseContext
from .._workflows.reaction import Verdict
from .._workflows.record import Diverged, Ending
from .._workflows.replay import Demand
from .._workflows.runs import Called, OnCalled, RunContext
from .._workflows.side_by_side import Caller, Member, Strand
from ._order import BranchOrder
from ._plans import post, resolve
from ._time_limits import find_time_limit

Value = TypeVar("Value")
Other = TypeVar("Other")

# Each `gather`, `wait`, task group or lock between two operations takes up to three ticks.
REST_TICKS = 48

_enclosing_strand: "ContextVar[tuple[object, Strand] | None]" = ContextVar("compasso_strand", default=None)
"""With its job. The tasks that a branch makes inherit it."""


class Waiter(NamedTuple):
    ending: "asyncio.Future[Ending]"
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
        self._waiters: dict[Demand, Waiter] = {}
        self._functions: set[asyncio.Task[Called | Diverged]] = set()
        self._order = BranchOrder()
        self._ticks_left = 0
        self._is_counting = False
        self._coming_end: Verdict | None = None
        """It counts only at rest, because the handler may just have made tasks that begin operations."""

    @overload
    async def run(self, name: str, function: Callable[[RunContext], Awaitable[Value]]) -> Value: ...
    @overload
    async def run(self, name: str, function: Callable[[RunContext], Value]) -> Value: ...
    async def run(self, name: str, function: Callable[[RunContext], Any]) -> Any:
        """See `compasso.WorkflowContext.run`. The function may be async.

        It has a task of its own, which goes on if this call is cancelled, so that its value is still stored.
        """
        return await self._perform(self._make_run(name, function), function)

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
        """Gives the outcome of the branch that ends first, and cancels the others."""
        async with self._group("race", (first, *others)) as branches:
            await asyncio.wait(branches, return_when=asyncio.FIRST_COMPLETED)
            return next(branch for branch in branches if branch.done()).result()

    async def all(self, *branches: Awaitable[Value]) -> list[Value]:
        """Gives the results of the branches. The first exception is raised here, and cancels the others.

        Branches that sleep or wait beside others need this in place of `asyncio.gather`.
        """
        async with self._group("all", branches) as tasks:
            return list(await asyncio.gather(*tasks))

    def begin_again(self, payload: Payload) -> NoReturn:
        """See `compasso.WorkflowContext.begin_again`. It needs no `await`."""
        again = self._make_again(payload)
        if not self._is_over:
            self._handler_end = again
            self._expect_rest()
        raise asyncio.CancelledError

    def _note_root(self) -> None:
        self._event_loop = asyncio.get_running_loop()
        self._side_by_side.root.task = asyncio.current_task()
        self._over.listen(partial(post, self._event_loop, self._cancel_functions))

    @asynccontextmanager
    async def _group(self, method: str, branches: Iterable[Awaitable[Any]]) -> AsyncIterator[list[asyncio.Future[Any]]]:
        """Gives each branch a task and a strand. In the end, it cancels those tasks, and waits for them."""
        group = self._enter_from_task(method)
        strands: list[Strand] = []
        try:
            for branch in branches:
                strands.append(self._start_branch(group, branch))
            yield [strand.task for strand in strands]
        finally:
            for strand in strands:
                strand.task.cancel()
            try:
                await asyncio.gather(*(strand.task for strand in strands), return_exceptions=True)
            finally:
                for strand in strands:
                    self._strands.pop(strand.task, None)
                self._side_by_side.end(group, strands)

    def _start_branch(self, group: Member, branch: Awaitable[Any]) -> Strand:
        strand = Strand(group)
        context = copy_context()
        context.run(_enclosing_strand.set, (self, strand))
        strand.task = context.run(asyncio.ensure_future, branch)
        self._strands[strand.task] = strand
        # A task that the handler has made itself may be awaiting something already.
        if strand.task is branch:
            for member in [one for one in group.strand.members if one.task is branch]:
                member.caller = "own"
                self._side_by_side.move(member, strand)
        return strand

    def _enter_from_task(self, awaited: Demand | str) -> Member:
        task = asyncio.current_task()
        assert task is not None
        job, inherited = _enclosing_strand.get() or (None, None)
        strand = self._strands.get(task) or (inherited if job is self else None) or self._side_by_side.root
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
        self._changes.append(("begun", demand))
        self._has_other_tasks |= asyncio.current_task() is not self._side_by_side.root.task
        # A handler with one task is at rest now. If it has made another, a run does not park it before that begins.
        if demand.kind == "run" and not self._has_other_tasks:
            self._ticks_left = 0
            self._react()
        else:
            self._expect_rest()
        try:
            ending = await waiter.ending
        except asyncio.CancelledError:
            self._changes.append(("lost", demand))
            self._expect_rest()
            raise
        finally:
            del self._waiters[demand]
            self._side_by_side.leave(member)
        if ending.error is not None:
            raise ending.error
        return ending.value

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

    def _deliver(self, demand: Demand, ending: Ending) -> None:
        def deliver() -> None:
            self._deliveries += 1
            if (waiter := self._waiters.get(demand)) is not None:
                resolve(waiter.ending, ending)
            self._expect_rest()

        post(self._event_loop, deliver)

    def _call_function(self, demand: Demand, run: RunContext, on_called: OnCalled) -> None:
        def begin() -> None:
            if (waiter := self._waiters.get(demand)) is None or self._over.is_set:
                on_called(None)
                return
            task = self._event_loop.create_task(self._call(demand, waiter, run), context=waiter.variables.copy())
            self._functions.add(task)
            task.add_done_callback(end)

        def end(task: "asyncio.Task[Called | Diverged]") -> None:
            self._functions.discard(task)
            if task.cancelled():
                on_called(RuntimeError(f"the function of the run {demand.name!r} was cancelled"))
            else:
                on_called(task.exception() or task.result())

        post(self._event_loop, begin)

    async def _call(self, demand: Demand, waiter: Waiter, run: RunContext) -> Called | Diverged:
        assert waiter.function is not None
        try:
            with self._inside(demand):
                value = waiter.function(run)
                return Called.with_value(demand, await value if inspect.isawaitable(value) else value)
        except Exception as error:
            called = Called.with_error(error)
            try:
                if inspect.isawaitable(told := self._on_error(error, self)):
                    await told
            except Exception:
                log.exception("on_error has failed")
            return called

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
            post(self._event_loop, waiter.ending.cancel)


OPERATIONS = [getattr(WorkflowContext, name).__code__ for name in ("run", "step", "sleep", "wait_for")]
