"""The handle of a queue of workflows, for threads."""

import builtins
import inspect
import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Generic, Unpack

from ._generics import Payload, Result
from ._options import Settings, StepOptions, WorkflowScheduleOptions
from ._plans import follow
from ._runner import Threads
from ._views import Counts, Dropped, JobStatus, ListedWorkflow, SentSignal
from ._worker import Worker
from ._workflows.handle import BaseWorkflow, State
from ._workflows.threads import WorkflowContext


class Workflow(BaseWorkflow[Payload, Result]):
    """What `Client.workflow` returns: a queue of workflows, whose ids their starters choose."""

    def set(self, **settings: Unpack[Settings]) -> None:
        """Makes the queue, or changes the settings that are given. It is safe to call at every start."""
        follow(self._configure(settings))

    def declare(self, **settings: Unpack[Settings]) -> None:
        """Like `set`, but the settings that are left out return to their defaults. A pause stays."""
        follow(self._configure(settings, replace=True))

    def work(
        self,
        handler: Callable[[WorkflowContext[Payload]], Result],
        *,
        concurrency: int = 1,
        name: str | None = None,
        on_error: Callable[[BaseException, WorkflowContext[Payload]], None] | None = None,
        on_done: Callable[[Result, WorkflowContext[Payload]], None] | None = None,
        wait_for_queue: bool = False,
    ) -> Worker:
        """Runs the handler from its first line whenever a workflow starts or wakes. See `Client.work` for the options.

        `on_error` also gets each error of a run's function.
        """
        for option, hook in (("on_error", on_error), ("on_done", on_done)):
            if inspect.iscoroutinefunction(hook):
                raise TypeError(f"{option} must not be async here; compasso.aio takes async ones")
        kinds = Worker, Threads, WorkflowContext
        return self._work(kinds, handler, concurrency, name, on_error, on_done, wait_for_queue)

    def start(self, id: str, payload: Payload, **options: Unpack[StepOptions]) -> "StartedWorkflow[Result]":
        """Starts a workflow, unless one with this id is open, or has ended and is still remembered."""
        return StartedWorkflow(self, id, *follow(self._start(id, payload, options)))

    def signal(self, id: str, name: str, value: Any = None, *, dedupe: str | None = None) -> SentSignal:
        """Gives `value` to one `wait_for(name)`, now or later. A second signal with the same `dedupe` is ignored.

        Raises CallError `not_found` if the workflow is done, dropped or unknown.
        """
        return follow(self._send_signal(id, name, value, dedupe))

    def get(self, id: str, *, content: bool = True) -> JobStatus | None:
        """The state and progress of a workflow. None if it is unknown, erased or expired."""
        return follow(self._status(id, content))

    def result(self, id: str, *, deadline_ms: float | timedelta = math.inf) -> Result:
        """Waits until the workflow is done. See `Client.result`. Raises Cancelled if it has ended that way."""
        return follow(self._result_by_id(id, deadline_ms))

    def retry(self, ids: str | Iterable[str], *, from_: str | None = None, force: bool = False) -> None:
        """Lets workflows go on that are dead, or whose replay has left its path.

        A dead one repeats the operation that it has died of. If it has gone on from that failure, this raises CallError
        with the reason `final`, and nothing changes.

        With `from_`, one workflow forgets the outcome of the operation of that name, and all that may have followed
        from it. What it forgets runs again, with the same ids. Only `force` goes back behind a `job.shield`.
        """
        follow(self._retry(ids, from_, force))

    def cancel(self, id: str) -> None:
        """Asks a workflow to end. Its open operations are stopped and raise Cancelled, so it can clean up.

        This does not wait for that; `result` does. Raises CallError `not_found` if the workflow is not open.
        """
        follow(self._cancel(id))

    def list(
        self, *, state: State | None = None, key: str | None = None, limit: int | None = None
    ) -> builtins.list[ListedWorkflow]:
        """By default all open workflows, oldest first. The done or dropped ones come newest first."""
        return follow(self._list(state, key, limit))

    def schedule(
        self, name: str, payload: Payload, **options: Unpack[WorkflowScheduleOptions]
    ) -> builtins.list[datetime]:
        """Like `Queue.schedule`. Each workflow has an id such as "nightly 2027-01-09T03:00Z"."""
        return follow(self._schedule_starts(name, payload, options))

    def unschedule(self, name: str) -> None:
        """Deletes a schedule of this queue. Raises CallError `not_found` if there is none."""
        follow(self._unschedule(name))

    def drop(self, ids: str | Iterable[str]) -> Dropped:
        """Ends open workflows with their steps, without running their handlers."""
        return follow(self._manage_ids("drop", ids))

    def counts(self) -> Counts:
        """How many workflows are in each state."""
        return follow(self._counts())

    def skip_wait(self, id: str, name: str | None = None, *, deadline_ms: float | timedelta = 10_000) -> None:
        """For tests: ends a sleep or a run's back-off now, or makes a wait time out; by default the earliest.

        It first waits until the workflow has begun that.
        """
        follow(self._skip_wait(id, name, deadline_ms))


@dataclass(frozen=True)
class StartedWorkflow(Generic[Result]):
    workflow: "Workflow[Any, Result]"
    id: str
    n: int
    existed: bool
    """Whether the id was in use. Then nothing was started, and this is the older workflow."""

    def result(self, *, deadline_ms: float | timedelta = math.inf) -> Result:
        """See `Workflow.result`."""
        return follow(self.workflow._result(self.id, self.n, deadline_ms))
