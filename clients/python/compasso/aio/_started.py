"""Finds the tasks that a handler has started, wherever it keeps them.

A task copies the context of the code that starts it, so it inherits the handler's mark. Before Python 3.12, only the
garbage collector shows a task's context. _probe.py checks that these tasks are found.

A task with an empty `contextvars.Context()` lacks the mark, so it counts only if the handler has it in a variable.
"""

import asyncio
import gc
from collections import defaultdict
from contextvars import Context, ContextVar
from functools import cached_property
from typing import Any

_mark: ContextVar[object] = ContextVar("compasso.handler")


def mark_handler() -> None:
    """Call this in the handler's task, before the handler begins."""
    _mark.set(object())


class StartedTasks:
    """It lists the tasks of the running event loop once, so it is valid only until any of them runs."""

    def of(self, root: "asyncio.Task[Any]") -> "list[asyncio.Task[Any]]":
        return self._by_mark[_context_of(root).get(_mark)]

    @cached_property
    def _by_mark(self) -> "dict[object, list[asyncio.Task[Any]]]":
        tasks = defaultdict(list)
        for task in asyncio.all_tasks():
            tasks[_context_of(task).get(_mark)].append(task)
        return tasks


def _context_of(task: Any) -> Context:
    context = task.get_context() if hasattr(task, "get_context") else getattr(task, "_context", None)
    # The contexts of its callbacks come after its own.
    for one in gc.get_referents(task) if context is None else [context]:
        if isinstance(one, Context):
            return one
    raise AttributeError("the task shows no context")
