"""Tests against a real cluster. test/e2e/clients/python-package.test.ts starts one, and sets the variables."""

import json
import logging
import os
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import islice
from pathlib import Path
from typing import Any

from compasso import CallError, Client, Data, Job, JobError

KEY = os.environ["KEY"]
WORKER_KEY = os.environ["WORKER_KEY"]
BROKER: str = json.loads(Path(KEY).read_text())["broker"][0]
LIMIT_SECONDS = 60

logging.getLogger("compasso").setLevel(logging.ERROR)


class Relay:
    """A way to the broker that can lose replies, and end its connections as a broker's death does."""

    def __init__(self) -> None:
        self.is_deaf = False
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._sockets: list[socket.socket] = [self._listener]
        self.url = f"tcp://127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                near = self._listener.accept()[0]
                far = socket.create_connection(("127.0.0.1", int(BROKER.rsplit(":", 1)[1])))
                self._sockets += [near, far]
                for ends in ((near, far, False), (far, near, True)):
                    threading.Thread(target=self._copy, args=ends, daemon=True).start()

    def _copy(self, source: socket.socket, target: socket.socket, is_reply: bool) -> None:
        with suppress(OSError):
            while data := source.recv(65536):
                if not (is_reply and self.is_deaf):
                    target.sendall(data)

    def end(self) -> None:
        for one in self._sockets:
            with suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
            one.close()


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.client = self.connect()
        self.name = f"q{uuid.uuid4().hex[:12]}"

    def connect(self, broker: str | None = None, key: str = KEY) -> Client:
        client = Client(broker, key=key)
        self.addCleanup(client.close, 0)
        return client

    def relay(self) -> Relay:
        relay = Relay()
        self.addCleanup(relay.end)
        return relay

    def fill(self, *payloads: Any, **settings: Any) -> list[int]:
        self.client.call("queue.set", {"queue": self.name, **settings})
        return [self.client.call("enqueue", {"channel": self.name, "payload": one})["n"] for one in payloads]

    def job(self, n: int) -> Data:
        return self.client.call("queue.job", {"queue": self.name, "n": n})

    def result(self, n: int) -> Any:
        return self.client.result(self.name, n, deadline_ms=LIMIT_SECONDS * 1000)

    def payloads(self, channel: str) -> list[Any]:
        return [item["payload"] for item in self.client.call("history", {"channel": channel})["items"]]

    def until(self, condition: Callable[[], object]) -> None:
        limit = time.monotonic() + LIMIT_SECONDS
        while not condition():
            self.assertLess(time.monotonic(), limit)
            time.sleep(0.02)

    @contextmanager
    def refused(self, code: str, text: str = "") -> Iterator[None]:
        with self.assertRaises(CallError) as caught:
            yield
        self.assertEqual(caught.exception.code, code, caught.exception)
        self.assertIn(text, caught.exception.description)


class Calls(Case):
    def test_payloads_come_back_exactly_and_the_clock_follows(self) -> None:
        payloads = [None, 21.0, 2**64 - 1, b"\xff", {1: "olá", (2, 3): []}]
        self.fill(*payloads)
        self.assertEqual(repr(self.payloads(self.name)), repr(payloads))
        clock = self.client.call("users")["clock"]
        self.assertGreaterEqual(self.client.clock, clock)

    def test_refusals_have_a_code(self) -> None:
        with self.refused("unknown_channel", "nowhere"):
            self.client.call("publish", {"channel": "nowhere", "payload": 1})
        with self.refused("bad_request", "cannot be encoded"):
            self.client.call("publish", {"payload": {1, 2}})
        with self.refused("too_large"):
            self.client.call("publish", {"payload": bytes(1 << 20)})

    def test_a_write_whose_reply_is_lost_takes_effect_once_through_the_next_broker(self) -> None:
        self.fill()
        relay = self.relay()
        client = self.connect(f"{relay.url},{BROKER}")
        client.call("users")
        relay.is_deaf = True
        with ThreadPoolExecutor() as pool:
            reply = pool.submit(client.call, "enqueue", {"channel": self.name, "payload": 1}, deadline_ms=60_000)
            self.until(lambda: self.payloads(self.name))
            relay.end()
            self.assertEqual(self.job(reply.result()["n"])["state"], "waiting")
        self.assertEqual(self.payloads(self.name), [1])

    def test_silence_is_a_timeout(self) -> None:
        relay = self.relay()
        relay.is_deaf = True
        with self.refused("timeout", relay.url):
            self.connect(relay.url).call("users", deadline_ms=200)

    def test_wrong_keys_are_explained(self) -> None:
        key = json.loads(Path(KEY).read_text())
        with tempfile.TemporaryDirectory() as folder:
            path = Path(folder, "wrong.key")
            for text in ("", "[]", "{}", json.dumps({**key, "secretkey": "00"})):
                path.write_text(text)
                self.assertRaisesRegex(ValueError, "wrong.key is not a key file", Client, key=path)
            for encoding in ("utf-8-sig", "utf-16"):
                path.write_text(json.dumps(key, indent=1), encoding, newline="\r\n")
                self.assertIn("users", self.connect(key=str(path)).call("users"))
        with self.refused("key_refused"):
            self.connect(key=os.environ["REMOVED_KEY"]).call("users")


class Subscriptions(Case):
    def test_from_a_position_gives_old_and_new_messages_once_through_a_lost_broker(self) -> None:
        first, *_ = self.fill(*range(5))
        relay = self.relay()
        with self.connect(f"{relay.url},{BROKER}").subscribe(self.name, from_=first) as messages:
            relay.end()
            with ThreadPoolExecutor() as pool:
                pool.submit(self.fill, *range(5, 30))
                self.assertEqual([one["payload"] for one in islice(messages, 29)], list(range(1, 30)))
        self.assertEqual(list(messages), [])

    def test_last_and_live_give_only_new_messages_of_exactly_their_channel(self) -> None:
        self.fill("old")
        self.client.call("channel", {"channel": f"{self.name}x"})
        with self.client.subscribe(self.name, from_="last") as ordered, self.client.subscribe(self.name) as live:
            self.client.call("publish", {"channel": f"{self.name}x", "payload": "other"})
            self.fill("new")
            self.assertEqual([next(ordered)["payload"], next(live)["payload"]], ["new", "new"])
        with self.refused("unknown_channel"):
            self.client.subscribe("nowhere", from_=0)

    def test_a_user_gets_only_received_messages(self) -> None:
        for user in (self.name, "rui"):
            self.client.call("login", {"user": user})
        self.client.call("message", {"src": self.name, "dst": "rui", "message": "sent"})
        self.client.call("message", {"src": "rui", "dst": self.name, "message": "received"})
        with self.client.subscribe(user=self.name, from_=0) as messages:
            self.assertEqual(next(messages)["message"], "received")


class Workers(Case):
    def test_jobs_run_at_the_same_time(self) -> None:
        numbers = self.fill(1, 2, 3)
        together = threading.Barrier(3, timeout=LIMIT_SECONDS)
        self.client.work(self.name, lambda _: together.wait(), concurrency=3)
        self.assertEqual(sorted(map(self.result, numbers)), [0, 1, 2])

    def test_a_lease_is_extended(self) -> None:
        [n] = self.fill(1, lease_ms=1000)

        def handle(job: Job) -> None:
            first = self.job(job.n)["until"]
            self.until(lambda: self.job(job.n)["until"] > first + 1000)

        self.client.work(self.name, handle)
        self.assertIsNone(self.result(n))
        self.assertEqual(self.job(n)["attempt"], 1)

    def test_only_the_attempt_that_counts_sends_its_follow_ups(self) -> None:
        [n] = self.fill(1, backoff_ms=0)
        self.client.call("channel", {"channel": f"{self.name}x"})

        def handle(job: Job) -> float:
            job.send(f"{self.name}x", job.attempt)
            return 1 / (job.attempt - 1)

        self.client.work(self.name, handle)
        self.assertEqual(self.result(n), 1.0)
        self.assertEqual(self.job(n)["history"][0]["error"], "ZeroDivisionError: division by zero")
        self.assertEqual(self.payloads(f"{self.name}x"), [2])

    def test_a_bad_outcome_fails_only_its_job_of_a_batch(self) -> None:
        numbers = self.fill("good", "large", "set", "channel", "final", "good", backoff_ms=3_600_000)
        leases = set()

        def handle(job: Job) -> Any:
            leases.add(job.lease)
            if job.payload == "final":
                raise JobError("never \ud800", final=True)
            if job.payload == "channel":
                job.send("nowhere", 1)
            return {"large": "x" * 300_000, "set": {1}}.get(job.payload, "fine")

        self.client.work(self.name, handle, batch=10)
        self.assertEqual([self.result(numbers[0]), self.result(numbers[5]), len(leases)], ["fine", "fine", 1])
        for n, cause in zip(numbers[1:4], ("too_large", "cannot be encoded", "unknown_channel"), strict=True):
            self.assertIn(cause, self.job(n)["error"])
        with self.refused("job_dead", "never"):
            self.result(numbers[4])
        with self.refused("timeout", "delayed"):
            self.client.result(self.name, numbers[1], deadline_ms=2000)

    def test_a_serial_queue_keeps_its_order_after_failures_and_refusals(self) -> None:
        numbers = self.fill(*range(6), serial=True, backoff_ms=0)
        self.client.call("channel", {"channel": f"{self.name}x"})

        def handle(job: Job) -> None:
            if (job.payload, job.attempt) == (1, 1):
                raise JobError("later", delay_ms=10)
            job.send("nowhere" if (job.payload, job.attempt) == (3, 1) else f"{self.name}x", job.payload)

        self.client.work(self.name, handle, concurrency=2, batch=10)
        self.result(numbers[-1])
        self.assertEqual(self.payloads(f"{self.name}x"), list(range(6)))
        self.assertEqual([self.job(n)["attempt"] for n in numbers], [1, 2, 1, 2, 1, 1])

    def test_a_lost_lease_is_signalled_and_its_result_refused(self) -> None:
        [n] = self.fill(1, lease_ms=1000)
        errors: list[BaseException] = []
        self.client.work(self.name, lambda job: job.signal.wait(), on_error=lambda error, _: errors.append(error))
        self.until(lambda: self.job(n)["state"] == "leased")
        self.client.call("queue.drop", {"queue": self.name, "jobs": [n]})
        self.until(lambda: errors)
        self.assertRegex(str(errors[0]), "^lease_lost")
        with self.refused("job_dropped"):
            self.result(n)

    def test_a_worker_without_a_queue_ends_with_the_reason(self) -> None:
        with self.refused("not_found", self.name):
            self.client.work(self.name, print).wait()

    def start_program(self) -> "subprocess.Popen[str]":
        """Its handler says that it has begun, and returns a line of the standard input."""
        program = (
            "import compasso, os, sys, threading, signal, time\n"
            "def handle(job):\n"
            "    while signal.getsignal(signal.SIGTERM) == signal.SIG_DFL: time.sleep(0.01)\n"
            "    print('begun', flush=True)\n"
            "    worker._stopping.wait()\n"
            "    print('stopping', flush=True)\n"
            "    return os.read(0, 100).decode()\n"
            "worker = compasso.Client(key=sys.argv[1]).work(sys.argv[2], handle, batch=10)\n"
            "worker.wait()\n"
        )
        pipe = subprocess.PIPE
        child = subprocess.Popen([sys.executable, "-c", program, KEY, self.name], stdin=pipe, stdout=pipe, text=True)
        self.addCleanup(child.__exit__, None, None, None)
        self.addCleanup(child.kill)
        assert child.stdout is not None
        self.assertEqual(child.stdout.readline(), "begun\n")
        child.send_signal(signal.SIGTERM)
        self.assertEqual(child.stdout.readline(), "stopping\n")
        return child

    def test_a_signal_lets_the_running_job_end_and_releases_the_others(self) -> None:
        first, second = self.fill(1, 2)
        child = self.start_program()
        child.communicate("ended", LIMIT_SECONDS)
        self.assertEqual([child.returncode, self.result(first)], [0, "ended"])
        self.assertEqual([self.job(second)[field] for field in ("state", "attempt")], ["waiting", 0])

    def test_a_second_signal_releases_the_running_job(self) -> None:
        [n] = self.fill(1)
        child = self.start_program()
        child.send_signal(signal.SIGINT)
        self.assertEqual(child.wait(LIMIT_SECONDS), 0)
        self.assertEqual([self.job(n)[field] for field in ("state", "attempt")], ["waiting", 0])


class Serving(Case):
    def test_a_worker_by_name_answers_through_a_lost_broker_until_it_stops(self) -> None:
        def handle(request: Data) -> Any:
            if "a" not in request:
                raise CallError("bad_request", "a is missing")
            return {"set": {1}} if request["a"] == "set" else {"half": request["a"] / 2}

        relay = self.relay()
        worker = self.connect(f"{relay.url},{BROKER}", WORKER_KEY)
        serving = worker.serve("halve", handle, summary="Halves a number.", concurrency=2)
        self.assertTrue(serving.ready.wait(LIMIT_SECONDS))
        self.assertEqual(self.client.call("services")["services"][0]["summary"], "Halves a number.")
        relay.end()
        self.assertEqual(self.client.call("halve", {"a": 3})["half"], 1.5)
        with self.refused("bad_request", "a is missing"):
            self.client.call("halve")
        with self.refused("internal", "TypeError"):
            self.client.call("halve", {"a": None})
        with self.refused("internal", "the reply was not sent"):
            self.client.call("halve", {"a": "set"})
        serving.stop()
        self.until(lambda: self.client.call("services")["services"][0]["workers"] == 0)

    def test_a_worker_that_is_not_allowed_ends_with_the_reason(self) -> None:
        with self.refused("unauthorised"):
            self.client.serve("halve", print, concurrency=2).wait()
