"""Lets a workflow's handler be written once, for asyncio, and also run in threads."""

from collections.abc import Coroutine
from functools import partial
from typing import Any

from compasso import WorkflowContext


def drive(coroutine: Coroutine[Any, Any, Any]) -> Any:
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("a handler in a thread has waited for an event loop")


class InThread:
    """Gives the job for threads the coroutines of the job for asyncio. They block, so they need no event loop."""

    def __init__(self, job: WorkflowContext[Any]) -> None:
        self.job = job

    def __getattr__(self, name: str) -> Any:
        async def operation(*arguments: Any, **options: Any) -> Any:
            return getattr(self.job, name)(*arguments, **options)

        return operation if name in ("run", "step", "sleep", "wait_for") else getattr(self.job, name)

    async def race(self, *branches: Coroutine[Any, Any, Any]) -> Any:
        return self.job.race(*(partial(drive, branch) for branch in branches))

    async def shield(self, branch: Coroutine[Any, Any, Any]) -> Any:
        return self.job.shield(partial(drive, branch))

    async def all(self, *branches: Coroutine[Any, Any, Any]) -> Any:
        return self.job.all(*(partial(drive, branch) for branch in branches))
