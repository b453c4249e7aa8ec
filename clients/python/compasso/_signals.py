"""Catches SIGINT and SIGTERM for a while, in this process only."""

import math
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

NUMBERS = (signal.SIGINT, signal.SIGTERM)
# A wrapper may pass on a signal that its whole process group has got.
SAME_SIGNAL_SECONDS = 0.5

_earlier: dict[int, Any] = {}
# In an event loop, several waits may be under way.
_catchers: list[Callable[[], None]] = []
# The signal masks of the threads that are forking.
_masks: dict[int, set[Any]] = {}


@contextmanager
def catching(on_signal: Callable[[bool], None]) -> Iterator[Callable[[], float]]:
    """`on_signal` is told whether the signal is the first. Outside the main thread, nothing is caught.

    It gives a function that says for how many more seconds a copy of the first signal may come.
    """
    first_at = math.inf

    def catch() -> None:
        nonlocal first_at
        if first_at == math.inf:
            first_at = time.monotonic()
            on_signal(True)
        elif time.monotonic() - first_at > SAME_SIGNAL_SECONDS:
            on_signal(False)

    def seconds_left() -> float:
        return 0 if first_at == math.inf else max(0, first_at + SAME_SIGNAL_SECONDS - time.monotonic())

    if threading.current_thread() is not threading.main_thread():
        yield seconds_left
        return
    _catchers.append(catch)
    try:
        # A server that embeds Python may allow no handlers.
        with suppress(ValueError):
            for number in () if _earlier else NUMBERS:
                _earlier[number] = signal.getsignal(number) or signal.SIG_DFL
                signal.signal(number, _handle)
        yield seconds_left
    finally:
        # The child of a fork has none.
        with suppress(ValueError):
            _catchers.remove(catch)
        if not _catchers:
            _restore()


def _handle(*_: object) -> None:
    for catch in _catchers[:]:
        catch()


def _restore() -> None:
    with suppress(ValueError):
        for number, handler in _earlier.items():
            signal.signal(number, handler)
    _earlier.clear()


def _block() -> None:
    """A child would lose a signal that came before it has the earlier handlers again."""
    _masks[threading.get_ident()] = signal.pthread_sigmask(signal.SIG_BLOCK, NUMBERS)


def _unblock() -> None:
    if (mask := _masks.pop(threading.get_ident(), None)) is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _begin_child() -> None:
    _catchers.clear()
    _restore()
    _unblock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_block, after_in_parent=_unblock, after_in_child=_begin_child)
