"""What both kinds of workers share: threads for the handlers, and an orderly stop."""

import inspect
import math
import threading
from collections.abc import Sequence
from functools import partial

from ._errors import forked, text_of
from ._loop import Loop, Timer
from ._signals import catching
from ._threads import Pool, Task, wait_for


class Running:
    """A worker, whose state belongs to the loop."""

    def __init__(self, loop: Loop, title: str, handler: object, concurrency: int) -> None:
        deferring = (inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction)
        if not callable(handler) or any(is_kind(handler) for is_kind in deferring):
            raise TypeError(f"the handler must be a function that is not async and does not yield, got {handler!r}")
        self._loop = loop
        self._title = title
        self._pool = Pool(concurrency)
        self._in_threads = 0
        self._stopping = threading.Event()
        self._is_over = False
        self._ended = threading.Event()
        self._timers: list[Timer] = []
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
        if self._loop.is_running:
            self._stopping.set()
            self._begin_stop(grace_ms)
            if not self._needs_this_thread():
                wait_for(self._ended)

    def _needs_this_thread(self) -> bool:
        return threading.current_thread() in (*self._pool.threads, *self._loop.notices.threads, self._loop.thread)

    def _begin_stop(self, grace_ms: float | None) -> None:
        """Any thread may call this, and so may the handler of a signal."""
        self._loop.soon(partial(self._stop, None if grace_ms is None else max(0, grace_ms / 1000)))

    def _stop(self, grace: float | None) -> None:
        if self._is_over:
            return
        self._stopping.set()
        if grace is not None:
            self._timers.append(self._loop.after(grace, self._cut))
        self._wind_down()

    def _in_thread(self, task: Task, then: Task) -> None:
        """The loop runs `then` in any case. An error of the task ends the worker."""

        def run() -> None:
            try:
                task()
            except BaseException as error:
                self._loop.soon(partial(self._fail, error))
            self._loop.soon(end)

        def end() -> None:
            self._in_threads -= 1
            then()

        self._in_threads += 1
        try:
            self._pool.run(run)
        except RuntimeError as error:
            self._fail(error)
            self._loop.soon(end)

    def _fail(self, error: BaseException) -> None:
        if self._failure is None:
            self._failure = error
            self._loop.warn("%s cannot go on: %s", self._title, text_of(error))
        self._stop(None)

    def _end(self) -> None:
        if self._is_over:
            return
        self._is_over = True
        for timer in self._timers:
            timer.cancel()
        self._pool.close()
        # The program may exit then, so the warnings come first.
        self._loop.notices.run(self._ended.set)

    def _wind_down(self) -> None:
        """Takes no more work, and calls `_end` when none is left. It may be called again."""
        raise NotImplementedError

    def _cut(self) -> None:
        """Lets others have the work whose handlers still run."""
        raise NotImplementedError


def check_count(name: str, value: object, most: float = math.inf) -> None:
    if not isinstance(value, int) or not 1 <= value <= most:
        limit = "on" if most == math.inf else f"to {most}"
        raise ValueError(f"{name} must be a whole number from 1 {limit}, got {value!r}")


def wait_for_all(workers: Sequence[Running]) -> None:
    """Waits until all have stopped, also those that are added meanwhile. A signal, or a failure, stops them all."""
    if not workers:
        return
    loop = workers[0]._loop
    if not loop.is_running:
        raise forked(workers[0]._title)
    is_signalled = False

    def on_signal(is_first: bool) -> None:
        nonlocal is_signalled
        is_signalled = True
        if is_first:
            loop.soon(announce)
        for worker in workers:
            worker._begin_stop(None if is_first else 0)

    def announce() -> None:
        if any(worker._in_threads for worker in workers):
            loop.warn("stopping when the running handlers have ended; a second signal stops at once")

    with catching(on_signal):
        for awaited in workers:
            while not awaited._ended.wait(0.25):
                if is_signalled or any(worker._failure for worker in workers):
                    for worker in workers:
                        if not worker._stopping.is_set():
                            worker._begin_stop(None)
    for worker in workers:
        if worker._failure is not None:
            raise worker._failure
