"""Finds out what the tasks of a handler wait for.

asyncio shows that only in private attributes and in the stacks of its coroutines. A future that is not recognised
counts as work. An `async with` that is not seen would count as no work, so _probe.py checks that first.
"""

import asyncio
import gc
from collections.abc import Iterable, Iterator
from itertools import pairwise
from types import AsyncGeneratorType, CoroutineType, FunctionType, GeneratorType, MethodType
from typing import Any

from .._steps.step import Busy, Step

# Python 3.10 has neither.
TASK_GROUP: Any = getattr(asyncio, "TaskGroup", ())
TIMEOUT: Any = getattr(asyncio, "Timeout", ())
# The types through which a coroutine awaits an async generator. They have no public names.
GENERATOR_CALLS = ("async_generator_asend", "anext_awaitable")
PROBE_MODULE = f"{__package__}._probe"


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
        self._check_locks()
        return awaited

    def visit_loose_tasks(self, started: "Iterable[asyncio.Task[Any]]") -> None:
        """Also visits those in the variables of the coroutines that were visited. That list grows meanwhile."""
        self._visit_unfinished(started)
        self._visit_unfinished(self._loose)
        self._check_locks()

    def _check_locks(self) -> None:
        # Another job may free any other lock.
        if not self._wanted_locks <= self._held_locks:
            raise Busy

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
        values = list(_values_of(task.get_coro()))
        frame = next((one.cr_frame for one in chain if _waits_for_tasks(one)), None)
        names = {} if frame is None else frame.f_locals
        owner: Any = names.get("self")
        managers = [one for one in _managers_in(values) if one is not owner]
        first = len(self._awaited)
        for manager in managers:
            if isinstance(manager, asyncio.Semaphore | asyncio.Lock):
                self._held_locks.add(manager)
            elif isinstance(manager, TASK_GROUP):
                self._visit_unfinished(manager._tasks)
        has_timeout = any(isinstance(one, TIMEOUT) and one.when() is not None for one in managers)
        if frame is None and chain and _name_of(chain[-1]) == ("asyncio.tasks", "wait_for"):
            # Before Python 3.12, it uses no `asyncio.timeout`, and awaits a future of its own.
            names = chain[-1].cr_frame.f_locals
            self._visit(names["fut"] if "waiter" in names else waiter)
            has_timeout |= names["timeout"] is not None
        elif frame is None:
            self._visit(waiter)
        elif isinstance(owner, asyncio.Semaphore | asyncio.Lock):
            self._wanted_locks.add(owner)
        elif isinstance(owner, TASK_GROUP):
            self._visit_unfinished(owner._tasks)
        elif frame.f_code.co_name == "_wait_for_one":
            self._visit_unfinished(_uncompleted(owner, values))
        else:
            self._visit_unfinished(names["fs"])
            has_timeout |= names["timeout"] is not None
        if has_timeout:
            raise Busy.of_timeout(self._awaited[first:])


def _values_of(awaitable: Any) -> Iterator[Any]:
    """The variables and stacks of a coroutine and of all that it awaits, each from the bottom up.

    A stack has the exit of each `async with` around the `await`, and the iterator of each `for`. In Python 3.10 the
    frame refers to those, and later the coroutine itself.
    """
    if type(awaitable) is CoroutineType:
        yield from gc.get_referents(awaitable, awaitable.cr_frame)
        yield from _values_of(awaitable.cr_await)
    elif type(awaitable) is AsyncGeneratorType:
        yield from gc.get_referents(awaitable, awaitable.ag_frame)
        yield from _values_of(awaitable.ag_await)
    elif type(awaitable).__name__ in GENERATOR_CALLS:
        for called in gc.get_referents(awaitable)[:1]:
            yield from _values_of(called)


def _managers_in(values: list[Any]) -> Iterator[Any]:
    """An exit is a bound method. From Python 3.14 on, it is a function that is followed by its object."""
    for value, following in pairwise([*values, None]):
        if type(value) is MethodType and getattr(value, "__name__", None) == "__aexit__":
            yield value.__self__
        elif type(value) is FunctionType and getattr(type(following), "__aexit__", None) is value:
            yield following


def _chain(coroutine: Any) -> Iterator[Any]:
    while isinstance(coroutine, CoroutineType):
        yield coroutine
        coroutine = coroutine.cr_await


def _tasks_in_variables(coroutine: Any) -> "Iterator[asyncio.Task[Any]]":
    frame = coroutine.cr_frame
    module = frame.f_globals.get("__name__", "")
    if module.partition(".")[0] in ("asyncio", "compasso") and module != PROBE_MODULE:
        return
    for value in frame.f_locals.values():
        members = tuple(value) if type(value) in (list, set, tuple) else (value,)
        yield from (one for one in members if issubclass(type(one), asyncio.Task))


def _name_of(coroutine: Any) -> tuple[str | None, str]:
    return coroutine.cr_frame.f_globals.get("__name__"), coroutine.cr_code.co_name


def _waits_for_tasks(coroutine: Any) -> bool:
    return _name_of(coroutine) in (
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
