"""What the tests share. test/e2e/clients/python-package.test.ts starts their cluster, and sets the variables."""

import importlib.util
import json
import logging
import os
import signal
import socket
import subprocess
import sys
import textwrap
import threading
import time
import unittest
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from compasso import CallError, Client, Data, Queue, Workflow

KEY = os.environ["KEY"]
BROKER: str = json.loads(Path(KEY).read_text())["broker"][0]
PROXY: str = json.loads(Path(KEY).read_text())["proxy"][0]
LIMIT_SECONDS = 60
LIMIT_MS = LIMIT_SECONDS * 1000
GEVENT = "from gevent import monkey; monkey.patch_all()"

PRELUDE = """
import os, signal, sys, threading, time
import compasso
NAME = os.environ["NAME"]
client = compasso.Client(key=os.environ["KEY"])
def serve(handler, **options):
    compasso.Client(key=os.environ["WORKER_KEY"]).serve("process", handler, **options).ready.wait()
def result(payload):
    return client.result(NAME, client.call("enqueue", {"channel": NAME, "payload": payload})["n"])
"""


def has(module: str) -> bool:
    """.ci/run installs these modules, and sets the variable."""
    return "COMPASSO_PYTHON" in os.environ or importlib.util.find_spec(module) is not None


def worker_key(name: str) -> str:
    """The files of tests run at the same time, so each has its own name to serve."""
    return str(Path(KEY).with_name(f"{name}.key"))


class Log(logging.Handler):
    def __init__(self) -> None:
        super().__init__()
        self.lines: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.lines.append(self.format(record))

    def count(self, text: str) -> int:
        return sum(text in line for line in self.lines)


class Relay:
    """A way to the broker or the proxy that can lose replies, and end its connections as their death does."""

    def __init__(self, target: str) -> None:
        self._port = int(target.rsplit(":", 1)[1])
        self.is_down = False
        self.is_deaf = False
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._sockets: list[socket.socket] = []
        self.url = f"tcp://127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                near = self._listener.accept()[0]
                if self.is_down:
                    near.close()
                    continue
                far = socket.create_connection(("127.0.0.1", self._port))
                self._sockets += [near, far]
                for ends in ((near, far, False), (far, near, True)):
                    threading.Thread(target=self._copy, args=ends, daemon=True).start()

    def _copy(self, source: socket.socket, target: socket.socket, is_reply: bool) -> None:
        with suppress(OSError):
            while data := source.recv(65536):
                if not (is_reply and self.is_deaf):
                    target.sendall(data)

    def end(self) -> None:
        self._sockets.append(self._listener)
        self.disconnect()

    def disconnect(self) -> None:
        for one in self._sockets[::-1]:
            with suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
            one.close()


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.log = Log()
        logging.getLogger("compasso").addHandler(self.log)
        self.addCleanup(logging.getLogger("compasso").removeHandler, self.log)
        self.addCleanup(lambda: self.assertFalse(self.log.count("does not expect"), self.log.lines))
        self.client = self.connect()
        self.name = f"q{uuid.uuid4().hex[:12]}"

    def connect(self, broker: str | None = None, key: str = KEY) -> Client:
        client = Client(broker, key=key)
        self.addCleanup(client.close, 0)
        return client

    def relay(self, target: str = BROKER) -> Relay:
        relay = Relay(target)
        self.addCleanup(relay.end)
        return relay

    def start(self, *words: str, files: tuple[int, ...] = ()) -> "subprocess.Popen[str]":
        """Starts Python. The end of the test kills it, with its children."""
        pipe = subprocess.PIPE
        env = {**os.environ, "NAME": self.name, "WORKER_KEY": worker_key("process")}
        child = subprocess.Popen(
            [sys.executable, *words],
            stdin=pipe,
            stdout=pipe,
            stderr=pipe,
            text=True,
            env=env,
            pass_fds=files,
            start_new_session=True,
        )

        def kill() -> None:
            with child, suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)

        self.addCleanup(kill)
        return child

    def program(self, source: str, first: str = "") -> "subprocess.Popen[str]":
        return self.start("-c", first + PRELUDE + textwrap.dedent(source))

    def line(self, child: "subprocess.Popen[str]") -> str:
        assert child.stdout is not None
        return str(child.stdout.readline()).strip()

    def output(self, child: "subprocess.Popen[str]", given: str = "") -> str:
        output, errors = child.communicate(given, LIMIT_SECONDS)
        self.assertEqual(child.returncode, 0, errors)
        self.assertNotIn("does not expect", errors)
        return output.strip()

    def workers(self, name: str) -> int:
        return sum(one["workers"] for one in self.client.call("services")["services"] if one["name"] == name)

    def queue(self, suffix: str = "", **settings: Any) -> Queue:
        queue = self.client.queue(self.name + suffix)
        queue.set(**settings)
        return queue

    def workflow(self, suffix: str = "", **settings: Any) -> Workflow:
        flows = self.client.workflow(self.name + suffix)
        flows.set(**settings)
        return flows

    def fill(self, *payloads: Any, **settings: Any) -> list[int]:
        self.client.call("queue.set", {"queue": self.name, **settings})
        return [self.client.call("enqueue", {"channel": self.name, "payload": one})["n"] for one in payloads]

    def job(self, n: int) -> Data:
        return self.client.call("queue.job", {"queue": self.name, "n": n})

    def result(self, n: int) -> Any:
        return self.client.result(self.name, n, deadline_ms=LIMIT_MS)

    def payloads(self, channel: str) -> list[Any]:
        return [item["payload"] for item in self.client.call("history", {"channel": channel})["items"]]

    def until(self, condition: Callable[[], object], pause: float = 0.02) -> None:
        limit = time.monotonic() + LIMIT_SECONDS
        while not condition():
            self.assertLess(time.monotonic(), limit)
            time.sleep(pause)

    @contextmanager
    def refused(self, code: str, text: str = "") -> Iterator[None]:
        with self.assertRaises(CallError) as caught:
            yield
        self.assertEqual(caught.exception.code, code, caught.exception)
        self.assertIn(text, caught.exception.description)
