"""Where a worker's handlers run: in threads, or with `aio/_runner.py` in the tasks of an event loop."""

import inspect
import threading
from collections.abc import Callable
from typing import Protocol

from ._plans import Plan, follow
from ._threads import Pool

# It gets the plan's exception, if there is one. Any thread may call it.
OnEnd = Callable[[BaseException | None], None]


class Runner(Protocol):
    """Only the loop uses `run`, `widen` and `close`."""

    can_cancel: bool
    """Whether a handler is made to end when its work is given back."""

    def check(self, handler: object) -> None:
        """Raises TypeError if calling the handler would not run its body."""

    def run(self, plan: Plan[None], on_end: OnEnd) -> None:
        """Follows the plan as soon as a slot is free. Raises RuntimeError if it cannot."""

    def widen(self) -> None:
        """Adds a slot, because a handler may never leave its own."""

    def is_current(self) -> bool:
        """Whether the caller is one of its handlers."""

    def close(self) -> None: ...


class Threads:
    can_cancel = False

    def __init__(self, size: int) -> None:
        self._pool = Pool(size)

    def check(self, handler: object) -> None:
        deferring = (inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction)
        if not callable(handler) or any(is_kind(handler) for is_kind in deferring):
            wanted = "a function that is not async and does not yield"
            raise TypeError(f"the handler must be {wanted}, got {handler!r}; compasso.aio takes async ones")

    def run(self, plan: Plan[None], on_end: OnEnd) -> None:
        def task() -> None:
            try:
                follow(plan)
            except BaseException as error:
                on_end(error)
            else:
                on_end(None)

        self._pool.run(task)

    def widen(self) -> None:
        self._pool.size += 1

    def is_current(self) -> bool:
        return threading.current_thread() in self._pool.threads

    def close(self) -> None:
        self._pool.close()
