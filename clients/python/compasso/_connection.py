"""One connection to a broker, for any number of requests at once. Only the loop uses it."""

import math
import os
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial

import zmq
from zmq.utils.monitor import recv_monitor_message

from ._codec import Data, decode
from ._errors import CallError, text_of
from ._lines import expand_lines
from ._wire import Wire, connect, has_message, no_socket

# It gets the reply's data, or the reason why the connection has ended.
OnReply = Callable[[Data | CallError], None]

CONNECT_SECONDS = 3
# After so many replies, the loop's timers get their turn.
REPLIES_AT_ONCE = 200
# `send_multipart` combines these enums for each frame, which takes longer than sending it.
MORE_FRAMES, LAST_FRAME = int(zmq.NOBLOCK | zmq.SNDMORE), int(zmq.NOBLOCK)
EVENTS = (
    zmq.EVENT_CONNECTED
    | zmq.EVENT_HANDSHAKE_SUCCEEDED
    | zmq.EVENT_HANDSHAKE_FAILED_AUTH
    | zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL
    | zmq.EVENT_DISCONNECTED
    | zmq.EVENT_CLOSED
)


class Connection:
    """It never reconnects: what a broker knows of a request ends with the connection, so the caller must learn that."""

    def __init__(self, wire: Wire, broker: str) -> None:
        self.made_at = time.monotonic()
        self.has_opened = False
        self.ended_by: CallError | None = None
        self.waiting: dict[bytes, OnReply] = {}
        """By the frame that a request and its reply begin with."""
        self.broker = broker
        self._wire = wire
        self._loop = wire.loop
        self._number = 0
        self._last_reply = (b"", -math.inf)
        self._sockets: dict[int, zmq.Socket[bytes]] = {}
        self._timer = self._loop.after(CONNECT_SECONDS, partial(self._lose, f"{broker} is silent"))
        try:
            self._socket = wire.socket(zmq.DEALER)
            self._file = self._watch(self._socket, self._read_replies)
            self._socket.reconnect_ivl = -1
            # Heartbeats are safe only without a limit: libzmq aborts if it loses a connection whose queue is full.
            self._socket.rcvhwm = self._socket.sndhwm = 0
            self._socket.heartbeat_ivl = 1000
            self._socket.heartbeat_timeout = 5000
            self._events = self._socket.get_monitor_socket(EVENTS, f"inproc://{os.urandom(16).hex()}")
            self._watch(self._events, self._read_events)
            connect(self._socket, broker)
        except zmq.ZMQError as error:
            self._end(no_socket(error))

    def ask(self, request: bytes, on_reply: OnReply) -> bytes:
        """Sends a request once, and returns its frame. `on_reply` is called once, and never at once."""
        self._number += 1
        frame = self._number.to_bytes(8, "big")
        self.waiting[frame] = on_reply
        if self.ended_by is None:
            self.send(frame, self._wire.stamp(request))
        else:
            self._loop.soon(partial(self._answer, frame, self.ended_by))
        return frame

    def send(self, frame: bytes, body: bytes) -> None:
        if self._wire.held is not None:
            self._wire.held.append(partial(self.send, frame, body))
        elif self.ended_by is None:
            self._loop.touched.add(self._file)
            # ZeroMQ refuses only if the connection has ended, and an event will say why.
            with suppress(zmq.Again):
                self._socket.send(frame, MORE_FRAMES)
                self._socket.send(b"", MORE_FRAMES)
                self._socket.send(body, LAST_FRAME)

    def is_behind_others(self, frame: bytes, seconds: float) -> bool:
        """Whether the last reply has come within so many seconds, and was to a request before this one."""
        answered, at = self._last_reply
        return answered < frame and time.monotonic() < at + seconds

    def close(self) -> None:
        self._end(CallError("closed", "the client is closed"))

    def _watch(self, socket: "zmq.Socket[bytes]", read: Callable[[], None]) -> int:
        file = socket.fileno()
        self._sockets[file] = socket
        self._loop.readers[file] = read
        self._loop.touched.add(file)
        return file

    def _read_replies(self) -> None:
        self._loop.touched.add(self._file)
        for _ in range(REPLIES_AT_ONCE):
            if self.ended_by is not None or not has_message(self._socket):
                self._loop.touched.discard(self._file)
                return
            frames = self._socket.recv_multipart()
            try:
                reply = decode(frames[-1])
                data = reply["data"]
                if "lines" in data and reply.get("service") in ("queue.take", "queue.finish"):
                    expand_lines(data)
                self._wire.merge(data.get("clock"))
            except Exception as error:
                data = {"status": "erro", "description": f"the reply cannot be read: {text_of(error)}"}
            self._last_reply = (frames[0], time.monotonic())
            self._answer(frames[0], data)

    def _answer(self, frame: bytes, reply: Data | CallError) -> None:
        if (on_reply := self.waiting.pop(frame, None)) is not None:
            on_reply(reply)

    def _read_events(self) -> None:
        while self.ended_by is None and has_message(self._events):
            message = recv_monitor_message(self._events)
            event = message["event"]
            if event == zmq.EVENT_CONNECTED:
                with suppress(OSError):
                    _streams[self] = (int(message["value"]), os.fstat(message["value"]))
            elif event == zmq.EVENT_HANDSHAKE_SUCCEEDED:
                self.has_opened = True
                self._timer.cancel()
            elif event == zmq.EVENT_HANDSHAKE_FAILED_AUTH:
                self._refuse()
            elif event == zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL:
                # libzmq cannot read the refusal of a login.
                if self._wire.has_login:
                    self._refuse()
            elif event == zmq.EVENT_CLOSED:
                self._lose(f"nothing listens at {self.broker}")
            else:
                self._read_replies()
                hint = "" if self.has_opened else "; does it need a key?"
                self._lose(f"{self.broker} has closed the connection{hint}")

    def _refuse(self) -> None:
        what = "name and password" if self._wire.has_login else "key"
        self._end(CallError("key_refused", f"{self.broker} has refused the {what}; the cluster's log says why"))

    def _lose(self, why: str) -> None:
        self._end(CallError("timeout", why, True))

    def _end(self, reason: CallError) -> None:
        if self.ended_by is not None:
            return
        self.ended_by = reason
        self._timer.cancel()
        _streams.pop(self, None)
        for file, socket in self._sockets.items():
            del self._loop.readers[file]
            # An event for a closed monitor would block ZeroMQ's thread.
            socket.monitor(None, 0)
            socket.close(0)
        for frame in self.waiting:
            self._loop.soon(partial(self._answer, frame, reason))


# The file descriptor of each connection, and its identity, because ZeroMQ may close it at any time.
_streams: dict[Connection, tuple[int, os.stat_result]] = {}


def _leave_streams() -> None:
    """If a child kept its parent's connections open, the broker would give jobs and calls to a parent that is dead."""
    for connection, (file, identity) in _streams.items():
        with suppress(OSError):
            if connection.has_opened and os.path.samestat(os.fstat(file), identity):
                os.close(file)
    _streams.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_leave_streams)
