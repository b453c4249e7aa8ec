"""The handle of a queue, for threads."""

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Generic, Protocol, Unpack

from ._calls import Brokers
from ._generics import Payload, Result
from ._handle import BaseQueue, NewJob
from ._options import JobOptions, ScheduleOptions, Settings, job_fields
from ._plans import follow
from ._removed import RemovedFromQueue, refusing_removed_options
from ._thread_job import Job
from ._views import Counts, Dropped, JobStatus
from ._worker import Worker


class QueueClient(Protocol):
    """What a handle needs of its `Client`."""

    @property
    def _brokers(self) -> Brokers: ...

    def work(
        self,
        queue: str,
        handler: Callable[[Job], Any],
        *,
        concurrency: int,
        batch: int,
        ahead: bool,
        name: str | None,
        on_error: Callable[[BaseException, Job], None] | None,
        on_done: Callable[[Any, Job], None] | None,
        wait_for_queue: bool,
    ) -> Worker: ...

    def result(self, queue: str, n: int, *, deadline_ms: float | timedelta) -> Any: ...


class Queue(BaseQueue[Payload, Result], RemovedFromQueue):
    """What `Client.queue` returns: a queue, and the channel of the same name."""

    def __init__(self, client: QueueClient, name: str) -> None:
        super().__init__(name, lambda: client._brokers)
        self._client = client

    def set(self, **settings: Unpack[Settings]) -> None:
        """Makes the queue, or changes the settings that are given. It is safe to call at every start."""
        follow(self._set(settings))

    def declare(self, **settings: Unpack[Settings]) -> None:
        """Like `set`, but the settings that are left out return to their defaults. A pause stays."""
        follow(self._declare(settings))

    def add(self, payload: Payload, **options: Unpack[JobOptions]) -> "AddedJob[Result]":
        """Adds a job. If its `dedupe` is in use, it adds nothing, and returns the job that has it."""
        return AddedJob(self, *follow(self._add(job_fields(payload, options))))

    def add_many(self, jobs: Iterable[NewJob[Payload]]) -> "list[AddedJob[Result]]":
        """Adds jobs in their order. A long or large list is sent in parts, and only each part is all or nothing.

        If a later part fails, the CallError's `added` has the jobs of the earlier ones.
        """
        return follow(self._add_many(jobs, partial(AddedJob, self)))

    @refusing_removed_options
    def work(
        self,
        handler: Callable[[Job[Payload]], Result],
        *,
        concurrency: int = 1,
        batch: int = 1,
        ahead: bool = False,
        name: str | None = None,
        on_error: Callable[[BaseException, Job[Payload]], None] | None = None,
        on_done: Callable[[Result, Job[Payload]], None] | None = None,
        wait_for_queue: bool = False,
    ) -> Worker:
        """See `Client.work`."""
        return self._client.work(
            self.name,
            handler,
            concurrency=concurrency,
            batch=batch,
            ahead=ahead,
            name=name,
            on_error=on_error,
            on_done=on_done,
            wait_for_queue=wait_for_queue,
        )

    def result(self, n: int, *, deadline_ms: float | timedelta = math.inf) -> Result:
        """See `Client.result`."""
        result: Result = self._client.result(self.name, n, deadline_ms=deadline_ms)
        return result

    def schedule(self, name: str, payload: Payload, **options: Unpack[ScheduleOptions]) -> list[datetime]:
        """Adds a job at each time of `cron` or `every_ms`, exactly once. It is safe to call at every start.

        The name belongs to this queue. Returns the next three times, or none while it is paused.
        """
        return follow(self._schedule(name, payload, options))

    def unschedule(self, name: str) -> None:
        """Deletes a schedule of this queue. Raises CallError `not_found` if there is none."""
        follow(self._unschedule(name))

    def get(self, n: int | None = None, *, dedupe: str | None = None, content: bool = True) -> JobStatus | None:
        """The state of a job, or of the newest one with this `dedupe`. None if it is unknown, erased or expired.

        With `content=False`, its payload, key and meta are not fetched.
        """
        return follow(self._get(n, dedupe, content))

    def counts(self) -> Counts:
        """How many jobs are in each state."""
        return follow(self._counts())

    def drop(self, jobs: int | Iterable[int]) -> Dropped:
        """Cancels open jobs, also running ones. If one is not open, it raises `not_found`, and drops none."""
        return follow(self._drop(jobs))

    def retry(self, jobs: int | Iterable[int]) -> None:
        """Makes open jobs, such as dead ones, due at once with all their attempts. It fails as `drop` does."""
        follow(self._manage("retry", jobs))

    def purge(self) -> None:
        """Drops all jobs that no worker has."""
        follow(self._purge())


@dataclass(frozen=True)
class AddedJob(Generic[Result]):
    queue: "Queue[Any, Result]"
    n: int
    existed: bool
    """Whether the `dedupe` was in use. Then nothing was added, and this is the job that has it."""

    def result(self, *, deadline_ms: float | timedelta = math.inf) -> Result:
        """See `Client.result`."""
        return self.queue.result(self.n, deadline_ms=deadline_ms)
