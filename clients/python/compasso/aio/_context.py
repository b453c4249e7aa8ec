"""The job of a workflow whose handler runs in an event loop. It uses only the public interface of asyncio.

An operation is awaited while its coroutine runs, and has lost when that is cancelled. The handler is at rest when it
has begun and cancelled nothing for a number of ticks, in which an outcome passes through its tasks, groups and locks.
"""

import asyncio
import inspect
import threading
from collections.abc import Awaitable, Callable
from contextvars import Context, copy_context
from functools import partial
from typing import Any, NamedTuple, NoReturn, TypeVar, Unpack, overload

from .._errors import log
from .._flag import Flag
from .._generics import Next, NextResult, Payload, PayloadOf
from .._handle import BaseQueue
from .._job import BaseJob
from .._options import Duration, StepOptions
from .._workflows.context import BaseContext
from .._workflows.driver import Verdict
from .._workflows.record import Ending
from .._workflows.replay import Demand
from .._workflows.runs import Called, OnCalled, RunContext
from ._order import BranchOrder
from ._plans import post, resolve

Value = TypeVar("Value")
Other = TypeVar("Other")

# Each `gather`, `wait`, task group or lock between two operations takes up to three ticks.
REST_TICKS = 48


class Waiter(NamedTuple):
    ending: "asyncio.Future[Ending]"
    function: Callable[[RunContext], Any] | None
    variables: Context


class WorkflowContext(BaseContext[Payload]):
    """Like `compasso.WorkflowContext`. An operation begins when it is awaited, and parking cancels the handler."""

    _has_own_task = True
    _event_loop: asyncio.AbstractEventLoop

    def __init__(
        self, attempt: BaseJob[Any], signal: threading.Event, on_error: Callable[[BaseException, Any], Any], over: Flag
    ) -> None:
        super().__init__(attempt, signal, on_error, over)
        self._root: asyncio.Task[Any] | None = None
        self._has_other_tasks = False
        self._waiters: dict[Demand, Waiter] = {}
        self._functions: set[asyncio.Task[Called]] = set()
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
        branches = [asyncio.ensure_future(branch) for branch in (first, *others)]
        try:
            await asyncio.wait(branches, return_when=asyncio.FIRST_COMPLETED)
            winner = next(branch for branch in branches if branch.done())
        finally:
            for branch in branches:
                branch.cancel()
            await asyncio.gather(*branches, return_exceptions=True)
        return winner.result()

    def begin_again(self, payload: Payload) -> NoReturn:
        """See `compasso.WorkflowContext.begin_again`. It needs no `await`."""
        again = self._make_again(payload)
        if not self._is_over:
            self._handler_end = again
            self._expect_rest()
        raise asyncio.CancelledError

    def _note_root(self) -> None:
        self._event_loop = asyncio.get_running_loop()
        self._root = asyncio.current_task()
        self._over.listen(partial(post, self._event_loop, self._cancel_functions))

    def _start_trial(self, job: "WorkflowContext[Payload]", handler: Callable[[Any], Any]) -> None:
        async def play() -> None:
            job._note_root()
            try:
                result = handler(job)
                job._end(Verdict("done", await result if inspect.isawaitable(result) else result))
            except (Exception, asyncio.CancelledError) as error:
                job._end(Verdict("raised", error))

        def begin() -> None:
            task = self._event_loop.create_task(play(), context=self._variables.copy())
            job._over.listen(partial(post, self._event_loop, abandon, task))

        def abandon(task: "asyncio.Task[None]") -> None:
            task.cancel()
            job._close()

        post(self._event_loop, begin)

    async def _perform(self, demand: Demand, function: Callable[[RunContext], Any] | None = None) -> Any:
        if asyncio.get_running_loop() is not self._event_loop:
            raise RuntimeError(f"the operation {demand.name!r} must be awaited in the event loop of its handler")
        if self._is_over:
            raise asyncio.CancelledError
        if (refusal := self._order.refusal_of(demand, self._deliveries)) is not None:
            self._loop.soon(partial(self._driver.fail, refusal))
        waiter = self._waiters[demand] = Waiter(self._event_loop.create_future(), function, copy_context())
        self._changes.append(("begun", demand))
        self._has_other_tasks |= asyncio.current_task() is not self._root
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

        def end(task: "asyncio.Task[Called]") -> None:
            self._functions.discard(task)
            if task.cancelled():
                on_called(RuntimeError(f"the function of the run {demand.name!r} was cancelled"))
            else:
                on_called(task.exception() or task.result())

        post(self._event_loop, begin)

    async def _call(self, demand: Demand, waiter: Waiter, run: RunContext) -> Called:
        assert waiter.function is not None
        try:
            with self._inside(demand):
                value = waiter.function(run)
                return Called.with_value(await value if inspect.isawaitable(value) else value)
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
        self._root = None
        self._expect_rest()

    def _close(self) -> None:
        """Ends the tasks that the handler has left behind."""
        for waiter in self._waiters.values():
            post(self._event_loop, waiter.ending.cancel)
