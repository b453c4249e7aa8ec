"""Carries out a plan that runs functions of the program, such as the handler for each job of a batch.

Each function has a task of its own. A copied context would not be enough: programs keep state by `current_task()`, as
SQLAlchemy's sessions and anyio's cancel scopes do, and a late `cancel` of a shared task would hit the next job.

A task is cheap, but a tick of the event loop is not. So while functions end without waiting, spare tasks are made in
advance, and all run in one tick. Each resumes the plan and runs the next function, but only if

- the previous task has ended without an error, so that functions run one at a time and in order;
- that task has scheduled nothing that must come first (_scheduled.py);
- time is left, so that the rest of the program gets its turn.

Otherwise the spare tasks end unused.
"""

import asyncio
import inspect
import warnings
from contextlib import nullcontext
from functools import partial
from time import monotonic
from typing import Any

from .._plans import Invoke, Plan, Wait, resume
from ._plans import perform, post, resolve
from ._scheduled import count_references, watch_scheduled

# The quick jobs of a worker's batches take about so long in one tick of the event loop, or else one job of each does.
TICK_SECONDS = 0.005
MOST_TASKS = 256
# Trying to share a tick takes time too. After a try without gain, so many functions run without one.
UNTRIED = 16

Answer = tuple[Any, BaseException | None]


class Pacing:
    """What the series of a worker share."""

    def __init__(self) -> None:
        self.running = 0
        self.width = 1
        """How many tasks a series makes for one tick."""
        self._untried = 0

    def should_try(self) -> bool:
        self._untried -= 1
        return self._untried < 0

    def adapt(self, quick: int, has_room: bool) -> None:
        """`quick` functions have passed their tick on to another. `has_room` says that the last one could have too."""
        self.width = min(max(self.width, 2 * (quick + 1)), MOST_TASKS) if has_room else max(1, quick)
        self._untried = 0 if has_room or quick > 1 else UNTRIED


class Series:
    def __init__(self, plan: Plan[None], pacing: Pacing) -> None:
        self._plan = plan
        self._pacing = pacing
        self._loop = asyncio.get_running_loop()
        self._scheduled = watch_scheduled(self._loop)
        self._wait: Wait | None = None
        """What the plan waits for, or None at its end."""
        self._task: asyncio.Task[Answer] | None = None
        """The task whose answer the plan has not got yet."""
        self._ended: asyncio.Future[None] | None = None
        self._has_returned = False
        self._is_kept = False
        """Whether the program still refers to the argument of the function that has returned."""
        self._until = 0.0
        self._quick = 0

    async def follow(self) -> None:
        self._pacing.running += 1
        try:
            self._resume(None)
            while (wait := self._wait) is not None:
                if isinstance(wait, Invoke):
                    await self._invoke(wait)
                else:
                    self._resume(await perform(wait))
        finally:
            self._pacing.running -= 1
            self._plan.close()

    def _resume(self, answer: Any) -> None:
        try:
            self._wait = resume(self._plan, answer)
        except StopIteration:
            self._wait = None

    async def _invoke(self, first: Invoke) -> None:
        self._has_returned, self._quick = False, 0
        self._task = self._loop.create_task(self._run(first))
        # An eager task may have ended already.
        is_free = self._task.done()
        if first.following and self._scheduled is not None and self._pacing.should_try():
            for _ in range(min(self._pacing.width - 1, first.following)):
                self._loop.create_task(self._run(None))
            # This task goes on directly behind those.
            await asyncio.sleep(0)
            is_free = self._is_free()
            self._pacing.adapt(self._quick, is_free and monotonic() < self._until)
        task, self._task = self._task, None
        if task is None:
            return
        abort = self._wait.abort if isinstance(self._wait, Invoke) else None
        if self._has_returned and not is_free:
            await asyncio.sleep(0)
        elif not is_free:
            self._ended = self._loop.create_future()
            task.add_done_callback(partial(resolve, self._ended))
            with nullcontext() if abort is None else abort.listening(partial(post, self._loop, task.cancel)):
                await self._ended
            self._ended = None
        try:
            answer = task.result()
        except asyncio.CancelledError as error:
            answer = None, abort.error() if abort is not None and abort.is_set else error
        self._resume(answer)

    def _is_free(self) -> bool:
        """Whether the last function has returned, and the plan may go on in the same tick."""
        return self._has_returned and self._scheduled is not None and self._scheduled.may_wait(self._is_kept)

    def _take_over(self) -> Invoke | None:
        """Returns the function for a spare task. If the plan raises an error, `_invoke` finds that in the task."""
        previous = self._task
        if previous is None or monotonic() >= self._until or previous.cancelled() or not self._is_free():
            self._until = 0
            return None
        self._task, self._has_returned = asyncio.current_task(self._loop), False
        self._quick += 1
        self._resume(previous.result())
        if isinstance(self._wait, Invoke):
            return self._wait
        self._task = None
        return None

    async def _run(self, invoke: Invoke | None) -> Answer:
        if invoke is not None:
            self._until = monotonic() + TICK_SECONDS / max(1, self._pacing.running)
            if self._scheduled is not None:
                self._scheduled.begin()
        elif (invoke := self._take_over()) is None:
            return None, None
        if invoke.on_begin is not None:
            invoke.on_begin()
        references = count_references(invoke.argument)
        try:
            result = invoke.function(invoke.argument)
            if inspect.isawaitable(result):
                result = await result
            elif invoke.abort is not None:
                text = f"the handler {invoke.function!r} is not async, so it blocks the event loop while it runs"
                warnings.warn(text, RuntimeWarning, stacklevel=1)
            if result is not None and inspect.iscoroutine(result):
                result.close()
                raise TypeError(f"the handler has returned {result.__qualname__}(…) without await")
        except (asyncio.CancelledError, GeneratorExit, KeyboardInterrupt):
            raise
        except BaseException as error:
            return None, error
        self._has_returned = True
        self._is_kept = count_references(invoke.argument) != references
        if self._ended is not None:
            # The task's callback would take one more tick of the event loop.
            resolve(self._ended)
        return result, None
