"""The jobs of one take. A thread or task runs them in order, while the loop extends their lease.

A batch shares the queue's time limit. So after a tenth of that time, the jobs that have ended are reported, and those
that have not begun are released.
"""

import math
import threading
import time
import weakref
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from .._calls import Brokers
from .._codec import Data, encode_fields
from .._errors import CallError, JobError
from .._flag import Flag
from .._interruption import Interruption, Signal, current_interruption
from .._job import BaseJob, Deferral, MakeJob, Origin, attempt, deferred, failed, postponement
from .._large.read import fetch
from .._large.transfer import Transfer
from .._loop import Timer
from .._plans import Ask, Plan, Until, give_way
from .._progress import Progress
from .._renewer.renewer import Renewals
from .._threads import Task
from .checker import Checker
from .extender import Extender, Term, first_term
from .outbox import NextTake, Outbox
from .prefetch import KEEP_SECONDS
from .states import OVER, AttemptStates

# The jobs of a batch share their time limit. After this part of it, only the running one stays in the lease. At the
# limit it would be too late for the others: the servers may by then have counted their attempts as failed.
BEGIN_WITHIN = 1 / 10
# A handler that is abandoned has so long for its `finally` blocks. It may be waiting for a thread that has ended.
UNWINDING_SECONDS = 5
STOPPED = CallError("closed", "the worker has stopped")
DEFERRED = CallError("closed", "the handler is abandoned")


class Holder(NamedTuple):
    """What a lease needs of its worker."""

    brokers: Brokers
    queue: str
    batch: int
    make_job: MakeJob
    renewals: Renewals
    on_overdue: Task
    on_hold: Callable[["Lease", str, int], None]
    on_settled: Callable[["Lease"], None]
    has_free_slot: Callable[[], bool]


def _weakly(method: Any) -> Callable[..., None]:
    """If its jobs or parts referred to a lease, the payloads would stay until the garbage collector ran."""
    owner = weakref.ref(method.__self__)
    function = method.__func__
    return lambda *arguments: None if (lease := owner()) is None else function(lease, *arguments)


def _keep(renewals: Renewals, lease: int, timeout_ms: int | None, clock_offset: float, term: Term | None) -> None:
    """Only the loop times the runs of workflows. If it is blocked for that long, the renewer must let the lease end."""
    if term is not None and timeout_ms:
        term = term._replace(deadline=min(term.deadline, 1000 * (clock_offset + time.monotonic()) + timeout_ms))
    renewals.keep(lease, term)


class Lease:
    """All methods but `run` belong to the loop."""

    def __init__(self, holder: Holder, taken: Data, linger_seconds: float) -> None:
        brokers = holder.brokers
        queue = holder.queue
        self.has_left_handler = False
        """Whether an attempt has ended before its handler, which may go on for ever."""
        self.has_parked = False
        self.job_seconds = math.inf
        """How long its handlers have taken on average."""
        self._begin_by = math.inf
        self._brokers = brokers
        self._loop = brokers.loop
        self._queue = queue
        names = encode_fields({"queue": queue, "lease": taken["lease"]})
        self._is_serial = taken.get("serial") is True
        self._holder = holder
        self._renewer_start = holder.renewals.awaited_by(taken)
        self.interruption = Interruption()
        self._signal = Signal(self.interruption)
        self._settling = Flag()
        self._no_more_begins = Flag()
        """Aborts what precedes a handler, such as the fetch of a large payload, and a workflow's further runs."""
        origin = Origin(
            brokers=brokers,
            queue=queue,
            progress=Progress(brokers, names, self._settling),
            # A job in its last attempt has a lease to itself.
            is_last=bool(taken.get("last") or taken.get("alone")),
            on_hold=_weakly(self._hold),
            interruption=self.interruption,
            stopping=self._no_more_begins,
            on_deferral=_weakly(self._defer),
            on_loss=_weakly(self._lose),
            fresh=taken.get("fresh", ()),
            # A suspect blocks its whole worker.
            linger_seconds=0 if taken.get("alone") else linger_seconds,
            has_free_slot=(lambda: False) if taken.get("alone") else holder.has_free_slot,
            numbered_up_to=taken.get("numbered_up_to", 0),
            timeout_ms=taken.get("timeout_ms"),
            clock_offset=taken["timestamp"] / 1000 - time.monotonic(),
        )
        jobs = [holder.make_job(item, taken["lease"], self._signal, origin) for item in taken["jobs"]]
        self._states = AttemptStates(jobs, holder.batch)
        self.is_fetching = self._states.of(jobs[0]) == "fetching"
        self._abort_code: str | None = None
        self._unwinding: Timer | None = None
        """Set if the running handler is abandoned."""
        self.outbox = Outbox(brokers, names, self._states, self._is_serial)
        on_reply = _weakly(self._keep_only)
        on_refusal = _weakly(self._lose)
        on_term = partial(_keep, holder.renewals, taken["lease"], origin.timeout_ms, origin.clock_offset)
        self.extender = Extender(brokers, names, first_term(taken), on_term, holder.on_overdue, on_reply, on_refusal)
        left: float = (taken.get("deadline", math.inf) - taken["timestamp"]) / 1000
        self._time_limit = Timer() if left == math.inf else self._loop.after(left, self._time_out)
        is_shared = left < math.inf and len(jobs) > 1
        self.may_wait_seconds = left * BEGIN_WITHIN if left < math.inf else math.inf
        """If its first job has not begun by then, too little of the time limit is left for it."""
        self._trimming = self._loop.after(left * BEGIN_WITHIN, self._trim) if is_shared else Timer()
        self._checker = Checker(brokers, names, self._settling, on_reply, on_refusal)
        self._checker.start()
        if len(jobs) > holder.batch:
            # A lease with prefetched jobs has no time limit, so this replaces no timer.
            self._begin_by = time.monotonic() + KEEP_SECONDS
            self._trimming = self._loop.after(KEEP_SECONDS, self._trim)

    def run(
        self,
        handler: Callable[[Any], Any],
        report: Callable[[BaseException, BaseJob], Plan[None]],
        stopping: threading.Event,
    ) -> Plan[None]:
        if self._renewer_start is not None:
            yield Until(self._renewer_start)
        began_at = time.monotonic()
        current_interruption.set(self.interruption)
        if self.is_fetching and not (yield from self._fetch(self._no_more_begins, report)):
            return
        states = self._states
        for job in states.jobs:
            if self._loop.is_late:
                yield from give_way(self._loop)
            # A handler that computes makes the loop's timer late.
            has_waited_too_long = states.begun > 0 and time.monotonic() > self._begin_by
            if has_waited_too_long or (self._checker.is_outdated and not (yield from self._confirm(job))):
                return
            if stopping.is_set() or self._signal.is_set() or not self._loop.is_running or not states.begin(job):
                return
            # The loop may have heard of the loss just before the job began.
            if self._abort_code == "lease_lost":
                states.lose()
            outcome, error = yield from attempt(handler, job, max(0, states.busy - 1))
            # This is the child of a fork, where the lock of the states may be taken for good.
            if not self._loop.is_running:
                return
            self.job_seconds = (time.monotonic() - began_at) / states.begun
            is_aborted = isinstance(error, CallError) and error.code == self._abort_code
            if self.has_left_handler or (is_aborted and self._settling.is_set):
                return
            is_cut_short = self.interruption.has_cut_short(error) or job._is_cancelled
            if job._deferral is None and is_cut_short:
                states.give_back(job)
                return
            # The abort has caused such a failure, and the job's history is to say that its lease ran out.
            states.end(job, None if is_aborted else outcome)
            if error is not None:
                yield from report(error, job)
            if self._holds_key() or (self._is_serial and outcome.kind != "done"):
                return

    def _confirm(self, job: BaseJob) -> Plan[bool]:
        """A part of `run`. If a job has left the lease, the rest is released: after a retry, that job comes first."""
        states = self._states
        if states.of(job) in OVER:
            return False
        earlier = states.jobs[: states.begun] if self._is_serial else []
        wanted = {one.n for one in earlier} | {
            one.n for one in states.jobs[states.begun :] if states.of(one) not in OVER
        }
        return (yield from self._checker.confirm(wanted, self._no_more_begins))

    def _holds_key(self) -> bool:
        deferral = self._states.current._deferral
        return deferral is not None and deferral.holds_key

    def _fetch(self, abort: Flag, report: Callable[[BaseException, BaseJob], Plan[None]]) -> Plan[bool]:
        """A part of `run`. Returns whether the job has its payload."""
        job = self._states.current
        script = fetch(self._brokers, dict(job._item), {"queue": self._queue})
        try:
            item = yield Ask(Transfer(self._brokers, script, until_answered=True, abort=abort))
        except CallError as refusal:
            error = CallError(refusal.code, f"the payload cannot be read: {refusal.description}")
        else:
            job.payload = item.pop("payload")
            job.message = ""
            self._states.fetched()
            return True
        finally:
            self.is_fetching = False
        # A job that is released would come back at once, and for ever.
        if not (abort.is_set or self._brokers.is_closed):
            self._states.end(job, failed(job, JobError(str(error), final=error.code == "bad_request")))
            yield from report(error, job)
        return False

    def end_preparing(self) -> None:
        """A job that still waits for its payload or for a check has not begun, and is released."""
        self._no_more_begins.set()

    def postpone_key(self, key: str, delay_ms: int) -> None:
        """Postpones the key's jobs that have not begun. A release might arrive before the hold, and bring them back."""
        with self._states.lock:
            for job in self._states.unbegun():
                if job.key == key:
                    self._states.end(job, deferred(job, postponement(job, delay_ms, True)))

    @property
    def is_followable(self) -> bool:
        """Whether a take may follow at once, because the last outcomes have been sent and should be accepted.

        A serial queue has no jobs for it before they are applied. After the time limit, it might end this lease.
        """
        return self.outbox.has_sent_all and not self._is_serial and self._frees_slot()

    def _frees_slot(self) -> bool:
        """Whether nothing but the answer to the last outcomes is needed before other jobs may have the slot."""
        return not (self._signal.is_set() or self._holds_key() or self.outbox.refusals)

    def settle(self, take: NextTake | None = None) -> None:
        """Sends the outcomes so far, and gives back the other jobs. Only the first call counts."""
        if self._unwinding is None:
            self.cut(take)
        else:
            self._settle(STOPPED, aborts=self._give_back())

    def cut(self, take: NextTake | None = None) -> None:
        """Like `settle`, with a warning if a handler has not ended."""
        with self._states.lock:
            was_running = self._states.is_running
            has_given_back = self._give_back()
        if was_running:
            self.has_left_handler = self._states.current._deferral is not None
            text = "the worker of queue %r no longer waits, and running jobs are given back: job %d"
            self._loop.warn(text, self._queue, self._states.current.n)
        self._settle(STOPPED, aborts=has_given_back, take=take)

    def interrupt(self, cancels: bool) -> None:
        """Asks the running handler to end. The lease is extended until it has."""
        if not self._states.is_running:
            return
        if cancels and self._abort_code is None:
            self.interruption.is_noticed = True
            self._abort(STOPPED)
        self.interruption.asked.set()
        self._signal.set()

    def _defer(self, job: BaseJob, deferral: Deferral) -> None:
        """The outcome is sent when the handler has ended, so that its `finally` blocks do not run beside a replay."""
        with self._states.lock:
            if self._abort_code is None and self._states.of(job) == "running" and job._defer(deferral):
                self.has_parked = deferral.kind == "parked"
                self._unwinding = self._loop.after(UNWINDING_SECONDS, self.cut)
                self._abort(DEFERRED)

    def _hold(self, key: str, delay_ms: int) -> None:
        self._holder.on_hold(self, key, delay_ms)

    def _trim(self) -> None:
        """Finishes or gives back all jobs but the last one that has begun."""
        with self._states.lock:
            self._give_back(but=self._states.current)
            outcomes = self._states.collect(but=self._states.current)
        if outcomes:
            self.outbox.offer(outcomes)

    def _give_back(self, but: BaseJob | None = None) -> bool:
        """Gives back the jobs that have not ended. Returns whether there were any."""
        with self._states.lock:
            jobs = [job for job in self._states.unended() if job is not but]
            for job in jobs:
                self._states.give_back(job)
        return bool(jobs)

    def _time_out(self) -> None:
        """The job that runs or fetches fails, whatever its handler returns later."""
        error = CallError("timeout", "the attempt has reached the queue's time limit")
        with self._states.lock:
            job = self._states.current
            self.has_left_handler = self._states.is_running
            if self.has_left_handler or self._states.of(job) == "fetching":
                self._states.end(job, failed(job, JobError(error.description)))
                if job._deferral is None:
                    job._time_limit_error = error
                    self.outbox.refusals.append((error, job))
            has_given_back = self._give_back()
        self._settle(error, aborts=has_given_back or self.has_left_handler)

    def _settle(self, reason: CallError, *, aborts: bool, take: NextTake | None = None) -> None:
        """Sends the last outcomes. All attempts must have ended."""
        if self._settling.is_set:
            return
        self._settling.set()
        self._time_limit.cancel()
        self._trimming.cancel()
        self._checker.stop()
        self.end_preparing()
        if self._unwinding is not None:
            self._unwinding.cancel()
        if aborts:
            self._abort(reason)
        self.outbox.offer_last(self._states.collect(), self._end, take if self._frees_slot() else None)

    def _abort(self, reason: CallError) -> None:
        self._abort_code = reason.code
        if reason.code == "lease_lost":
            self._states.lose()
        self._checker.repeats = False
        self._signal.set()
        self.end_preparing()
        for job in self._states.jobs:
            job._over.set(reason.code, reason.description)

    def _end(self) -> None:
        self.extender.stop()
        self._holder.on_settled(self)

    def _keep_only(self, reply: Data) -> None:
        gone = {job.n for job in self._states.unended()}.difference(reply["jobs"])
        if gone:
            self._trim()
        current = self._states.current
        if current.n in gone and current.n in reply.get("cancelled", ()):
            # Its workflow waits until it has left the lease. An abort would stop its task, but not what that has sent.
            current._is_cancelled = True
            self._signal.set()
        elif current.n in gone:
            why = "the job has left its lease: it was dropped, retried or erased, or the lease has ended"
            self._lose(CallError("lease_lost", why))

    def _lose(self, reason: CallError) -> None:
        """A result is still offered: it counts if the job is open, and nobody else has taken it meanwhile."""
        if self._abort_code is None and not self._settling.is_set:
            text = "the worker of queue %r has lost the lease of job %d: %s"
            self._loop.warn(text, self._queue, self._states.current.n, reason)
            self._abort(reason)
