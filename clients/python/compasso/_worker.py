"""A worker for a queue. Each of its threads takes jobs, runs them and finishes them."""

import math
import os
import re
import socket
import time

from ._calls import Calls, Pace
from ._errors import CallError, JobError, log, text_of
from ._lease import Handler, Job, Lease, OnError
from ._running import Running, check_count
from ._wire import WAIT_MS, Condition

# How long a stopping worker waits for the cluster: to take outcomes; to answer a take or take jobs back.
LAST_OUTCOMES_SECONDS = 15
LAST_RELEASES_SECONDS = 2


class Worker(Running):
    """What `Client.work` returns."""

    def __init__(
        self,
        calls: Calls,
        queue: str,
        handler: Handler,
        concurrency: int,
        batch: int,
        name: str | None,
        on_error: OnError | None,
    ) -> None:
        super().__init__(handler, concurrency)
        check_count("batch", batch)
        self._calls = calls
        self._queue = queue
        self._handler = handler
        self._on_error = on_error or self._log_error
        self._take = {"queue": queue, "max": batch, "wait_ms": WAIT_MS, "worker": name or _default_name()}
        self._leases: set[Lease] = set()
        for _ in range(concurrency):
            self._start(self._work)

    def _work(self) -> None:
        is_stopping = self._stopping.is_set
        pace = Pace()
        while not is_stopping():
            sent_at = time.monotonic()
            try:
                abort = self._after_stop(LAST_RELEASES_SECONDS)
                taken = self._calls.call("queue.take", self._take, abort=abort, hurry=is_stopping)
            except CallError:
                if is_stopping():
                    return
                raise
            if not taken["jobs"]:
                pace.after_empty(sent_at, is_stopping)
                continue
            pace.reset()
            lease = Lease(self._calls, self._queue, taken, self._on_error)
            self._leases.add(lease)
            try:
                lease.run(self._handler, is_stopping)
            finally:
                lease.settle(self._after_stop(LAST_OUTCOMES_SECONDS))
                self._leases.discard(lease)

    def _after_stop(self, seconds: float) -> Condition:
        """A condition that holds so long after it has first seen the worker stop, or soon after the grace."""
        until = math.inf

        def is_over() -> bool:
            nonlocal until
            if self._stopping.is_set():
                until = min(until, time.monotonic() + seconds, self._cut_at + LAST_RELEASES_SECONDS)
            return time.monotonic() >= until

        return is_over

    def _cut(self) -> None:
        abort = self._after_stop(LAST_RELEASES_SECONDS)
        for lease in self._leases.copy():
            lease.settle(abort)

    def _log_error(self, error: BaseException, job: Job) -> None:
        trace = None if isinstance(error, CallError | JobError) else error
        text = "attempt %d at job %d of queue %r has failed: %r"
        log.warning(text, job.attempt, job.n, self._queue, text_of(error), exc_info=trace)


def _default_name() -> str:
    host = re.sub(r"[^\w.-]", "_", socket.gethostname())
    return f"{host[:48]}-{os.getpid()}"
