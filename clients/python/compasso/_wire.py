"""Envelopes, the Lamport clock, keys, and one connection to a broker."""

import threading
import time
from collections.abc import Callable
from typing import Any

import msgpack
import zmq
from zmq.utils.monitor import recv_monitor_message

from ._errors import CallError, text_of

Data = dict[str, Any]
Condition = Callable[[], bool]

FRAME_BYTES = 1 << 20
# The wait_ms of long polls.
WAIT_MS = 20_000
# How often a thread that waits looks whether it should stop.
TICK_SECONDS = 0.1
CONNECT_SECONDS = 3
# A broker answers every request within 10 s after its wait, if only with `unavailable`.
SILENCE_SECONDS = 12


def never() -> bool:
    return False


def pause(seconds: float, is_over: Condition) -> None:
    until = time.monotonic() + seconds
    while not is_over() and (left := until - time.monotonic()) > 0:
        time.sleep(min(left, TICK_SECONDS))


def unpack(body: bytes) -> Any:
    try:
        return msgpack.unpackb(body, strict_map_key=False)
    except TypeError:
        # A payload has a list or a map as a key. It must not stop the readers of its channel.
        return msgpack.unpackb(
            body, strict_map_key=False, object_pairs_hook=lambda pairs: {_frozen(key): value for key, value in pairs}
        )


def _frozen(key: Any) -> Any:
    if isinstance(key, dict):
        return tuple(map(_frozen, key.items()))
    return tuple(map(_frozen, key)) if isinstance(key, list | tuple) else key


def error_in(data: Data) -> CallError | None:
    if data.get("status") != "erro":
        return None
    return CallError(str(data.get("code", "internal")), str(data.get("description", "")), data.get("retriable") is True)


class Wire:
    """What all sockets of a client share: its key and its Lamport clock."""

    def __init__(self, curve: dict[int, bytes]) -> None:
        self.clock = 0
        self._curve = curve
        self._lock = threading.Lock()

    def socket(self, kind: int) -> "zmq.Socket[bytes]":
        socket: zmq.Socket[bytes] = zmq.Context.instance().socket(kind)
        socket.linger = 0
        socket.heartbeat_ivl = 1000
        socket.heartbeat_timeout = 5000
        for option, value in self._curve.items():
            socket.set(option, value)
        return socket

    def pack(self, service: str, data: Data, id: str | None = None) -> bytes:
        with self._lock:
            self.clock += 1
            clock = self.clock
        envelope = {"service": service, **({} if id is None else {"id": id}), "data": {**data, "clock": clock}}
        try:
            body: bytes = msgpack.packb(envelope, datetime=True)
        except Exception as error:
            raise CallError("bad_request", f"the data cannot be encoded: {text_of(error)}") from error
        # A broker would close the connection without a word.
        if len(body) > FRAME_BYTES:
            raise CallError("too_large", f"the request has {len(body)} bytes, at most {FRAME_BYTES} are allowed")
        return body

    def merge(self, clock: object) -> None:
        if isinstance(clock, int):
            with self._lock:
                self.clock = max(self.clock, clock)


class Lost(Exception):
    """A connection has ended, or never began. It is of no further use."""


class Connection:
    """One TCP connection to a broker, for one thread at a time.

    It never reconnects: what a broker knows of a request ends with the connection, so the caller must learn of the end.
    """

    def __init__(self, wire: Wire, broker: str) -> None:
        self.broker = broker
        self.is_open = False
        self._wire = wire
        self._number = 0
        self._socket = wire.socket(zmq.DEALER)
        self._socket.reconnect_ivl = -1
        self._events = self._socket.get_monitor_socket(
            zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_HANDSHAKE_FAILED_AUTH | zmq.EVENT_DISCONNECTED | zmq.EVENT_CLOSED
        )
        self._poller = zmq.Poller()
        self._poller.register(self._socket, zmq.POLLIN)
        self._poller.register(self._events, zmq.POLLIN)
        try:
            self._socket.connect(broker)
        except zmq.ZMQError as error:
            self.close()
            raise ValueError(f"{broker!r} is not an endpoint such as tcp://127.0.0.1:5555") from error

    def ask(self, body: bytes, wait_seconds: float, is_over: Condition, on_tick: Callable[[], None]) -> Data:
        """Sends a request once, and returns the data of its reply. Raises Lost, or CallError if the key is refused."""
        self._number += 1
        self.send(body)
        sent_at = time.monotonic()
        while True:
            ready = dict(self._poller.poll(int(TICK_SECONDS * 1000)))
            if self._socket in ready:
                frames = self._socket.recv_multipart()
                if frames[0] == self._tag():
                    self.is_open = True
                    data: Data = unpack(frames[-1])["data"]
                    self._wire.merge(data.get("clock"))
                    return data
            elif self._events in ready:
                self._read_event()
            elif time.monotonic() - sent_at > (wait_seconds + SILENCE_SECONDS if self.is_open else CONNECT_SECONDS):
                raise Lost(f"{self.broker} is silent")
            elif is_over():
                raise Lost(f"{self.broker} has not answered")
            else:
                on_tick()

    def send(self, body: bytes, tag: bytes | None = None) -> None:
        """Sends a body after the frame of the current request, or after another frame, whose reply is then ignored."""
        try:
            self._socket.send_multipart([tag or self._tag(), b"", body], zmq.NOBLOCK)
        except zmq.Again:
            while self._events.poll(0):
                self._read_event()
            raise Lost(f"no connection to {self.broker}") from None

    def close(self) -> None:
        self._socket.disable_monitor()
        self._events.close(0)
        self._socket.close()

    def _tag(self) -> bytes:
        return self._number.to_bytes(8, "big")

    def _read_event(self) -> None:
        event = recv_monitor_message(self._events)["event"]
        if event == zmq.EVENT_HANDSHAKE_FAILED_AUTH:
            raise CallError("key_refused", f"{self.broker} has refused the key; the cluster's log says why")
        if event == zmq.EVENT_CLOSED:
            raise Lost(f"nothing listens at {self.broker}")
        if event == zmq.EVENT_DISCONNECTED:
            raise Lost(f"{self.broker} has closed the connection{'' if self.is_open else '; does it need a key?'}")
        self.is_open = True
