"""Finds a sleep or wait beside which the handler awaits something in tasks or threads of its own.

Nothing can stop the loser of a race among those, so it would take a signal, or ship after the refund. So in a *strand*
that awaits a sleep or wait, itself or within `job.race` or `job.all`, no *foreign* task or thread may await anything.
A *bare* task is just one operation, and so cannot go on. But if it waits for a signal, it may have lost unawares once
the strand has begun something later.

Only the handler's side uses this.
"""

from dataclasses import dataclass, field
from typing import Any, Literal

from .branches import Awaited, Branch, Group
from .demand import Outcome
from .record import label_of

Caller = Literal["own", "bare", "foreign"]

REMEDY = "where nothing could stop the loser; make each a branch of job.race or job.all"


@dataclass(eq=False)
class Strand:
    """The handler itself, or one branch of the `group`, as the handler's side knows it."""

    branch: Branch
    group: "Member | None" = None
    task: Any = None
    """Its own task, with asyncio."""
    members: "dict[Member, None]" = field(default_factory=dict)
    has_ended: bool = False
    """Whether its group has ended."""
    refused_with: Exception | None = None
    """The error that it has got instead of beginning again."""


@dataclass(eq=False)
class Member:
    """An operation or a group that a strand awaits."""

    awaited: Awaited
    strand: Strand
    caller: Caller
    since: int
    """How many deliveries the handler had got when it began this."""
    task: Any = None
    outcomes: dict[Branch, Outcome] = field(default_factory=dict)
    """For a group: those of its branches so far."""
    first: Branch | None = None
    """The branch whose outcome has decided that group."""
    is_left: bool = False
    """Whether the strand has stopped awaiting it by itself."""

    @property
    def kind(self) -> str:
        return "group" if isinstance(self.awaited, Group) else self.awaited.kind

    @property
    def label(self) -> str:
        awaited = self.awaited
        return f"job.{awaited.method}" if isinstance(awaited, Group) else f"the {label_of(awaited.kind, awaited.name)}"

    def endangers(self, other: "Member") -> bool:
        is_left_behind = self.caller == "bare" and self.kind == "signal" and self.since < other.since
        return self.caller == "foreign" or is_left_behind


class SideBySide:
    def __init__(self) -> None:
        self.root = Strand(Branch())
        self.waits: dict[Member, None] = {}
        """The sleeps and waits that the handler awaits."""
        self.has_changed = False

    def enter(self, member: Member) -> Member:
        # What outlasts its branch counts for the strand around that.
        while member.strand.has_ended and member.strand.group is not None:
            member.strand = member.strand.group.strand
        member.strand.members[member] = None
        if member.kind in ("sleep", "signal"):
            self.waits[member] = None
        self.has_changed = True
        return member

    def leave(self, member: Member) -> None:
        member.strand.members.pop(member, None)
        self.waits.pop(member, None)

    def move(self, member: Member, strand: Strand) -> None:
        self.leave(member)
        member.strand = strand
        self.enter(member)

    def end(self, group: Member, strands: list[Strand]) -> None:
        self.leave(group)
        for strand in strands:
            strand.has_ended = True
            for member in list(strand.members):
                self.move(member, group.strand)

    def find_fault(self) -> str | None:
        """Call this when the handler is at rest. Returns what is wrong, with its remedy."""
        has_changed, self.has_changed = self.has_changed, False
        checked: set[Strand] = set()
        for wait in self.waits if has_changed else ():
            member: Member | None = wait
            while member is not None and member.strand not in checked:
                checked.add(member.strand)
                if (other := _find_beside(member)) is not None:
                    return f"the handler awaits {other.label} beside {wait.label}, {REMEDY}"
                member = member.strand.group
        return None


def _find_beside(member: Member) -> Member | None:
    others = [other for other in member.strand.members if other is not member]
    newest = max(others, key=lambda other: other.since, default=member)
    for other in others:
        if member.endangers(other) or other.endangers(member) or other.endangers(newest):
            return other
    return None
