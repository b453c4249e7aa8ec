"""Takes the attempts of a lease from `ended` to `settled`, one list of outcomes at a time. Only the loop uses it."""

import math
from functools import partial

from .._calls import Brokers
from .._codec import Data, Fields, encode_fields
from .._errors import CallError
from .._finish import Finishing, Refusals, finish_by_parent, service_for
from .._job import Outcome, released
from .._large.call import WholeCall
from .._threads import Task
from .states import AttemptStates

# After the grace of a stop, the upload of an outcome has so long. Then its job is released.
LAST_UPLOAD_SECONDS = 1


class Outbox:
    def __init__(self, brokers: Brokers, names: Fields, states: AttemptStates, is_serial: bool) -> None:
        self.refusals: Refusals = []
        self._brokers = brokers
        self._loop = brokers.loop
        self._names = names
        self._states = states
        self._is_serial = is_serial
        self._unsent: list[Outcome] = []
        self._sending: list[Outcome] = []
        self._answered: list[Outcome] = []
        self._finish: WholeCall | None = None
        self._finish_seconds = math.inf
        self._may_upload = True
        self._on_drained: Task | None = None

    @property
    def has_sent_all(self) -> bool:
        """Whether the last outcomes are under way, and need no upload."""
        is_inline = self._finish is not None and not self._finish.looks_large
        return self._on_drained is not None and is_inline and not self._unsent

    def accepted(self) -> list[Outcome]:
        """The results that the cluster has accepted."""
        return [outcome for outcome in self._answered if outcome.job._is_done]

    def limit(self, seconds: float) -> None:
        """From now on, a request with outcomes is given up after this time."""
        self._finish_seconds = min(self._finish_seconds, seconds)
        if self._finish is not None:
            self._finish.limit(seconds)

    def limit_uploads(self) -> None:
        self._loop.after(LAST_UPLOAD_SECONDS, self._cut_uploads)

    def _cut_uploads(self) -> None:
        self._may_upload = False
        if self._finish is not None:
            self._finish.cut_upload()

    def offer_last(self, outcomes: list[Outcome], on_drained: Task) -> None:
        self._on_drained = on_drained
        self.offer(outcomes)

    def offer(self, outcomes: list[Outcome]) -> None:
        self._unsent += outcomes
        if self._sending:
            return
        if self._unsent:
            self._sending = self._unsent
            self._unsent = []
            # In a serial queue, no job may be done after an earlier one that is not.
            is_broken = self._is_serial and any(
                job.n < self._sending[0].job.n and not job._is_closed for _, job in self.refusals
            )
            if is_broken:
                self._sending = [released(outcome.job) for outcome in self._sending]
            self._follow(finish_by_parent(self._sending, self._is_serial, self.refusals), None)
        elif self._on_drained is not None:
            self._loop.soon(self._on_drained)
            # A cycle with the lease would keep its payloads in memory.
            self._on_drained = None

    def _hear(self, plan: Finishing, reply: Data | CallError) -> None:
        """If a job has left a lease that it shares, asks which ones are closed, so that the plan can skip them."""
        has_lost_job = isinstance(reply, CallError) and reply.code == "lease_lost"
        if not (has_lost_job and len(self._states.jobs) > 1):
            self._follow(plan, reply)
            return

        def hear_closed(check: Data | CallError) -> None:
            closed = set() if isinstance(check, CallError) else set(check.get("closed", ()))
            for outcome in self._sending:
                outcome.job._is_closed |= outcome.job.n in closed
            self._follow(plan, reply)

        question = encode_fields({"check": True, "ask_closed": [outcome.job.n for outcome in self._sending]})
        self._finish = WholeCall(self._brokers, "queue.extend", self._names | question, until_answered=True)
        self._finish.start(hear_closed, self._finish_seconds)

    def _follow(self, plan: Finishing, reply: Data | CallError | None) -> None:
        self._finish = None
        try:
            fields = plan.send(reply if isinstance(reply, CallError) else None)
            self._finish = WholeCall(self._brokers, service_for(fields), {**self._names, **fields}, until_answered=True)
        except CallError as refusal:
            self._loop.soon(partial(self._follow, plan, refusal))
        except StopIteration:
            self._states.settle(self._sending)
            self._answered += self._sending
            self._sending = []
            self.offer([])
        else:
            self._finish.start(partial(self._hear, plan), self._finish_seconds)
            if not self._may_upload:
                self._loop.soon(self._finish.cut_upload)
