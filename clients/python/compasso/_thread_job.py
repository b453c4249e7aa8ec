"""One attempt at a job, for threads."""

import threading

from ._codec import Data
from ._generics import Payload
from ._job import BaseJob, Origin
from ._removed import RemovedFromJob


class Job(BaseJob[Payload], RemovedFromJob):
    """A message of the queue's channel, for one attempt."""

    def __init__(self, item: Data, lease: int, signal: threading.Event, origin: Origin | None = None) -> None:
        super().__init__(item, lease, origin)
        self.signal = signal
        """Set by the time limit, a drop, a cancellation, a lost lease, a stop that gives it back, and a long close."""
