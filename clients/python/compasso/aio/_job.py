"""One attempt at a job, for asyncio."""

import asyncio
import inspect
import threading
from collections.abc import Coroutine
from typing import TYPE_CHECKING, Any

from .._codec import Data
from .._generics import Next, NextResult, Payload, PayloadOf
from .._handle import BaseQueue
from .._job import BaseJob, Origin
from .._options import StepOptions
from .._plans import Plan
from ._steps import LazySteps

if TYPE_CHECKING:
    from typing_extensions import Unpack


class Job(BaseJob[Payload]):
    """A message of the queue's channel, for one attempt. It has no `signal`: its handler's task is cancelled."""

    _has_own_task = True

    def __init__(
        self, item: Data, lease: int, signal: threading.Event | None = None, origin: Origin | None = None
    ) -> None:
        super().__init__(item, lease, origin)
        self._lazy: LazySteps | None = None

    def step(
        self, name: str, queue: BaseQueue[Next, NextResult], payload: PayloadOf[Next], **options: "Unpack[StepOptions]"
    ) -> Coroutine[Any, Any, NextResult]:
        """See `compasso.Job.step`. `asyncio.gather` runs steps side by side.

        The step begins when it is awaited. One without `await` is stored before its parent is done.
        """
        with self._lock:
            self._lazy = self._lazy or LazySteps(self)
        return self._lazy.make(name, lambda step: self._prepare(step, queue, payload, options))

    def _end_handler(self, raised: BaseException | None) -> Plan[BaseException | None]:
        if self._lazy is not None:
            yield from self._lazy.begin_rest(raised is None)
        return (yield from super()._end_handler(raised))


# Decorators and mocks ask whether a function is async.
if hasattr(inspect, "markcoroutinefunction"):
    inspect.markcoroutinefunction(Job.step)
else:
    vars(Job.step)["_is_coroutine"] = vars(asyncio.coroutines)["_is_coroutine"]
