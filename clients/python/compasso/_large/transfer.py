"""Carries out the requests and conversions of a large value, as if they were one call."""

import math
import threading
import time
from collections.abc import Callable, Generator, Iterable, Iterator
from functools import partial
from typing import Any, NamedTuple, TypeVar

from .._budget import Budget
from .._calls import Brokers, Call, Pending
from .._codec import Data, Fields
from .._connection import OnReply
from .._errors import CallError, text_of
from .._flag import Flag
from .._loop import Timer
from .._plans import resume

T = TypeVar("T")

# More would delay other programs' messages.
IN_FLIGHT = 2


class Request(NamedTuple):
    service: str
    fields: Fields
    id: str | None = None
    is_certain: bool = False


class Send(NamedTuple):
    """The answer is the list of the replies. The first refusal ends the other requests, and is raised."""

    requests: Iterable[Request]


class Convert(NamedTuple):
    """Runs a function in a thread of its own."""

    function: Callable[[], Any]


class Reserve(NamedTuple):
    """Waits for a part of a budget, which the transfer holds until its end or its next `Reserve`."""

    budget: Budget
    size: int


# Like a plan, but the loop follows it.
Script = Generator[Send | Convert | Reserve, Any, T]


def ask(request: Request) -> Script[Data]:
    replies: list[Data] = yield Send([request])
    return replies[0]


class Transfer(Pending):
    """Its time limit counts from its last progress, so that it does not depend on the size of the value."""

    def __init__(
        self, brokers: Brokers, script: Script[Data], *, until_answered: bool, abort: Flag | None = None
    ) -> None:
        self._brokers = brokers
        self._loop = brokers.loop
        self._script = script
        self._until_answered = until_answered
        self._abort = abort or Flag()
        self._on_end: OnReply | None = None
        self._is_given_up = False
        self._calls: dict[int, Call] = {}
        self._budget = Budget()
        self._is_queued = False
        self._is_converting = False
        self._progress_at = 0.0
        self._seconds = math.inf
        self._timer = Timer()

    def start(self, on_end: OnReply, seconds: float = math.inf) -> None:
        self._on_end = on_end
        self._progress_at = time.monotonic()
        self._brokers.calls.add(self)
        self._abort.listen(self.abandon)
        self.limit(seconds)
        is_over = self._brokers.is_closed or self._is_given_up
        self._loop.soon(self.give_up if is_over else partial(self._advance, None))

    def limit(self, seconds: float) -> None:
        if seconds < self._seconds and self._on_end is not None:
            self._seconds = seconds
            self._timer.cancel()
            self._timer = self._loop.after(seconds, self._check_progress)

    def abandon(self) -> None:
        self._loop.soon(self.give_up)

    def give_up(self) -> None:
        self._is_given_up = True
        if self._abort.is_set:
            self.end(self._abort.error())
        else:
            errors = self._end_calls()
            why = "the client is closed" if self._brokers.is_closed else "its time is over"
            self.end(errors[0] if errors else CallError("timeout", f"a large value was given up: {why}", True))

    def end(self, reply: Data | CallError) -> None:
        on_end, self._on_end = self._on_end, None
        if on_end is None:
            return
        self._end_calls()
        self._script.close()
        self._timer.cancel()
        self._abort.forget(self.abandon)
        self._brokers.calls.discard(self)
        if not self._is_converting:
            self._budget.release(self._admit)
        on_end(reply)

    def _check_progress(self) -> None:
        is_converting = self._budget.conversions > 0 if self._is_queued else self._is_converting
        progress_at = max(self._progress_at, self._budget.progress_at if self._is_queued else 0)
        left = self._seconds if is_converting else progress_at + self._seconds - time.monotonic()
        if left > 0:
            self._timer = self._loop.after(left, self._check_progress)
        else:
            self.give_up()

    def _note_progress(self) -> None:
        self._progress_at = self._budget.progress_at = time.monotonic()

    def _advance(self, answer: Any) -> None:
        if self._on_end is None:
            return
        try:
            step = resume(self._script, answer)
        except StopIteration as end:
            self.end(end.value)
        except Exception as error:
            self.end(_as_refusal(error))
        else:
            if isinstance(step, Send):
                self._send(enumerate(step.requests), {})
            elif isinstance(step, Convert):
                self._convert(step.function)
            else:
                self._budget.release(self._admit)
                self._budget, self._is_queued = step.budget, True
                # A worker's job has a time limit, so it does not wait behind the program's calls.
                self._budget.reserve(self._admit, step.size, self._until_answered)

    def _admit(self) -> None:
        self._is_queued = False
        self._progress_at = max(self._progress_at, self._budget.progress_at)
        self._loop.soon(partial(self._advance, None))

    def _send(self, requests: Iterator[tuple[int, Request]], replies: dict[int, Data]) -> None:
        while len(self._calls) < IN_FLIGHT and (numbered := next(requests, None)) is not None:
            index, (service, fields, id, is_certain) = numbered
            try:
                self._calls[index] = Call(
                    self._brokers, service, fields, id=id, until_answered=self._until_answered, is_certain=is_certain
                )
            except CallError as refusal:
                self._end_calls()
                self._advance(refusal)
                return
            self._calls[index].start(partial(self._hear, self._calls, requests, replies, index))
        if not self._calls:
            self._advance([replies.pop(index) for index in range(len(replies))])

    def _hear(
        self,
        calls: dict[int, Call],
        requests: Iterator[tuple[int, Request]],
        replies: dict[int, Data],
        index: int,
        reply: Data | CallError,
    ) -> None:
        if calls is not self._calls:
            return
        del calls[index]
        self._note_progress()
        if isinstance(reply, CallError):
            self._end_calls()
            self._advance(reply)
        else:
            replies[index] = reply
            self._send(requests, replies)

    def _end_calls(self) -> list[CallError]:
        """Returns why they have no answers."""
        calls, self._calls = self._calls, {}
        for call in calls.values():
            call.give_up()
        return [call._reply for call in calls.values() if isinstance(call._reply, CallError)]

    def _convert(self, function: Callable[[], Any]) -> None:
        def run() -> None:
            try:
                answer = function()
            except Exception as error:
                answer = _as_refusal(error)
            self._loop.soon(partial(self._end_conversion, time.monotonic() - began_at, answer))

        began_at = time.monotonic()
        self._is_converting = True
        self._budget.conversions += 1
        try:
            threading.Thread(target=run, name="compasso-convert", daemon=True).start()
        except RuntimeError:
            # The system allows no further thread. A late loop is better than a lost result.
            run()

    def _end_conversion(self, seconds: float, answer: Any) -> None:
        self._is_converting = False
        self._budget.conversions -= 1
        # A conversion stops the clock, but does not reset it. Otherwise, in an outage, each value would have its turn.
        self._progress_at += seconds
        self._budget.progress_at = max(self._budget.progress_at, self._progress_at)
        if self._on_end is None:
            self._budget.release(self._admit)
        self._advance(answer)


def _as_refusal(error: Exception) -> CallError:
    """A copy has no traceback, which would keep the value in memory."""
    if isinstance(error, CallError):
        return CallError(error.code, error.description, error.retriable, error.reason)
    return CallError("internal", f"a large value cannot be handled: {text_of(error)}")
