"""Subscriptions, live or from a position.

With a position, the messages come from `history`, page by page, and each page continues exactly where the last one
ended. Live publications only say that there is something to read. Regular polls find what a proxy has lost.
"""

import itertools
import math
import threading
import time
import unicodedata
import uuid
from collections import OrderedDict
from collections.abc import Generator, Iterator
from contextlib import suppress
from typing import Literal

import zmq

from ._calls import Brokers, Call
from ._codec import Data, decode, encode_fields
from ._errors import CallError, forked, log, text_of
from ._spelling import topics_of
from ._threads import readable
from ._wire import connect, has_message, no_socket

TOPIC_BYTES = 256
READY_SECONDS = 15
POLL_SECONDS = 2
# The shortest time between two reads at the end of the history, so that a read of a busy channel returns many messages.
GATHER_SECONDS = 0.02
STALE_SECONDS = 0.1
# The proxy refuses a limited key, so only polls find its messages.
LIMITED_POLL_SECONDS = 0.25
ASK_SECONDS = 2
LONGEST_SILENCE_SECONDS = 30
# How often a reader that waits looks whether another thread has closed the subscription.
TICK_SECONDS = 0.5
REMEMBERED_IDS = 10_000
# The kernel finds dead connections. With ZMTP heartbeats, libzmq aborts if it loses a connection whose queue is full.
KEEP_ALIVE = {zmq.TCP_KEEPALIVE: 1, zmq.TCP_KEEPALIVE_IDLE: 1, zmq.TCP_KEEPALIVE_INTVL: 1, zmq.TCP_KEEPALIVE_CNT: 4}


def _is_limited(brokers: Brokers) -> bool:
    """Whether the client's key is limited. An older server lacks this service, and gets only full keys."""
    try:
        return Call(brokers, "key:rights", encode_fields({})).wait(ASK_SECONDS)["rights"] is not None
    except CallError:
        return False


class Subscription:
    """What `Client.subscribe` returns: an iterator for one thread. Any thread may close it."""

    def __init__(self, brokers: Brokers, proxies: list[str], of: Data, start: int | Literal["last"] | None) -> None:
        self._wire = brokers.wire
        self._brokers = brokers
        self._reading: Call | None = None
        self._of = of
        kind, name = ("channels", of["channel"]) if "channel" in of else ("users", of["user"])
        self._welcome = f"servers/welcome/{uuid.uuid4().hex}".encode()
        self._closed = threading.Event()
        if len(name.encode()) > TOPIC_BYTES:
            raise CallError("bad_request", f"a topic has at most {TOPIC_BYTES} bytes")
        self._topics = {topic.encode() for topic in topics_of(brokers, kind, name)}
        is_limited = self._wire.has_key and _is_limited(brokers)
        self._poll_seconds = LIMITED_POLL_SECONDS if is_limited else POLL_SECONDS
        self._items = self._run([], "last" if start is None else start) if is_limited else self._run(proxies, start)
        if next(self._items, None) is None:
            raise CallError("closed", "the client is closed")

    def __iter__(self) -> Iterator[Data]:
        return self

    def __next__(self) -> Data:
        if not self._wire.loop.is_running:
            raise forked("the subscription")
        if self._is_closed():
            self._items.close()
        return next(self._items)

    def __enter__(self) -> "Subscription":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._closed.set()
        self._wire.loop.soon(self._stop_reading)
        # If another thread is reading, that one closes the socket.
        with suppress(ValueError):
            self._items.close()

    def _stop_reading(self) -> None:
        if self._reading is not None:
            self._reading.give_up()

    def _is_closed(self) -> bool:
        return self._closed.is_set() or self._brokers.is_closed or not self._wire.loop.is_running

    def _run(self, proxies: list[str], start: int | Literal["last"] | None) -> Generator[Data, None, None]:
        """First yields an empty map, when the subscription is ready."""
        try:
            socket = self._wire.socket(zmq.SUB)
        except zmq.ZMQError as error:
            raise no_socket(error) from None
        with socket:
            for option, value in KEEP_ALIVE.items():
                socket.set(option, value)
            for proxy in proxies:
                connect(socket, proxy)
            for topic in self._topics:
                socket.subscribe(topic)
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
            if has_message(socket):
                frames = socket.recv_multipart()
                if frames[0] == self._welcome:
                    return []
                if frames[0] in self._topics and (items := self._items_in(frames[-1])):
                    return items
            else:
                readable([socket.fileno()], max(0, min(until - time.monotonic(), TICK_SECONDS)))
            if time.monotonic() >= until:
                break
        return None

    def _items_in(self, body: bytes) -> list[Data]:
        try:
            content = decode(body)
        except Exception as error:
            log.warning("a publication cannot be read: %s", text_of(error))
            return []
        items = [item for item in (content if isinstance(content, list) else [content]) if isinstance(item, dict)]
        if items:
            self._wire.merge(items[-1].get("sent", items[-1].get("clock")))
        return items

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
        patience = POLL_SECONDS
        while not self._is_closed():
            for item in items:
                if item.get("id") in seen or ("user" in self._of and item.get("type") != "message"):
                    continue
                if "id" in item:
                    seen[item["id"]] = None
                if len(seen) > REMEMBERED_IDS:
                    seen.popitem(last=False)
                yield item
            items = self._receive(socket, patience) or []
            patience = POLL_SECONDS if items else min(2 * patience, LONGEST_SILENCE_SECONDS)
            # The silence may mean that the key has become limited.
            if not items and self._wire.has_key and _is_limited(self._brokers):
                self._poll_seconds = LIMITED_POLL_SECONDS
                yield from itertools.islice(self._ordered(socket, "last"), 1, None)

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
                    elif self._is_receiver(item["dst"]):
                        yield {"type": "message", **item, "from": item["src"], "to": item["dst"], "user": item["src"]}
            after = max(after, page["next"] or page.get("position") or 0)
            if page["next"] is None:
                self._receive(socket, STALE_SECONDS if page.get("stale") else self._poll_seconds)
                until = time.monotonic() + GATHER_SECONDS
                while (left := until - time.monotonic()) > 0 and not self._is_closed():
                    self._receive(socket, max(left, 0.001))
            if self._is_closed():
                return
            page = self._read({"after": after, "limit": 1000}, math.inf)

    def _is_receiver(self, user: str) -> bool:
        return any(one.encode() in self._topics for one in (user, unicodedata.normalize("NFC", user)))

    def _newest(self) -> int:
        while (page := self._read({"limit": 1}, READY_SECONDS)).get("stale"):
            time.sleep(STALE_SECONDS)
        return int(max([page.get("position") or 0, *(item["n"] for item in page["items"])]))

    def _read(self, fields: Data, seconds: float) -> Data:
        request = encode_fields({**self._of, **fields})
        self._reading = Call(self._brokers, "history", request, insists=seconds == math.inf)
        if self._is_closed():
            raise CallError("closed", "the subscription is closed")
        return self._reading.wait(seconds)
