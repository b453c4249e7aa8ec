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
from .._options import Duration, StepOptions
from .._plans import Plan
from .._steps.step import Activity
from ._activity import TaskActivity
from ._started import mark_handler
from ._steps import LazySteps

if TYPE_CHECKING:
    from typing_extensions import Unpack


class Job(BaseJob[Payload]):
    """A message of the queue's channel, for one attempt. It has no `signal`: its handler's task is cancelled."""

    _has_own_task = True
    _task: "asyncio.Task[Any] | None" = None
    _activity: TaskActivity | None = None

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
        return self._lazy_steps().make(name, lambda step: self._prepare(step, queue, payload, options))

    def sleep(self, name: str, ms: Duration) -> Coroutine[Any, Any, None]:
        """See `compasso.Job.sleep`. It begins when it is awaited, and the handler is cancelled when the job parks."""
        step = self._make_sleep(name, ms)
        return asyncio.sleep(0) if self._origin is None else self._lazy_steps().make_wait(step)

    def wait_for(self, name: str, *, timeout_ms: Duration | None = None) -> Coroutine[Any, Any, Any]:
        """See `compasso.Job.wait_for`. It begins when it is awaited."""
        return self._lazy_steps().make_wait(self._make_wait_for(name, timeout_ms))

    def _lazy_steps(self) -> LazySteps:
        with self._lock:
            if self._lazy is None:
                if self._origin is not None and self._task is not None:
                    self._activity = TaskActivity(self._origin.brokers.loop, self._task)
                self._lazy = LazySteps(self, self._activity)
            return self._lazy

    def _note_root(self) -> None:
        self._task = asyncio.current_task()
        mark_handler()

    def _watch_handler(self) -> Activity:
        assert self._activity is not None, "only the handler of a job that a worker has taken begins steps"
        return self._activity

    def _end_handler(self, raised: BaseException | None) -> Plan[BaseException | None]:
        # The task's error refers to this job, and a cycle would keep the payload in memory.
        self._task = None
        if self._lazy is not None:
            yield from self._lazy.begin_rest(raised is None and self._deferral is None)
        return (yield from super()._end_handler(raised))


# Decorators and mocks ask whether a function is async.
for _method in (Job.step, Job.sleep, Job.wait_for):
    if hasattr(inspect, "markcoroutinefunction"):
        inspect.markcoroutinefunction(_method)
    else:
        vars(_method)["_is_coroutine"] = vars(asyncio.coroutines)["_is_coroutine"]
