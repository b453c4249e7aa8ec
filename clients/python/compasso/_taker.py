"""Decides when a worker asks for jobs, and whether it may run them. Only the loop uses it.

An idle worker has one take under way. Each take that brings jobs allows one more at a time.

A lease has a slot from its first handler until its finish is answered. If the queue has more jobs, that finish takes
the next ones. Otherwise the take for the slot is sent early, directly behind the finish, so that both can share a
commit. If its jobs come before the slot is free, they wait for it.

A suspect is a job on its last attempt whose previous lease ran out. It may be what ends its workers, so it runs alone.
The servers give none to a take that says `busy`, and answer `alone` when one is given or is next.
"""

import math
import time
from collections.abc import Callable
from functools import cache, partial

from ._budget import MOST_HOLDERS
from ._calls import Brokers, Call, Pace
from ._codec import Data, Fields, encode, encode_fields
from ._connection import OnReply
from ._errors import CallError
from ._job import MakeJob
from ._lease.lease import Holder, Lease
from ._lease.outbox import NextTake
from ._lease.prefetch import plan_prefetch
from ._loop import Loop, Timer
from ._removed import UPGRADE_STEP
from ._renewer.board import release_after
from ._renewer.renewer import Renewals

MOST_TAKES = 32
OVERDUE_PAUSE_SECONDS = 0.1
# Jobs wait at most so long for a slot. Another worker may be idle, and a crash here would cost them an attempt.
SLOT_WAIT_SECONDS = 0.1
FETCH_PAUSE_SECONDS = 0.01
SUSPECT_PAUSE_SECONDS = 1
# A suspect waits at most so long for other jobs, and they for it, so that a handler that hangs stops no queue.
SUSPECT_WAIT_SECONDS = 60
# A workflow waits so long for a step before it parks. Each parking halves that, until a take finds no backlog.
LINGER_SECONDS = 0.2
# The pause after a refusal that only an operator can end.
REFUSAL_PAUSE_SECONDS = 1
OF_FINISH = encode_fields({"of_finish": True})
NO_QUEUE = "queue %r does not exist yet, and the worker waits for it"
NEEDS_CONVERSION = "a job has steps or waits, which only workflows can run; to convert the queue, " + UPGRADE_STEP

# The leases of the suspects that each process runs.
_suspects: dict[Loop, set[Lease]] = {}


class Taker:
    def __init__(
        self,
        brokers: Brokers,
        request: Data,
        concurrency: int,
        *,
        ahead: bool,
        wait_for_queue: bool,
        on_lease: Callable[[Lease], None],
        make_job: MakeJob,
        on_settled: Callable[[Lease], None],
        on_refusal: Callable[[CallError], None],
        on_drained: Callable[[], None],
    ) -> None:
        self.leases: set[Lease] = set()
        self.job_seconds = math.inf
        """How long each job of the last lease has taken."""
        self._wants_prefetch = ahead
        self._prefetches = False
        self._has_more = False
        """Whether the last reply has said that a finish may take further jobs."""
        self._batch: int = request["max"]
        self._brokers = brokers
        self._queue = request["queue"]
        self._waits_for_queue = wait_for_queue
        # A worker gives each of these warnings once.
        self._warn_of_queue = cache(partial(brokers.loop.warn, NO_QUEUE, self._queue))
        self._pass_on_warning = cache(partial(brokers.loop.warn, "queue %r: %s", self._queue))
        sequential = {"sequential": True} if self._batch > 1 else {}
        self._fields = encode_fields({**request, **sequential, "large": True, "lines": True})
        self.renewals = Renewals(brokers, self._fields)
        self._concurrency = concurrency
        self._on_lease = on_lease
        self._holder = Holder(
            brokers=brokers,
            queue=self._queue,
            batch=self._batch,
            make_job=make_job,
            renewals=self.renewals,
            on_overdue=self._end_polls,
            on_hold=self._hold_key,
            on_settled=on_settled,
            has_free_slot=self._has_free_slot,
        )
        self._on_refusal = on_refusal
        self._on_drained = on_drained
        self._suspects = _suspects.setdefault(brokers.loop, set())
        self._takes: set[Call] = set()
        self._followed: dict[Lease, None] = {}
        """The leases whose finish is under way, oldest first. Each allows an early take."""
        self._waiting: dict[Lease, Timer] = {}
        """The leases that have no slot yet, oldest first."""
        self._fetching: set[Lease] = set()
        self._holds: dict[Lease, tuple[str, int]] = {}
        """The keys that leases have postponed, with their delays, until the cluster holds them."""
        self._linger_seconds = LINGER_SECONDS
        self._width = 1
        self._pace = Pace()
        self._timer = Timer()
        self._paused_until = 0.0
        self._suspect_since = math.inf
        self._suspect_seen_at = -math.inf
        self._last_seconds: float | None = None

    def start(self) -> None:
        self.renewals.open()
        self.go_on()

    def go_on(self) -> None:
        self._timer.cancel()
        if self._last_seconds is not None:
            if not (self._takes or self.leases):
                self._on_drained()
            return
        while len(self._takes) < min(self._width, self._concurrency - len(self.leases) + len(self._followed)):
            if not self._suspects.isdisjoint(self.leases):
                return
            is_busy = self._runs_jobs() or bool(self._takes)
            until = max(self._paused_until, self._suspect_seen_at + SUSPECT_PAUSE_SECONDS if is_busy else 0)
            pause = OVERDUE_PAUSE_SECONDS if self._is_overdue() else until - time.monotonic()
            if self._fetching and self._has_enough_to_fetch():
                pause = max(pause, FETCH_PAUSE_SECONDS)
            if pause > 0:
                self._timer = self._brokers.loop.after(pause, self.go_on)
                return
            self._take(is_busy)

    def finish_and_take(self, lease: Lease) -> None:
        """Sends the last outcomes of a lease, and asks for the jobs that will have its slot."""
        take = None
        if self._has_more and self._suspects.isdisjoint(self.leases):
            fields = {"max": self._fields["max"], "lines": self._fields["lines"], **self._ahead()}
            take = NextTake(fields, partial(self._watch_finish, lease))
        lease.settle(take)
        if lease.is_followable:
            self._followed[lease] = None
            self.go_on()

    def unfollow(self, lease: Lease) -> None:
        """The lease keeps its slot for longer, so no jobs wait for that."""
        self._followed.pop(lease, None)
        self._fill_slots()

    def free(self, lease: Lease) -> None:
        self.leases.discard(lease)
        self._fetching.discard(lease)
        self._holds.pop(lease, None)
        if lease.has_parked:
            self._linger_seconds /= 2
        self._suspects.discard(lease)
        self._followed.pop(lease, None)
        self._waiting.pop(lease, Timer()).cancel()
        self._fill_slots()
        self.go_on()

    def stop(self, seconds: float) -> None:
        """Waits so long for the takes that are under way, and gives their jobs back, and those that wait."""
        self._last_seconds = seconds
        for lease in list(self._waiting):
            lease.outbox.limit(seconds)
            self._release_lease(lease)
        for take in self._takes:
            take.end_poll()
            take.limit(seconds)
        self.go_on()

    def _has_free_slot(self) -> bool:
        return len(self.leases) - len(self._followed) < self._concurrency

    def _runs_jobs(self) -> bool:
        return bool(self.leases or self._suspects)

    def _hold_key(self, lease: Lease, key: str, delay_ms: int) -> None:
        """That lease releases its own further jobs, together with the postponement."""
        if lease in self.leases:
            self._holds[lease] = key, delay_ms
            for other in self.leases - {lease}:
                other.postpone_key(key, delay_ms)

    def _is_overdue(self) -> bool:
        """A take would then end the worker's own lease."""
        now = time.monotonic()
        return any(lease.extender.overdue_at < now for lease in self.leases)

    def _has_enough_to_fetch(self) -> bool:
        """Further large jobs would spend their time limits waiting for the budget, while other workers may be idle."""
        self._fetching = {lease for lease in self._fetching if lease.is_fetching}
        return len(self._fetching) >= MOST_HOLDERS

    def _take(self, is_busy: bool) -> None:
        says_busy = is_busy and not self._has_waited_enough()
        if not says_busy:
            self._width = 1
        more = ({"busy": encode(True)} if says_busy else {}) | self._ahead()
        fields = self._fields | more
        is_early = len(self.leases) + len(self._takes) >= self._concurrency
        followed = next(reversed(self._followed)) if is_early else None

        def is_held() -> bool:
            # After an outage, an early take that overtook its finish might end that lease.
            return followed in self._followed or self._is_overdue()

        take = Call(
            self._brokers, "queue.take", fields, until_answered=True, is_held=is_held, final_reason="needs_waits"
        )
        self._takes.add(take)
        take.start(partial(self._hear, take, self.renewals.add_take(take.id, more), time.monotonic()))

    def _ahead(self) -> Fields:
        prefetch = plan_prefetch(self.job_seconds, self._batch) if self._prefetches else 0
        return {"ahead": encode(prefetch)} if prefetch else {}

    def _watch_finish(self, lease: Lease, id: str) -> OnReply:
        return partial(self._hear_finish, lease, self.renewals.add_take(id, OF_FINISH))

    def _hear_finish(self, lease: Lease, slot: int, reply: Data | CallError) -> None:
        """Without jobs, a take follows when the slot is free, and learns why."""
        if isinstance(reply, CallError) or not reply.get("jobs"):
            self.renewals.remove_take(slot)
            self._has_more = False
            return
        self._followed[lease] = None
        self._adapt_to(reply)
        self._begin(reply, slot)

    def _adapt_to(self, taken: Data) -> None:
        if "warning" in taken:
            self._pass_on_warning(taken["warning"])
        self._prefetches = self._wants_prefetch and len(taken["jobs"]) >= self._batch
        self._has_more = "more" in taken

    def _has_waited_enough(self) -> bool:
        return self._suspect_seen_at - self._suspect_since >= SUSPECT_WAIT_SECONDS

    def _hear(self, take: Call, slot: int, sent_at: float, reply: Data | CallError) -> None:
        self._takes.discard(take)
        if isinstance(reply, CallError) or not reply["jobs"]:
            self.renewals.remove_take(slot)
        if not isinstance(reply, CallError):
            self._adapt_to(reply)
            if len(reply["jobs"]) < self._batch or time.monotonic() - sent_at > LINGER_SECONDS:
                self._linger_seconds = LINGER_SECONDS
            if not reply["jobs"]:
                # An answer without jobs is not recorded, so a late copy of that take may lease some.
                take.hear_late(take.release_jobs)
            if reply["jobs"]:
                self._begin(reply, slot)
            elif reply.get("alone"):
                self._make_room()
            else:
                self._width = 1
                self._suspect_since = math.inf
                if not self._takes:
                    self._paused_until = time.monotonic() + self._pace.after_empty(sent_at)
        elif self._last_seconds is None:
            self._hear_refusal(reply)
        self.go_on()

    def _hear_refusal(self, refusal: CallError) -> None:
        if refusal.reason == "needs_waits":
            self._pass_on_warning(NEEDS_CONVERSION)
            self._pause()
        elif refusal.reason != "unknown_queue":
            self._on_refusal(refusal)
        elif self._waits_for_queue:
            self._warn_of_queue()
            self._pause()
        else:
            description = f"{refusal.description}; to wait for it, give the worker the option wait_for_queue"
            self._on_refusal(CallError(refusal.code, description, refusal.retriable, refusal.reason))

    def _pause(self) -> None:
        self._width = 1
        self._paused_until = time.monotonic() + REFUSAL_PAUSE_SECONDS

    def _begin(self, taken: Data, slot: int) -> None:
        if taken.get("alone"):
            may_run = not self._runs_jobs() or self._has_waited_enough()
        else:
            may_run = self._suspects.isdisjoint(self.leases)
        lease = Lease(self._holder, taken, self._linger_seconds)
        may_be_released = self.renewals.remove_take(slot) >= release_after(taken)
        for key, delay_ms in self._holds.values():
            lease.postpone_key(key, delay_ms)
        self.leases.add(lease)
        if lease.is_fetching:
            self._fetching.add(lease)
        if self._last_seconds is not None:
            lease.outbox.limit(self._last_seconds)
            lease.settle()
        elif may_be_released:
            lease.settle()
        elif not may_run:
            self._make_room()
            lease.settle()
        else:
            if taken.get("alone"):
                self._suspects.add(lease)
                self._brokers.loop.after(SUSPECT_WAIT_SECONDS, partial(self._end_isolation, lease))
            self._pace.reset()
            self._suspect_since = math.inf
            self._suspect_seen_at = -math.inf
            # A late loop would leave replies unread while their leases run out.
            is_narrow = taken.get("serial") or self._brokers.loop.is_late or lease.is_fetching
            self._width = 1 if is_narrow else min(self._width + 1, MOST_TAKES)
            self._waiting[lease] = Timer()
            self._fill_slots()
            if lease in self._waiting:
                seconds = min(lease.may_wait_seconds, SLOT_WAIT_SECONDS)
                self._waiting[lease] = self._brokers.loop.after(seconds, self._end_waiting)

    def _fill_slots(self) -> None:
        while self._waiting and len(self.leases) - len(self._waiting) < self._concurrency:
            lease = next(iter(self._waiting))
            self._waiting.pop(lease).cancel()
            self._on_lease(lease)
        while len(self._waiting) > len(self._followed):
            self._release_lease(next(reversed(self._waiting)))

    def _end_waiting(self) -> None:
        """The finishes that are under way are slow. So no jobs wait for them, and they allow no further takes."""
        self._followed.clear()
        self._fill_slots()

    def _release_lease(self, lease: Lease) -> None:
        self._waiting.pop(lease).cancel()
        lease.settle()

    def _end_isolation(self, lease: Lease) -> None:
        if lease in self._suspects:
            self._suspects.remove(lease)
            self.go_on()

    def _make_room(self) -> None:
        """Lets the worker become idle, because a suspect is next."""
        self._width = 1
        self._suspect_seen_at = time.monotonic()
        self._suspect_since = min(self._suspect_since, self._suspect_seen_at)
        self._end_polls()

    def _end_polls(self) -> None:
        for take in self._takes:
            take.end_poll()
