"""Requests that are repeated with the same id until they are answered, through whichever broker works."""

import math
import random
import threading
import time
import uuid

from ._errors import CallError, log
from ._wire import Condition, Connection, Data, Lost, Wire, error_in, never, pause

FIRST_PAUSE_SECONDS = 0.02
LONGEST_PAUSE_SECONDS = 1
# An outage is logged when it has lasted this long.
COMPLAIN_SECONDS = 5


class Calls:
    """Any number of threads may call at once. Each call borrows a connection of its own."""

    def __init__(self, wire: Wire, brokers: list[str]) -> None:
        self._wire = wire
        self._brokers = brokers
        self._broker = brokers[0]
        self._idle: list[Connection] = []
        self._lock = threading.Lock()
        self.is_closed = False

    def call(
        self,
        service: str,
        data: Data,
        *,
        id: str | None = None,
        seconds: float = math.inf,
        abort: Condition = never,
        hurry: Condition = never,
    ) -> Data:
        """Tries until `seconds` have passed or `abort` holds. When `hurry` holds, a long poll is withdrawn."""
        id = uuid.uuid4().hex if id is None else id
        begun = time.monotonic()
        delay = FIRST_PAUSE_SECONDS
        has_complained = False
        refusing: set[str] = set()

        def is_over() -> bool:
            return self.is_closed or abort() or time.monotonic() - begun >= seconds

        while True:
            broker = self._broker
            try:
                reply = self._attempt(broker, service, {**data, "wait_ms": 0} if hurry() else data, id, is_over, hurry)
                error = error_in(reply)
            except Lost as lost:
                error = CallError("timeout", f"no reply to {service}: {lost}", True)
            except CallError as refusal:
                refusing.add(broker)
                if refusal.code != "key_refused" or refusing.issuperset(self._brokers):
                    raise
                error = CallError("timeout", f"no reply to {service}: {refusal.description}", True)
            if error is None:
                return reply
            if not error.retriable:
                raise error
            # Through another broker, the call of a slow worker by name would run again.
            if "has the call, but" not in error.description:
                self._broker = self._brokers[(self._brokers.index(broker) + 1) % len(self._brokers)]
            if seconds == math.inf and not has_complained and time.monotonic() - begun > COMPLAIN_SECONDS:
                has_complained = True
                log.warning("still trying %s: %s", service, error)
            pause(delay * random.uniform(0.5, 1), is_over)
            delay = min(2 * delay, LONGEST_PAUSE_SECONDS)
            if is_over():
                raise error

    def _attempt(self, broker: str, service: str, data: Data, id: str, is_over: Condition, hurry: Condition) -> Data:
        body = self._wire.pack(service, data, id)
        connection = self._borrow(broker)

        def withdraw() -> None:
            if hurry():
                connection.send(b"withdraw")

        try:
            reply = connection.ask(body, wait_seconds(data), is_over, withdraw)
        except BaseException:
            connection.close()
            raise
        with self._lock:
            if self.is_closed:
                connection.close()
            else:
                self._idle.append(connection)
        return reply

    def _borrow(self, broker: str) -> Connection:
        with self._lock:
            if self.is_closed:
                raise CallError("closed", "the client is closed")
            while self._idle:
                connection = self._idle.pop()
                if connection.broker == broker:
                    return connection
                connection.close()
        return Connection(self._wire, broker)

    def close(self) -> None:
        with self._lock:
            self.is_closed = True
            while self._idle:
                self._idle.pop().close()


def wait_seconds(data: Data) -> float:
    wait_ms = data.get("wait_ms")
    return max(0, wait_ms / 1000) if isinstance(wait_ms, int | float) else 0


class Pace:
    """Keeps long polls from spinning. A broker that is full or stopping answers them at once."""

    def __init__(self) -> None:
        self._early = 0

    def after_empty(self, sent_at: float, is_over: Condition) -> None:
        self._early = min(self._early + 1, 9) if time.monotonic() - sent_at < 0.25 else 0
        # One early answer means nothing: another worker may have been faster.
        if self._early > 1:
            pause(2**self._early / 1000, is_over)

    def reset(self) -> None:
        self._early = 0
