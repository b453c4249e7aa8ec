"""One attempt at a job, for asyncio."""

import threading
from typing import TYPE_CHECKING

from .._codec import Data
from .._generics import Next, NextResult, Payload, PayloadOf
from .._handle import BaseQueue
from .._job import BaseJob, Origin
from .._options import StepOptions
from ._plans import follow

if TYPE_CHECKING:
    from typing_extensions import Unpack


class Job(BaseJob[Payload]):
    """A message of the queue's channel, for one attempt. It has no `signal`: its handler's task is cancelled."""

    def __init__(
        self, item: Data, lease: int, signal: threading.Event | None = None, origin: Origin | None = None
    ) -> None:
        super().__init__(item, lease, origin)

    async def step(
        self, name: str, queue: BaseQueue[Next, NextResult], payload: PayloadOf[Next], **options: "Unpack[StepOptions]"
    ) -> NextResult:
        """See `compasso.Job.step`. `asyncio.gather` runs steps side by side."""
        result: NextResult = await follow(self._step(name, queue, payload, options))
        return result
