"""Acts in the renewer for one worker whose loop is blocked, through a connection that it opens at the first need.

- It extends the worker's leases. The worker learns of a refusal from its own next extension.
- A take that was sent before the block may lease jobs, whose reply nobody reads. So it repeats the take with the same
  id, which gives the same answer. If the block lasts, it releases those jobs, so that they lose no attempt. The worker
  knows how long it was blocked, and then does not begin them. For a finish that takes jobs, the take has `of_finish`.
"""

import time
from dataclasses import dataclass
from functools import partial

from .._calls import REPEAT_SECONDS, Brokers, Call
from .._codec import Data, Fields, encode
from .._errors import CallError
from .._lease.extender import Extender, Term
from .._wire import WAIT_MS
from .board import Shown, Take, release_after

REPEAT_PAUSE_SECONDS = 0.25


@dataclass
class Repetition:
    call: Call | None = None
    is_under_way: bool = False
    asked_at: float = 0
    taken: Data | None = None
    """The reply, if it has jobs that are not released yet."""
    is_over: bool = False
    is_missed: bool = False
    """Whether an earlier reading of the board has lacked the take."""


class StandIn:
    def __init__(self, brokers: Brokers, take: Fields) -> None:
        self._brokers = brokers
        self._take = {**take, "wait_ms": encode(0)}
        self._extenders: dict[int, Extender] = {}
        self._repetitions: dict[str, Repetition] = {}
        self._is_blocked = False

    @property
    def is_idle(self) -> bool:
        return not (self._extenders or self._repetitions)

    def follow(self, shown: Shown, now: float, blocked_since: float | None) -> None:
        """`now` was read before the board. `blocked_since` is None if the loop runs, or if its process is stopped."""
        self._is_blocked = blocked_since is not None
        leases = shown.leases if self._is_blocked else {}
        for lease in self._extenders.keys() - leases.keys():
            self._extenders.pop(lease).stop()
        for lease in leases.keys() - self._extenders.keys():
            self._extenders[lease] = self._extend(lease, leases[lease])
        for id in self._repetitions.keys() - shown.takes.keys():
            self._forget(id, shown)
        if blocked_since is not None:
            for take in shown.takes.values():
                self._follow_take(take, now, now - max(blocked_since, take.sent_at))

    def _extend(self, lease: int, term: Term) -> Extender:
        names = {"queue": self._take["queue"], "lease": encode(lease)}
        return Extender(self._brokers, names, term, _ignore, _ignore, _ignore, _ignore)

    def _is_held(self) -> bool:
        """After an outage, a take that overtook an extension would make the servers end that lease."""
        now = time.monotonic()
        return not self._is_blocked or any(extender.overdue_at < now for extender in self._extenders.values())

    def _follow_take(self, take: Take, now: float, blocked_seconds: float) -> None:
        repetition = self._repetitions.setdefault(take.id, Repetition())
        if repetition.taken is not None:
            if blocked_seconds >= release_after(repetition.taken):
                _release(repetition)
        elif not (repetition.is_over or repetition.is_under_way or now < repetition.asked_at + REPEAT_PAUSE_SECONDS):
            if self._is_held():
                return
            repetition.is_under_way = True
            repetition.asked_at = now
            fields = self._take | take.more
            repetition.call = Call(
                self._brokers, "queue.take", fields, id=take.id, resend_after=1, is_held=self._is_held
            )
            # The worker's own request may get jobs until its wait is over.
            is_last = blocked_seconds > WAIT_MS / 1000 + 1
            repetition.call.start(partial(_hear, repetition, is_last), REPEAT_SECONDS)

    def _forget(self, id: str, shown: Shown) -> None:
        """The worker has read its answer. If that had no jobs, nobody would run those of the repetition."""
        repetition = self._repetitions[id]
        # One reading of the board may miss both a take and the lease that replaces it.
        if repetition.is_missed and not repetition.is_under_way:
            del self._repetitions[id]
            if repetition.taken is not None and repetition.taken["lease"] not in shown.leases:
                _release(repetition)
        repetition.is_missed = True


def _hear(repetition: Repetition, is_last: bool, reply: Data | CallError) -> None:
    repetition.is_under_way = False
    if isinstance(reply, CallError):
        repetition.is_over = not reply.retriable
    elif reply.get("jobs"):
        repetition.taken = reply
    else:
        repetition.is_over = is_last


def _release(repetition: Repetition) -> None:
    if repetition.call is not None and repetition.taken is not None:
        repetition.call.release_jobs(repetition.taken)
    repetition.taken = None
    repetition.is_over = True


def _ignore(*_: object) -> None:
    pass
