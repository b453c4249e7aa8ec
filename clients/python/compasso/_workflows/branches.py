"""`job.race`, `job.all` and `job.shield`, which run a *group* of *branches*. The handler itself is a branch too.

A branch that is to be cancelled is *doomed*. When the handler is at rest, `take_cancellation` collects its open
operations, and those of its own branches. The caller ends them, and then calls `conclude`. This has no timers and makes
no requests, so a replay cancels the same operations, also in src/client/queues/workflows/branches.ts.

- A branch is cancelled at most once, so nothing interrupts its clean-up.
- A group ends only when all its branches have, and their cancelled operations too.

The handler's side makes each `Branch` and `Group`, and from then on only the loop changes their state.
"""

from collections import deque
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from .._errors import CallError, Cancelled, FinalCancelled
from .demand import Demand, Outcome
from .errors import lowest_behind

Method = Literal["race", "all", "shield"]


@dataclass(eq=False)
class Branch:
    group: "Group | None" = None
    """None for the handler itself."""
    is_borrowed: bool = False
    """Whether it only stands for the work of another branch, which must go on. It is abandoned if it loses."""
    state: Literal["live", "doomed", "cancelled", "abandoned"] = "live"
    demands: dict[Demand, None] = field(default_factory=dict)
    groups: "dict[Group, None]" = field(default_factory=dict)
    """Those that have not ended."""
    is_stopping: bool = False
    """Whether its cancelled operations are still ending."""
    has_cleaned_up: bool = False
    """Whether it has got `cancelled`, so that any other error comes from its clean-up."""
    doomed_with: CallError | None = None
    """The error that it is still to get."""
    cancelled_with: CallError | None = None
    outcome: Outcome | None = None

    @property
    def heir(self) -> "Branch":
        """What a branch leaves behind when its group has ended belongs to the branch around that."""
        return self.group.outer.heir if self.group is not None and self.group.has_ended else self

    @property
    def is_done(self) -> bool:
        has_ended = self.state == "abandoned" or (self.state != "doomed" and self.outcome is not None)
        return has_ended and not self.is_stopping


class Group:
    outer: Branch

    def __init__(self, method: Method, size: int) -> None:
        self.method = method
        self.branches = [Branch(self) for _ in range(size)]
        self.running = set(self.branches)
        """Those that have no outcome, and are not abandoned."""
        self.first: Branch | None = None
        """The branch whose outcome has decided it."""
        self.cancelled_with: CallError | None = None
        """Set if the outer branch is cancelled."""
        self.has_ended = False


Awaited = Demand | Group


class Cancellation(NamedTuple):
    demands: list[Demand]
    branches: list[Branch]


class Branches:
    def __init__(self) -> None:
        self.outcomes: dict[Awaited, Outcome] = {}
        """What the handler is to get next, all at once. The caller empties this."""
        self._doomed: dict[Branch, None] = {}

    def add(self, awaited: Awaited, branch: Branch) -> None:
        if isinstance(awaited, Demand):
            branch.heir.demands[awaited] = None
        else:
            awaited.outer = branch.heir
            if not awaited.has_ended:
                branch.heir.groups[awaited] = None

    def move(self, awaited: Awaited, branch: Branch) -> None:
        """For what a task has begun before it became this branch."""
        assert branch.group is not None
        if isinstance(awaited, Demand):
            branch.group.outer.demands.pop(awaited, None)
        else:
            awaited.outer.heir.groups.pop(awaited, None)
        self.add(awaited, branch)

    def note_outcome(self, branch: Branch, outcome: Outcome) -> None:
        group = branch.group
        assert group is not None
        if branch.state == "abandoned":
            return
        branch.outcome = outcome
        group.running.discard(branch)
        if group.first is None and (group.method == "race" or outcome.error is not None):
            group.first = branch
            error = error_for_losers(group)
            # A race leaves alone what its winner has begun without awaiting it.
            for other in group.branches:
                if other is not branch or group.method == "all":
                    self.doom(other, error)
        self._end_if_done(group)

    def abandon(self, group: Group) -> None:
        """For a group that the handler has left by itself. Its operations are not cancelled."""
        self.outcomes.pop(group, None)
        if group.has_ended:
            return
        for branch in group.branches:
            if branch.state == "doomed" or branch.outcome is None:
                branch.state, branch.doomed_with = "abandoned", None
                self._doomed.pop(branch, None)
        self._close(group)

    def doom(self, branch: Branch, error: CallError) -> None:
        if branch.state != "live":
            return
        if branch.outcome is None or branch.groups or any(demand.is_open for demand in branch.demands):
            branch.state, branch.doomed_with = "doomed", error
            self._doomed[branch] = None

    def take_cancellation(self, refused: Branch | None = None) -> Cancellation | None:
        """Call this when the handler is at rest. A doomed branch that awaits no operation stays so until it does.

        With `refused`, it is only for that branch, which has got its error already.
        """
        cancellation = Cancellation([], [])
        left = deque(self._doomed if refused is None else [refused])
        while left:
            branch = left.popleft()
            if (error := branch.doomed_with) is None:
                continue
            demands = [demand for demand in branch.demands if demand.is_open]
            gets_error = branch is refused or bool(branch.groups) or any(demand.is_awaited for demand in demands)
            if gets_error or branch.outcome is not None:
                branch.state = "cancelled"
            elif branch.is_borrowed and branch.group is not None:
                branch.state = "abandoned"
                branch.group.running.discard(branch)
            else:
                continue
            branch.doomed_with, branch.cancelled_with = None, error
            del self._doomed[branch]
            branch.has_cleaned_up = gets_error and branch.outcome is None
            branch.is_stopping = True
            cancellation.branches.append(branch)
            cancellation.demands.extend(demands)
            for demand in demands:
                demand.cancelled_with = error
            for group in branch.groups:
                group.cancelled_with = error
                for inner in group.branches if group.method != "shield" else ():
                    self.doom(inner, error)
                    left.append(inner)
        return cancellation if cancellation.branches else None

    def conclude(self, cancellation: Cancellation) -> None:
        """Call this when all its operations have ended."""
        for demand in cancellation.demands:
            demand.is_settled = True
            if not demand.has_lost:
                self.outcomes[demand] = Outcome(error=demand.cancelled_with)
        for branch in cancellation.branches:
            branch.is_stopping = False
        for branch in cancellation.branches:
            for group in filter(None, [*branch.groups, branch.group]):
                self._end_if_done(group)

    def _end_if_done(self, group: Group) -> None:
        if group.has_ended or group.running or (group.cancelled_with is not None and group.outer.is_stopping):
            return
        if all(branch.is_done for branch in group.branches):
            self._close(group)
            self.outcomes[group] = _outcome_of(group)

    def _close(self, group: Group) -> None:
        group.has_ended = True
        heir = group.outer.heir
        heir.groups.pop(group, None)
        for branch in group.branches:
            if branch.state != "abandoned":
                heir.demands.update((demand, None) for demand in branch.demands if demand.is_open)
                heir.groups.update(branch.groups)


def error_for_losers(group: Group) -> CallError:
    return FinalCancelled("cancelled", f"another branch of job.{group.method} has ended first")


def _outcome_of(group: Group) -> Outcome:
    """A failed clean-up must not go unnoticed, so its error comes before all other outcomes."""
    for branch in group.branches:
        error = branch.outcome.error if branch.outcome is not None else None
        is_of_clean_up = branch.has_cleaned_up or group.method == "shield"
        if is_of_clean_up and error is not None and not lowest_behind(error, _is_cancellation):
            if group.cancelled_with is None or isinstance(error, Cancelled):
                return Outcome(error=error)
            # The caller is cancelled only once, so it must not take this for a failure after which it may go on.
            both = Cancelled("cancelled", f"job.{group.method} has also failed: {error}")
            both.__cause__ = error
            return Outcome(error=both)
    if group.cancelled_with is not None:
        return Outcome(error=group.cancelled_with)
    if group.first is not None and group.first.outcome is not None:
        return group.first.outcome
    values = [branch.outcome.value for branch in group.branches if branch.outcome is not None]
    return Outcome(values if group.method == "all" else values[0])


def _is_cancellation(error: BaseException) -> bool:
    return isinstance(error, FinalCancelled)
