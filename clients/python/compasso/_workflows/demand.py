"""What a workflow's handler asks for, and what it gets."""

from dataclasses import dataclass, field
from typing import Any, NamedTuple

from .._codec import Data, Fields
from .._errors import CallError


@dataclass(eq=False)
class Demand:
    """One call of `job.run`, `job.step`, `job.sleep` or `job.wait_for`. Only the loop changes it once it is begun."""

    kind: str
    name: str
    ms: int | None = None
    """The time of a sleep, or the time limit of a wait or run."""
    retries: Data = field(default_factory=dict)
    """The `attempts` and `backoff_ms` of a run, as far as they are given."""
    queue: str = ""
    fields: Fields | None = None
    """The job of a step, without its `dedupe` and its `step_id`."""
    payload_hash: str = ""
    mistake: Exception | None = None
    """Why that job cannot be stored."""
    is_settled: bool = False
    has_lost: bool = False
    """Whether the handler has stopped awaiting it, as when its task is cancelled."""
    cancelled_with: CallError | None = None

    @property
    def is_open(self) -> bool:
        return not self.is_settled and self.cancelled_with is None

    @property
    def is_awaited(self) -> bool:
        return self.is_open and not self.has_lost

    @property
    def is_endless(self) -> bool:
        """Waits of one name without a time-out can stand in for each other."""
        return self.kind == "signal" and self.ms is None


class Outcome(NamedTuple):
    """Of an operation, a branch or a group: its `error`, if it has one, or else its `value`."""

    value: Any = None
    error: BaseException | None = None

    def unwrap(self) -> Any:
        if self.error is not None:
            raise self.error
        return self.value
