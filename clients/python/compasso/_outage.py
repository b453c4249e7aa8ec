"""Warns once when answers stay away, and once when they are back."""

from ._loop import Loop, Timer

WARN_SECONDS = 3


class Outage:
    """It lasts while any request is in trouble. Only the loop uses it."""

    def __init__(self, loop: Loop, who: str) -> None:
        self._loop = loop
        self._who = who
        self._troubled: set[object] = set()
        self._why = ""
        self._timer = Timer()
        self._has_warned = False

    def add(self, request: object, why: str) -> None:
        if not (self._troubled or self._has_warned):
            self._timer = self._loop.after(WARN_SECONDS, self._warn)
        self._troubled.add(request)
        self._why = why

    def remove(self, request: object, *, is_answered: bool) -> None:
        self._troubled.discard(request)
        if self._troubled:
            return
        self._timer.cancel()
        if self._has_warned and is_answered:
            self._has_warned = False
            self._loop.warn("%s answers again", self._who)

    def _warn(self) -> None:
        self._has_warned = True
        self._loop.warn("%s does not answer, still trying: %s", self._who, self._why)
