"""The cases of clients/cases.json. test/e2e/clients/cases.test.ts runs them with the library for TypeScript."""

import json
import pickle
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import reduce
from pathlib import Path
from typing import Any

from msgpack import Timestamp
from support import BROKER, LIMIT_SECONDS, Case, worker_key

from compasso import Data, Job, JobError, NewJob

HOUR_MS = 3_600_000
MAKERS: dict[str, Callable[[Any], Any]] = {
    "$float": float,
    "$integer": int,
    "$bytes": bytes.fromhex,
    "$time": lambda ms: datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=ms),
    "$fromNow": lambda ms: datetime.now(UTC) + timedelta(milliseconds=ms),
    "$map": dict,
    "$set": set,
    "$text": lambda length: "x" * length,
    "$character": chr,
    "$nested": lambda depth: reduce(lambda inner, _: [inner], range(depth), depth),
    "$foreign": Decimal,
}


def revive(fields: Data) -> Any:
    name = next(iter(fields), "")
    return MAKERS[name](fields[name]) if name in MAKERS else fields


CASES = json.loads((Path(__file__).parents[2] / "cases.json").read_bytes(), object_hook=revive)


class Cases(Case):
    def run_once(self, handler: Callable[[Job], Any], payload: Any = 0) -> Data:
        """Makes one attempt at a job of a new queue. Follow-ups may go to `self.following`."""
        self.name += "x"
        self.following = f"{self.name}-next"
        self.client.call("queue.set", {"queue": self.following})
        [n] = self.fill(payload, paused=True, backoff_ms=HOUR_MS)

        def handle(job: Job) -> Any:
            worker.stop()
            return handler(job)

        worker = self.client.work(self.name, handle)
        self.fill(paused=False)
        worker.wait()
        return self.job(n)

    def assert_unstorable(self, job: Data) -> None:
        self.assertEqual([job["state"], job["attempt"], self.payloads(self.following)], ["dead", 1, []])
        self.assertIn("has run", job["error"])

    def test_values_arrive_on_every_way(self) -> None:
        def handle(job: Job) -> Any:
            job.send(self.following, job.payload)
            return job.payload

        serving = self.connect(key=worker_key("mirror")).serve("mirror", lambda request: {"value": request["value"]})
        self.assertTrue(serving.ready.wait(LIMIT_SECONDS))
        for index, value in enumerate(CASES["values"] + CASES["payloadValues"]):
            with self.subTest(index):
                result = self.run_once(handle, value).get("result")
                reply = self.client.call("mirror", {"value": value})["value"]
                self.assertEqual(repr([result, *self.payloads(self.following), reply]), repr([value] * 3))

    def test_a_refused_value_makes_its_job_dead_after_one_run(self) -> None:
        def check(value: Any, code: str) -> None:
            with self.refused(code):
                self.fill(value)
            self.assert_unstorable(self.run_once(lambda _: value))
            self.assert_unstorable(self.run_once(lambda job: job.send(self.following, value)))

        self.each("refusedValues", check)

    def test_options_of_follow_ups(self) -> None:
        def check(options: Data, state: str | None) -> None:
            job = self.run_once(lambda job: job.send(self.following, 1, **options))
            if state is None:
                self.assert_unstorable(job)
            else:
                jobs = self.client.call("queue.jobs", {"queue": self.following})["jobs"]
                self.assertEqual([one["state"] for one in jobs], [state], job)

        self.each("followUps", check)

    def test_a_job_whose_follow_up_has_no_channel_yet_is_tried_again(self) -> None:
        job = self.run_once(lambda job: job.send("made later", 1))
        self.assertEqual(job["state"], "delayed")
        self.assertIn('no channel "made later"', job["error"])

    def test_a_refused_list_names_the_job(self) -> None:
        def check(options: Data, index: int, text: str) -> None:
            with self.refused("bad_request", text):
                self.queue().add_many([NewJob(0)] * index + [NewJob(0, **options)])

        self.each("refusedOptions", check)

    def test_progress_that_is_not_finite_is_shown_as_null(self) -> None:
        def check(value: Any, shown: Any) -> None:
            def handle(job: Job) -> Any:
                job.progress(value)
                job.progress([value])
                self.until(lambda: isinstance(self.job(job.n).get("progress"), list))
                return self.job(job.n)["progress"]

            self.assertEqual(self.run_once(handle).get("result"), [shown])

        self.each("progress", check)

    def test_a_failure_keeps_its_error_with_any_delay(self) -> None:
        def check(delay_ms: Any, hours: int) -> None:
            def handle(_: Job) -> None:
                raise JobError("rate limited", delay_ms=delay_ms)

            job = self.run_once(handle)
            left = max(0, job.get("due", 0) - time.time() * 1000)
            self.assertEqual([job["error"], round(left / HOUR_MS)], ["rate limited", hours])

        self.each("failures", check)

    def test_a_subscription_takes_other_spellings(self) -> None:
        def check(stored: str, given: str) -> None:
            self.client.call("channel", {"channel": self.name + stored})
            with self.client.subscribe(self.name + given, live=True) as messages:
                limit = threading.Timer(LIMIT_SECONDS, messages.close)
                limit.start()
                self.addCleanup(limit.cancel)
                self.client.call("publish", {"channel": self.name + given, "payload": 1})
                self.assertEqual(next(messages)["channel"], self.name + stored)

        self.each("spellings", check)

    def test_a_time_is_both_a_datetime_and_a_timestamp(self) -> None:
        self.fill(Timestamp(5, 7), Timestamp(5, 7))
        first, second = self.payloads(self.name)
        self.assertEqual([isinstance(first, kind) for kind in (datetime, Timestamp)], [True, True])
        self.assertEqual([first] * 3, [second, Timestamp(5, 7), pickle.loads(pickle.dumps(first))])

    def test_a_subscriber_hears_the_same_id_from_two_keys(self) -> None:
        self.fill()
        other = self.connect(key=worker_key("mirror"))
        with self.client.subscribe(self.name, live=True) as messages:
            for payload, (client, id) in enumerate([(self.client, self.name), (other, self.name), (other, None)]):
                client.call("publish", {"channel": self.name, "payload": payload}, id=id)
            self.assertEqual([next(messages)["payload"] for _ in range(2)], [0, 1])

    def test_concurrencies(self) -> None:
        for concurrency in CASES["concurrencies"]:
            [n] = self.fill(concurrency)
            worker = self.client.work(self.name, lambda job: job.payload, concurrency=concurrency)
            self.assertEqual(self.result(n), concurrency)
            worker.stop()
            worker.wait()

    def test_endpoints(self) -> None:
        for endpoint in CASES["endpoints"]:
            with self.subTest(endpoint):
                self.assertIn("users", self.connect(endpoint.replace("PORT", BROKER.split(":")[-1])).call("users"))

    def each(self, kind: str, check: Callable[..., None]) -> None:
        for index, case in enumerate(CASES[kind]):
            with self.subTest(index):
                check(**case)
