"""What both kinds of workers share: slots for the handlers, and an orderly stop."""

import math
import threading
import time
from collections.abc import Sequence
from functools import partial

from ._errors import forked, text_of
from ._flag import Flag
from ._loop import Loop, Timer
from ._plans import Pause, Plan, Until, follow
from ._runner import Runner
from ._signals import catching
from ._threads import Task, make_hub

WATCH_SECONDS = 0.25
# How long `close` waits for cancelled handlers. One that suppresses its cancellation might never end.
CLEANUP_SECONDS = 30


class Running:
    """A worker, whose state belongs to the loop."""

    def __init__(self, loop: Loop, title: str, handler: object, runner: Runner) -> None:
        runner.check(handler)
        make_hub()
        self._loop = loop
        self._title = title
        self._runner = runner
        self._started = 0
        self._stopping = threading.Event()
        self._is_watching = False
        self._is_over = False
        self._ended = Flag()
        self._cleaned_up = Flag()
        """Set when the worker is over, and its cancelled handlers have run their `finally` blocks."""
        self._timers: list[Timer] = []
        self._failure: BaseException | None = None

    def _stop_and_wait(self, grace_ms: float | None) -> Plan[None]:
        if self._loop.is_running:
            self._stopping.set()
            self._begin_stop(grace_ms)
            if not self._needs_caller():
                yield Until(self._ended)

    def _needs_caller(self) -> bool:
        own = (*self._loop.notices.threads, self._loop.thread)
        return self._runner.is_current() or threading.current_thread() in own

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
        if not self._is_watching:
            self._is_watching = True
            self._keep_watching(time.monotonic())

    def _keep_watching(self, stopped_at: float) -> None:
        if not self._is_over:
            self._loop.after(WATCH_SECONDS, partial(self._keep_watching, stopped_at))
            self._watch_stop(time.monotonic() - stopped_at)

    def _start(self, plan: Plan[None], then: Task) -> None:
        """Gives a plan to the runner. The loop runs `then` in any case. An error of the plan ends the worker."""

        def on_end(error: BaseException | None) -> None:
            self._loop.soon(partial(end, error))

        def end(error: BaseException | None) -> None:
            if error is not None:
                self._fail(error)
            self._started -= 1
            then()
            if self._is_over and not self._started:
                self._cleaned_up.set()

        self._started += 1
        try:
            self._runner.run(plan, on_end)
        except RuntimeError as error:
            self._fail(error)
            on_end(None)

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
        self._runner.close()
        if self._started and self._runner.can_cancel:
            self._loop.after(CLEANUP_SECONDS, self._give_up_cleanup)
        else:
            self._cleaned_up.set()
        # The program may exit then, so the warnings come first.
        self._loop.notices.run(self._ended.set)

    def _give_up_cleanup(self) -> None:
        if not self._cleaned_up.is_set:
            self._loop.warn("%s no longer waits for its cancelled handlers", self._title)
            self._loop.notices.run(self._cleaned_up.set)

    def _wind_down(self) -> None:
        """Takes no more work, and calls `_end` when none is left. It may be called again."""
        raise NotImplementedError

    def _watch_stop(self, seconds: float) -> None:
        """Ends the waits that might never end. It is called again and again, with the time since the stop."""

    def _interrupt(self, cancels: bool) -> None:
        """Sets the signals of the running handlers, and ends their waits for results. It may cancel their tasks too."""
        raise NotImplementedError

    def _cut(self) -> None:
        """Lets others have the work whose handlers still run."""
        raise NotImplementedError


class Blocking(Running):
    """The methods of a worker whose handlers run in threads."""

    def wait(self) -> None:
        """Returns when the worker has stopped. Raises CallError if it cannot go on; an outage is no such reason.

        In the main thread, SIGTERM and Ctrl-C stop the worker meanwhile. A second signal ends the grace.
        """
        follow(wait_for_all([self]))

    def stop(self, grace_ms: float | None = None) -> None:
        """Takes no more work, and waits for the running handlers: without limit, or for `grace_ms`.

        A workflow is given back when its runs have ended. In one of the worker's own handlers, it does not wait.
        """
        follow(self._stop_and_wait(grace_ms))


def check_count(name: str, value: object, most: float = math.inf) -> None:
    if not isinstance(value, int) or not 1 <= value <= most:
        limit = "on" if most == math.inf else f"to {most}"
        raise ValueError(f"{name} must be a whole number from 1 {limit}, got {value!r}")


def wait_for_all(workers: Sequence[Running]) -> Plan[None]:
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
        if any(worker._started for worker in workers):
            loop.warn("stopping when the running handlers have ended; a second signal stops at once")

    with catching(on_signal) as seconds_left:
        for awaited in workers:
            while not awaited._ended.is_set:
                yield Until(awaited._ended, 0.25)
                if is_signalled or any(worker._failure for worker in workers):
                    for worker in workers:
                        if not worker._stopping.is_set():
                            worker._begin_stop(None)
        # An idle worker stops at once, and a copy of its signal would then end the program.
        yield Pause(seconds_left())
    for worker in workers:
        if worker._failure is not None:
            raise worker._failure
