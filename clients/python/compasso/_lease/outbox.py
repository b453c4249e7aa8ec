"""Takes the attempts of a lease from `ended` to `settled`, one list of outcomes at a time. Only the loop uses it."""

import math
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from .._calls import Brokers
from .._codec import Data, Fields, encode_fields
from .._connection import OnReply
from .._errors import CallError
from .._finish import Finishing, Refusals, finish_by_parent, service_for
from .._job import Outcome, released
from .._large.call import WholeCall
from .._large.request import size_of
from .._threads import Task
from .states import AttemptStates

# After the grace of a stop, the upload of an outcome has so long. Then its job is released.
LAST_UPLOAD_SECONDS = 1
# Longer outcomes may need an upload, and such a request takes no jobs.
MOST_BYTES_WITH_TAKE = 32 * 1024


class NextTake(NamedTuple):
    """Lets the request with the last outcomes take the worker's next jobs."""

    fields: Fields
    on_send: Callable[[str], OnReply]
    """Gets the id of that request before it is sent, and returns what gets its reply."""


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
        self._is_taking = False

    @property
    def has_sent_all(self) -> bool:
        """Whether the last outcomes are under way, need no upload, and take no jobs themselves."""
        is_inline = self._finish is not None and not self._finish.looks_large
        return self._on_drained is not None and is_inline and not (self._unsent or self._is_taking)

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

    def offer_last(self, outcomes: list[Outcome], on_drained: Task, take: NextTake | None) -> None:
        self._on_drained = on_drained
        self.offer(outcomes, take)

    def offer(self, outcomes: list[Outcome], take: NextTake | None = None) -> None:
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
            self._follow(finish_by_parent(self._sending, self._is_serial, self.refusals), None, take)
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

    def _hear_with_jobs(self, plan: Finishing, on_taken: OnReply, reply: Data | CallError) -> None:
        self._hear(plan, reply)
        on_taken(reply)

    def _follow(self, plan: Finishing, reply: Data | CallError | None, take: NextTake | None = None) -> None:
        self._finish = None
        try:
            fields = plan.send(reply if isinstance(reply, CallError) else None)
            if take is not None and ("send" in fields or size_of(fields) > MOST_BYTES_WITH_TAKE):
                take = None
            request = self._names | fields | (take.fields if take else {})
            self._finish = WholeCall(self._brokers, service_for(fields), request, until_answered=True)
        except CallError as refusal:
            self._loop.soon(partial(self._follow, plan, refusal))
        except StopIteration:
            self._states.settle(self._sending)
            self._answered += self._sending
            self._sending = []
            self.offer([])
        else:
            self._is_taking = take is not None
            on_taken = take and take.on_send(self._finish.id)
            hear = partial(self._hear_with_jobs, plan, on_taken) if on_taken else partial(self._hear, plan)
            self._finish.start(hear, self._finish_seconds)
            if not self._may_upload:
                self._loop.soon(self._finish.cut_upload)
