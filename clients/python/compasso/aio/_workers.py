"""Both kinds of workers, for asyncio."""

import asyncio
from functools import partial
from typing import Any

from .._plans import Until
from .._running import Running, wait_for_all
from .._serving import BaseServing
from .._worker import BaseWorker
from ._plans import follow, perform, post
from ._runner import spawn


class Awaiting(Running):
    """The methods of a worker whose handlers run in tasks."""

    async def wait(self) -> None:
        """Returns when the worker has stopped. Raises CallError if it cannot go on; an outage is no such reason.

        In the main thread, SIGTERM and Ctrl-C stop the worker meanwhile. A second signal ends the grace.
        """
        await follow(wait_for_all([self]))

    async def stop(self, grace_ms: float | None = None) -> None:
        """Takes no more work, and waits for the running handlers. After `grace_ms`, it cancels them.

        A workflow is given back when its runs have ended. In one of the worker's own handlers, it does not wait.
        """
        await follow(self._stop_and_wait(grace_ms))

    async def _end_with_event_loop(self) -> None:
        """`asyncio.run` cancels all tasks at its end. The worker then gives its work back, and takes no more."""
        try:
            await perform(Until(self._ended))
        except asyncio.CancelledError:
            await self.stop(0)
            raise


class Worker(BaseWorker, Awaiting):
    """What `Client.work` returns."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        spawn(self._end_with_event_loop())


class Serving(BaseServing, Awaiting):
    """What `Client.serve` returns."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.ready = asyncio.Event()
        """Set when a broker has accepted the worker."""
        self._ready.listen(partial(post, asyncio.get_running_loop(), self.ready.set))
        spawn(self._end_with_event_loop())
