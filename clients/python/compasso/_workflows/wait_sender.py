"""Stores one workflow's sleeps and waits for signals. Their ends come through endings.py. Only the loop uses it."""

import math
from collections.abc import Callable
from functools import partial

from .._codec import Data
from .._errors import CallError
from .._loop import Timer
from .parent import Parent, Step

MOST_SENT = 100
# The clock of the next server may be behind.
LEAST_PAUSE_SECONDS = 0.02


class WaitSender:
    """`on_stored` gets the waits of a request, and the job's number of ends."""

    def __init__(
        self,
        parent: Parent,
        on_stored: Callable[[list[Step], int], None],
        on_refused: Callable[[list[Step], CallError], None],
    ) -> None:
        self._parent = parent
        self._on_stored = on_stored
        self._on_refused = on_refused
        self._unsent: list[Step] = []
        self._is_sending = False
        self._timers: dict[Step, Timer] = {}

    @property
    def is_answered(self) -> bool:
        return not (self._unsent or self._is_sending)

    def add(self, step: Step) -> None:
        """It waits for `send`: early signals keep their order only among the waits of one request."""
        self._unsent.append(step)

    def send(self) -> None:
        if self._unsent and not self._is_sending:
            part = self._unsent[:MOST_SENT]
            del self._unsent[:MOST_SENT]
            self._is_sending = True
            fields = self._parent.fields(waits=[step.wait for step in part])
            self._parent.ask("wait:add", fields, partial(self._hear, part))

    def send_after(self, step: Step, seconds: float) -> None:
        """For a stored wait whose time is over then."""
        pause = max(seconds, LEAST_PAUSE_SECONDS)
        self._timers[step] = self._parent.brokers.loop.after(pause, partial(self._send_again, step))

    def forget(self, step: Step) -> None:
        self._timers.pop(step, Timer()).cancel()

    def stop(self) -> None:
        for step in list(self._timers):
            self.forget(step)

    def _hear(self, part: list[Step], reply: Data | CallError) -> None:
        self._is_sending = False
        if isinstance(reply, CallError):
            self._on_refused(part, reply)
        elif not reply["waits"]:
            self._on_refused(part, CallError("lease_lost", f"job {self._parent.n} is closed"))
        else:
            for step, stored in zip(part, reply["waits"], strict=True):
                seconds = (stored.get("until", math.inf) - reply["timestamp"]) / 1000
                if stored["state"] == "open" and seconds < math.inf:
                    self.send_after(step, seconds)
            self._on_stored(part, reply["ends"])

    def _send_again(self, step: Step) -> None:
        """Time ends a wait only in an event, so a job that has not parked must cause one."""
        self.add(step)
        self.send()
