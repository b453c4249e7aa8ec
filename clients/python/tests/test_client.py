"""Calls, subscriptions and both kinds of workers, against a real cluster."""

import json
import os
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from pathlib import Path
from typing import Any

from support import BROKER, KEY, LIMIT_SECONDS, PROXY, Case, worker_key

from compasso import CallError, Client, Data, Job, JobError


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
            self.client.call("publish", {"message": "x" * (1 << 20)})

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

    def test_a_dropped_client_closes_its_connection(self) -> None:
        source = """
            for _ in range(100):
                compasso.Client(key=os.environ["KEY"]).call("users")
        """
        self.output(self.program(source, "import resource; resource.setrlimit(resource.RLIMIT_NOFILE, (200, 200))"))

    def test_a_closed_client_starts_nothing(self) -> None:
        self.fill()
        self.client.close()
        with self.refused("closed"):
            self.client.subscribe(self.name)
        with self.refused("closed"):
            self.client.serve("halve", print).wait()
        with self.refused("closed"):
            self.client.work(self.name, print).wait()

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

    def test_an_address_with_a_login_is_refused_without_showing_the_password(self) -> None:
        for broker in ("tcp://app:hush@127.0.0.1:5555", "amqp://app:hush@mq:5672/", "tcp://app:hush,x@mq:1"):
            with self.assertRaisesRegex(ValueError, "user= and password=") as caught:
                Client(broker)
            self.assertNotIn("hush", str(caught.exception))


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
        with self.client.subscribe(self.name) as ordered, self.client.subscribe(self.name, live=True) as live:
            self.client.call("publish", {"channel": f"{self.name}x", "payload": "other"})
            self.fill("new")
            self.assertEqual([next(ordered)["payload"], next(live)["payload"]], ["new", "new"])
        with self.refused("unknown_channel"):
            self.client.subscribe("nowhere", from_=0)

    def test_a_subscription_skips_nothing_while_its_proxy_is_gone(self) -> None:
        self.fill("old")
        relay = self.relay(PROXY)
        with Client(key=KEY, proxy=relay.url) as client, client.subscribe(self.name) as messages:
            limit = threading.Timer(LIMIT_SECONDS, messages.close)
            limit.start()
            self.addCleanup(limit.cancel)
            relay.end()
            self.fill(*range(5))
            self.assertEqual([one["payload"] for one in islice(messages, 5)], list(range(5)))
        with self.refused("unknown_channel", "live=True"):
            self.client.subscribe("nowhere")
        with self.assertRaisesRegex(ValueError, "from_ or live"):
            self.client.subscribe(self.name, from_=0, live=True)

    def test_a_user_with_a_token_gets_the_texts_of_new_messages(self) -> None:
        token = self.client.call("login", {"user": self.name, "password": "a long password"})["token"]
        self.client.call("login", {"user": "eva"})
        with self.client.subscribe(user=self.name, token=token) as messages:
            self.client.call("message", {"src": "eva", "dst": self.name, "message": "secret"})
            self.assertEqual(next(messages)["message"], "secret")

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
                job.send("", 1)
            return {"large": "x" * (17 << 20), "set": {1}}.get(job.payload, "fine")

        self.client.work(self.name, handle, batch=10)
        self.assertEqual([self.result(numbers[0]), self.result(numbers[5]), len(leases)], ["fine", "fine", 1])
        for n, cause in zip(numbers[1:4], ("too_large", "cannot be encoded", "channel"), strict=True):
            with self.refused("job_dead", cause):
                self.result(n)
        with self.refused("job_dead", "never"):
            self.result(numbers[4])

    def test_the_wait_for_a_result_has_a_deadline(self) -> None:
        [n] = self.fill(1)
        with self.refused("timeout", "waiting"):
            self.client.result(self.name, n, deadline_ms=2000)

    def test_a_handler_may_close_its_client(self) -> None:
        [n] = self.fill(1)
        client = self.connect()
        client.work(self.name, lambda _: client.close(None)).wait()
        self.assertEqual(self.job(n)["state"], "done")

    def test_a_serial_queue_keeps_its_order_after_failures_and_refusals(self) -> None:
        numbers = self.fill(*range(6), serial=True, backoff_ms=0)
        self.client.call("channel", {"channel": f"{self.name}x"})

        def handle(job: Job) -> None:
            if (job.payload, job.attempt) == (1, 1):
                raise JobError("later", delay_ms=10)
            job.send("nowhere" if job.payload == 3 else f"{self.name}x", job.payload)

        self.client.work(self.name, handle, concurrency=2, batch=10)
        with self.refused("job_dead", "nowhere"):
            self.result(numbers[3])
        self.assertEqual(self.payloads(f"{self.name}x"), [0, 1, 2])
        self.client.call("queue.drop", {"queue": self.name, "jobs": [numbers.pop(3)]})
        self.result(numbers[-1])
        self.assertEqual(self.payloads(f"{self.name}x"), [0, 1, 2, 4, 5])
        self.assertEqual([self.job(n)["attempt"] for n in numbers], [1, 2, 1, 1, 1])

    def test_a_lost_lease_is_signalled_and_its_result_refused(self) -> None:
        [n] = self.fill(1, lease_ms=1000)
        errors: list[BaseException] = []
        self.client.work(self.name, lambda job: job.signal.wait(), on_error=lambda error, _: errors.append(error))
        self.until(lambda: self.job(n)["state"] == "leased")
        self.client.call("queue.drop", {"queue": self.name, "jobs": [n]})
        self.until(lambda: errors)
        self.assertRegex(str(errors[0]), "^lease_lost")
        self.until(lambda: self.log.count(f"has lost the lease of job {n}"))
        with self.refused("job_dropped"):
            self.result(n)

    def test_a_stop_does_not_give_back_a_running_job_that_has_died_with_its_lease(self) -> None:
        reports = self.client.queue(f"{self.name}-reports")
        reports.set()
        [n] = self.fill(1, attempts=1, lease_ms=1000, dead_to=reports.name)
        relay, begun, over = self.relay(), threading.Event(), threading.Event()
        self.addCleanup(over.set)

        def hang(_: Job) -> None:
            begun.set()
            over.wait()

        worker = self.connect(relay.url).work(self.name, hang)
        self.until(begun.is_set)
        relay.is_down = True
        relay.disconnect()
        self.until(lambda: self.payloads(reports.name))
        relay.is_down = False
        self.until(lambda: self.log.count(f"has lost the lease of job {n}"))
        worker.stop(0)
        self.assertEqual(self.job(n)["state"], "dead")

    def test_a_handler_whose_body_cannot_run_is_refused_and_costs_no_attempt(self) -> None:
        async def later(_: Job) -> None: ...

        def generate(_: Job) -> Any:
            yield

        [n] = self.fill(1)
        worker = self.client.work(self.name, lambda job: later(job))
        self.until(lambda: self.log.lines)
        self.assertEqual(self.log.count("cannot go on"), 1)
        self.assertRaisesRegex(TypeError, "asyncio.run", worker.wait)
        self.assertEqual([self.job(n)["state"], self.job(n)["attempt"]], ["waiting", 0])
        for handler in (later, generate):
            self.assertRaises(TypeError, self.client.work, self.name, handler)

    def test_a_worker_without_a_queue_ends_with_the_reason(self) -> None:
        with self.refused("not_found", self.name):
            self.client.work(self.name, print).wait()
        self.assertEqual(self.log.count("cannot go on"), 1)


class Serving(Case):
    def test_a_worker_by_name_answers_through_a_lost_broker_until_it_stops(self) -> None:
        def handle(request: Data) -> Any:
            if "a" not in request:
                raise CallError("bad_request", "a is missing")
            return {"set": {1}} if request["a"] == "set" else {"half": request["a"] / 2}

        relay = self.relay()
        worker = self.connect(f"{relay.url},{BROKER}", worker_key("halve"))
        serving = worker.serve("halve", handle, summary="Halves a number.", concurrency=2)
        self.assertTrue(serving.ready.wait(LIMIT_SECONDS))
        self.assertIn("Halves a number.", [one["summary"] for one in self.client.call("services")["services"]])
        relay.end()
        self.assertEqual(self.client.call("halve", {"a": 3})["half"], 1.5)
        with self.refused("bad_request", "a is missing"):
            self.client.call("halve")
        with self.refused("internal", "TypeError"):
            self.client.call("halve", {"a": None})
        with self.refused("internal", "the reply was not sent"):
            self.client.call("halve", {"a": "set"})
        serving.stop()
        self.until(lambda: self.workers("halve") == 0)

    def test_a_worker_that_is_not_allowed_ends_with_the_reason(self) -> None:
        with self.refused("unauthorised"):
            self.client.serve("halve", print, concurrency=2).wait()
        self.assertEqual(self.log.count("cannot go on"), 1)
