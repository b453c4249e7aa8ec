"""Notes the tasks of a handler, and surveys them in their event loop."""

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any
from weakref import WeakSet

from .._loop import Loop
from .._steps.step import UNKNOWN_RUNTIME, Busy, Step
from .._threads import Task
from ._plans import post
from ._probe import PROBE
from ._started import StartedTasks
from ._survey import Survey

# An end needs about two ticks of the event loop to pass each task, `gather` or `wait` on its way to the handler.
TURN_TICKS = 12
# A task that the handler has begun, and does not await yet, delays parking for so long. It may never end.
LOOSE_WORK_SECONDS = 30

Look = Callable[[StartedTasks], None]
# Listing the tasks of an event loop takes long if it has many, so the surveys of one tick share a list.
_due: dict[asyncio.AbstractEventLoop, list[Look]] = {}


def _look_soon(look: Look) -> None:
    event_loop = asyncio.get_running_loop()
    if event_loop not in _due:
        event_loop.call_soon(_look_at_all, event_loop)
    _due.setdefault(event_loop, []).append(look)


def _look_at_all(event_loop: asyncio.AbstractEventLoop) -> None:
    started = StartedTasks()
    for look in _due.pop(event_loop):
        try:
            look(started)
        except Exception as error:
            # The other jobs must still get their surveys.
            event_loop.call_exception_handler({"message": "compasso cannot survey a handler", "exception": error})


class TaskActivity:
    def __init__(self, loop: Loop, root: "asyncio.Task[Any]") -> None:
        self.obstacle: str | None = None
        self._blocked: dict[asyncio.Future[None], Step] = {}
        """The futures on which steps and waits are awaited."""
        self._loop = loop
        self._root = root
        self._blocked_at = 0.0
        self._branches: WeakSet[asyncio.Task[Any]] = WeakSet()
        self._started: WeakSet[asyncio.Task[Any]] = WeakSet()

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
        def look(started: StartedTasks) -> None:
            awaited: list[Step] = []
            self.obstacle = None
            with suppress(KeyError, AttributeError, RecursionError):
                try:
                    awaited = self._find_awaited(started)
                except Busy as busy:
                    self.obstacle = busy.obstacle
            self._loop.soon(partial(then, awaited))

        self._after_turn(partial(_look_soon, look))

    def _find_awaited(self, started: StartedTasks) -> list[Step]:
        if PROBE.has_passed is None:
            PROBE.start(self._root.get_loop())
            raise Busy
        if not PROBE.has_passed:
            raise Busy(UNKNOWN_RUNTIME)
        survey = Survey(self._blocked)
        awaited = survey.awaited_by(self._root, self._branches)
        if time.monotonic() - self._blocked_at < LOOSE_WORK_SECONDS:
            # While a known task still works, no new list is needed.
            survey.visit_loose_tasks(self._started)
            self._started.update(started.of(self._root))
            survey.visit_loose_tasks(self._started)
        return awaited

    def _after_turn(self, then: Task) -> None:
        event_loop = self._root.get_loop()

        def count_down(ticks: int) -> None:
            if ticks == 0:
                then()
            else:
                event_loop.call_soon(count_down, ticks - 1)

        # The loop first passes on the ends that it has delivered.
        self._loop.soon(partial(post, event_loop, count_down, TURN_TICKS))
