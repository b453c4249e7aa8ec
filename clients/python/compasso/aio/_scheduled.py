"""Tells whether what handlers have scheduled in their event loop must run before their job ends, and the next begins.

A task that a handler has made or woken must: it may send a follow-up, or stop the worker. So must the callbacks of a
task or a future, which may clean up. Any other callback of `call_soon` may wait, unless it could use the job.
It still runs before the end of its batch is reported, because that report is a later callback.

asyncio shows its callbacks only in private attributes. If a probe does not recognise those, each job has its own tick
of the event loop.
"""

import asyncio
import sys
from collections import deque
from collections.abc import Callable

# Where Python counts no references, no two answers are equal.
count_references: Callable[[object], object] = getattr(sys, "getrefcount", lambda _: object())
# For each class of event loop, the result of its probe.
_is_recognised: dict[type, bool] = {}


class Scheduled:
    def __init__(self, handles: deque[object]) -> None:
        self._handles = handles
        self._seen: object = None
        self._has_callbacks = False

    def begin(self) -> None:
        """What is scheduled by now does not count."""
        self._seen, self._has_callbacks = self._handles[-1] if self._handles else None, False

    def may_wait(self, is_job_kept: bool) -> bool:
        handles = self._handles
        # Another thread may append meanwhile, which would break an iterator.
        last = index = len(handles) - 1
        while index >= 0 and handles[index] is not self._seen:
            if _concerns_future(handles[index]):
                return False
            index -= 1
        if index < last:
            self._seen, self._has_callbacks = handles[last], True
        return not (is_job_kept and self._has_callbacks)


def _concerns_future(handle: object) -> bool:
    callback, arguments = getattr(handle, "_callback", None), getattr(handle, "_args", None)
    if callback is None or arguments is None:
        return True
    return any(map(asyncio.isfuture, (getattr(callback, "__self__", None), *arguments)))


def watch_scheduled(loop: asyncio.AbstractEventLoop) -> Scheduled | None:
    """A task factory may begin its tasks earlier or later than asyncio does, so its loop is not watched."""
    handles = getattr(loop, "_ready", None)
    if not isinstance(handles, deque) or loop.get_task_factory() is not None:
        return None
    if type(loop) not in _is_recognised:
        _is_recognised[type(loop)] = _probe(loop, Scheduled(handles))
    return Scheduled(handles) if _is_recognised[type(loop)] else None


def _probe(loop: asyncio.AbstractEventLoop, scheduled: Scheduled) -> bool:
    """Whether a new task and the callback of a future are seen to come first."""

    async def nothing() -> None:
        pass

    scheduled.begin()
    loop.create_task(nothing())
    is_task_seen = not scheduled.may_wait(False)
    scheduled.begin()
    future = loop.create_future()
    future.add_done_callback(lambda _: None)
    future.set_result(None)
    return is_task_seen and not scheduled.may_wait(False)
