"""Subscriptions.

Unless a subscription is live, the messages come from `history`, page by page, and each page continues exactly where the
last one ended. Live publications only say that there is something to read. Regular polls find what a proxy has lost.
"""

import math
import time
import unicodedata
import uuid
from collections import OrderedDict
from collections.abc import Generator, Iterator
from contextlib import closing, suppress
from typing import Any, Literal

import zmq

from ._calls import Brokers, Call
from ._codec import Data, decode, encode_fields
from ._errors import CallError, forked, log, text_of
from ._flag import Flag
from ._large.call import WholeCall
from ._large.read import fetch_message, is_large
from ._large.transfer import Transfer
from ._plans import Ask, Pause, Plan, Wait, block, resume
from ._spelling import topics_of
from ._wire import connect, has_message, no_socket

# A plan that also yields messages. The first one is empty, and says that the subscription is ready.
Stream = Generator[Wait | Data, Any, None]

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


def _is_limited(brokers: Brokers) -> Plan[bool]:
    """Whether the client's key is limited."""
    try:
        return (yield Ask(Call(brokers, "key:rights", encode_fields({})), ASK_SECONDS))["rights"] is not None
    except CallError:
        return False


class BaseSubscription:
    def __init__(self, brokers: Brokers, proxies: list[str], of: Data, start: int | Literal["last"] | None) -> None:
        self._wire = brokers.wire
        self._brokers = brokers
        self._of = of
        self._welcome = f"servers/welcome/{uuid.uuid4().hex}".encode()
        self._closed = Flag()
        self._topics: set[bytes] = set()
        self._poll_seconds: float = POLL_SECONDS
        self._stream = self._run(proxies, start)

    def _advance(self, answer: Any) -> Wait | Data | None:
        """Returns what to wait for, or the next message, or None at the end."""
        try:
            return resume(self._stream, answer)
        except StopIteration:
            return None

    def _is_closed(self) -> bool:
        return self._closed.is_set or self._brokers.is_closed or not self._wire.loop.is_running

    def _run(self, proxies: list[str], start: int | Literal["last"] | None) -> Stream:
        kind, name = ("channels", self._of["channel"]) if "channel" in self._of else ("users", self._of["user"])
        if len(name.encode()) > TOPIC_BYTES:
            raise CallError("bad_request", f"a topic has at most {TOPIC_BYTES} bytes")
        self._topics = {topic.encode() for topic in (yield from topics_of(self._brokers, kind, name))}
        # A proxy knows no users, and cannot check the rights of a key.
        if self._wire.has_login or (self._wire.has_key and (yield from _is_limited(self._brokers))):
            self._poll_seconds = LIMITED_POLL_SECONDS
            proxies, start = [], "last" if start is None else start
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

    def _receive(self, socket: "zmq.Socket[bytes]", seconds: float) -> Plan[list[Data] | None]:
        """The next publications on exactly this topic; an empty list for a welcome; None if nothing came."""
        until = time.monotonic() + seconds
        while not self._is_closed():
            if has_message(socket):
                frames = socket.recv_multipart()
                if frames[0] == self._welcome:
                    return []
                if frames[0] in self._topics and (items := self._items_in(frames[-1])):
                    return items
                # A busy topic with a longer name must not hold up an event loop.
                yield Pause(0)
            else:
                yield Pause(max(0, min(until - time.monotonic(), TICK_SECONDS)), socket.fileno())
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

    def _live(self, socket: "zmq.Socket[bytes]") -> Stream:
        # ZeroMQ sends the subscriptions made before a connection in its own order, so only a second welcome is sure.
        items: list[Data] = []
        for _ in range(2):
            while (early := (yield from self._receive(socket, READY_SECONDS))) != []:
                if early is None:
                    raise CallError("timeout", f"no proxy has answered in {READY_SECONDS} s", True)
                items += early
            self._welcome = f"servers/welcome/{uuid.uuid4().hex}".encode()
            socket.subscribe(self._welcome)
        yield {}
        seen: OrderedDict[str, None] = OrderedDict()
        timeout = POLL_SECONDS
        while not self._is_closed():
            for item in items:
                id = f"{item.get('id_scope')} {item['id']}" if "id" in item else None
                if id in seen or ("user" in self._of and item.get("type") != "message"):
                    continue
                if id is not None:
                    seen[id] = None
                if len(seen) > REMEMBERED_IDS:
                    seen.popitem(last=False)
                if not is_large(item) or (yield from self._fetch(item)):
                    yield item
            items = (yield from self._receive(socket, timeout)) or []
            timeout = POLL_SECONDS if items else min(2 * timeout, LONGEST_SILENCE_SECONDS)
            # The silence may mean that the key has become limited.
            if not items and self._wire.has_key and (yield from _is_limited(self._brokers)):
                self._poll_seconds = LIMITED_POLL_SECONDS
                yield from self._ordered(socket, "last", is_ready=True)

    def _fetch(self, item: Data) -> Plan[bool]:
        """Returns False if the payload was erased or has expired."""
        script = fetch_message(self._brokers, item)
        try:
            yield Ask(Transfer(self._brokers, script, until_answered=True, abort=self._closed))
        except CallError as error:
            if error.code != "not_found":
                raise
            return False
        # With PUBLICATION_ENVELOPE, a publication has its fields a second time.
        if "payload" in item and is_large(again := item.get("data", {})):
            del again["large"]
            again.update(payload=item["payload"], message="")
        return True

    def _ordered(self, socket: "zmq.Socket[bytes]", start: int | Literal["last"], is_ready: bool = False) -> Stream:
        after = (yield from self._newest()) if start == "last" else start
        page = yield self._read({"after": after, "limit": 1000}, READY_SECONDS)
        if not is_ready:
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
                yield from self._receive(socket, STALE_SECONDS if page.get("stale") else self._poll_seconds)
                until = time.monotonic() + GATHER_SECONDS
                while (left := until - time.monotonic()) > 0 and not self._is_closed():
                    yield from self._receive(socket, max(left, 0.001))
            if self._is_closed():
                return
            page = yield self._read({"after": after, "limit": 1000}, math.inf)

    def _is_receiver(self, user: str) -> bool:
        return any(one.encode() in self._topics for one in (user, unicodedata.normalize("NFC", user)))

    def _newest(self) -> Plan[int]:
        try:
            while (page := (yield self._read({"limit": 1}, READY_SECONDS, Call))).get("stale"):
                yield Pause(STALE_SECONDS)
        except CallError as error:
            if error.code not in (("unknown_user", "unauthorised") if "user" in self._of else ("unknown_channel",)):
                raise
            remedy = "a subscription reads stored messages, unless you pass live=True, which may skip some"
            raise CallError(error.code, f"{error.description}; {remedy}", False, error.reason) from None
        return int(max([page.get("position") or 0, *(item["n"] for item in page["items"])]))

    def _read(self, fields: Data, seconds: float, kind: type[Call] = WholeCall) -> Ask:
        request = encode_fields({**self._of, **fields})
        return Ask(
            kind(self._brokers, "history", request, until_answered=seconds == math.inf, abort=self._closed), seconds
        )


class Subscription(BaseSubscription):
    """What `Client.subscribe` returns: an iterator for one thread. Any thread may close it."""

    def __init__(self, brokers: Brokers, proxies: list[str], of: Data, start: int | Literal["last"] | None) -> None:
        super().__init__(brokers, proxies, of, start)
        self._messages = self._follow()
        if next(self._messages, None) is None:
            raise CallError("closed", "the client is closed")

    def __iter__(self) -> Iterator[Data]:
        return self

    def __next__(self) -> Data:
        if not self._wire.loop.is_running:
            raise forked("the subscription")
        if self._is_closed():
            self._messages.close()
        return next(self._messages)

    def __enter__(self) -> "Subscription":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._closed.set()
        # If another thread is reading, that one closes the socket.
        with suppress(ValueError):
            self._messages.close()

    def _follow(self) -> Generator[Data, None, None]:
        answer = None
        with closing(self._stream):
            while (step := self._advance(answer)) is not None:
                answer = (yield step) if isinstance(step, dict) else block(step)
