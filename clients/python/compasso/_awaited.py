"""Waits for the ends of jobs. Those of one queue that are awaited at about the same time share a long poll.

A reader never joins a poll that is under way, because its answer may be older than an erasure that the reader knows
of. A job with two readers is named twice, so each gets a value of its own. Only the loop uses this.
"""

import time
from collections import deque
from collections.abc import Callable
from functools import partial

from ._calls import Call, Pace
from ._codec import Data, Fields, encode_fields
from ._connection import OnReply
from ._errors import CallError
from ._loop import Loop
from ._wire import WAIT_MS

MOST_JOBS = 100
# While polls are under way, other threads and tasks get this long to add their jobs to the next one.
GATHER_SECONDS = 0.001


def has_ended(job: Data) -> bool:
    """For a reply to `queue.job`. An old state may lack an erasure, or the retry of a dead job."""
    return job["state"] in ("done", "dead", "dropped") and not job.get("stale")


class Reader:
    """`on_end` gets the job's `state` with its `result` or `error`, or the error that `queue.job` would give."""

    def __init__(self, queue: str, n: int, on_end: OnReply) -> None:
        self.queue = queue
        self.n = n
        self.on_end: OnReply | None = on_end
        self.is_alone = not (isinstance(queue, str) and type(n) is int and 0 < n < 2**53)
        """Whether it polls with `queue.job`. The servers would refuse a whole poll for one invalid number."""
        self.pace = Pace()
        self.poll: tuple[Call, list[Reader]] | None = None

    def end(self, end: Data | CallError) -> None:
        on_end, self.on_end = self.on_end, None
        if on_end is not None:
            on_end(end)

    def leave(self) -> None:
        """The last reader that leaves a poll withdraws it."""
        self.on_end = None
        if self.poll is not None and not any(reader.on_end for reader in self.poll[1]):
            self.poll[0].give_up()


class AwaitedJobs:
    """`ask` repeats a request until it is answered."""

    def __init__(self, loop: Loop, ask: Callable[[str, Fields, OnReply], Call | None]) -> None:
        self._loop = loop
        self._ask = ask
        # The readers of each poll that is not sent yet, and by queue those that others may still join.
        self._unsent: deque[list[Reader]] = deque()
        self._gathering: dict[str, list[Reader]] = {}
        self._polls = 0
        self._is_scheduled = False

    def add(self, readers: list[Reader]) -> None:
        for reader in readers:
            if reader.on_end is not None:
                self._gather(reader)
        if self._unsent and not self._is_scheduled:
            self._is_scheduled = True
            self._loop.after(GATHER_SECONDS if self._polls else 0, self._send)

    def _gather(self, reader: Reader) -> None:
        others = None if reader.is_alone else self._gathering.get(reader.queue)
        if others is not None and len(others) < MOST_JOBS:
            others.append(reader)
            return
        self._unsent.append([reader])
        if not reader.is_alone:
            self._gathering[reader.queue] = self._unsent[-1]

    def _send(self) -> None:
        self._is_scheduled = False
        self._gathering.clear()
        while self._unsent:
            if readers := [reader for reader in self._unsent.popleft() if reader.on_end is not None]:
                self._request(readers)

    def _request(self, readers: list[Reader]) -> None:
        first = readers[0]
        jobs: Data = {"n": first.n} if first.is_alone else {"jobs": [reader.n for reader in readers]}
        fields = encode_fields({"queue": first.queue, **jobs, "wait_ms": WAIT_MS})
        service = "queue.job" if first.is_alone else "queue:results"
        self._polls += 1
        if (call := self._ask(service, fields, partial(self._hear, readers, time.monotonic()))) is not None:
            for reader in readers:
                reader.poll = call, readers

    def _hear(self, readers: list[Reader], sent_at: float, reply: Data | CallError) -> None:
        first = readers[0]
        for reader in readers:
            reader.poll = None
        if isinstance(reply, CallError):
            for reader in readers:
                # A copy, because each thread adds its own traceback.
                reader.end(CallError(reply.code, reply.description, reply.retriable, reply.reason))
        elif first.is_alone and has_ended(reply):
            first.end(reply)
        elif reply.get("ended"):
            first.pace.reset()
            _give(reply["ended"], readers)
        else:
            self._loop.after(first.pace.after_empty(sent_at), partial(self._end_poll, readers))
            return
        self._end_poll(readers)

    def _end_poll(self, readers: list[Reader]) -> None:
        self._polls -= 1
        self.add(readers)


def _give(ended: list[Data], readers: list[Reader]) -> None:
    entries: dict[int, list[Data]] = {}
    for job in ended:
        entries.setdefault(job["n"], []).append(job)
    for reader in readers:
        if reader.on_end is not None and entries.get(reader.n):
            job = entries[reader.n].pop()
            reader.end(CallError(job["code"], job["error"]) if job["state"] == "missing" else job)
