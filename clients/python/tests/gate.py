"""A way to the real broker that shows a client's requests, and can hold them or their replies back."""

import json
import threading
from pathlib import Path
from typing import NamedTuple

import zmq
from support import BROKER, KEY

from compasso import Data
from compasso._codec import decode


class Request(NamedTuple):
    service: str
    id: str
    data: Data
    builtin: bool = False


class Gate:
    """For one client without a key. The gate has the key."""

    def __init__(self) -> None:
        self.held: set[str] = set()
        """The requests for these services wait here."""
        self.unanswered: set[str] = set()
        """The replies of these services wait here."""
        self.lost: set[str] = set()
        """The replies of these services are thrown away."""
        self.requests: list[Request] = []
        self._near: zmq.Socket[bytes] = zmq.Context.instance().socket(zmq.ROUTER)
        self._far: zmq.Socket[bytes] = zmq.Context.instance().socket(zmq.DEALER)
        key = json.loads(Path(KEY).read_text())
        for name in ("serverkey", "publickey", "secretkey"):
            setattr(self._far, f"curve_{name}", bytes.fromhex(key[name]))
        self._far.connect(BROKER)
        self.url = f"tcp://127.0.0.1:{self._near.bind_to_random_port('tcp://127.0.0.1')}"
        self._is_open = True
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def sent(self, service: str) -> list[Data]:
        """The data of each request without its clock. A repeated request counts once."""
        by_id = {one.id: one.data for one in self.requests[:] if one.service == service}
        return [{name: value for name, value in data.items() if name != "clock"} for data in by_id.values()]

    def end(self) -> None:
        self._is_open = False
        self._thread.join()

    def _run(self) -> None:
        poller = zmq.Poller()
        for socket in (self._near, self._far):
            poller.register(socket, zmq.POLLIN)
        client = b""
        requests: list[tuple[str, list[bytes]]] = []
        replies: list[tuple[str, list[bytes]]] = []
        while self._is_open:
            ready = dict(poller.poll(10))
            if self._near in ready:
                client, *frames = self._near.recv_multipart()
                if frames[-1] == b"withdraw":
                    requests.append(("", frames))
                else:
                    self.requests.append(Request(**decode(frames[-1])))
                    requests.append((self.requests[-1].service, frames))
            if self._far in ready:
                frames = self._far.recv_multipart()
                replies.append((decode(frames[-1])["service"], [client, *frames]))
            requests = _pass_on(requests, self.held.copy(), self._far)
            replies = [reply for reply in replies if reply[0] not in self.lost]
            replies = _pass_on(replies, self.unanswered.copy(), self._near)
        self._near.close(0)
        self._far.close(0)


def _pass_on(
    messages: list[tuple[str, list[bytes]]], held: set[str], socket: "zmq.Socket[bytes]"
) -> list[tuple[str, list[bytes]]]:
    """Returns the messages that stay."""
    for service, frames in messages:
        if service not in held:
            socket.send_multipart(frames)
    return [message for message in messages if message[0] in held]
