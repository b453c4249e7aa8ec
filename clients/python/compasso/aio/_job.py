"""One attempt at a job, for asyncio."""

import threading

from .._codec import Data
from .._generics import Payload
from .._job import BaseJob, Origin
from .._removed import RemovedFromJob


class Job(BaseJob[Payload], RemovedFromJob):
    """A message of the queue's channel, for one attempt. To stop it, the worker cancels its handler's task."""

    _has_own_task = True

    def __init__(
        self, item: Data, lease: int, signal: threading.Event | None = None, origin: Origin | None = None
    ) -> None:
        super().__init__(item, lease, origin)
        self.signal = signal or threading.Event()
        """As with threads. A workflow's cancellation only sets this, so a slow step should check `is_set()`."""
