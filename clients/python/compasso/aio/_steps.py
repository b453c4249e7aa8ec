"""Decides when the coroutines of `job.step` begin their steps.

A coroutine begins its step when it runs, so a handler can build a list of them, and await those in turn or under a
semaphore. A step whose coroutine never runs begins when the handler has let go of that, or else when it returns. The
exception is the rest of a list that the handler has begun to await: after a `break` or an error, that must not run.
A sleep or a wait for a signal begins only if its coroutine runs.
"""

import asyncio
import inspect
import itertools
from collections import deque
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any

from .._errors import log
from .._job import BaseJob
from .._plans import Pause, Plan
from .._steps.step import GivenBack, Step
from ._activity import TaskActivity
from ._plans import post, resolve
from ._scheduled import count_references

# `wait_for` and `gather` each need a tick of the event loop before they run a coroutine.
LAST_TICKS = 5


class LazyStep(Step):
    """A task shows only in private attributes whether it is awaited. Without them, it is taken to be."""

    coroutine: Coroutine[Any, Any, Any]

    def __init__(self, name: str, index: int) -> None:
        super().__init__(name)
        self.index = index
        self.task: asyncio.Task[Any] | None = None
        self.is_running = False
        self.is_invalid = False
        self.has_raised = False
        self.is_only_gathered = False
        self._unshared = object()

    def is_awaited(self) -> bool:
        has_own_task = self.task is not None and self.task.get_coro() is self.coroutine
        return self.is_running and not (has_own_task and not getattr(self.task, "_callbacks", True))

    def is_error_seen(self) -> bool:
        return self.has_raised and not getattr(self.task, "_log_traceback", False)

    def is_error_received(self) -> bool:
        # `gather` reads all errors, but raises only the first. The traceback of the others begins in this module.
        traceback = None if self.error is None else self.error.__traceback__
        if self.is_only_gathered and (traceback is None or traceback.tb_frame.f_globals is globals()):
            return False
        # In doubt, the dead step stays.
        return self.has_raised and not getattr(self.task, "_log_traceback", True)

    def may_run(self) -> bool:
        """False if the coroutine has run, was closed, or belongs to a task that was cancelled."""
        return inspect.getcoroutinestate(self.coroutine) == inspect.CORO_CREATED

    def is_discarded(self) -> bool:
        # Versions of Python count differently, so it compares with an object that only this step refers to.
        # A weak reference would let Python warn of a missing await.
        return count_references(self.coroutine) == count_references(self._unshared)


class LazySteps:
    def __init__(self, job: BaseJob[Any], activity: TaskActivity | None) -> None:
        self._job = job
        self._activity = activity
        self._unbegun_waits: dict[int, LazyStep] = {}
        self._indexes = itertools.count()
        self._unbegun: dict[int, LazyStep] = {}
        self._new: deque[LazyStep] = deque()
        self._waking: deque[asyncio.Future[None]] = deque()
        self._kept: list[LazyStep] = []
        """The handler has kept their coroutines, and has awaited no older one since. The newest is last."""

    def make(self, name: str, prepare: Callable[[Step], None]) -> Coroutine[Any, Any, Any]:
        """Any thread may call this."""
        step = self._make_step(name)
        try:
            prepare(step)
        except Exception as error:
            step.error = error
        coroutine = step.coroutine = self._run(step, prepare)
        self._unbegun[step.index] = step
        if not self._new:
            with suppress(RuntimeError):
                asyncio.get_running_loop().call_soon(self._begin_discarded)
        self._new.append(step)
        return coroutine

    def make_wait(self, wanted: Step) -> Coroutine[Any, Any, Any]:
        step = self._make_step(wanted.name)
        step.wait = wanted.wait
        step.coroutine = self._run_wait(step)
        self._unbegun_waits[step.index] = step
        return step.coroutine

    def _make_step(self, name: str) -> LazyStep:
        if self._activity is not None:
            self._activity.enter()
        return LazyStep(name, next(self._indexes))

    def begin_rest(self, has_returned: bool) -> Plan[None]:
        """Call this when the handler has ended."""
        for _ in range(LAST_TICKS if self._unbegun and has_returned else 0):
            yield Pause(0)
        for step in [*self._kept, *self._new] if has_returned else ():
            self._begin_unawaited(step)
        skipped = [step for step in list(self._unbegun.values()) if step.may_run()]
        if skipped and has_returned:
            text = "job %d has awaited only the first steps that it has built; %d were not added, beginning with %r"
            log.warning(text, self._job.n, len(skipped), skipped[0].name)
        waits = [step for step in list(self._unbegun_waits.values()) if step.may_run()]
        if has_returned and (forgotten := next((step for step in waits if step.is_discarded()), None)):
            log.warning("job %d has not waited for %r, because it has not awaited that", self._job.n, forgotten.name)
        # The replay will await them, so Python must not warn of a missing await.
        is_parked = self._job._deferral is not None and self._job._deferral.kind == "parked"
        for step in [*skipped, *waits]:
            if is_parked or step.is_discarded():
                step.coroutine.close()

    def _begin_discarded(self) -> None:
        with suppress(IndexError):
            while self._new:
                if (step := self._new.popleft()).is_discarded():
                    self._begin_unawaited(step)
                else:
                    self._kept.append(step)

    def _begin_unawaited(self, step: LazyStep) -> None:
        if step.may_run() and self._unbegun.pop(step.index, None) is not None:
            self._begin(step, None)
            if step.is_discarded():
                step.coroutine.close()

    def _begin(self, step: LazyStep, prepare: Callable[[Step], None] | None) -> None:
        try:
            if prepare is not None:
                step.error = None
                prepare(step)
            if step.error is not None:
                raise step.error
            self._job._open_steps().begin(step, step.is_running)
        except Exception as error:
            step.error, step.is_invalid = error, True
            if self._job._origin is not None and not self._job._has_ended:
                self._job._open_steps().refused.append((step, error))

    def _wake(self, woken: "asyncio.Future[None]") -> None:
        """The steps of one answer wake their event loop once, because each time is a switch of threads."""
        self._waking.append(woken)
        self._job._origin_of_steps().brokers.loop.soon(self._wake_all)

    def _wake_all(self) -> None:
        if self._waking:
            futures = [self._waking.popleft() for _ in range(len(self._waking))]
            for loop, group in itertools.groupby(futures, lambda future: future.get_loop()):
                post(loop, _resolve_all, list(group))

    async def _run(self, step: LazyStep, prepare: Callable[[Step], None]) -> Any:
        step.task, step.is_running = asyncio.current_task(), True
        try:
            self._begin_discarded()
            with suppress(IndexError):
                while self._kept and self._kept[-1].index >= step.index and step.is_awaited():
                    self._kept.pop()
            if self._unbegun.pop(step.index, None) is not None:
                # Like any coroutine, it reads its arguments when it runs.
                self._begin(step, prepare)
            if not step.is_invalid:
                await self._until_settled(step)
        finally:
            step.is_running = False
        step.has_raised = step.error is not None
        step.is_only_gathered = step.has_raised and _is_only_gathered(step.task)
        return step.outcome()

    async def _run_wait(self, step: LazyStep) -> Any:
        del self._unbegun_waits[step.index]
        step.task = asyncio.current_task()
        step.is_running = True
        try:
            self._begin_discarded()
            if self._job._has_ended:
                raise asyncio.CancelledError
            self._job._open_steps().begin(step, True)
            await self._until_settled(step)
        finally:
            step.is_running = False
        return step.outcome()

    async def _until_settled(self, step: LazyStep) -> None:
        woken = asyncio.get_running_loop().create_future()
        step.settled.listen(partial(self._wake, woken))
        await (woken if self._activity is None else self._activity.block(woken, step))
        if self._job._over.is_set or isinstance(step.error, GivenBack):
            raise asyncio.CancelledError


def _is_only_gathered(task: "asyncio.Task[Any] | None") -> bool:
    """Whether a `gather` waits for this task, and none that returns its errors as values."""
    callbacks = [callback for callback, _ in getattr(task, "_callbacks", None) or () if inspect.isfunction(callback)]
    choices = [inspect.getclosurevars(callback).nonlocals.get("return_exceptions") for callback in callbacks]
    return False in choices and True not in choices


def _resolve_all(futures: "list[asyncio.Future[None]]") -> None:
    for future in futures:
        resolve(future)
