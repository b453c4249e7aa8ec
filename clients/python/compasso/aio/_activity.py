"""Finds out what the tasks of a handler wait for.

asyncio shows that only in private attributes and in its coroutines. Whatever is not recognised counts as work.
"""

import asyncio
import gc
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from types import CoroutineType, GeneratorType, MethodType
from typing import Any
from weakref import WeakSet

from .._loop import Loop
from .._steps.step import Busy, Step
from .._threads import Task
from ._plans import post

# An end needs about two ticks of the event loop to pass each task, `gather` or `wait` on its way to the handler.
TURN_TICKS = 12
# A task that the handler has begun, and does not await yet, delays parking for so long. It may never end.
LOOSE_WORK_SECONDS = 30
# Python 3.10 has neither.
TASK_GROUP: Any = getattr(asyncio, "TaskGroup", ())
TIMEOUT: Any = getattr(asyncio, "Timeout", ())


class TaskActivity:
    def __init__(self, loop: Loop, root: "asyncio.Task[Any]") -> None:
        self._blocked: dict[asyncio.Future[None], Step] = {}
        """The futures on which steps and waits are awaited."""
        self._loop = loop
        self._root = root
        self._blocked_at = 0.0
        self._branches: WeakSet[asyncio.Task[Any]] = WeakSet()

    def enter(self) -> None:
        """Notes that the current task makes or awaits a step or wait."""
        with suppress(RuntimeError):
            task = asyncio.current_task()
            if task is not None and task.get_loop() is self._root.get_loop():
                self._branches.add(task)

    async def block(self, woken: "asyncio.Future[None]", step: Step) -> None:
        self.enter()
        self._blocked[woken] = step
        self._blocked_at = time.monotonic()
        try:
            await woken
        finally:
            del self._blocked[woken]

    def give_turn(self, then: Callable[[bool], None]) -> None:
        self._after_turn(partial(self._loop.soon, partial(then, True)))

    def survey(self, then: Callable[[list[Step]], None]) -> None:
        def look() -> None:
            awaited: list[Step] = []
            with suppress(Busy, KeyError, AttributeError, RecursionError):
                survey = Survey(self._blocked)
                found = survey.awaited_by(self._root, self._branches)
                if time.monotonic() - self._blocked_at < LOOSE_WORK_SECONDS:
                    survey.visit_loose_tasks()
                awaited = found
            self._loop.soon(partial(then, awaited))

        self._after_turn(look)

    def _after_turn(self, then: Task) -> None:
        event_loop = self._root.get_loop()

        def count_down(ticks: int) -> None:
            if ticks == 0:
                then()
            else:
                event_loop.call_soon(count_down, ticks - 1)

        # The loop first passes on the ends that it has delivered.
        self._loop.soon(partial(post, event_loop, count_down, TURN_TICKS))


class Survey:
    """Its methods raise Busy."""

    def __init__(self, blocked: "dict[asyncio.Future[None], Step]") -> None:
        self._blocked = blocked
        self._seen: set[object] = set()
        self._awaited: list[Step] = []
        self._loose: list[asyncio.Task[Any]] = []
        self._held_locks: set[object] = set()
        self._wanted_locks: set[object] = set()

    def awaited_by(self, root: "asyncio.Task[Any]", branches: "Iterable[asyncio.Task[Any]]") -> list[Step]:
        self._visit(root)
        awaited = self._awaited.copy()
        self._visit_unfinished(branches)
        # Another job may free any other lock.
        if not self._wanted_locks <= self._held_locks:
            raise Busy
        return awaited

    def visit_loose_tasks(self) -> None:
        """Those in the variables of the coroutines that were visited. The list grows meanwhile."""
        self._visit_unfinished(self._loose)

    def _visit_unfinished(self, futures: Iterable[Any]) -> None:
        for future in futures:
            if not future.done():
                self._visit(future)

    def _visit(self, future: Any) -> None:
        if future in self._seen:
            return
        self._seen.add(future)
        if future.done():
            raise Busy
        if (step := self._blocked.get(future)) is not None and not step.settled.is_set:
            self._awaited.append(step)
        elif isinstance(future, asyncio.Task):
            self._visit_task(future)
        elif hasattr(future, "_children"):
            self._visit_unfinished(future._children)
        else:
            raise Busy

    def _visit_task(self, task: Any) -> None:
        waiter = task._fut_waiter
        if waiter is None or waiter.done():
            raise Busy
        chain = list(_chain(task.get_coro()))
        self._loose.extend(one for coroutine in chain for one in _tasks_in_variables(coroutine))
        # The stack of a coroutine has the exit of each `async with` around it, and the iterator of each `for`.
        values = gc.get_referents(*chain)
        frame = next((one.cr_frame for one in chain if _waits_for_tasks(one)), None)
        names = {} if frame is None else frame.f_locals
        owner: Any = names.get("self")
        for value in values:
            if type(value) is MethodType and value.__name__ == "__aexit__" and value.__self__ is not owner:
                self._visit_block(value.__self__)
        if frame is None:
            self._visit(waiter)
        elif isinstance(owner, asyncio.Semaphore | asyncio.Lock):
            self._wanted_locks.add(owner)
        elif isinstance(owner, TASK_GROUP):
            self._visit_unfinished(owner._tasks)
        elif frame.f_code.co_name == "_wait_for_one":
            self._visit_unfinished(_uncompleted(owner, values))
        elif names["timeout"] is None:
            self._visit_unfinished(names["fs"])
        else:
            raise Busy

    def _visit_block(self, manager: Any) -> None:
        if isinstance(manager, asyncio.Semaphore | asyncio.Lock):
            self._held_locks.add(manager)
        elif isinstance(manager, TASK_GROUP):
            self._visit_unfinished(manager._tasks)
        elif isinstance(manager, TIMEOUT) and manager.when() is not None:
            raise Busy


def _chain(coroutine: Any) -> Iterator[Any]:
    while isinstance(coroutine, CoroutineType):
        yield coroutine
        coroutine = coroutine.cr_await


def _tasks_in_variables(coroutine: Any) -> "Iterator[asyncio.Task[Any]]":
    frame = coroutine.cr_frame
    if frame.f_globals.get("__name__", "").partition(".")[0] in ("asyncio", "compasso"):
        return
    for value in frame.f_locals.values():
        members = tuple(value) if type(value) in (list, set, tuple) else (value,)
        yield from (one for one in members if issubclass(type(one), asyncio.Task))


def _waits_for_tasks(coroutine: Any) -> bool:
    return (coroutine.cr_frame.f_globals.get("__name__"), coroutine.cr_code.co_name) in (
        ("asyncio.tasks", "_wait"),
        ("asyncio.tasks", "_wait_for_one"),
        ("asyncio.taskgroups", "__aexit__"),
        ("asyncio.locks", "acquire"),
    )


def _uncompleted(iterator: Any, values: list[Any]) -> Any:
    """The futures of an `as_completed` without a time-out. Before Python 3.13, that is a generator."""
    if iterator is not None and iterator._timeout_handle is None:
        return iterator._todo
    for value in reversed(values):
        is_its_generator = type(value) is GeneratorType and value.gi_code is asyncio.as_completed.__code__
        if is_its_generator and value.gi_frame.f_locals["timeout"] is None:
            return value.gi_frame.f_locals["todo"]
    raise Busy
