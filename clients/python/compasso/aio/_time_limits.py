"""Finds a time limit of asyncio around a sleep or wait. It would never fire, because parking ends the handler.

asyncio does not say which time limits a task is under. But a suspended coroutine refers to each context manager that it
has entered, and the garbage collector shows those references.
"""

import asyncio
import gc
from collections.abc import Iterator
from types import MethodType
from typing import Any

from .._workflows.side_by_side import Member, SideBySide

WAITING_FUNCTIONS = (asyncio.wait.__code__, asyncio.wait_for.__code__)


def find_time_limit(side_by_side: SideBySide) -> str | None:
    """Call this when the handler is at rest. Returns what is wrong, with its remedy."""
    checked: set[Any] = set()
    for wait in side_by_side.waits if side_by_side.has_changed else ():
        for task in _tasks_around(wait):
            if task not in checked and isinstance(task, asyncio.Task) and _has_time_limit(task):
                remedy = "use timeout_ms, or job.race with job.sleep"
                return f"the handler awaits {wait.label} under a time limit of asyncio, which parking ends; {remedy}"
            checked.add(task)
    return None


def _tasks_around(member: Member | None) -> Iterator[Any]:
    while member is not None:
        yield from (member.task, member.strand.task)
        member = member.strand.group


def _has_time_limit(task: "asyncio.Task[Any]") -> bool:
    coroutine: Any = task.get_coro()
    while getattr(coroutine, "cr_frame", None) is not None:
        if coroutine.cr_code in WAITING_FUNCTIONS and coroutine.cr_frame.f_locals.get("timeout") is not None:
            return True
        if any(map(_is_ticking, gc.get_referents(coroutine))):
            return True
        coroutine = coroutine.cr_await
    return False


def _is_ticking(value: Any) -> bool:
    """Until Python 3.13, the coroutine has the bound method `__aexit__`. Only the `repr` shows the state."""
    limit = value.__self__ if type(value) is MethodType else value
    return type(limit) is asyncio.Timeout and limit.when() is not None and "[active]" in repr(limit)
