"""What passes between the job of a workflow's handler and its execution."""

from typing import Any, Literal, NamedTuple

from .replay import Demand, Operation


class Verdict(NamedTuple):
    """How the handler or the execution has ended. A handler has `raised`, and an execution has `failed`."""

    kind: Literal["done", "raised", "again", "failed", "parked", "released"]
    value: Any = None
    """The result, the error, or the next payload."""
    end: int | None = None
    """For `raised`, the number of the recorded failure behind the error. Otherwise the request's `after`."""
    unread: tuple[Operation, ...] = ()


class Reaction(NamedTuple):
    """What the handler has done since the last reaction."""

    changes: list[tuple[Literal["begun", "lost"], Demand]]
    deliveries: int
    """How many outcomes it has got in all."""
    end: Verdict | None
    fault: str | None
    """What is wrong with the way in which it awaits a sleep or wait."""
    parks_after_seconds: float = 0
    """More than 0 if parts of the handler may still be on their way to an operation."""
