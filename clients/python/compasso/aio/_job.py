"""One attempt at a job, for asyncio."""

import threading

from .._codec import Data
from .._generics import Payload
from .._job import BaseJob, Origin
from .._removed import RemovedFromJob


class Job(BaseJob[Payload], RemovedFromJob):
    """A message of the queue's channel, for one attempt. It has no `signal`: its handler's task is cancelled."""

    _has_own_task = True

    def __init__(
        self, item: Data, lease: int, signal: threading.Event | None = None, origin: Origin | None = None
    ) -> None:
        super().__init__(item, lease, origin)
