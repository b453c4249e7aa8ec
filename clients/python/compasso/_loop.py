"""The event loop: one thread in each process, which owns the connections to brokers and the state of all workers.

It runs no code of the program, not even a handler of the log, so only a handler that blocks the whole
interpreter can delay it. The renewer then extends the leases.
"""

import heapq
import itertools
import math
import socket
import sys
import threading
import time
from collections import deque
from contextlib import suppress
from functools import partial

import zmq

from ._errors import log
from ._process import Process, halt_if_inherited, this_process
from ._threads import Pool, Task, readable, run_guarded

LONGEST_SLEEP_SECONDS = 3600
LATE_SECONDS = 0.1


class Timer:
    def __init__(self, task: Task | None = None) -> None:
        self.task = task

    def cancel(self) -> None:
        self.task = None


class Loop:
    """Other threads may use only `context`, `thread`, `is_running`, `is_late` and `soon`."""

    def __init__(self) -> None:
        self.context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
        self.context.set(zmq.MAX_SOCKETS, self.context.get(zmq.SOCKET_LIMIT))
        self.readers: dict[int, Task] = {}
        """What to do when a file descriptor is readable."""
        self.touched: set[int] = set()
        """These count as readable once. After a socket was used, ZeroMQ may not announce what has arrived."""
        self.notices = Pool(1)
        """The thread that writes to the log for the loop."""
        self._process = this_process()
        self._tasks: deque[Task] = deque()
        self._timers: list[tuple[float, int, Timer]] = []
        self._order = itertools.count()
        self._sweep_at = 0
        self._due_at = math.inf
        self._is_asleep = False
        self._bell, ear = socket.socketpair()
        self._bell.setblocking(False)
        ear.setblocking(False)
        self.readers[ear.fileno()] = partial(ear.recv, 4096)
        # Its thread starts now, so that it can tell of a lack of threads.
        self.notices.run(lambda: None)
        self.thread = threading.Thread(target=self._run, name="compasso-loop", daemon=True)
        self.thread.start()

    @property
    def is_running(self) -> bool:
        return self._process == this_process() and not sys.is_finalizing()

    @property
    def is_late(self) -> bool:
        return time.monotonic() > self._due_at + LATE_SECONDS

    def soon(self, task: Task) -> None:
        """Takes no lock, so the handler of a signal and the garbage collector may call it too."""
        self._tasks.append(task)
        if self._is_asleep and self.is_running:
            with suppress(BlockingIOError):
                self._bell.send(b"!")

    def after(self, seconds: float, task: Task) -> Timer:
        if len(self._timers) > self._sweep_at:
            self._timers = sorted(entry for entry in self._timers if entry[2].task)
            self._sweep_at = 2 * len(self._timers) + 100
        timer = Timer(task)
        heapq.heappush(self._timers, (time.monotonic() + seconds, next(self._order), timer))
        return timer

    def warn(self, text: str, *values: object) -> None:
        self.notices.run(partial(log.warning, text, *values))

    def _run(self) -> None:
        while True:
            files = self._sleep()
            if not self.is_running:
                halt_if_inherited()
                return
            self._tick(files)

    def _sleep(self) -> list[int]:
        self._is_asleep = True
        now = time.monotonic()
        while self._timers and self._timers[0][2].task is None:
            heapq.heappop(self._timers)
        idle = 0 if self._tasks or self.touched else LONGEST_SLEEP_SECONDS
        self._due_at = min(now + idle, self._timers[0][0] if self._timers else math.inf)
        files = readable(self.readers, max(0, self._due_at - now))
        self._is_asleep = False
        return files

    def _tick(self, files: list[int]) -> None:
        now = time.monotonic()
        self._due_at = min(self._due_at, now)
        for _ in range(len(self._tasks)):
            run_guarded(self._tasks.popleft())
        ready, self.touched = self.touched.union(files), set()
        for file in ready:
            if file in self.readers:
                run_guarded(self.readers[file])
        while self._timers and self._timers[0][0] <= now:
            timer = heapq.heappop(self._timers)[2]
            task, timer.task = timer.task, None
            if task is not None:
                run_guarded(task)


# By process, because a child can use neither the threads, nor the sockets, nor the locks of its parent.
_loops: dict[Process, Loop] = {}
_locks: dict[Process, threading.Lock] = {}


def current_loop() -> Loop:
    process = this_process()
    with _locks.setdefault(process, threading.Lock()):
        if process not in _loops:
            _loops[process] = Loop()
        return _loops[process]
