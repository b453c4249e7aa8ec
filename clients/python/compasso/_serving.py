"""A worker by name. It has `concurrency` connections to every broker, each with a thread that answers its calls."""

import threading
from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import Any

from ._errors import ERROR_LENGTH, CallError, log, text_of
from ._running import Running
from ._wire import WAIT_MS, Connection, Data, Lost, Wire, error_in

ServeHandler = Callable[[Data], Any]

# The pause after a refusal, or the loss of a connection.
PAUSE_SECONDS = 0.5


class Serving(Running):
    """What `Client.serve` returns."""

    def __init__(
        self, wire: Wire, brokers: list[str], name: str, handler: ServeHandler, about: Data, concurrency: int
    ) -> None:
        super().__init__(handler, concurrency)
        self.ready = threading.Event()
        """Set when a broker has accepted the worker."""
        self._wire = wire
        self._name = name
        self._handler = handler
        self._about = about
        self._turns = threading.Semaphore(concurrency)
        for broker in brokers:
            for index in range(concurrency):
                self._start(partial(self._work, broker, index == 0))

    def _work(self, broker: str, is_first: bool) -> None:
        # The others wait, so that the servers record the name once.
        while not (is_first or self.ready.wait(PAUSE_SECONDS) or self._stopping.is_set()):
            pass
        said = ""
        while not self._stopping.is_set():
            try:
                with closing(Connection(self._wire, broker)) as connection:
                    self._answer_calls(connection)
            except (Lost, CallError) as error:
                # A worker that has once been accepted goes on trying, because the operator may be changing something.
                if isinstance(error, CallError) and not error.retriable and not self.ready.is_set():
                    raise
                if is_first and str(error) != said and not self._stopping.is_set():
                    said = str(error)
                    log.warning("the worker of %s tries again: %s", self._name, error)
                self._stopping.wait(PAUSE_SECONDS)

    def _answer_calls(self, connection: Connection) -> None:
        got = self._ask(connection, self._pack(self._about))
        self.ready.set()
        while True:
            answer = self._run(got) if "call" in got else {}
            is_last = self._stopping.is_set()
            if is_last and not answer:
                return
            following: Data = {"last": True} if is_last else {"wait_ms": WAIT_MS}
            try:
                got = self._ask(connection, self._pack({**answer, **following}))
            except CallError as refusal:
                if not answer or refusal.code not in ("bad_request", "too_large"):
                    raise
                code = "too_large" if refusal.code == "too_large" else "internal"
                error = {"code": code, "description": f"the reply was not sent: {refusal.description}"}
                log.warning("the handler of %s has failed: %s", self._name, error["description"])
                got = self._ask(connection, self._pack({"call": answer["call"], "error": error, **following}))

    def _run(self, got: Data) -> Data:
        try:
            with self._turns:
                return {"call": got["call"], "reply": self._handler(got["request"])}
        except CallError as error:
            code, description = error.code, error.description[:ERROR_LENGTH]
        except BaseException as error:
            log.warning("the handler of %s has failed", self._name, exc_info=error)
            code, description = "internal", text_of(error)
        return {"call": got["call"], "error": {"code": code, "description": description}}

    def _pack(self, fields: Data) -> bytes:
        return self._wire.pack("serve", {"name": self._name, **fields})

    def _ask(self, connection: Connection, body: bytes) -> Data:
        def end_waiting() -> None:
            if self._stopping.is_set():
                connection.send(self._pack({"last": True}), b"last")

        got = connection.ask(body, WAIT_MS / 1000, self._is_cut, end_waiting)
        if (error := error_in(got)) is not None:
            raise error
        return got

    def _cut(self) -> None:
        """The broker gives a running call to another worker when its connection closes, as at the program's end."""
