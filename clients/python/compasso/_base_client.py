"""What the clients for threads and for asyncio share: endpoints, the key, and what each process has of its own."""

import json
import os
import re
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Literal, TypeVar

import zmq

from ._calls import Brokers
from ._errors import text_of
from ._plans import Plan, Until
from ._process import Process, this_process
from ._running import Running, wait_for_all
from ._subscription import BaseSubscription
from ._wire import Wire

Kind = TypeVar("Kind", bound=BaseSubscription)
Endpoints = str | Sequence[str]

# A `close` without a limit interrupts the running handlers after this time.
PATIENCE_SECONDS = 5
LOGIN_BYTES = 255
ENDPOINT = re.compile(r"tcp://[A-Za-z0-9\[:][\w.:%;*\[\]-]*:\d+|ipc://.+", re.ASCII)
CURVE = {"serverkey": zmq.CURVE_SERVERKEY, "publickey": zmq.CURVE_PUBLICKEY, "secretkey": zmq.CURVE_SECRETKEY}


class BaseClient:
    def __init__(
        self,
        broker: Endpoints | None = None,
        *,
        proxy: Endpoints | None = None,
        key: str | os.PathLike[str] | None = None,
        user: str | None = None,
        password: str | None = None,
    ) -> None:
        self._credentials, brokers, proxies = ({}, [], []) if key is None else _read_key(key)
        if user is not None or password is not None:
            if key is not None:
                raise ValueError("a client takes either a key, or a user and a password")
            self._credentials = _login(user, password)
        brokers = _endpoints(broker) or brokers
        self._proxies = _endpoints(proxy) or proxies
        if not brokers:
            raise ValueError('a client needs a broker, as in Client("tcp://127.0.0.1:5555"), or a key')
        self._processes: dict[Process, tuple[Brokers, list[Running]]] = {
            this_process(): (Brokers(Wire(self._credentials, 0), brokers), [])
        }

    def _own(self) -> tuple[Brokers, list[Running]]:
        """The connections and the workers of this process. The child of a fork begins without any."""
        if (own := self._processes.get(this_process())) is not None:
            return own
        parent, _ = list(self._processes.values())[-1]
        brokers = Brokers(Wire(self._credentials, parent.wire.clock), parent.endpoints)
        brokers.is_closed = parent.is_closed
        return self._processes.setdefault(this_process(), (brokers, []))

    @property
    def _brokers(self) -> Brokers:
        return self._own()[0]

    @property
    def _workers(self) -> list[Running]:
        return self._own()[1]

    @property
    def clock(self) -> int:
        """The current value of the client's Lamport clock."""
        return self._brokers.wire.clock

    def _subscription(
        self,
        kind: type[Kind],
        channel: str | None,
        user: str | None,
        token: str | None,
        from_: int | Literal["last"] | None,
        live: bool,
    ) -> Kind:
        if (channel is None) == (user is None):
            raise ValueError("subscribe needs either a channel or a user")
        if live and from_ is not None:
            raise ValueError("a live subscription has no position, so give from_ or live")
        # The proxy does not carry the texts for a user with a password, so they come from the history.
        if from_ is None and (not live or (user is not None and token is not None)):
            from_ = "last"
        if from_ is None and not self._proxies and not self._brokers.wire.has_login:
            raise ValueError("a live subscription needs a client with a proxy")
        of = {"channel": channel} if user is None else {"user": user, "token": token}
        return kind(self._brokers, self._proxies, of, from_)

    def _wait(self) -> Plan[None]:
        # A child that has only its parent's workers is told so.
        return wait_for_all(self._workers or [one for _, workers in self._processes.values() for one in workers])

    def _close(self, grace_ms: float | None, cancels: bool = False) -> Plan[None]:
        """The connections stay open until the workers and the `Writes` have ended.

        With `cancels`, the interruption also cancels the tasks of handlers.
        """
        brokers, workers = self._own()
        drained = brokers.writes.drain(grace_ms)

        def close_after_workers() -> None:
            if (left := next((worker for worker in workers if not worker._ended.is_set), None)) is not None:
                left._begin_stop(None)
                left._ended.listen(close_after_workers)
            elif cleaning := [worker for worker in workers if not worker._cleaned_up.is_set]:
                cleaning[0]._cleaned_up.listen(close_after_workers)
            elif not drained.is_set:
                drained.listen(close_after_workers)
            else:
                brokers.close()

        def interrupt() -> None:
            if titles := ", ".join(worker._title for worker in workers if not worker._is_over):
                brokers.loop.warn("close() is waiting for %s; close(grace_ms) limits that wait", titles)
            for worker in workers:
                if not worker._is_over:
                    worker._interrupt(cancels)

        if workers and grace_ms is None:
            brokers.loop.soon(partial(brokers.loop.after, PATIENCE_SECONDS, interrupt))
        for worker in workers:
            worker._begin_stop(grace_ms)
        # This also ends the work of a caller that is interrupted, or cannot wait.
        close_after_workers()
        # If a handler closes the client, its own outcome still needs the connection.
        if not any(worker._needs_caller() for worker in workers):
            for worker in workers:
                yield from worker._stop_and_wait(None)
                if worker._is_over and not worker._cleaned_up.is_set:
                    yield Until(worker._cleaned_up)
            if not drained.is_set:
                yield Until(drained)
            brokers.close()


def _endpoints(given: Endpoints | None) -> list[str]:
    parts = given.split(",") if isinstance(given, str) else given or []
    parts = [one for part in parts for one in re.split(r"[\s,]+(?=\w+://)", part)]
    endpoints = list(dict.fromkeys(part.strip() for part in parts if part.strip()))
    # Such a text has a password, so no error may quote it.
    if any("@" in endpoint and not endpoint.startswith("ipc:") for endpoint in endpoints):
        raise ValueError("an endpoint takes no login; write tcp://host:port, and pass user= and password=")
    for endpoint in endpoints:
        if not ENDPOINT.fullmatch(endpoint):
            raise ValueError(f"{endpoint!r} is not an endpoint such as tcp://127.0.0.1:5555")
    return endpoints


def _login(user: str | None, password: str | None) -> dict[int, bytes]:
    """Returns the sockets' options."""
    given = {int(zmq.PLAIN_USERNAME): user, int(zmq.PLAIN_PASSWORD): password}
    options = {option: value.encode() if isinstance(value, str) else b"" for option, value in given.items()}
    if not all(0 < len(value) <= LOGIN_BYTES for value in options.values()):
        raise ValueError(f"a login needs a user and a password, each a text of 1 to {LOGIN_BYTES} bytes")
    return options


def _read_key(path: str | os.PathLike[str]) -> tuple[dict[int, bytes], list[str], list[str]]:
    """Returns the sockets' options, the brokers and the proxies."""
    content = Path(path).read_bytes()
    try:
        key = json.loads(content)
        curve = {int(option): bytes.fromhex(key[name]) for name, option in CURVE.items()}
        if any(len(value) != 32 for value in curve.values()):
            raise ValueError("a key has 32 bytes")
        return curve, _endpoints(key.get("broker")), _endpoints(key.get("proxy"))
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise ValueError(f"{os.fspath(path)} is not a key file from `compasso keys add`: {text_of(error)}") from None
