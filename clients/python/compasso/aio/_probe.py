"""Checks that a survey reads this Python correctly, by surveying handlers whose state is known.

Python documents none of what a survey reads, and a wrong reading could park a job during its own work.
"""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from .._steps.step import Busy, Step
from ._plans import resolve
from ._started import StartedTasks, mark_handler
from ._survey import TASK_GROUP, Survey

# No handler below needs more ticks of the event loop to come to a halt.
TICKS = 4
NEVER_SECONDS = 3600

Future = asyncio.Future[None]
# It gets the future of a wait, and one that stands for its own work.
Handler = Callable[[Future, Future], Coroutine[Any, Any, None]]


async def _await(future: Future) -> None:
    await future


async def _only_wait(wait: Future, work: Future) -> None:
    await _await(wait)


async def _gather(wait: Future, work: Future) -> None:
    await asyncio.gather(wait, work)


async def _race(wait: Future, work: Future) -> None:
    await asyncio.wait([wait, work], return_when=asyncio.FIRST_COMPLETED)


async def _take_completed(wait: Future, work: Future) -> None:
    for one in asyncio.as_completed([wait, work]):
        await one


async def _await_later(wait: Future, work: Future) -> None:
    task = asyncio.Task(_await(work))
    await wait
    await task


async def _hide_task(wait: Future, work: Future) -> None:
    hidden = {"task": asyncio.Task(_await(work))}
    await wait
    await hidden["task"]


async def _work_in_group(wait: Future, work: Future) -> None:
    async with TASK_GROUP() as group:
        group.create_task(_await(work))
        await wait


async def _time_out(wait: Future, work: Future) -> None:
    await asyncio.wait_for(wait, NEVER_SECONDS)


WORKING: list[Handler] = [_gather, _race, _take_completed, _await_later, _time_out]
if TASK_GROUP:
    WORKING.append(_work_in_group)


async def _handle(handler: Handler, wait: Future, work: Future) -> None:
    mark_handler()
    await handler(wait, work)


async def _seems_busy(handler: Handler, lists_tasks: bool) -> bool:
    """Without the list of tasks, the stacks alone must show the work."""
    loop = asyncio.get_running_loop()
    wait: Future = loop.create_future()
    work: Future = loop.create_future()
    task = asyncio.Task(_handle(handler, wait, work))
    try:
        for _ in range(TICKS):
            # A program's tests may have replaced `asyncio.sleep`.
            tick = loop.create_future()
            loop.call_soon(resolve, tick)
            await tick
        survey = Survey({wait: Step("probe")})
        awaited = survey.awaited_by(task, ())
        survey.visit_loose_tasks(StartedTasks().of(task) if lists_tasks else ())
        return not awaited
    except (Busy, KeyError, AttributeError):
        return True
    finally:
        resolve(wait)
        resolve(work)
        await task


class Probe:
    """It runs in a handler's event loop. If that ends first, another loop runs it again."""

    def __init__(self) -> None:
        self.has_passed: bool | None = None
        self._tasks: set[asyncio.Task[None]] = set()

    def start(self, loop: asyncio.AbstractEventLoop) -> None:
        if not any(task.get_loop() is loop for task in self._tasks.copy()):
            task = asyncio.Task(self._run(), loop=loop)
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _run(self) -> None:
        try:
            are_busy = [await _seems_busy(handler, False) for handler in WORKING]
            are_busy.append(await _seems_busy(_hide_task, True))
            self.has_passed = all(are_busy) and not await _seems_busy(_only_wait, True)
        except Exception:
            self.has_passed = False


PROBE = Probe()
