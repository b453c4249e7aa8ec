"""Asks which jobs a lease still has: regularly on the loop, and with `confirm` before a job begins late."""

import math
import time
import weakref
from collections.abc import Callable

from .._calls import Brokers, Call
from .._codec import Data, Fields, encode
from .._errors import CallError
from .._flag import Flag
from .._loop import Timer
from .._plans import Ask, Plan

CHECK_SECONDS = 2
# A job begins only if the cluster has confirmed its lease within this time, so short jobs share a check.
TRUST_SECONDS = 0.02
RESEND_SECONDS = 1
# With many long leases, each is checked less often.
CHECKS_PER_SECOND = 50
_checked: "weakref.WeakSet[Checker]" = weakref.WeakSet()


class Checker:
    def __init__(
        self,
        brokers: Brokers,
        names: Fields,
        settling: Flag,
        on_reply: Callable[[Data], None],
        on_refusal: Callable[[CallError], None],
    ) -> None:
        self.repeats = True
        """Whether another check follows the next answer."""
        self._brokers = brokers
        self._loop = brokers.loop
        self._fields = {**names, "check": encode(True)}
        self._trusted_until = math.inf
        self._on_reply = on_reply
        self._on_refusal = on_refusal
        self._settling = settling
        self._timer = Timer()

    @property
    def is_outdated(self) -> bool:
        return time.monotonic() > self._trusted_until

    def confirm(self, wanted: set[int], abort: Flag) -> Plan[bool]:
        """Returns whether the lease still has these jobs. During an outage, it waits."""
        check = Call(
            self._brokers,
            "queue.extend",
            self._fields,
            until_answered=True,
            is_certain=True,
            resend_after=RESEND_SECONDS,
            abort=abort,
        )
        try:
            reply = yield Ask(check)
        except CallError:
            return False
        self._trusted_until = time.monotonic() + TRUST_SECONDS
        return wanted.issubset(reply["jobs"])

    def start(self) -> None:
        self._trusted_until = time.monotonic() + TRUST_SECONDS
        self._timer = self._loop.after(CHECK_SECONDS, self._check)

    def stop(self) -> None:
        self._timer.cancel()
        _checked.discard(self)

    def _check(self) -> None:
        """Asks whether jobs were dropped, retried or erased. Unlike an extension, that stores nothing."""
        Call(self._brokers, "queue.extend", self._fields, abort=self._settling).start(self._hear_check)

    def _hear_check(self, reply: Data | CallError) -> None:
        if not isinstance(reply, CallError):
            self._on_reply(reply)
        elif reply.code == "not_found":
            self._on_refusal(reply)
        if self.repeats and not self._settling.is_set:
            _checked.add(self)
            self._timer = self._loop.after(max(CHECK_SECONDS, len(_checked) / CHECKS_PER_SECOND), self._check)
