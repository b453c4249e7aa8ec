"""Stores a workflow's new steps, sleeps and waits. Only the loop uses it.

A refusal fails the attempt, and the handler does not see it: a replay might not be refused, and take another path.
"""

from collections.abc import Callable, Iterable
from functools import partial

from .._calls import Call
from .._codec import Data, Fields, encode, encode_fields, join_map
from .._connection import OnReply
from .._errors import CallError, FinalStepError
from .._threads import Task
from .endings import Endings, OnFailure
from .ids import Ids
from .parent import Parent, SendingParent, Step
from .record import BY_DEADLINE, key_of_entry, label_of, unstorable
from .replay import Operation
from .step_sender import StepSender
from .wait_sender import WaitSender


class Senders:
    """`on_withdrawn` gets the key of a cancelled step that will not be stored."""

    def __init__(
        self,
        parent: Parent,
        endings: Endings,
        on_change: Task,
        on_failure: OnFailure,
        on_withdrawn: Callable[[str], None],
    ) -> None:
        self._parent = SendingParent(*parent)
        self._parent.send = self._ask
        self._endings = endings
        self._on_change = on_change
        self._on_failure = on_failure
        self._on_withdrawn = on_withdrawn
        self._step_senders: dict[str, StepSender] = {}
        self._without_links: set[str] = set()
        """The queues whose steps the cluster has no capacity to link."""
        self._wait_sender = WaitSender(self._parent, self._expect_waits, self._refuse_waits)
        self._new_waits: set[Step] = set()
        """The sleeps and waits that are being stored for the first time."""
        self._waits: dict[str, Step] = {}
        """The stored sleeps and waits that have not ended, by their keys."""
        self._after = 0
        parent.ended.listen(self._wait_sender.stop)

    @property
    def is_idle(self) -> bool:
        return self._wait_sender.is_answered and not any(one.unsent for one in self._step_senders.values())

    @property
    def is_idle_or_blocked(self) -> bool:
        """Whether nothing is left to store but steps for which there is no capacity."""
        return self._wait_sender.is_answered and all(
            not one.unsent or one.is_full or queue in self._without_links for queue, one in self._step_senders.items()
        )

    @property
    def is_withdrawing(self) -> bool:
        return any(one.withdrawn for one in self._step_senders.values())

    @property
    def has_settled_withdrawn(self) -> bool:
        """Whether each cancelled operation is either stored, or never will be."""
        return self._wait_sender.is_answered and not self.is_withdrawing

    def withdraw(self, keys: set[str]) -> None:
        """For cancelled operations. A step that waits because its queue is full must not be added any more."""
        for sender in self._step_senders.values():
            sender.withdraw(keys)

    def add(self, operations: Iterable[Operation], ids: Ids, round: int) -> None:
        for operation in operations:
            demand = operation.demand
            self._after = max(self._after, operation.after)
            if demand.fields is None:
                self._add_wait(_wait(demand.kind, demand.name, operation.index, demand.ms))
            else:
                id = ids.of(round, "step", demand.name, operation.index)
                names = encode_fields({"dedupe": operation.key, "step_id": id, "payload_hash": demand.payload_hash})
                step = Step(demand.name, operation.key)
                step.queue, step.encoded = demand.queue, join_map(demand.fields | names)
                self._sender_for(demand.queue).add(step)
        self._wait_sender.send()

    def add_deadline(self, ms: int) -> None:
        self._add_wait(_wait("cancel", BY_DEADLINE, 0, ms))
        self._wait_sender.send()

    def resume(self, key: str, entry: Data, now: int) -> None:
        """Goes on with what an earlier attempt has stored, and what was still open at the time `now`."""
        self._endings.expect(key, entry)
        if entry["kind"] != "step" and entry.get("until") is not None:
            ms = max(0, entry["until"] - now)
            self._waits[key] = _wait(entry["kind"], entry["name"], entry["index"], ms)
            self._wait_sender.send_after(self._waits[key], ms / 1000)

    def note_ended(self, key: str) -> None:
        if (wait := self._waits.pop(key, None)) is not None:
            self._wait_sender.forget(wait)
        for sender in self._step_senders.values():
            if sender.is_full:
                sender.note_room()

    def _add_wait(self, wait: Step) -> None:
        self._new_waits.add(wait)
        self._wait_sender.add(wait)

    def _ask(self, service: str, fields: Fields, on_reply: OnReply) -> Call | None:
        return self._endings.ask(service, {**fields, "after": encode(self._after)}, on_reply)

    def _sender_for(self, queue: str) -> StepSender:
        if queue not in self._step_senders:
            on_no_links = partial(self._refuse_links, queue)
            sender = StepSender(
                self._parent, queue, self._expect_steps, self._refuse, self._on_change, on_no_links, self._on_withdrawn
            )
            self._step_senders[queue] = sender
        return self._step_senders[queue]

    def _expect_steps(self, steps: list[Step]) -> None:
        for step in steps:
            entry = {"kind": "step", "name": step.name, "queue": step.queue, "n": step.n}
            self._endings.expect(step.key, entry)

    def _expect_waits(self, waits: list[Step], ends: int) -> None:
        for wait in waits:
            # A wait is sent again when its time is over.
            if wait.wait is not None and wait in self._new_waits:
                self._new_waits.remove(wait)
                self._waits[wait.key] = wait
                self._endings.expect(wait.key, wait.wait)
        self._endings.note_newest(ends)
        self._wait_sender.send()

    def _refuse_links(self, queue: str, refusal: CallError) -> None:
        """Only a link puts a step into the record, so none is added without one."""
        self._without_links.add(queue)
        self._on_failure(refusal)

    def _refuse_waits(self, waits: list[Step], refusal: CallError) -> None:
        self._refuse(waits[0], refusal)
        self._wait_sender.send()

    def _refuse(self, step: Step, refusal: CallError) -> None:
        label = label_of("step" if step.wait is None else step.wait["kind"], step.name)
        if step.wait is None and refusal.code == "too_large" and refusal.reason != "too_many_waits":
            return self._on_failure(unstorable(f"the {label}", refusal))
        # A workflow with too many waits would be refused in every attempt.
        kind = FinalStepError if refusal.reason == "too_many_waits" and refusal.code != "full" else CallError
        description = f"{label}: {refusal.description.removeprefix('jobs.0.')}"
        self._on_failure(kind(refusal.code, description, False, refusal.reason))


def _wait(kind: str, name: str, index: int, ms: int | None) -> Step:
    wait: Data = {"kind": kind, "name": name, "index": index}
    return Step(name, key_of_entry(wait), wait if ms is None else wait | {"ms": ms})
