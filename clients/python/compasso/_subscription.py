"""Subscriptions, live or from a position.

With a position, the messages come from `history`, page by page, and each page continues exactly where the last one
ended. Live publications only say that there is something to read. Regular polls find what a proxy has lost.
"""

import threading
import time
import unicodedata
import uuid
from collections import OrderedDict
from collections.abc import Generator, Iterator
from contextlib import suppress
from typing import Literal

import zmq

from ._calls import Calls
from ._errors import CallError
from ._wire import TICK_SECONDS, Data, Wire, pause, unpack

TOPIC_BYTES = 256
READY_SECONDS = 15
POLL_SECONDS = 2
# The shortest time between two reads at the end of the history, so that a read of a busy channel returns many messages.
GATHER_SECONDS = 0.02
REMEMBERED_IDS = 10_000


class Subscription:
    """What `Client.subscribe` returns: an iterator for one thread. Any thread may close it."""

    def __init__(
        self, wire: Wire, calls: Calls, proxies: list[str], of: Data, start: int | Literal["last"] | None
    ) -> None:
        self._wire = wire
        self._calls = calls
        self._of = of
        self._topic: str = of["channel"] if "channel" in of else of["user"]
        self._welcome = f"servers/welcome/{uuid.uuid4().hex}".encode()
        self._closed = threading.Event()
        if len(self._topic.encode()) > TOPIC_BYTES:
            raise CallError("bad_request", f"a topic has at most {TOPIC_BYTES} bytes")
        self._items = self._run(proxies, start)
        next(self._items)

    def __iter__(self) -> Iterator[Data]:
        return self

    def __next__(self) -> Data:
        if self._is_closed():
            self._items.close()
        return next(self._items)

    def __enter__(self) -> "Subscription":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._closed.set()
        # If another thread is reading, that one closes the socket.
        with suppress(ValueError):
            self._items.close()

    def _is_closed(self) -> bool:
        return self._closed.is_set() or self._calls.is_closed

    def _run(self, proxies: list[str], start: int | Literal["last"] | None) -> Generator[Data, None, None]:
        """First yields an empty map, when the subscription is ready."""
        with self._wire.socket(zmq.SUB) as socket:
            for proxy in proxies:
                socket.connect(proxy)
            socket.subscribe(self._topic)
            socket.subscribe(self._welcome)
            try:
                yield from self._live(socket) if start is None else self._ordered(socket, start)
            except CallError:
                if not self._is_closed():
                    raise

    def _receive(self, socket: "zmq.Socket[bytes]", seconds: float) -> list[Data] | None:
        """The next publications on exactly this topic; an empty list for a welcome; None if nothing came."""
        until = time.monotonic() + seconds
        while not self._is_closed():
            if socket.poll(int(min(seconds, TICK_SECONDS) * 1000)):
                topic, body = socket.recv_multipart()
                if topic == self._welcome:
                    return []
                if topic == self._topic.encode():
                    content = unpack(body)
                    items = content if isinstance(content, list) else [content]
                    self._wire.merge(items[-1].get("sent", items[-1].get("clock")))
                    return items
            if time.monotonic() >= until:
                break
        return None

    def _live(self, socket: "zmq.Socket[bytes]") -> Iterator[Data]:
        # ZeroMQ sends the subscriptions made before a connection in its own order, so only a second welcome is sure.
        items: list[Data] = []
        for _ in range(2):
            while (early := self._receive(socket, READY_SECONDS)) != []:
                if early is None:
                    raise CallError("timeout", f"no proxy has answered in {READY_SECONDS} s", True)
                items += early
            self._welcome = f"servers/welcome/{uuid.uuid4().hex}".encode()
            socket.subscribe(self._welcome)
        yield {}
        seen: OrderedDict[str, None] = OrderedDict()
        while not self._is_closed():
            for item in items:
                if item.get("id") in seen or ("user" in self._of and item.get("type") != "message"):
                    continue
                if "id" in item:
                    seen[item["id"]] = None
                if len(seen) > REMEMBERED_IDS:
                    seen.popitem(last=False)
                yield item
            items = self._receive(socket, POLL_SECONDS) or []

    def _ordered(self, socket: "zmq.Socket[bytes]", start: int | Literal["last"]) -> Iterator[Data]:
        after = self._newest() if start == "last" else start
        page = self._read({"after": after, "limit": 1000}, READY_SECONDS)
        yield {}
        while True:
            for item in page["items"]:
                if item["n"] > after:
                    after = item["n"]
                    if "channel" in self._of:
                        yield {"type": "publication", **item}
                    elif unicodedata.normalize("NFC", item["dst"]) == unicodedata.normalize("NFC", self._topic):
                        yield {"type": "message", **item, "from": item["src"], "to": item["dst"], "user": item["src"]}
            after = max(after, page["next"] or page.get("position") or 0)
            if page["next"] is None:
                self._receive(socket, TICK_SECONDS if page.get("stale") else POLL_SECONDS)
                until = time.monotonic() + GATHER_SECONDS
                while (left := until - time.monotonic()) > 0 and not self._is_closed():
                    self._receive(socket, max(left, 0.001))
            if self._is_closed():
                return
            page = self._read({"after": after, "limit": 1000}, float("inf"))

    def _newest(self) -> int:
        while (page := self._read({"limit": 1}, READY_SECONDS)).get("stale"):
            pause(TICK_SECONDS, self._is_closed)
        return int(max([page.get("position") or 0, *(item["n"] for item in page["items"])]))

    def _read(self, fields: Data, seconds: float) -> Data:
        return self._calls.call("history", {**self._of, **fields}, seconds=seconds, abort=self._is_closed)
