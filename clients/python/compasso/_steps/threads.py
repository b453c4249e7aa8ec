"""Finds out what the threads of a handler wait for.

Only its stack shows that a thread waits for a future or another thread. Whatever is not recognised counts as work.

A thread that the handler does not wait for delays parking only if it has begun a step or wait. `ThreadPoolExecutor`
passes on the exception of a stop, but `multiprocessing.pool.ThreadPool` does not. An error that ends a thread or stays
in a future is not received; `exception()` alone does not count.
"""

import sys
import threading
from collections.abc import Callable, Iterator
from concurrent import futures
from contextlib import suppress
from functools import cached_property, partial
from types import FrameType
from typing import Any, NamedTuple

from .._loop import Loop
from .step import UNKNOWN_RUNTIME, Busy, Step

POOL_MODULE = "concurrent.futures.thread"
FUTURE_WAITS = (futures.Future.result.__code__, futures.Future.exception.__code__)
# The variable of each function that has the futures.
GROUP_WAITS = {futures.wait.__code__: "fs", futures.as_completed.__code__: "pending"}


class Branch(NamedTuple):
    """A thread and its newest step or wait. In a pool, the thread belongs to the job only until `future` is done."""

    step: Step
    future: "futures.Future[Any] | None"
    pool: set[threading.Thread]


class ThreadActivity:
    def __init__(self, loop: Loop, root: threading.Thread) -> None:
        self.obstacle: str | None = None
        self._loop = loop
        self._root = root
        self._branches: dict[threading.Thread, Branch] = {}

    def enter(self, step: Step) -> None:
        """A thread calls this when it has begun a step, and is about to block."""
        thread = threading.current_thread()
        future = None
        pool: set[threading.Thread] = set()
        for frame in _stack(None if thread is self._root else sys._getframe(1)):
            with suppress(KeyError, AttributeError):
                if _is_pool_loop(frame):
                    future = frame.f_locals["work_item"].future
                    pool = frame.f_locals["executor_reference"]()._threads
        self._branches[thread] = Branch(step, future, pool)

    def give_turn(self, then: Callable[[bool], None]) -> None:
        self.survey(lambda awaited: then(bool(awaited)))

    def survey(self, then: Callable[[list[Step]], None]) -> None:
        awaited: list[Step] = []
        self.obstacle = None
        # The threads run meanwhile, so a variable may be missing, and a set may change.
        with suppress(KeyError, AttributeError, RuntimeError):
            try:
                awaited = Survey(self._branches.copy()).awaited_by(self._root)
            except Busy as busy:
                self.obstacle = busy.obstacle
        self._loop.soon(partial(then, awaited))


class Survey:
    """Its methods raise Busy."""

    def __init__(self, branches: dict[threading.Thread, Branch]) -> None:
        self._branches = branches
        self._runners = {branch.future: thread for thread, branch in branches.items()}
        self._seen: set[threading.Thread] = set()
        self._read: dict[int, FrameType] = {}
        self._awaited: list[Step] = []

    @cached_property
    def _frames(self) -> dict[int, FrameType]:
        """A handler that waits in its only thread needs none."""
        if not _are_stacks_known():
            raise Busy(UNKNOWN_RUNTIME)
        return sys._current_frames()

    @cached_property
    def _living(self) -> set[threading.Thread]:
        """Greenlets have no stack here."""
        return {thread for thread in threading.enumerate() if thread.ident in self._frames}

    def awaited_by(self, root: threading.Thread) -> list[Step]:
        self._visit(root)
        awaited = self._awaited.copy()
        for thread, branch in self._branches.items():
            is_finished = branch.future is not None and branch.future.done()
            # The other threads of its pool may be on their way to a step.
            for other in () if is_finished else {thread, *branch.pool} - self._seen:
                if other in self._living and not self._is_spare(other):
                    self._visit(other)
        has_moved = self._read and not self._read.items() <= sys._current_frames().items()
        if has_moved:
            raise Busy
        return awaited

    def _top_of(self, thread: threading.Thread) -> FrameType:
        if thread.ident is None or thread not in self._living:
            raise Busy
        return self._read.setdefault(thread.ident, self._frames[thread.ident])

    def _is_spare(self, thread: threading.Thread) -> bool:
        top = self._top_of(thread)
        return _is_pool_loop(top) and top.f_locals["work_queue"].empty() and "work_item" not in top.f_locals

    def _visit(self, thread: threading.Thread) -> None:
        if thread in self._seen:
            return
        self._seen.add(thread)
        branch = self._branches.get(thread)
        if branch is not None and not branch.step.settled.is_set:
            self._awaited.append(branch.step)
            return
        top = self._top_of(thread)
        first = len(self._awaited)
        if self._visit_awaited(top).f_locals["timeout"] is not None:
            raise Busy.of_timeout(self._awaited[first:])

    def _visit_awaited(self, top: FrameType) -> FrameType:
        """Returns the frame that has the time-out of this thread's wait."""
        for frame in _stack(top):
            if frame.f_code is threading.Thread.join.__code__:
                self._visit(frame.f_locals["self"])
                return frame
            if frame.f_globals is not vars(threading):
                break
        if top.f_code is not threading.Condition.wait.__code__:
            raise Busy
        for future in _futures_awaited_in(frame):
            # One that has not begun waits for a thread of its pool.
            if future.running() or future.done():
                self._visit(self._runners[future])
        return top


def _are_stacks_known() -> bool:
    """Whether the functions whose frames a survey reads have the variables that it expects.

    It starts no pool to try them, because Python refuses that once the main thread has ended.
    """
    expected: list[tuple[Any, set[str]]] = [
        (threading.Thread.join.__code__, {"self", "timeout"}),
        (threading.Condition.wait.__code__, {"timeout"}),
        *((code, {"self"}) for code in FUTURE_WAITS),
        *((code, {name, "waiter"}) for code, name in GROUP_WAITS.items()),
    ]
    if (pools := sys.modules.get(POOL_MODULE)) is not None:
        code = getattr(getattr(pools, "_worker", None), "__code__", None)
        expected.append((code, {"work_item", "work_queue", "executor_reference"}))
    has_frames = hasattr(sys, "_current_frames")
    return has_frames and all(code and names <= {*code.co_varnames, *code.co_cellvars} for code, names in expected)


def _futures_awaited_in(frame: FrameType) -> "list[futures.Future[Any]]":
    if frame.f_code in FUTURE_WAITS:
        members = [frame.f_locals["self"]]
        is_waking = members[0].done()
    elif frame.f_code in GROUP_WAITS:
        members = [future for future in frame.f_locals[GROUP_WAITS[frame.f_code]] if not future.done()]
        is_waking = frame.f_locals["waiter"].event.is_set()
    else:
        raise Busy
    if is_waking:
        raise Busy
    return members


def _is_pool_loop(frame: FrameType) -> bool:
    return frame.f_code.co_name == "_worker" and frame.f_globals.get("__name__") == POOL_MODULE


def _stack(frame: FrameType | None) -> Iterator[FrameType]:
    while frame is not None:
        yield frame
        frame = frame.f_back
