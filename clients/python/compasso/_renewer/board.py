"""The memory in which the loop shows its leases and takes to the renewer. A job costs no system call, and wakes nobody.

It has no secrets. Its first slot has the time of the loop's last beat, and each other slot a lease, a take or nothing.
Times are those of `time.monotonic`, which all processes share. Neither side ever waits for the other.
"""

import mmap
import os
import struct
import tempfile
import zlib
from typing import Any, NamedTuple

from .._codec import Data, Fields, decode, encode
from .._lease.extender import Term

BEAT_SECONDS = 0.15
# Without a beat for this long, the loop counts as blocked.
BLOCKED_SECONDS = 0.35
LONGEST_UNREAD_SECONDS = 3
SLOT_BYTES = 128
FIRST_SLOTS = 64
# A slot begins with the checksum and the size of its content, because the renewer may read it during a change.
HEAD = struct.Struct("<IB")
EMPTY = bytes(HEAD.size)
# The only byte that the renewer writes. It is 1 once that watches the board.
WATCHED = SLOT_BYTES - 1


def release_after(taken: Data) -> float:
    """After a block of so many seconds, the renewer may release the jobs of a reply that the loop has not read."""
    seconds: float = taken["lease_ms"] / 1000
    return max(BLOCKED_SECONDS, min(seconds / 2, LONGEST_UNREAD_SECONDS))


class Take(NamedTuple):
    id: str
    sent_at: float
    more: Fields
    """What this take adds to its worker's fields."""


class Shown(NamedTuple):
    """What one worker has on the board."""

    leases: dict[int, Term]
    takes: dict[str, Take]


class Board:
    """The loop's side."""

    def __init__(self) -> None:
        self._memory: bytearray | mmap.mmap = bytearray(FIRST_SLOTS * SLOT_BYTES)
        self._file: int | None = None
        self._free = list(range(FIRST_SLOTS - 1, 0, -1))

    def share(self) -> int:
        """Returns the descriptor of a file without a name, for a new renewer. Raises OSError."""
        if self._file is None:
            file = _nameless_file()
            try:
                memory = _map(file, len(self._memory))
            except OSError:
                os.close(file)
                raise
            memory[:] = self._memory
            self._memory, self._file = memory, file
        self._memory[WATCHED] = 0
        return self._file

    @property
    def is_watched(self) -> bool:
        return self._memory[WATCHED] == 1

    def reserve(self) -> int:
        if not self._free:
            size = len(self._memory)
            self._memory = bytearray(self._memory) + bytes(size) if self._file is None else _map(self._file, 2 * size)
            self._free = list(range(size // SLOT_BYTES, 2 * size // SLOT_BYTES))
        return self._free.pop()

    def show_beat(self, at: float) -> None:
        self._write(0, at)

    def show_lease(self, slot: int, worker: int, lease: int, term: Term) -> None:
        self._write(slot, (worker, lease, *term))

    def show_take(self, slot: int, worker: int, take: Take) -> None:
        self._write(slot, (worker, *take))

    def clear(self, slot: int) -> None:
        self._memory[slot * SLOT_BYTES : slot * SLOT_BYTES + HEAD.size] = EMPTY
        self._free.append(slot)

    def _write(self, slot: int, value: object) -> None:
        content = encode(value)
        start = slot * SLOT_BYTES
        self._memory[start : start + HEAD.size + len(content)] = HEAD.pack(zlib.crc32(content), len(content)) + content


class Torn(Exception):
    """The loop is changing a slot."""


class BoardReader:
    """The renewer's side. Its methods raise Torn."""

    def __init__(self, file: int) -> None:
        self._file = file
        self._memory = mmap.mmap(file, 0)
        self._memory[WATCHED] = 1

    def beat(self) -> float:
        return float(self._read(0))

    def by_worker(self) -> dict[int, Shown]:
        if self._memory.size() > len(self._memory):
            self._memory = mmap.mmap(self._file, 0)
        workers: dict[int, Shown] = {}
        for worker, name, *rest in filter(None, map(self._read, range(1, len(self._memory) // SLOT_BYTES))):
            shown = workers.setdefault(worker, Shown({}, {}))
            if isinstance(name, str):
                shown.takes[name] = Take(name, *rest)
            else:
                shown.leases[name] = Term(*rest)
        return workers

    def _read(self, slot: int) -> Any:
        copy = self._memory[slot * SLOT_BYTES : (slot + 1) * SLOT_BYTES]
        checksum, size = HEAD.unpack_from(copy)
        content = copy[HEAD.size : HEAD.size + size]
        if zlib.crc32(content) != checksum:
            raise Torn
        return decode(content) if content else None


def _nameless_file() -> int:
    # A container may have no folder to write to.
    if hasattr(os, "memfd_create"):
        return os.memfd_create("compasso")
    with tempfile.TemporaryFile() as file:
        return os.dup(file.fileno())


def _map(file: int, size: int) -> mmap.mmap:
    # On Windows, the mapping extends the file.
    if os.name == "posix":
        os.ftruncate(file, size)
    return mmap.mmap(file, size)
