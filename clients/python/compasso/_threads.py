"""Threads and waits, which also work when gevent has turned the threads into greenlets."""

import importlib
import math
import os
import select
import sys
import threading
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from types import SimpleNamespace
from typing import Any

from ._django import close_old_connections
from ._errors import log
from ._process import halt_if_inherited

Task = Callable[[], object]
# A later patch of gevent does not change this copy.
_SELECT = SimpleNamespace(**vars(select))


def wait_for(event: threading.Event) -> None:
    # Only the main thread runs the handlers of signals, and not every signal wakes it.
    # gevent takes a wait without a limit for a deadlock if the loop is a real thread, from before its patch.
    is_limited = threading.current_thread() is threading.main_thread() or _has_greenlets()
    while not event.wait(0.25 if is_limited else None):
        pass


def _has_greenlets() -> bool:
    is_patched = getattr(sys.modules.get("gevent.monkey"), "is_module_patched", None)
    return bool(is_patched and is_patched("threading"))


def make_hub() -> None:
    """Two real threads that make their first hubs of gevent at once may deadlock in its imports.

    So the program's thread calls this before it lets the loop start greenlets, and until then the loop needs no hub.
    """
    if _has_greenlets():
        importlib.import_module("gevent").get_hub()


def _has_hub() -> bool:
    return _has_greenlets() and sys.modules["gevent.hub"]._get_hub() is not None


def readable(files: Iterable[int], seconds: float) -> list[int]:
    """Waits for file descriptors. ZeroMQ's own poll would block all greenlets."""
    module = importlib.import_module("gevent.select") if _has_hub() else _SELECT
    if not hasattr(module, "poll"):
        return list(module.select(list(files), [], [], seconds)[0])
    poll = module.poll()
    for file in files:
        poll.register(file, module.POLLIN)
    return [file for file, _ in poll.poll(math.ceil(seconds * 1000))]


def run_handler(handler: Callable[[Any], Any], argument: Any) -> Any:
    """If the handler forks, the child ends where it leaves the handler, because it has no worker to return to."""
    pid = os.getpid()
    code = 0
    run_guarded(close_old_connections)
    try:
        return handler(argument)
    except BaseException as error:
        if isinstance(error, SystemExit) and isinstance(error.code, int | None):
            code = error.code or 0
        elif os.getpid() != pid:
            code = 1
            log.exception("a child of a handler has failed")
        raise
    finally:
        if os.getpid() != pid:
            halt_if_inherited()
            with suppress(Exception):
                sys.stdout.flush()
            os._exit(code)


def run_guarded(task: Task) -> None:
    try:
        task()
    except Exception:
        log.exception("the library has met an error that it does not expect")


class Pool:
    """Up to `size` threads, which start when they are needed. One thread at a time may give it tasks.

    They are daemons, unlike those of `concurrent.futures`, because nothing else can end a handler after its grace.
    """

    def __init__(self, size: int) -> None:
        self.threads: list[threading.Thread] = []
        self.size = size
        # gevent replaces `queue.Queue` with one that does not work between real threads.
        self._tasks: deque[Task] = deque()
        self._wakes = threading.Semaphore(0)
        self._ends: deque[None] = deque()
        self._open = 0

    def run(self, task: Task) -> None:
        """Raises RuntimeError if the system allows no further thread."""
        while self._ends:
            self._ends.pop()
            self._open -= 1
        if len(self.threads) < min(self.size, self._open + 1):
            thread = threading.Thread(target=self._work, name="compasso", daemon=True)
            try:
                thread.start()
            except RuntimeError as error:
                raise RuntimeError(f"the system allows only {len(self.threads)} of {self.size} threads") from error
            self.threads.append(thread)
        self._open += 1
        self._tasks.append(task)
        self._wakes.release()

    def close(self) -> None:
        for _ in self.threads:
            self._wakes.release()

    def _work(self) -> None:
        # Only `close` wakes a thread without a task.
        with suppress(IndexError):
            while self._wakes.acquire():
                run_guarded(self._tasks.popleft())
                self._ends.append(None)
