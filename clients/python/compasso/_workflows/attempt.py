"""One attempt at a workflow. It reads the record, runs the handler beside an `Execution`, and makes the outcome."""

import threading
from collections.abc import Callable
from contextvars import copy_context
from functools import partial
from typing import Any

from .._codec import Data, encode, encode_fields, join_map
from .._errors import CallError, JobError, log, text_of
from .._flag import Flag
from .._job import Attempting, BaseJob, Deferral, Origin, Outcome, deferred, done, failed, postponement, released
from .._plans import Invoke, Plan, Until
from .._stacks import with_frames
from .context import BaseContext
from .execution import Execution, ExecutionHost
from .ids import Ids
from .parent import Parent
from .reaction import Verdict
from .record import Diverged, Halted, Record, read_record, record_of
from .runs import RunsHost

OnError = Callable[[BaseException, Any], Any]

# The fields of a workflow's job that its steps get too.
INHERITED = ("user", "schedule", "lineage")
# A workflow for which the cluster has no capacity tries again after this time.
NO_ROOM_MS = 30_000


class WorkflowAttempt(BaseJob[Any]):
    """The lease's view of the workflow. The handler gets its `context`."""

    def __init__(
        self,
        kind: type[BaseContext[Any]],
        on_error: OnError,
        item: Data,
        lease: int,
        signal: threading.Event,
        origin: Origin,
    ) -> None:
        super().__init__(item, lease, origin)
        self.id = item.get("dedupe", self.id)
        self._has_own_task = kind._has_own_task
        inherit = {name: item[name] for name in INHERITED if item.get(name) is not None}
        self._parent = Parent(origin.brokers, origin.queue, self.n, lease, inherit, Flag())
        self._worker = origin
        self._started = Flag()
        self._concluded = Flag()
        self._verdict: Verdict | None = None
        self._progress: tuple[Any] | None = None
        """The newest progress."""
        self._holds_progress = False
        """A replay reports old progress again, so none is sent until it has caught up."""
        self.context = kind(self, signal, on_error)

    def _report_progress(self, plain: Any) -> None:
        self._progress = (plain,)
        if not self._holds_progress:
            super()._report_progress(plain)

    def _fail_to_store(self, error: JobError) -> Outcome:
        """A dead workflow would look like failed work to its parent."""
        return deferred(self, self._divergence(error, stays=True)) if error.final else super()._fail_to_store(error)

    def _divergence(self, error: BaseException, *, stays: bool) -> Deferral:
        entry = {"n": self.n, "error": text_of(JobError(str(error)))}
        return Deferral("diverged", encode(entry | {"stays": True} if stays else entry))

    def _forget_held_progress(self) -> None:
        """The cluster may have a newer value, which a replay does not report."""
        if self._holds_progress:
            self._progress = None

    def _release_progress(self) -> None:
        was_held, self._holds_progress = self._holds_progress, False
        if was_held and (progress := self._progress) is not None:
            super()._report_progress(*progress)

    def _attempt(self, handler: Callable[[Any], Any], following: int) -> Attempting:
        if not self._has_own_task:
            self._context = copy_context()
        try:
            verdict = yield from self._execute(handler)
        finally:
            self._has_ended = True
            self._over.set("closed", f"the attempt at job {self.n} has ended")
            self.context._close()
        if self._deferral is not None:
            return deferred(self, self._deferral), self._deferral.error
        if verdict.kind == "done":
            return done(self, verdict.value)
        error = verdict.value if verdict.kind in ("raised", "failed") else self._over.error()
        return self._failed(error, verdict.end if verdict.kind == "raised" else None), error

    def _execute(self, handler: Callable[[Any], Any]) -> Plan[Verdict]:
        self._parent.brokers.loop.soon(self._read)
        yield Until(self._started)
        if self._verdict is None:
            result, error = yield Invoke(handler, self.context, self._over, 0, self._context, self.context._note_root)
            self.context._end(Verdict("done", result) if error is None else Verdict("raised", error))
        yield Until(self._concluded)
        assert self._verdict is not None
        return self._verdict

    def _read(self) -> None:
        """This and the methods below belong to the loop."""
        self.context.payload = self.payload
        if self.n in self._worker.fresh:
            self._start(Record({}))
            return
        self._holds_progress = True
        self._worker.stopping.listen(self._give_up_reading)
        read_record(self._parent, self._hear_record)

    def _give_up_reading(self) -> None:
        if not self._started.is_set:
            self._conclude(Verdict("released"))

    def _hear_record(self, pages: Data | CallError) -> None:
        try:
            if isinstance(pages, CallError):
                raise pages
            self._start(record_of(pages))
        except (Diverged, CallError) as error:
            self._conclude(Verdict("failed", error))

    def _start(self, record: Record) -> None:
        if record.round > 0:
            self.context.payload = record.payload
        worker, context, deadline = self._worker, self.context, self._item.get("deadline")
        runs = RunsHost(
            ids=Ids(worker.queue, self._item, self.n <= worker.numbered_up_to),
            timeout_ms=worker.timeout_ms,
            aborted=self._over,
            interruption=worker.interruption,
            call_function=context._call_function,
            on_time_out=context._report_time_out,
            # A run's function may report progress, and is not called in a replay. So the progress up to the end of a
            # run is sent with its outcome, and a replay does not repeat it.
            on_called=worker.progress.hurry,
        )
        host = ExecutionHost(
            runs=runs,
            root=context._side_by_side.root.branch,
            stopping=worker.stopping,
            linger_seconds=worker.linger_seconds,
            has_free_slot=worker.has_free_slot,
            deadline_at=None if deadline is None else deadline / 1000 - worker.clock_offset,
            deliver=context._deliver,
            on_run_replayed=self._forget_held_progress,
            on_caught_up=self._release_progress,
            on_verdict=self._conclude,
        )
        context._execution = Execution(self._parent, record, host)
        context._abandons_losers = context._execution.abandons_losers
        self._started.set()

    def _conclude(self, verdict: Verdict) -> None:
        self._verdict = verdict
        self._parent.ended.set()
        if not self._over.is_set:
            self._tell_lease(verdict)
        self._started.set()
        self._concluded.set()

    def _tell_lease(self, verdict: Verdict) -> None:
        """Each of the lease's functions abandons the handler, if that still runs."""
        error = verdict.value
        defer = partial(self._worker.on_deferral, self)
        if verdict.kind == "parked":
            progress = {} if self._progress is None else {"progress": self._progress[0]}
            defer(Deferral("parked", encode({"n": self.n, "after": verdict.end or 0, **progress})))
        elif verdict.kind == "released":
            defer(Deferral("released", released(self).entry))
        elif verdict.kind == "again":
            self._worker.progress.hurry()
            withdraw = [{"name": wait.demand.name, "index": wait.index} for wait in verdict.unread]
            fields = encode_fields({"n": self.n, "after": verdict.end, "withdraw": withdraw})
            defer(Deferral("again", join_map({**fields, "payload": verdict.value})))
        elif verdict.kind == "cancelled":
            self._worker.progress.hurry()
            defer(Deferral("cancelled", encode({"n": self.n})))
        elif verdict.kind != "failed":
            return
        elif isinstance(error, Diverged):
            stays = isinstance(error, Halted)
            then = "waits for a retry" if stays else "will be tried again"
            self._parent.warn(f"the workflow {self.id!r} cannot follow its record, and {then}: {error}")
            defer(self._divergence(error, stays=stays))
        elif isinstance(error, CallError) and error.code == "lease_lost":
            self._worker.on_loss(error)
        elif isinstance(error, CallError) and error.code == "full":
            self._parent.warn(f"it is postponed, because there is no capacity for it: {error.description}")
            defer(postponement(self, NO_ROOM_MS, False))
        else:
            defer(Deferral("failed", self._failed(error, None).entry, error=error))

    def _failed(self, error: BaseException, cause: int | None) -> Outcome:
        """Another attempt would get a recorded failure again, so a workflow that raises one is dead at once."""
        more = {} if cause is None else {"cause": cause, "final": True}
        return failed(self, error, with_frames(text_of(error), error), **more)


def hook_for(hook: Callable[[Any, Any], Any] | None) -> Callable[[Any, WorkflowAttempt], Any] | None:
    """A worker's hooks get what the handler has got."""
    return None if hook is None else lambda what, attempt: hook(what, attempt.context)


def log_error(queue: str, error: BaseException, job: BaseContext[Any]) -> None:
    trace = None if isinstance(error, CallError | JobError) else error
    log.warning("workflow %r of queue %r has met an error: %r", job.id, queue, text_of(error), exc_info=trace)
