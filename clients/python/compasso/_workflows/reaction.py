"""What passes between the job of a workflow's handler and its execution."""

from typing import Any, Literal, NamedTuple

from .._errors import CallError
from .branches import Awaited, Branch
from .demand import Outcome
from .replay import Operation


class Verdict(NamedTuple):
    """How the handler or the execution has ended. A handler has `raised`, and an execution has `failed`."""

    kind: Literal["done", "raised", "cancelled", "again", "failed", "parked", "released"]
    value: Any = None
    """The result, the error, or the next payload."""
    end: int | None = None
    """For `raised`, the number of the recorded failure behind the error. Otherwise the request's `after`."""
    unread: tuple[Operation, ...] = ()


class Begun(NamedTuple):
    awaited: Awaited
    branch: Branch


class Moved(NamedTuple):
    """The task that awaits it has become this branch."""

    awaited: Awaited
    branch: Branch


class Left(NamedTuple):
    """The handler no longer awaits it, although the execution has given it no outcome."""

    awaited: Awaited


class Ended(NamedTuple):
    branch: Branch
    outcome: Outcome


class Refused(NamedTuple):
    """A doomed branch has tried to begin again, and has got this error."""

    branch: Branch
    error: CallError


Change = Begun | Moved | Left | Ended | Refused


class Reaction(NamedTuple):
    """What the handler has done since the last reaction."""

    changes: list[Change]
    deliveries: int
    """How many deliveries it has got in all."""
    end: Verdict | None
    fault: str | None
    """What is wrong with the way in which it awaits a sleep or wait."""
    parks_after_seconds: float = 0
    """More than 0 if parts of the handler may still be on their way to an operation."""
