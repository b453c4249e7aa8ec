"""The renewer's program. It ends with its parent, and rests while that is stopped, so the leases then expire."""

import logging
import os
import subprocess
import sys
import time
import weakref
from contextlib import suppress
from pathlib import Path

import msgpack

from .._calls import Brokers
from .._codec import Data
from .._errors import log
from .._loop import current_loop
from .._wire import Wire
from .board import BLOCKED_SECONDS, BoardReader, Shown, Torn
from .stand_in import StandIn

TICK_SECONDS = 0.1
MESSAGES, BOARD = 0, 1
NOTHING = Shown({}, {})


class Watch:
    """Only the renewer's loop uses it."""

    def __init__(self, parent: int) -> None:
        self._parent = parent
        self._loop = current_loop()
        self._board = BoardReader(BOARD)
        self._messages = msgpack.Unpacker(strict_map_key=False)
        self._workers: dict[int, StandIn] = {}
        self._brokers: weakref.WeakValueDictionary[object, Brokers] = weakref.WeakValueDictionary()

    def tick(self) -> None:
        self._loop.after(TICK_SECONDS, self.tick)
        # A child of the parent may keep the pipe open. On Windows, nothing forks, and a launcher may be in between.
        if not self._read_messages() or (os.name == "posix" and os.getppid() != self._parent):
            os._exit(0)
        with suppress(Torn):
            self._read_board()

    def _read_messages(self) -> bool:
        """Returns whether the pipe is open."""
        try:
            while received := os.read(MESSAGES, 65536):
                self._messages.feed(received)
            return False
        except BlockingIOError:
            pass
        for number, description in self._messages:
            if description is None:
                self._workers.pop(number).follow(NOTHING, time.monotonic(), None)
            else:
                self._workers[number] = StandIn(self._brokers_of(description), description["take"])
        return True

    def _brokers_of(self, worker: Data) -> Brokers:
        key = (*worker["endpoints"], *worker["credentials"].items())
        return self._brokers.get(key) or self._brokers.setdefault(
            key, Brokers(Wire(worker["credentials"], 0), worker["endpoints"])
        )

    def _read_board(self) -> None:
        now = time.monotonic()
        beat_at = self._board.beat()
        is_blocked = now - beat_at >= BLOCKED_SECONDS and not _is_stopped(self._parent)
        if is_blocked or not all(worker.is_idle for worker in self._workers.values()):
            shown = self._board.by_worker()
            for number, worker in self._workers.items():
                worker.follow(shown.get(number, NOTHING), now, beat_at if is_blocked else None)


def _is_stopped(pid: int) -> bool:
    """By a signal or a debugger. Whatever freezes a whole container freezes the renewer too."""
    state = b""
    with suppress(OSError):
        if sys.platform == "linux":
            state = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2]
        elif os.name == "posix":
            state = subprocess.run(["/bin/ps", "-o", "stat=", "-p", str(pid)], capture_output=True).stdout
    return state.strip()[:1] in (b"T", b"t")


def main() -> None:
    # It may have inherited a server's listening sockets.
    if os.name == "posix":
        with suppress(OSError):
            os.closerange(3, max(map(int, os.listdir("/dev/fd"))) + 1)
    os.set_blocking(MESSAGES, False)
    # The worker meets the same outages, and reports them.
    log.setLevel(logging.ERROR)
    loop = current_loop()
    loop.soon(Watch(int(sys.argv[1])).tick)
    loop.thread.join()
