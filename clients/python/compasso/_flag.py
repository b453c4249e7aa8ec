"""Tells threads, tasks and calls alike that something has happened."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ._errors import CallError


class Flag:
    """It is set once, and any thread may use it. A listener must not block, and may be called twice."""

    __slots__ = ("_listeners", "_reason", "is_set")

    def __init__(self) -> None:
        self.is_set = False
        self._reason = ("closed", "the client is closed")
        self._listeners: dict[Callable[[], object], None] = {}

    def set(self, code: str = "closed", description: str = "the client is closed") -> None:
        """The arguments are for the error of whatever this interrupts."""
        if not self.is_set:
            self._reason = code, description
            self.is_set = True
            for listener in self._listeners.copy():
                listener()

    def error(self) -> CallError:
        return CallError(*self._reason)

    def listen(self, listener: Callable[[], object]) -> None:
        self._listeners[listener] = None
        if self.is_set:
            listener()

    def forget(self, listener: Callable[[], object]) -> None:
        self._listeners.pop(listener, None)

    @contextmanager
    def listening(self, listener: Callable[[], object]) -> Iterator[None]:
        self.listen(listener)
        try:
            yield
        finally:
            self.forget(listener)
