"""Sends the progress of a lease's running job: the newest value, at most once a second."""

import json
import math
from collections import deque
from typing import Any

from ._calls import Brokers, Call
from ._codec import DEEPEST, Data, Fields, decode, encode, refuse_long_integers
from ._errors import CallError
from ._flag import Flag
from ._loop import Timer

PAUSE_SECONDS = 1
MOST_BYTES = 1024


class Progress:
    """Any thread may `report`. The rest belongs to the loop."""

    def __init__(self, brokers: Brokers, lease: Fields, ended: Flag) -> None:
        self._brokers = brokers
        self._lease = lease
        self._ended = ended
        self._newest: deque[bytes] = deque(maxlen=1)
        self._is_idle = True
        self._is_hurried = False
        self._pausing = Timer()

    def report(self, n: int, plain: Any) -> None:
        self._newest.append(encode([{"n": n, "value": plain}]))
        if self._is_idle:
            self._brokers.loop.soon(self._send)

    def hurry(self) -> None:
        """Sends an unsent value as soon as the earlier ones are answered."""
        self._is_hurried = bool(self._newest)
        if self._is_hurried and (self._is_idle or self._pausing.task is not None):
            self._pausing.cancel()
            self._wake()

    def _send(self) -> None:
        if self._is_idle and self._newest and not self._ended.is_set:
            self._is_idle = self._is_hurried = False
            fields = {**self._lease, "progress": self._newest.pop()}
            Call(self._brokers, "queue.extend", fields, abort=self._ended).start(self._hear)

    def _hear(self, reply: Data | CallError) -> None:
        # The lease's own extensions find out about all other refusals.
        if isinstance(reply, CallError) and reply.code in ("bad_request", "too_large"):
            self._brokers.loop.warn("the progress of a job was refused: %s", reply)
        self._pausing = self._brokers.loop.after(0 if self._is_hurried else PAUSE_SECONDS, self._wake)

    def _wake(self) -> None:
        self._is_idle = True
        self._send()


def plain_progress(value: Any) -> Any:
    """Returns the value as the servers will get it. Raises CallError if they would refuse it."""
    plain = _as_json(decode(encode(value, "the progress")), DEEPEST)
    refuse_long_integers(plain, "the progress")
    if (size := len(json.dumps(plain, ensure_ascii=False, separators=(",", ":")).encode())) > MOST_BYTES:
        raise CallError("too_large", f"the progress must have at most {MOST_BYTES} bytes as JSON, got {size}")
    return plain


def _as_json(value: Any, depth: int) -> Any:
    if isinstance(value, list) or (isinstance(value, dict) and all(isinstance(key, str) for key in value)):
        if depth == 0:
            raise CallError("too_large", f"the progress must be nested at most {DEEPEST} deep")
        if isinstance(value, list):
            return [_as_json(inner, depth - 1) for inner in value]
        return {key: _as_json(inner, depth - 1) for key, inner in value.items()}
    if not (value is None or isinstance(value, str | int | float)):
        raise CallError("bad_request", f"the progress must have only values that JSON has, got {value!r:.80}")
    # A share of an empty list may be NaN, which must not fail the job.
    return None if isinstance(value, float) and not math.isfinite(value) else value
