"""Whatever waits is written once, as a plan: a generator that yields what it waits for, and is sent the answer.

`follow` carries a plan out by blocking its thread. `aio/_plans.py` does the same in an event loop.
"""

import math
import threading
import time
from collections.abc import Callable, Generator
from contextlib import closing
from contextvars import Context, copy_context
from dataclasses import dataclass
from typing import Any, NamedTuple, TypeVar

from ._calls import Pending
from ._errors import CallError
from ._flag import Flag
from ._loop import LATE_SECONDS, Loop
from ._threads import readable, run_handler, wait_for

T = TypeVar("T")


class Ask(NamedTuple):
    """The answer is the reply's data. A CallError is raised in the plan."""

    call: Pending
    seconds: float = math.inf


class Pause(NamedTuple):
    """It ends early if the file descriptor becomes readable."""

    seconds: float
    file: int | None = None


class Until(NamedTuple):
    flag: Flag
    seconds: float = math.inf


@dataclass(slots=True)
class Invoke:
    """Runs a function of the program. The answer is its result and its exception. `abort` cancels a task."""

    function: Callable[[Any], Any]
    argument: Any
    abort: Flag | None = None
    following: int = 0
    """How many more functions the plan expects to run directly after this one."""
    context: Context | None = None
    """For a thread. By default it is a copy, so that the next function does not find this one's variables."""
    on_begin: Callable[[], None] | None = None
    """It is called first, in the function's thread or task."""


Wait = Ask | Pause | Until | Invoke
Plan = Generator[Wait, Any, T]


def resume(plan: Generator[T, Any, Any], answer: Any) -> T:
    return plan.throw(answer) if isinstance(answer, CallError) else plan.send(answer)


def follow(plan: Plan[T]) -> T:
    answer = None
    with closing(plan):
        while True:
            try:
                wait = resume(plan, answer)
            except StopIteration as end:
                result: T = end.value
                return result
            answer = block(wait)


def block(wait: Wait) -> Any:
    """Returns the answer, also if that is a CallError."""
    # This runs for each job, and `match` would take longer than a short handler.
    if isinstance(wait, Invoke):
        if wait.on_begin is not None:
            wait.on_begin()
        context = copy_context() if wait.context is None else wait.context
        try:
            return context.run(run_handler, wait.function, wait.argument), None
        except BaseException as error:
            return None, error
    match wait:
        case Ask(call, seconds):
            try:
                return call.wait(seconds)
            except CallError as error:
                return error
        case Pause(seconds, file):
            return time.sleep(seconds) if file is None else readable([file], seconds)
        case Until(flag, seconds):
            event = threading.Event()
            with flag.listening(event.set):
                return wait_for(event) if seconds == math.inf else event.wait(seconds)


def give_way(loop: Loop) -> Plan[None]:
    """Waits while the loop is late. Handlers that block the interpreter in turn would otherwise starve it."""
    while loop.is_late and loop.is_running:
        yield Pause(LATE_SECONDS / 2)
