"""A finish takes the next jobs, or a take follows it. Their handlers run only when the finish is answered."""

import threading
import time
from typing import Any
from unittest.mock import patch

import zmq
from gate import Gate
from support import LIMIT_SECONDS, Case

from compasso import Client, Job, Worker
from compasso._connection import Connection


class Gated(Case):
    def setUp(self) -> None:
        super().setUp()
        self.gate = Gate()
        self.addCleanup(self.gate.end)
        self.begun: list[Any] = []
        self.may_end = threading.Event()

    def work(self, **options: Any) -> Worker:
        def handle(job: Job) -> None:
            self.begun.append(job.payload)
            if job.payload == "slow":
                self.may_end.wait()

        client = Client(self.gate.url)
        self.addCleanup(client.close, 0)
        self.addCleanup(self.gate.unanswered.clear)
        self.addCleanup(self.gate.held.clear)
        self.addCleanup(self.may_end.set)
        return client.work(self.name, handle, **options)

    def states(self, numbers: list[int]) -> list[str]:
        return [self.job(n)["state"] for n in numbers]

    def until_given_back(self, n: int) -> None:
        self.until(lambda: any(n in data.get("released", []) for data in self.gate.sent("queue.finish")))
        self.until(lambda: self.job(n)["state"] == "waiting")
        self.assertEqual(self.job(n)["attempt"], 0)


class TakingFinishes(Gated):
    def taken_by_finishes(self) -> list[int | None]:
        return [data.get("max") for data in self.gate.sent("queue.finish")]

    def test_a_backlog_needs_one_take(self) -> None:
        numbers = self.fill(1, b"two", 3, serial=True)
        self.work()
        self.result(numbers[2])
        self.assertEqual([self.begun, self.taken_by_finishes()], [[1, b"two", 3], [1, 1, None]])
        order = [one.service for one in self.gate.requests if one.service != "queue.extend"]
        self.assertEqual(order[:4], ["queue.take"] + 3 * ["queue.finish"])

    def test_a_finish_whose_reply_is_lost_gets_the_same_job_again(self) -> None:
        numbers = self.fill(1, 2)
        self.gate.lost.add("queue.finish")
        self.work()
        self.until(lambda: sum(one.service == "queue.finish" for one in self.gate.requests) > 1)
        self.assertEqual([self.begun, self.states(numbers)], [[1], ["done", "leased"]])
        self.gate.lost.clear()
        self.result(numbers[1])
        self.assertEqual([self.begun, self.job(numbers[1])["attempt"]], [[1, 2], 1])

    def test_a_stop_gives_the_job_back(self) -> None:
        numbers = self.fill(1, 2)
        self.gate.unanswered.add("queue.finish")
        worker = self.work()
        self.until(lambda: self.states(numbers) == ["done", "leased"])
        threading.Thread(target=worker.stop).start()
        self.until(worker._stopping.is_set)
        self.gate.unanswered.clear()
        worker.wait()
        self.until_given_back(numbers[1])
        self.assertEqual([self.begun, self.taken_by_finishes()], [[1], [1, None]])

    def test_a_take_follows_a_refused_finish(self) -> None:
        numbers = self.fill("slow", 2)
        self.work(on_error=lambda *_: None)
        self.until(lambda: self.begun)
        self.client.queue(self.name).drop(numbers[0])
        self.may_end.set()
        self.result(numbers[1])
        self.assertEqual(self.job(numbers[1])["attempt"], 1)


class EarlyTakes(Gated):
    def setUp(self) -> None:
        """No finish takes jobs, as with follow-ups or long results."""
        super().setUp()
        limit = patch("compasso._lease.outbox.MOST_BYTES_WITH_TAKE", 0)
        limit.start()
        self.addCleanup(limit.stop)

    def test_a_finish_leaves_only_when_its_take_is_made_so_that_they_can_share_a_commit(self) -> None:
        [n] = self.fill(1)
        steps: list[str] = []

        def noting(step: str, method: Any) -> Any:
            def call(owner: object, body: bytes, *rest: Any, **options: Any) -> Any:
                if threading.current_thread().name == "compasso-loop":
                    steps.extend(f"{step} {name}" for name in ("finish", "take") if f"queue.{name}".encode() in body)
                return method(owner, body, *rest, **options)

            return call

        with (
            patch.object(Connection, "ask", noting("make", Connection.ask)),
            patch.object(zmq.Socket, "send", noting("send", zmq.Socket.send)),
        ):
            self.work()
            self.result(n)
            self.until(lambda: "send take" in steps[steps.index("make finish") :])
        self.assertEqual(
            steps[steps.index("make finish") :][:4], ["make finish", "make take", "send finish", "send take"]
        )

    @patch("compasso._taker.SLOT_WAIT_SECONDS", 600)
    def test_the_next_job_is_taken_and_extended_but_waits_for_the_answer_to_the_finish(self) -> None:
        numbers = self.fill(1, 2, 3, lease_ms=2000)
        self.gate.unanswered.add("queue.finish")
        self.work()
        self.until(lambda: self.states(numbers) == ["done", "leased", "waiting"])
        order = [one.service for one in self.gate.requests if one.service != "queue.extend"]
        self.assertEqual(order[:3], ["queue.take", "queue.finish", "queue.take"])
        first = self.gate.sent("queue.finish")[0]["lease"]
        self.until(lambda: sum(data["lease"] != first for data in self.gate.sent("queue.extend")) > 3)
        self.assertEqual([self.begun, len(self.gate.sent("queue.take"))], [[1], 2])
        self.gate.unanswered.clear()
        self.result(numbers[2])
        self.assertEqual([self.begun, self.job(numbers[1])["attempt"]], [[1, 2, 3], 1])

    @patch("compasso._taker.SLOT_WAIT_SECONDS", 600)
    def test_a_stop_gives_a_waiting_job_back(self) -> None:
        numbers = self.fill(1, 2, lease_ms=2000)
        self.gate.unanswered.add("queue.finish")
        worker = self.work()
        self.until(lambda: len({data["lease"] for data in self.gate.sent("queue.extend")}) == 2)
        threading.Thread(target=worker.stop).start()
        self.until_given_back(numbers[1])
        self.gate.unanswered.clear()
        worker.wait()
        self.assertEqual(self.begun, [1])

    @patch("compasso._taker.SLOT_WAIT_SECONDS", 600)
    def test_a_waiting_job_does_not_use_up_its_time_limit(self) -> None:
        numbers = self.fill(1, 2, timeout_ms=10_000)
        self.gate.unanswered.add("queue.finish")
        self.work()
        self.until_given_back(numbers[1])
        self.gate.unanswered.clear()
        self.result(numbers[1])
        self.assertEqual([self.begun, self.job(numbers[1])["attempt"]], [[1, 2], 1])

    def test_a_job_is_given_back_if_the_answer_to_the_finish_is_late(self) -> None:
        numbers = self.fill(1, 2)
        self.gate.unanswered.add("queue.finish")
        self.work()
        self.until_given_back(numbers[1])
        self.assertEqual([self.begun, len(self.gate.sent("queue.take"))], [[1], 2])

    def test_no_job_keeps_waiting_beside_a_running_handler(self) -> None:
        numbers = self.fill("slow", 2, 3)
        self.gate.held.add("queue.finish")
        self.work(concurrency=2)
        self.until(lambda: any("released" in data for data in self.gate.sent("queue.finish")))
        time.sleep(0.3)
        self.assertEqual([self.gate.sent("queue.finish")[1]["released"], len(self.begun)], [numbers[2:], 2])
        self.assertEqual(len(self.gate.sent("queue.take")), 3)
        self.gate.held.clear()
        self.result(numbers[2])

    def test_no_job_waits_for_the_report_of_a_refused_finish(self) -> None:
        numbers = self.fill(1, 2)
        self.gate.held.add("queue.finish")
        self.work(on_error=lambda *_: self.may_end.wait(LIMIT_SECONDS))
        self.until(lambda: self.states(numbers) == ["leased", "leased"])
        self.client.call("queue.drop", {"queue": self.name, "jobs": numbers[:1]})
        self.gate.held.clear()
        self.until_given_back(numbers[1])
        self.may_end.set()
        self.result(numbers[1])

    def test_the_worker_of_a_serial_queue_takes_after_the_answer(self) -> None:
        numbers = self.fill(1, 2, serial=True)
        self.gate.unanswered.add("queue.finish")
        self.work()
        self.result(numbers[0])
        time.sleep(0.3)
        self.assertEqual(len(self.gate.sent("queue.take")), 1)

    def test_an_early_take_leaves_a_suspect_until_the_worker_is_idle(self) -> None:
        [suspect] = self.fill("suspect", lease_ms=1000, attempts=2, backoff_ms=0)
        self.client.call("queue.take", {"queue": self.name})
        self.client.queue(self.name).add("slow", priority=1)
        self.fill(lease_ms=30_000)
        self.gate.unanswered.add("queue.finish")
        self.work()
        self.until(lambda: self.begun and self.job(suspect)["state"] == "waiting")
        self.may_end.set()
        self.until(lambda: len(self.gate.sent("queue.take")) > 1)
        self.assertIs(self.gate.sent("queue.take")[1].get("busy"), True)
        self.assertEqual(self.job(suspect)["state"], "waiting")
        self.gate.unanswered.clear()
        self.result(suspect)
        self.assertEqual(self.begun, ["slow", "suspect"])
