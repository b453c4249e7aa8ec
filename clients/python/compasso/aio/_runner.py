"""Runs a worker's handlers as tasks of the event loop in which the worker was started.

Each job has its own task and context variables. Jobs of a batch that end without waiting share a turn of the event loop
for about 5 ms, so a callback of `call_soon` that does not refer to its job may run after later jobs.
"""

import asyncio
import contextvars
import inspect
from collections.abc import Coroutine
from functools import partial
from typing import Any

from .._plans import Plan
from .._runner import OnEnd
from ._plans import post
from ._series import Pacing, Series

_current: contextvars.ContextVar["Tasks | None"] = contextvars.ContextVar("compasso", default=None)
# An event loop refers to its tasks only weakly.
_tasks: set["asyncio.Task[None]"] = set()


def spawn(coroutine: Coroutine[Any, Any, None]) -> "asyncio.Task[None]":
    task = asyncio.create_task(coroutine, name="compasso")
    _tasks.add(task)
    task.add_done_callback(_tasks.discard)
    return task


class Tasks:
    can_cancel = True

    def __init__(self, size: int) -> None:
        try:
            self._loop = asyncio.get_running_loop()
        except RuntimeError:
            raise RuntimeError("a worker of compasso.aio must be started in a running event loop") from None
        self._slots = asyncio.Semaphore(size)
        self._pacing = Pacing()
        self._context = contextvars.copy_context()
        self._context.run(_current.set, self)

    def check(self, handler: object) -> None:
        if not callable(handler) or inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
            raise TypeError(f"the handler must be an async function that does not yield, got {handler!r}")

    def run(self, plan: Plan[None], on_end: OnEnd) -> None:
        def begin() -> None:
            spawn(self._follow(plan)).add_done_callback(partial(_tell, on_end))

        self._loop.call_soon_threadsafe(begin, context=self._context)

    async def _follow(self, plan: Plan[None]) -> None:
        async with self._slots:
            await Series(plan, self._pacing).follow()

    def widen(self) -> None:
        post(self._loop, self._slots.release)

    def is_current(self) -> bool:
        return _current.get() is self

    def close(self) -> None:
        """No task is left idle."""


def _tell(on_end: OnEnd, task: "asyncio.Task[None]") -> None:
    on_end(None if task.cancelled() else task.exception())
