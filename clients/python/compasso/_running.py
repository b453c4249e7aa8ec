"""What both kinds of workers share: threads, an orderly stop, and signals."""

import inspect
import math
import signal
import threading
import time
from collections.abc import Callable, Sequence

from ._wire import TICK_SECONDS


class Running:
    """Threads that work until they are stopped."""

    def __init__(self, handler: object, concurrency: int) -> None:
        if not callable(handler) or inspect.iscoroutinefunction(handler):
            raise TypeError(f"the handler must be a function that is not async, got {handler!r}")
        check_count("concurrency", concurrency)
        self._stopping = threading.Event()
        self._cut_at = math.inf
        self._threads: list[threading.Thread] = []
        self._failure: BaseException | None = None

    def wait(self) -> None:
        """Returns when the worker has stopped. Raises CallError if it cannot go on; an outage is no such reason.

        In the main thread, SIGTERM and Ctrl-C stop the worker meanwhile. A second signal ends the grace.
        """
        wait_for_all([self])

    def stop(self, grace_ms: float | None = None) -> None:
        """Takes no more work, and waits for the running handlers: without limit, or for `grace_ms`.

        In one of the worker's own handlers, it does not wait.
        """
        self._begin_stop(grace_ms)
        if threading.current_thread() not in self._threads:
            while not self._has_ended():
                time.sleep(TICK_SECONDS / 10)

    def _start(self, work: Callable[[], None]) -> None:
        def guarded() -> None:
            try:
                work()
            except BaseException as error:
                self._failure = self._failure or error
                self._begin_stop(None)

        # A daemon, because nothing else can end a handler that outlasts its grace.
        thread = threading.Thread(target=guarded, name="compasso", daemon=True)
        thread.start()
        self._threads.append(thread)

    def _begin_stop(self, grace_ms: float | None) -> None:
        if grace_ms is not None:
            self._cut_at = min(self._cut_at, time.monotonic() + grace_ms / 1000)
        self._stopping.set()

    def _is_cut(self) -> bool:
        return time.monotonic() >= self._cut_at

    def _has_ended(self) -> bool:
        if self._is_cut():
            self._cut()
            return True
        return not any(thread.is_alive() for thread in self._threads)

    def _cut(self) -> None:
        """Lets others have the work whose handlers still run."""
        raise NotImplementedError


def check_count(name: str, value: object) -> None:
    if not isinstance(value, int) or not 1 <= value <= 1000:
        raise ValueError(f"{name} must be a whole number from 1 to 1000, got {value!r}")


def wait_for_all(workers: Sequence[Running]) -> None:
    """Waits until all have stopped. A signal, or the failure of one, stops them all."""
    signals: list[int] = []
    numbers = (signal.SIGINT, signal.SIGTERM) if threading.current_thread() is threading.main_thread() else ()
    earlier = {number: signal.signal(number, lambda number, _: signals.append(number)) for number in numbers}
    try:
        while not all([worker._has_ended() for worker in workers]):
            time.sleep(TICK_SECONDS)
            if signals or any(worker._failure for worker in workers):
                for worker in workers:
                    worker._begin_stop(0 if len(signals) > 1 else None)
    finally:
        for number, handler in earlier.items():
            signal.signal(number, handler)
    for worker in workers:
        if worker._failure is not None:
            raise worker._failure
