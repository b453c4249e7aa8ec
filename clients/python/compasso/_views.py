"""What a handle's methods return."""

from typing import Any, Literal, NotRequired, Required, TypedDict

from ._codec import Data


class Counts(TypedDict):
    """`done` and `dropped` are totals of jobs, and `failed` of attempts. The others count open jobs."""

    waiting: int
    delayed: int
    leased: int
    dead: int
    done: int
    failed: int
    dropped: int
    parked: NotRequired[int]
    """Those of the delayed workflows that sleep or wait, if there are any."""
    diverged: NotRequired[int]
    """Those of the delayed workflows whose replay has left its path, if there are any."""


class JobStatus(TypedDict, total=False):
    """The reply of the service `queue.job`, and the job's content if that is kept and the key may read it."""

    n: Required[int]
    channel: Required[str]
    state: Required[Literal["waiting", "delayed", "leased", "dead", "done", "dropped"]]
    attempt: Required[int]
    history: Required[list[Data]]
    result: Any
    error: str
    progress: Any
    priority: int
    due: int
    since: int
    until: int
    worker: str
    behind: int
    parked: int
    waits_for: list[Data]
    running: list[Data]
    diverged: bool
    cancelled: bool
    key_held_until: int
    payload: Any
    message: str
    key: str
    meta: Data


class ListedWorkflow(TypedDict, total=False):
    """An open or finished job, as the service `queue.jobs` lists it."""

    n: Required[int]
    id: str
    state: Required[Literal["waiting", "delayed", "leased", "dead", "done", "dropped"]]
    timestamp: Required[int]
    attempt: int
    error: str
    progress: Any
    preview: str
    meta: Data
    priority: int
    due: int
    since: int
    until: int
    ended: int
    worker: str
    behind: int
    key_held_until: int
    parked: int
    waits_for: list[Data]
    diverged: bool
    cancelled: bool


class Dropped(TypedDict, total=False):
    leased: list[int]
    """The jobs that a worker had, or whose steps it had, so they may have run. A repeated request may lack it."""


class SentSignal(TypedDict):
    taken: bool
    """Whether an open wait has taken it. Otherwise it is kept for the next wait of its name."""
    duplicate: bool
    """Whether it was ignored because of its `dedupe`."""
