"""The handle of a queue of workflows, for asyncio."""

import builtins
import math
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Generic, Unpack

from .._generics import Payload, Result
from .._options import Settings, StepOptions, WorkflowScheduleOptions
from .._views import Counts, Dropped, JobStatus, ListedWorkflow, SentSignal
from .._workflows.handle import BaseWorkflow, State
from ._context import WorkflowContext
from ._plans import follow
from ._runner import Tasks
from ._workers import Worker


class Workflow(BaseWorkflow[Payload, Result]):
    """What `Client.workflow` returns: like `compasso.Workflow`, whose methods have the details."""

    async def set(self, **settings: Unpack[Settings]) -> None:
        """Makes the queue, or changes the settings that are given. It is safe to call at every start."""
        await follow(self._configure(settings))

    async def declare(self, **settings: Unpack[Settings]) -> None:
        """Like `set`, but the settings that are left out return to their defaults. A pause stays."""
        await follow(self._configure(settings, replace=True))

    def work(
        self,
        handler: Callable[[WorkflowContext[Payload]], Awaitable[Result]],
        *,
        concurrency: int = 1,
        name: str | None = None,
        on_error: Callable[[BaseException, WorkflowContext[Payload]], Awaitable[None] | None] | None = None,
        on_done: Callable[[Result, WorkflowContext[Payload]], Awaitable[None] | None] | None = None,
        wait_for_queue: bool = False,
    ) -> Worker:
        """Runs the handler from its first line whenever a workflow starts or wakes, in the running event loop."""
        kinds = Worker, Tasks, WorkflowContext
        return self._work(kinds, handler, concurrency, name, on_error, on_done, wait_for_queue)

    async def start(self, id: str, payload: Payload, **options: Unpack[StepOptions]) -> "StartedWorkflow[Result]":
        """Starts a workflow, unless one with this id is open, or has ended and is still remembered."""
        with self._brokers().writes.during():
            return StartedWorkflow(self, id, *await follow(self._start(id, payload, options)))

    async def signal(self, id: str, name: str, value: Any = None, *, dedupe: str | None = None) -> SentSignal:
        """Gives `value` to one `wait_for(name)`, now or later. A second signal with the same `dedupe` is ignored."""
        return await follow(self._send_signal(id, name, value, dedupe))

    async def get(self, id: str, *, content: bool = True) -> JobStatus | None:
        """The state and progress of a workflow. None if it is unknown, erased or expired."""
        return await follow(self._status(id, content))

    async def result(self, id: str, *, deadline_ms: float | timedelta = math.inf) -> Result:
        """Waits until the workflow is done. See `Client.result`."""
        return await follow(self._result_by_id(id, deadline_ms))

    async def retry(self, ids: str | Iterable[str], *, from_: str | None = None, force: bool = False) -> None:
        """Lets workflows go on that are dead, or whose replay has left its path."""
        await follow(self._retry(ids, from_, force))

    async def cancel(self, id: str) -> None:
        """Asks a workflow to end. Its open operations are stopped and raise Cancelled, so it can clean up.

        This does not wait for that; `result` does. Raises CallError `not_found` if the workflow is not open.
        """
        await follow(self._cancel(id))

    async def list(
        self, *, state: State | None = None, key: str | None = None, limit: int | None = None
    ) -> builtins.list[ListedWorkflow]:
        """By default all open workflows, oldest first. The done or dropped ones come newest first."""
        return await follow(self._list(state, key, limit))

    async def schedule(
        self, name: str, payload: Payload, **options: Unpack[WorkflowScheduleOptions]
    ) -> builtins.list[datetime]:
        """Like `Queue.schedule`. Each workflow has an id such as "nightly 2027-01-09T03:00Z"."""
        return await follow(self._schedule_starts(name, payload, options))

    async def unschedule(self, name: str) -> None:
        """Deletes a schedule of this queue. Raises CallError `not_found` if there is none."""
        await follow(self._unschedule(name))

    async def drop(self, ids: str | Iterable[str]) -> Dropped:
        """Ends open workflows with their steps, without running their handlers."""
        return await follow(self._manage_ids("drop", ids))

    async def counts(self) -> Counts:
        """How many workflows are in each state."""
        return await follow(self._counts())

    async def skip_wait(self, id: str, name: str | None = None, *, deadline_ms: float | timedelta = 10_000) -> None:
        """For tests: ends a sleep or a run's back-off now, or makes a wait time out; by default the earliest."""
        await follow(self._skip_wait(id, name, deadline_ms))


@dataclass(frozen=True)
class StartedWorkflow(Generic[Result]):
    workflow: "Workflow[Any, Result]"
    id: str
    n: int
    existed: bool
    """Whether the id was in use. Then nothing was started, and this is the older workflow."""

    async def result(self, *, deadline_ms: float | timedelta = math.inf) -> Result:
        """See `Workflow.result`."""
        return await follow(self.workflow._result(self.id, self.n, deadline_ms))
