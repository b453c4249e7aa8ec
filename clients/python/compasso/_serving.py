"""A worker by name. It has a connection of its own to every broker, and asks each for as many calls as it can run."""

import threading
from collections.abc import Callable
from functools import partial
from typing import Any

from ._calls import Brokers
from ._codec import Data, Fields, encode, encode_fields
from ._connection import Connection
from ._errors import CallError, cut, log, text_of
from ._outage import Outage
from ._running import Running, check_count
from ._threads import run_handler
from ._wire import WAIT_MS, envelope, error_in

ServeHandler = Callable[[Data], Any]

MOST_CALLS = 1000
# The pause after a refusal, or the loss of a connection.
PAUSE_SECONDS = 0.5
NEXT = encode_fields({"wait_ms": WAIT_MS})
LAST = encode_fields({"last": True})


class Serving(Running):
    """What `Client.serve` returns."""

    def __init__(self, brokers: Brokers, name: str, handler: ServeHandler, about: Data, concurrency: int) -> None:
        check_count("concurrency", concurrency, MOST_CALLS)
        if brokers.is_closed:
            raise CallError("closed", "the client is closed")
        super().__init__(brokers.loop, f"the worker of {name}", handler, concurrency)
        self.ready = threading.Event()
        """Set when a broker has accepted the worker."""
        self._wire = brokers.wire
        self._name = name
        self._handler = handler
        self._concurrency = concurrency
        self._greeting = envelope("serve", encode_fields({"name": name, **about}))
        self._connections: dict[str, Connection] = {}
        self._accepted: set[Connection] = set()
        self._refusing: set[str] = set()
        self._said = ""
        self._outages = {one: Outage(self._loop, f"the broker {one} of {self._title}") for one in brokers.endpoints}
        for broker in brokers.endpoints:
            self._loop.soon(partial(self._connect, broker))

    def _connect(self, broker: str) -> None:
        if not self._stopping.is_set():
            connection = self._connections[broker] = Connection(self._wire, broker)
            self._outages[broker].add(self, "no server has accepted the worker yet")
            # It is sent alone, so that the servers record the name once.
            connection.ask(self._greeting, partial(self._begin, connection))

    def _begin(self, connection: Connection, reply: Data | CallError) -> None:
        error = reply if isinstance(reply, CallError) else error_in(reply)
        if error is not None:
            self._reconnect(connection, error)
            return
        self._accepted.add(connection)
        self._outages[connection.broker].remove(self, is_answered=True)
        self.ready.set()
        self._hear(connection, {}, reply)
        for _ in range(self._concurrency - 1):
            self._ask(connection, {})

    def _reconnect(self, connection: Connection, error: CallError) -> None:
        broker = connection.broker
        connection.close()
        self._accepted.discard(connection)
        if self._stopping.is_set() or self._connections.get(broker) is not connection:
            return
        del self._connections[broker]
        if error.code == "key_refused":
            self._refusing.add(broker)
        is_final = self._refusing.issuperset(self._outages) if error.code == "key_refused" else not error.retriable
        # A worker that has once been accepted goes on trying, because the operator may be changing something.
        if is_final and not self.ready.is_set():
            self._fail(error)
        else:
            self._outages[broker].add(self, error.description)
            self._loop.after(PAUSE_SECONDS, partial(self._connect, broker))

    def _ask(self, connection: Connection, answer: Fields) -> None:
        """Sends the answer to a call, if there is one, and asks for the next call."""
        fields = {"name": encode(self._name), **answer, **(LAST if self._stopping.is_set() else NEXT)}
        try:
            connection.ask(envelope("serve", fields), partial(self._hear, connection, answer))
        except CallError as refusal:
            self._replace(connection, answer, refusal)

    def _hear(self, connection: Connection, answer: Fields, reply: Data | CallError) -> None:
        if isinstance(reply, CallError):
            self._reconnect(connection, reply)
        elif (refusal := error_in(reply)) is None:
            if "call" in reply:
                answer = {"call": encode(reply["call"])}
                run = partial(self._run, connection, reply["request"], answer)
                self._in_thread(run, partial(self._answer, connection, answer))
            elif not self._stopping.is_set():
                self._ask(connection, {})
        elif answer and refusal.code in ("bad_request", "too_large"):
            self._replace(connection, answer, refusal)
        elif not self._stopping.is_set():
            if self._said != str(refusal):
                self._said = str(refusal)
                self._loop.warn("%s tries again: %s", self._title, refusal)
            self._loop.after(PAUSE_SECONDS, partial(self._ask, connection, answer))
        self._end_if_drained()

    def _run(self, connection: Connection, request: Data, answer: Fields) -> None:
        """Runs in a thread, and completes `answer`."""
        self._loop.give_way()
        # The broker has given the calls of a lost connection to other workers.
        if connection.ended_by is not None:
            return
        try:
            answer["reply"] = _encode_reply(run_handler(self._handler, request))
        except CallError as error:
            log.warning("the handler of %s has failed: %r", self._name, text_of(error))
            answer["error"] = _encode_error(str(error.code), str(error.description))
        except BaseException as error:
            log.warning("the handler of %s has failed", self._name, exc_info=error)
            answer["error"] = _encode_error("internal", text_of(error))

    def _answer(self, connection: Connection, answer: Fields) -> None:
        if "reply" not in answer:
            answer.setdefault("error", _encode_error("unavailable", "the worker could not run its handler"))
        self._ask(connection, answer)

    def _replace(self, connection: Connection, answer: Fields, refusal: CallError) -> None:
        error = _unsent(refusal)
        self._loop.warn("the handler of %s has failed: %s", self._name, error.description)
        self._ask(connection, {"call": answer["call"], "error": _encode_error(error.code, error.description)})

    def _wind_down(self) -> None:
        for connection in self._connections.values():
            if connection in self._accepted:
                self._ask(connection, {})
            else:
                connection.close()
        self._end_if_drained()

    def _end_if_drained(self) -> None:
        if self._stopping.is_set() and not self._in_threads and not any(one.waiting for one in self._accepted):
            self._cut()

    def _cut(self) -> None:
        """The broker gives a running call to another worker when its connection closes."""
        for connection in self._connections.values():
            connection.close()
        for outage in self._outages.values():
            outage.remove(self, is_answered=False)
        self._end()


def _encode_reply(reply: Any) -> bytes:
    try:
        return encode(reply)
    except CallError as refusal:
        raise _unsent(refusal) from None


def _unsent(refusal: CallError) -> CallError:
    code = "too_large" if refusal.code == "too_large" else "internal"
    return CallError(code, f"the reply was not sent: {refusal.description}")


def _encode_error(code: str, description: str) -> bytes:
    return encode({"code": cut(code), "description": cut(description)})
