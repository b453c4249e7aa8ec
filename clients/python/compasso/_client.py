"""The client's public methods."""

import json
import math
import os
import re
import threading
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Literal

import zmq

from ._calls import Brokers, Call, Pace
from ._codec import Data, encode_fields
from ._errors import CallError, text_of
from ._job import Handler, OnError
from ._process import Process, this_process
from ._running import Running, wait_for_all
from ._serving import ServeHandler, Serving
from ._subscription import Subscription
from ._wire import WAIT_MS, Wire
from ._worker import Worker

Endpoints = str | Sequence[str]

ENDPOINT = re.compile(r"tcp://[A-Za-z0-9\[:][\w.:%;*\[\]-]*:\d+|ipc://.+", re.ASCII)
CURVE = {"serverkey": zmq.CURVE_SERVERKEY, "publickey": zmq.CURVE_PUBLICKEY, "secretkey": zmq.CURVE_SECRETKEY}


class Client:
    """A client of a cluster. Any number of threads may use it at once, and so may the child of a fork.

    `broker` and `proxy` are endpoints, as a list or separated by commas. Only `subscribe` needs a proxy. `key` is the
    path of a file from `compasso keys add`, which also has the default endpoints.
    """

    def __init__(
        self,
        broker: Endpoints | None = None,
        *,
        proxy: Endpoints | None = None,
        key: str | os.PathLike[str] | None = None,
    ) -> None:
        self._curve, brokers, proxies = ({}, [], []) if key is None else _read_key(key)
        brokers = _endpoints(broker) or brokers
        self._proxies = _endpoints(proxy) or proxies
        if not brokers:
            raise ValueError('a client needs a broker, as in Client("tcp://127.0.0.1:5555"), or a key')
        self._processes: dict[Process, tuple[Brokers, list[Running]]] = {
            this_process(): (Brokers(Wire(self._curve, 0), brokers), [])
        }

    def _own(self) -> tuple[Brokers, list[Running]]:
        """The connections and the workers of this process. The child of a fork begins without any."""
        if (own := self._processes.get(this_process())) is not None:
            return own
        parent, _ = list(self._processes.values())[-1]
        brokers = Brokers(Wire(self._curve, parent.wire.clock), parent.endpoints)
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

    def call(
        self, service: str, data: Mapping[str, Any] | None = None, *, id: str | None = None, deadline_ms: float = 15_000
    ) -> Data:
        """Sends a request, repeats it until it is answered, and returns the reply's data. Raises CallError.

        A repeated write with the same `id` has no second effect. The request's `wait_ms` is added to `deadline_ms`.
        """
        return Call(self._brokers, service, encode_fields(dict(data or {})), id=id).wait(deadline_ms / 1000)

    def subscribe(
        self,
        channel: str | None = None,
        *,
        user: str | None = None,
        token: str | None = None,
        from_: int | Literal["last"] | None = None,
    ) -> Subscription:
        """Subscribes to a channel, or to the direct messages to `user`. Returns when the subscription is active.

        With `from_`, it gives every message after that position, old and new, in order and once. Without it, it gives
        new publications, of which some may be lost.
        """
        if (channel is None) == (user is None):
            raise ValueError("subscribe needs either a channel or a user")
        # The proxy does not carry the texts for a user with a password, so they come from the history.
        if from_ is None and user is not None and token is not None:
            from_ = "last"
        if from_ is None and not self._proxies:
            raise ValueError("a subscription without from_ needs a client with a proxy")
        of = {"channel": channel} if user is None else {"user": user, "token": token}
        return Subscription(self._brokers, self._proxies, of, from_)

    def work(
        self,
        queue: str,
        handler: Handler,
        *,
        concurrency: int = 1,
        batch: int = 1,
        name: str | None = None,
        on_error: OnError | None = None,
    ) -> Worker:
        """Runs `handler` for the jobs of a queue, in up to `concurrency` threads, and extends their leases.

        What the handler returns is stored as the result; an exception is a failure. A thread takes up to `batch` jobs
        at once, runs them in order, and finishes them together. `name` is what `queues` and a job's history show.
        `on_error` is called when an attempt does not count; by default, the logger `compasso` gets a warning.
        """
        worker = Worker(self._brokers, queue, handler, concurrency, batch, name, on_error)
        self._workers.append(worker)
        return worker

    def serve(
        self,
        name: str,
        handler: ServeHandler,
        *,
        summary: str | None = None,
        schema: Mapping[str, Any] | None = None,
        concurrency: int = 1,
    ) -> Serving:
        """Makes this program a worker of the service `name`, at every broker.

        The handler gets a request's data and returns the reply's. A CallError that it raises chooses the error's code.
        `schema` is a JSON Schema for people and tools; nothing checks requests against it.
        """
        about: Data = {} if summary is None else {"summary": summary}
        if schema is not None:
            about["schema"] = dict(schema)
        serving = Serving(self._brokers, name, handler, about, concurrency)
        self._workers.append(serving)
        return serving

    def result(self, queue: str, n: int, *, deadline_ms: float = math.inf) -> Any:
        """Waits until a job is done, through any outage, and returns its result.

        Raises CallError: `job_dead` with the job's last error, `job_dropped`, `not_found`, `expired`, or `timeout`.
        """
        until = time.monotonic() + deadline_ms / 1000
        job = f"job {n} of queue {queue!r}"
        pace = Pace()
        while True:
            sent_at = time.monotonic()
            left = max(0, until - sent_at)
            wait_ms = math.ceil(min(left * 1000, WAIT_MS))
            fields = encode_fields({"queue": queue, "n": n, "wait_ms": wait_ms})
            # A second more, for the answer to the last wait.
            reply = Call(self._brokers, "queue.job", fields, insists=True).wait(left - wait_ms / 1000 + 1)
            if reply["state"] == "done":
                return reply.get("result")
            if reply["state"] == "dropped":
                raise CallError("job_dropped", f"{job} was dropped")
            if reply["state"] == "dead":
                raise CallError("job_dead", f"{job} is dead: {reply.get('error') or 'its last lease ran out'}")
            if time.monotonic() >= until:
                raise CallError("timeout", f"{job} is still {reply['state']}", True)
            time.sleep(pace.after_empty(sent_at))

    def wait(self) -> None:
        """Like `Worker.wait`, for all workers of this client. If one cannot go on, the others are stopped too."""
        # A child that has only its parent's workers is told so.
        wait_for_all(self._workers or [one for _, workers in self._processes.values() for one in workers])

    def close(self, grace_ms: float | None = 5000) -> None:
        """Stops the workers, within `grace_ms`. Then it ends all calls and subscriptions."""
        brokers, workers = self._own()

        def end() -> None:
            for worker in workers:
                worker.stop()
            brokers.close()

        for worker in workers:
            worker._begin_stop(grace_ms)
        # If a handler closes the client, its own outcome still needs the connection.
        if any(worker._needs_this_thread() for worker in workers):
            threading.Thread(target=end, name="compasso", daemon=True).start()
        else:
            end()

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _endpoints(given: Endpoints | None) -> list[str]:
    parts = given.split(",") if isinstance(given, str) else given or []
    endpoints = list(dict.fromkeys(part.strip() for part in parts if part.strip()))
    for endpoint in endpoints:
        if not ENDPOINT.fullmatch(endpoint):
            raise ValueError(f"{endpoint!r} is not an endpoint such as tcp://127.0.0.1:5555")
    return endpoints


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
