"""Collects the endings of a running workflow's operations, and puts them into the cluster's order.

The ending of a run is in the reply to the request that stores it, while the others come from a long poll. So an ending
may arrive before one with a lower number. It is then kept until no lower one can come: all requests from before its
arrival are answered, and the poll has come as far. The poll also brings the workflow's cancellation, which nobody
expects, but which leaves a gap in the numbers. Only the loop uses this.
"""

import bisect
import time
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from .._calls import Call, Pace
from .._codec import Data, Fields
from .._connection import OnReply
from .._errors import CallError
from .._threads import Task
from .._wire import WAIT_MS
from .parent import Parent
from .record import BY_REQUEST, Ending, ending_of, key_of_entry

OnFailure = Callable[[BaseException], None]


class Arrival(NamedTuple):
    id: str | int
    """The job number of a step, or the key of another operation."""
    requests: int
    """How many requests had been sent when it arrived."""
    outcome: Data


class Endings:
    """The caller has the endings up to `ends`."""

    def __init__(self, parent: Parent, ends: int, on_change: Task, on_failure: OnFailure) -> None:
        self._parent = parent
        self._on_change = on_change
        self._on_failure = on_failure
        self._open: dict[str | int, tuple[str, Data]] = {}
        """The keys and entries of the stored operations without an ending, by the ids of their arrivals."""
        self._polled_count = 0
        """How many of those are not runs, so that only the poll can report them."""
        self._arrivals: list[Arrival] = []
        self._taken = ends
        self._cursor = ends
        """All endings of steps, sleeps and waits up to this number have arrived."""
        self._newest = ends
        """The highest number that any reply has mentioned."""
        self._requests = 0
        self._unanswered: dict[int, None] = {}
        self._is_polling = False
        self._watches_all = False
        self._pace = Pace()

    @property
    def caught_up_to(self) -> int | None:
        """The number up to which all endings are taken, or None if a later one is known to exist."""
        return None if self._arrivals or self._cursor < self._newest else self._cursor

    def ask(self, service: str, fields: Fields, on_reply: OnReply) -> Call | None:
        """Makes a request that may end an operation."""

        def hear(serial: int, reply: Data | CallError) -> None:
            del self._unanswered[serial]
            on_reply(reply)
            self._on_change()

        self._unanswered[self._requests] = None
        self._requests += 1
        return self._parent.ask(service, fields, partial(hear, self._requests - 1))

    def expect(self, key: str, entry: Data) -> None:
        """Begins to expect the ending of a stored step, sleep or wait."""
        if entry["kind"] == "step":
            # The record has only as much of a step's name as its key shows, and its error must be the same in a replay.
            entry = entry | {"name": key.split("/", 2)[2] if "/" in key else None}
        self._open[entry["n"] if entry["kind"] == "step" else key] = key, entry
        self._polled_count += 1

    def note_newest(self, ends: int) -> None:
        self._newest = max(self._newest, ends)

    def add_run(self, key: str, entry: Data) -> None:
        self._open[key] = key, entry
        self._arrive(key, entry)

    def take(self) -> list[Ending]:
        """Removes the endings whose turn has come. Raises what `ending_of` raises."""
        endings = []
        oldest_request = next(iter(self._unanswered), self._requests)
        count = 0
        for id, requests, outcome in self._arrivals:
            # A step may have ended before the reply with its number has arrived.
            is_next = id in self._open and outcome["end"] == self._taken + 1
            if not (is_next or (oldest_request >= requests and self._cursor >= outcome["end"] - 1)):
                break
            count += 1
            self._taken = outcome["end"]
            if id in self._open:
                key, entry = self._open.pop(id)
                self._polled_count -= entry["kind"] != "run"
                endings.append(ending_of(key, entry | outcome))
        del self._arrivals[:count]
        self._cursor = max(self._cursor, self._taken)
        return endings

    def watch(self) -> None:
        """Polls for as long as that can bring an ending. A workflow that is parked at once needs no poll."""
        if not self._is_polling:
            self._poll()

    def watch_all(self) -> None:
        """Polls from now on, so that a cancellation is noticed even if only runs are open."""
        self._watches_all = True
        self.watch()

    def _poll(self) -> None:
        has_gap = self._cursor < self._newest and not self._unanswered
        self._is_polling = self._watches_all or self._polled_count > 0 or has_gap
        if self._is_polling:
            wait_ms = 0 if self._cursor < self._newest else WAIT_MS
            fields = self._parent.fields(after=self._cursor, wait_ms=wait_ms, waits=True)
            self._parent.ask("step:wait", fields, partial(self._hear, self._cursor, time.monotonic()))

    def _hear(self, after: int, sent_at: float, reply: Data | CallError) -> None:
        if isinstance(reply, CallError):
            self._on_failure(reply)
            return
        # A stale answer is from a server that may be behind.
        if not reply.get("stale"):
            self._read(reply)
        if self._cursor > after:
            self._pace.reset()
        self._parent.brokers.loop.after(self._pace.after_empty(sent_at), self._poll)

    def _read(self, reply: Data) -> None:
        # A step whose last lease has run out has the number 0, until the servers have ended that lease.
        for step in reply["ended"]:
            if step.get("end", 0) > self._cursor:
                self._arrive(step["n"], step)
        for wait in reply.get("waits", ()):
            if wait["end"] > self._cursor:
                key = key_of_entry(wait)
                if (wait["kind"], wait["name"]) == ("cancel", BY_REQUEST) and key not in self._open:
                    self.expect(key, wait)
                self._arrive(key, wait | {"result": wait.get("value")})
        self._cursor = max(self._cursor, reply["after"])
        self.note_newest(reply.get("ends", 0))
        self._on_change()

    def _arrive(self, id: str | int, outcome: Data) -> None:
        bisect.insort(self._arrivals, Arrival(id, self._requests, outcome), key=lambda one: one.outcome["end"])
        self.note_newest(outcome["end"])
