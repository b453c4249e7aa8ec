"""Extends one lease, in the worker's loop, and in the renewer's while that one is blocked."""

import math
import time
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from .._calls import Brokers, Call
from .._codec import Data, Fields
from .._errors import CallError
from .._loop import Timer
from .._threads import Task

# A lease is extended after this part of its time, so that an extension may be late.
EXTEND_AFTER = 1 / 3
# An extension without an answer is overdue after this part of the lease's time, or after a second.
OVERDUE_AFTER = 1 / 6


class Term(NamedTuple):
    """The time of a lease since its take, or its last extension."""

    begun_at: float
    seconds: float
    until: float | None
    """By the servers' clock, like `deadline`."""
    deadline: float


def first_term(taken: Data) -> Term:
    seconds = taken["lease_ms"] / 1000
    # The reply to a repeated take tells of a lease that has begun earlier.
    age = max(0, seconds - (taken["until"] - taken["timestamp"]) / 1000)
    return Term(time.monotonic() - age, seconds, taken["until"], taken.get("deadline", math.inf))


class Extender:
    """`on_term` gets each term, and None at the stop."""

    def __init__(
        self,
        brokers: Brokers,
        names: Fields,
        term: Term,
        on_term: Callable[[Term | None], None],
        on_overdue: Task,
        on_reply: Callable[[Data], None],
        on_refusal: Callable[[CallError], None],
    ) -> None:
        self.overdue_at = math.inf
        self._brokers = brokers
        self._loop = brokers.loop
        self._names = names
        self._on_term = on_term
        self._on_reply = on_reply
        self._on_refusal = on_refusal
        self._on_overdue = on_overdue
        self._is_stopped = False
        self._extension: Call | None = None
        self._timer = Timer()
        self._plan_extension(term)

    def stop(self) -> None:
        self._is_stopped = True
        self._on_term(None)
        self.overdue_at = math.inf
        self._timer.cancel()
        if self._extension is not None:
            self._extension.give_up()

    def _plan_extension(self, term: Term) -> None:
        self._term = term
        self._on_term(term)
        if term.until is not None and term.until >= term.deadline:
            self.overdue_at = math.inf
            return
        due_at = term.begun_at + term.seconds * EXTEND_AFTER
        self._resend_after = min(1, term.seconds * OVERDUE_AFTER)
        self.overdue_at = due_at + self._resend_after
        self._timer = self._loop.after(due_at - time.monotonic(), self._extend)

    def _extend(self) -> None:
        self._extension = Call(
            self._brokers, "queue.extend", self._names, until_answered=True, resend_after=self._resend_after
        )
        self._extension.start(partial(self._hear_extension, time.monotonic()))
        self._timer = self._loop.after(self.overdue_at - time.monotonic(), self._on_overdue)

    def _hear_extension(self, sent_at: float, reply: Data | CallError) -> None:
        self._timer.cancel()
        if self._is_stopped:
            return
        if not isinstance(reply, CallError):
            seconds = (reply["lease_ms"] or 0) / 1000 or self._term.seconds
            self._plan_extension(Term(sent_at, seconds, reply.get("until"), self._term.deadline))
            self._on_reply(reply)
        elif reply.code == "internal":
            self._timer = self._loop.after(self._resend_after, self._extend)
        else:
            self.overdue_at = math.inf
            self._on_refusal(reply)
