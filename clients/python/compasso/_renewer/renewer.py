"""Runs one renewer while this process has workers, and tells it of their leases and takes. Only the loop uses it."""

import itertools
import math
import time
from functools import partial

from .._calls import Brokers
from .._codec import Data, Fields
from .._errors import text_of
from .._flag import Flag
from .._lease.extender import Term
from .._loop import Loop, Timer
from .board import BEAT_SECONDS, BLOCKED_SECONDS, Board, Take
from .process import RenewerProcess

# The renewer outlasts the last worker by this time, because another may follow.
LINGER_SECONDS = 5
# The pause between two starts doubles up to this. A renewer that has lived so long is replaced at once.
LONGEST_PAUSE_SECONDS = 60
# A shorter lease might end before a new renewer is ready, so its handler waits for that, at most for this time.
START_SECONDS = 10
FAILED = "the process that keeps leases has failed, so a handler that blocks the interpreter may lose its job: %s"


class Renewer:
    def __init__(self, loop: Loop) -> None:
        self.board = Board()
        self.started = Flag()
        """Set when the newest renewer is ready, has failed, or has had its time."""
        self._loop = loop
        self._numbers = itertools.count(1)
        self._workers: dict[int, Data] = {}
        self._process: RenewerProcess | None = None
        self._is_beating = False
        self._beat_at = 0.0
        self._takes: dict[int, tuple[float, float]] = {}
        """By slot: when each was sent, and the longest block since."""
        self._next_beat = Timer()
        self._lingering = Timer()
        self._next_start = Timer()
        self._started_at = 0.0
        self._pause = 0.0
        self._said = ""

    def add_worker(self, description: Data) -> int:
        number = next(self._numbers)
        self._workers[number] = description
        self._lingering.cancel()
        if self._process is not None:
            self._process.send((number, description))
        if not self._is_beating:
            self._is_beating = True
            self._beat()
            self._start()
        return number

    def remove_worker(self, number: int) -> None:
        del self._workers[number]
        if self._process is not None:
            self._process.send((number, None))
        if not self._workers:
            self._lingering = self._loop.after(LINGER_SECONDS, self._end)

    def add_take(self, worker: int, id: str, more: Fields) -> int:
        slot = self.board.reserve()
        now = time.monotonic()
        self._takes[slot] = now, 0
        self.board.show_take(slot, worker, Take(id, now, more))
        return slot

    def remove_take(self, slot: int) -> float:
        """Returns the longest block during the take.

        The renewer reads the clock before the board, and the loop reads it after changing the board. So the renewer
        cannot have seen a longer block.
        """
        self.board.clear(slot)
        return self._longest_block(*self._takes.pop(slot), time.monotonic())

    def _longest_block(self, sent_at: float, longest: float, now: float) -> float:
        return max(longest, now - max(sent_at, self._beat_at))

    def _beat(self) -> None:
        self._next_beat = self._loop.after(BEAT_SECONDS, self._beat)
        beat_at = time.monotonic()
        self.board.show_beat(beat_at)
        now = time.monotonic()
        if now - self._beat_at >= BLOCKED_SECONDS:
            for slot, (sent_at, longest) in self._takes.items():
                self._takes[slot] = sent_at, self._longest_block(sent_at, longest, now)
        self._beat_at = beat_at
        if self._process is None:
            return
        if (ending := self._process.ending()) is None:
            self._process.flush()
            if self.board.is_watched or now > self._started_at + START_SECONDS:
                self.started.set()
        else:
            self._process.close()
            self._process = None
            self._fail(ending)

    def _start(self) -> None:
        self.started = Flag()
        self._started_at = time.monotonic()
        try:
            self._process = RenewerProcess(self.board.share())
        except Exception as error:
            self._fail(text_of(error))
            return
        for message in self._workers.items():
            self._process.send(message)

    def _fail(self, why: str) -> None:
        self.started.set()
        if time.monotonic() > self._started_at + LONGEST_PAUSE_SECONDS:
            self._pause, self._said = 0, ""
        if why != self._said:
            self._said = why
            self._loop.warn(FAILED, why)
        self._next_start = self._loop.after(self._pause, self._start)
        self._pause = min(max(1, 2 * self._pause), LONGEST_PAUSE_SECONDS)

    def _end(self) -> None:
        self.started.set()
        self._is_beating = False
        self._next_beat.cancel()
        self._next_start.cancel()
        if self._process is not None:
            self._process.close()
            self._reap(self._process)
            self._process = None

    def _reap(self, process: RenewerProcess) -> None:
        if process.ending() is None:
            self._loop.after(BEAT_SECONDS, partial(self._reap, process))


_renewers: dict[Loop, Renewer] = {}


class Renewals:
    """One worker's use of the renewer."""

    def __init__(self, brokers: Brokers, take: Fields) -> None:
        loop = brokers.loop
        self._renewer = _renewers.get(loop) or _renewers.setdefault(loop, Renewer(loop))
        self._description = {"endpoints": brokers.endpoints, "credentials": brokers.wire.credentials, "take": take}
        self._number = 0
        self._leases: dict[int, int] = {}
        """The slot of each lease."""

    def open(self) -> None:
        self._number = self._renewer.add_worker(self._description)

    def close(self) -> None:
        if self._number:
            self._renewer.remove_worker(self._number)
            self._number = 0

    def awaited_by(self, taken: Data) -> Flag | None:
        """What the first handler of this lease waits for. The wait must not use up its time limit."""
        started = self._renewer.started
        if started.is_set or taken["lease_ms"] >= START_SECONDS * 1000:
            return None
        return started if taken.get("deadline", math.inf) - taken["timestamp"] > 2 * START_SECONDS * 1000 else None

    def keep(self, lease: int, term: Term | None) -> None:
        """With None, the lease needs no more extensions."""
        board = self._renewer.board
        if term is not None:
            if lease not in self._leases:
                self._leases[lease] = board.reserve()
            board.show_lease(self._leases[lease], self._number, lease, term)
        elif lease in self._leases:
            board.clear(self._leases.pop(lease))

    def add_take(self, id: str, more: Fields) -> int:
        """Call this before the take is sent. Returns its slot."""
        return self._renewer.add_take(self._number, id, more)

    def remove_take(self, slot: int) -> float:
        """Call this after `keep` for the take's lease, and before its jobs begin. Returns the longest block."""
        return self._renewer.remove_take(slot)
