"""The writes that a client waits for when it closes. Any thread may use this."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from ._flag import Flag
from ._loop import Loop

# They get the grace, within these bounds. Those of a stopped event loop would never end.
LEAST_GRACE_SECONDS = 2
MOST_GRACE_SECONDS = 60


class Writes:
    def __init__(self, loop: Loop) -> None:
        self._loop = loop
        self._open: set[Flag] = set()

    def begin(self) -> Flag:
        """The caller sets the flag when its write has ended."""
        self._open.add(ended := Flag())
        ended.listen(partial(self._open.discard, ended))
        return ended

    @contextmanager
    def during(self) -> Iterator[None]:
        ended = self.begin()
        try:
            yield
        finally:
            ended.set()

    def drain(self, grace_ms: float | None) -> Flag:
        """The flag is set when the writes that have begun have ended, or when the grace is over."""
        drained = Flag()
        left = self._open.copy()

        def note(ended: Flag) -> None:
            left.discard(ended)
            if not left:
                drained.set()

        if not (left and self._loop.is_running):
            drained.set()
        else:
            grace = MOST_GRACE_SECONDS if grace_ms is None else grace_ms / 1000
            seconds = min(max(LEAST_GRACE_SECONDS, grace), MOST_GRACE_SECONDS)
            self._loop.soon(partial(self._loop.after, seconds, drained.set))
        for ended in left.copy():
            ended.listen(partial(note, ended))
        return drained
