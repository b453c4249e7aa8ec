"""Envelopes, the Lamport clock, and sockets with the client's key or login."""

import errno
import threading
from functools import lru_cache

import zmq

from ._codec import Data, Fields, encode, map_head
from ._errors import CallError
from ._loop import current_loop
from ._threads import Task

FRAME_BYTES = 1 << 20
# The wait_ms of long polls.
WAIT_MS = 20_000
SERVICE, ID, DATA, CLOCK = map(encode, ("service", "id", "data", "clock"))
BUILTIN = encode("builtin") + encode(True)
NUMBER_BYTES = 9
# An operation on ZeroMQ's enums takes longer than the call that gets its result.
EVENTS, POLLIN = int(zmq.EVENTS), int(zmq.POLLIN)

# The names of services and their fields.
_encode_name = lru_cache(maxsize=256, typed=True)(encode)


def envelope(service: str, fields: Fields, id: str | None = None, builtin: bool = False) -> bytes:
    """Returns a request up to the value of its clock, which `Wire.stamp` adds."""
    head = [SERVICE + _encode_name(service)]
    if id is not None:
        head.append(ID + encode(id))
    if builtin:
        head.append(BUILTIN)
    data = [_encode_name(name) + value for name, value in fields.items() if name != "clock"]
    body = b"".join((map_head(len(head) + 1), *head, DATA, map_head(len(data) + 1), *data, CLOCK))
    # A broker would close the connection without a word.
    if (size := len(body) + NUMBER_BYTES) > FRAME_BYTES:
        raise CallError("too_large", f"the request has {size} bytes, at most {FRAME_BYTES} are allowed")
    return body


def error_in(data: Data) -> CallError | None:
    if data.get("status") != "erro":
        return None
    code, description, reason = str(data.get("code", "internal")), str(data.get("description", "")), data.get("reason")
    return CallError(code, description, data.get("retriable") is True, reason)


def has_message(socket: "zmq.Socket[bytes]") -> bool:
    return bool(int(socket.get(EVENTS)) & POLLIN)


def no_socket(error: zmq.ZMQError) -> CallError:
    advice = "; share one client among threads, or raise `ulimit -n`" if error.errno == errno.EMFILE else ""
    return CallError("unavailable", f"this process cannot open a connection: {error}{advice}", True)


class Wire:
    """What the sockets of a client in one process share: the loop, the key and the Lamport clock."""

    def __init__(self, credentials: dict[int, bytes], clock: int) -> None:
        self.loop = current_loop()
        self.clock = clock
        self.has_login = zmq.PLAIN_USERNAME in credentials
        self.has_key = zmq.CURVE_SECRETKEY in credentials
        self.credentials = credentials
        self.held: list[Task] | None = None
        """During `send_together`, what the connections will send."""
        self._lock = threading.Lock()

    def send_together(self, task: Task) -> None:
        """Runs a task on the loop, and sends its requests at its end, so that they can share a commit.

        Otherwise a server has begun to store the first while the next is still being made.
        """
        held: list[Task] = []
        self.held = held
        try:
            task()
        finally:
            self.held = None
            for send in held:
                send()

    def socket(self, kind: int) -> "zmq.Socket[bytes]":
        socket = self.loop.context.socket(kind)
        socket.linger = 0
        for option, value in self.credentials.items():
            socket.set(option, value)
        return socket

    def stamp(self, request: bytes) -> bytes:
        with self._lock:
            self.clock += 1
            return request + encode(self.clock)

    def merge(self, clock: object) -> None:
        if isinstance(clock, int):
            with self._lock:
                self.clock = max(self.clock, clock)


def connect(socket: "zmq.Socket[bytes]", endpoint: str) -> None:
    # With this option, a host's name would lead to its IPv6 address, on which no cluster listens.
    socket.ipv6 = "[" in endpoint
    socket.connect(endpoint)
