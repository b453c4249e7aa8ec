"""What a handle's `get` and `counts` return."""

from typing import Any, Literal, TypedDict

from ._codec import Data


class Counts(TypedDict):
    """The first four count open jobs. The others are totals, and `failed` counts attempts."""

    waiting: int
    delayed: int
    leased: int
    dead: int
    done: int
    failed: int
    dropped: int


class _OfEveryJob(TypedDict):
    n: int
    channel: str
    state: Literal["waiting", "delayed", "leased", "dead", "done", "dropped"]
    attempt: int
    history: list[Data]


class JobStatus(_OfEveryJob, total=False):
    """The reply of the service `queue.job`."""

    result: Any
    error: str
    progress: Any
    priority: int
    due: int
    since: int
    until: int
    worker: str
    behind: int
