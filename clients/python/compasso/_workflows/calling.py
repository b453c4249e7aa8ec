"""One call of a run's function, which the handler's side carries out and the loop may stop."""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from .._codec import Data, Fields, decode, encode, encode_fields
from .._errors import CallError, text_of
from .._flag import Flag
from .._job import wishes_of
from .._stacks import MARK, with_frames
from .demand import Demand
from .errors import details_of
from .record import Halted, unstorable


class Stop:
    """Asks a function to end."""

    def __init__(self, signal: threading.Event | None = None) -> None:
        self.signal = signal or threading.Event()
        self.timed_out = Flag()
        self.reason: CallError | None = None
        self.is_heeded = False
        """Whether the function may know of it, and so may have returned early."""

    def ask(self, reason: CallError) -> None:
        if self.reason is None:
            self.reason = reason
            self.signal.set()


@dataclass(frozen=True)
class RunContext:
    """What the function of a run gets."""

    id: str
    """The same in every attempt at this run, and different for all other runs. Use it as an idempotency key."""
    attempt: int
    """1, plus the number of this run's failures."""
    _stop: Stop = field(default_factory=Stop, compare=False, repr=False)

    @property
    def signal(self) -> threading.Event:
        """Set when the run is cancelled, at its time limit, and when the handler is abandoned."""
        self._stop.is_heeded = True
        return self._stop.signal


class Called(NamedTuple):
    """How a function has ended."""

    fields: Fields
    """For `workflow:run`."""
    entry: Data
    """What a replay will find in the record."""

    @classmethod
    def with_error(cls, run: Demand, error: BaseException) -> "Called":
        text, details = with_frames(text_of(error), error), details_of(error)
        fields = encode_fields({"error": text, "details": details, **wishes_of(error), **run.retries})
        return cls(fields, {"error": text.rsplit(MARK, 1)[0], "details": details})


# A BaseException says that the execution cannot go on, and None that the function has no outcome of its own.
CallEnd = Called | BaseException | None


class Calling:
    def __init__(self, demand: Demand, run: RunContext, is_timed: bool, end: Callable[[CallEnd], None]) -> None:
        self.demand = demand
        self.run = run
        self.stop = run._stop
        self.is_timed = is_timed
        """Whether the workflow may have to go on beside the function."""
        self.end = end
        """The handler's side calls this exactly once, from any thread."""
        self.over = Flag()
        """The loop sets this when it no longer waits for the function."""

    def with_value(self, value: Any) -> CallEnd:
        if self.stop.reason is not None and self.stop.is_heeded:
            return None
        try:
            packed = encode(value, "it")
            return Called({"result": packed}, {"result": decode(packed)})
        except Exception as error:
            return unstorable_value(self.demand, error)

    def with_error(self, error: Exception) -> Called | None:
        return Called.with_error(self.demand, error) if self.stop.reason is None else None


def unstorable_value(run: Demand, why: Exception) -> Halted:
    return unstorable(f"the run {run.name!r} has had its effect, which a retry repeats, but its value", why)
