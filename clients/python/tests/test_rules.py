"""What a worker sends, and when. The tests play the broker."""

import threading
import time
from typing import Any, NamedTuple
from unittest.mock import patch

import msgpack
import zmq
from support import LIMIT_SECONDS, Case

from compasso import Client, Data, Job
from compasso._calls import Call

HOUR_MS = 3_600_000
UNAVAILABLE = {"status": "erro", "code": "unavailable", "retriable": True}


class Request(NamedTuple):
    route: list[bytes]
    service: str
    id: str
    data: Data


class Broker:
    def __init__(self) -> None:
        self.socket: zmq.Socket[bytes] = zmq.Context.instance().socket(zmq.ROUTER)
        self.url = f"tcp://127.0.0.1:{self.socket.bind_to_random_port('tcp://127.0.0.1')}"
        self.payload: bytes = msgpack.packb(None)
        self._unread: list[Request] = []

    def poll(self, service: str, seconds: float) -> Request | None:
        until = time.monotonic() + seconds
        while not (found := [one for one in self._unread if one.service == service]):
            if not self.socket.poll(max(0, int((until - time.monotonic()) * 1000))):
                return None
            *route, body = self.socket.recv_multipart()
            if body != b"withdraw":
                self._unread.append(Request(route, **msgpack.unpackb(body)))
        self._unread.remove(found[0])
        return found[0]

    def next(self, service: str = "queue.take") -> Request:
        request = self.poll(service, LIMIT_SECONDS)
        assert request is not None, f"no {service}"
        return request

    def answer(self, request: Request, **data: Any) -> None:
        self.socket.send_multipart(
            [*request.route, msgpack.packb({"data": data}).replace(msgpack.packb("PAYLOAD"), self.payload)]
        )

    def give(self, take: Request, n: int, left_ms: int = HOUR_MS, **more: Any) -> None:
        job = {"n": n, "id": "id", "attempt": 1, "timestamp": 0, "channel": "q", "payload": "PAYLOAD"}
        self.answer(take, jobs=[job], lease=n, lease_ms=HOUR_MS, timestamp=0, until=left_ms, **more)


class Rules(Case):
    def setUp(self) -> None:
        super().setUp()
        self.enterContext(patch("compasso._worker.LAST_RELEASES_SECONDS", 0))
        self.enterContext(patch.multiple("compasso._lease.checker", CHECK_SECONDS=3600, TRUST_SECONDS=3600))
        self.broker, self.other = Broker(), Broker()
        self.addCleanup(self.broker.socket.close, 0)
        self.addCleanup(self.other.socket.close, 0)
        self.begun: list[int] = []
        self.ends = threading.Semaphore(0)

    def work(self, *brokers: Broker) -> None:
        def handle(job: Job) -> None:
            self.begun.append(job.n)
            self.ends.acquire()

        client = Client([broker.url for broker in brokers])
        self.addCleanup(client.close, 0)
        client.work("q", handle, concurrency=2)

    def finish(self) -> None:
        self.ends.release()
        self.broker.answer(self.broker.next("queue.finish"))

    def test_a_late_lease_is_extended_at_once_and_no_take_overtakes_that(self) -> None:
        self.work(self.broker)
        first = self.broker.next()
        self.broker.answer(first, **UNAVAILABLE)
        again = self.broker.next()
        self.assertEqual(again.id, first.id)
        self.broker.give(again, 1, left_ms=-5)
        extension = self.broker.next("queue.extend")
        self.assertIsNone(self.broker.poll("queue.take", 0.3))
        self.broker.answer(extension, lease_ms=HOUR_MS, jobs=[1])
        self.broker.next()

    def test_an_extension_leaves_a_silent_broker(self) -> None:
        self.work(self.broker, self.other)
        self.broker.give(self.broker.next(), 1, left_ms=0)
        self.other.answer(self.other.next("queue.extend"), lease_ms=HOUR_MS, jobs=[1])
        self.other.next()

    def test_only_a_worker_that_runs_a_job_says_busy(self) -> None:
        self.work(self.broker)
        self.assertNotIn("busy", (take := self.broker.next()).data)
        self.broker.give(take, 1)
        self.assertIn("busy", self.broker.next().data)

    @patch("compasso._taker.REFUSAL_PAUSE_SECONDS", 0)
    def test_a_plain_worker_names_the_conversion_once_and_goes_on(self) -> None:
        self.work(self.broker)
        for _ in range(2):
            self.assertIs((take := self.broker.next()).data["waits"], False)
            self.broker.answer(take, **UNAVAILABLE, reason="needs_waits")
        self.broker.give(self.broker.next(), 1, warning="some jobs are set aside")
        self.until(lambda: self.begun and self.log.count("some jobs are set aside"))
        self.assertEqual(self.log.count("compasso queue convert"), 1)

    def test_a_suspect_runs_alone_in_its_worker_and_is_the_only_one_of_its_process(self) -> None:
        self.work(self.broker)
        self.broker.give(self.broker.next(), 1, alone=True)
        self.until(lambda: self.begun)
        self.work(self.other)
        self.other.give(self.other.next(), 2, alone=True)
        self.assertEqual((finish := self.other.next("queue.finish")).data["released"], [2])
        self.other.answer(finish)
        self.assertIn("busy", self.other.next().data)
        self.assertIsNone(self.broker.poll("queue.take", 0))
        self.finish()
        self.assertNotIn("busy", self.broker.next().data)
        self.assertEqual(self.begun, [1])

    def test_a_busy_worker_asks_for_a_suspect_when_it_is_idle(self) -> None:
        with patch("compasso._taker.SUSPECT_PAUSE_SECONDS", 3600):
            self.work(self.broker)
            self.broker.give(self.broker.next(), 1, alone=False)
            self.broker.answer(self.broker.next(), jobs=[], alone=True)
            self.assertIsNone(self.broker.poll("queue.take", 0.2))
            self.finish()
            self.assertNotIn("busy", self.broker.next().data)

    def test_a_handler_that_hangs_does_not_hold_back_a_suspect_for_ever(self) -> None:
        with patch("compasso._taker.SUSPECT_WAIT_SECONDS", 0.5):
            self.work(self.broker)
            self.broker.give(self.broker.next(), 1, alone=False)
            while "busy" in (take := self.broker.next()).data:
                self.broker.answer(take, jobs=[], alone=True)
            self.broker.give(take, 2, alone=True)
            self.until(lambda: self.begun == [1, 2])

    def test_the_jobs_of_a_late_copy_of_a_take_are_given_back(self) -> None:
        with patch("compasso._worker.WAIT_MS", 0), patch("compasso._calls.REPEAT_SECONDS", 0.2):
            self.work(self.broker)
            late, copy = self.broker.next(), self.broker.next()
            self.broker.answer(copy, jobs=[], lease=None)
            self.broker.give(late, 1)
            finish = self.broker.next("queue.finish")
            self.assertEqual([finish.data["lease"], finish.data["released"], self.begun], [1, [1], []])

    def pauses_of(self, resend_after: float | None, copies: int, **answer: Any) -> list[float]:
        """The pauses that a call plans before its next copies. They pass at once."""
        pauses: list[float] = []
        with Client(self.broker.url) as client:
            call = Call(client._brokers, "echo", {}, resend_after=resend_after)
            after = call._loop.after

            def note(seconds: float, action: Any) -> Any:
                if action != (call._repeat if answer else call._miss) or len(pauses) == copies:
                    return after(seconds, action)
                pauses.append(seconds)
                return after(0, action)

            with patch.object(call._loop, "after", note), patch("compasso._calls._jitter.uniform", max):
                call.submit(lambda _: None, LIMIT_SECONDS)
                for _ in range(copies + 1):
                    request = self.broker.next("echo")
                    if answer:
                        self.broker.answer(request, **answer)
        return pauses

    def test_an_urgent_call_without_an_answer_is_repeated_less_and_less_often(self) -> None:
        self.assertEqual(self.pauses_of(1, 4), [1, 2, 4, 4])

    def test_an_overloaded_cluster_is_left_alone_for_longer(self) -> None:
        self.assertEqual(self.pauses_of(None, 10, **UNAVAILABLE, reason="overloaded")[-3:], [2.56, 4, 4])

    def test_a_busy_cluster_is_no_outage(self) -> None:
        with patch("compasso._outage.WARN_SECONDS", 0), patch("compasso._calls.REPEAT_SECONDS", 3600):
            self.work(self.broker)
            self.broker.answer(self.broker.next(), **UNAVAILABLE, reason="overloaded", description="busy")
            self.broker.answer(self.broker.next(), **UNAVAILABLE, description="away")
            self.until(lambda: self.log.count("still trying: away") or self.log.count("still trying: busy"))
            self.assertEqual(self.log.count("still trying: busy"), 0)

    def test_a_slow_job_does_not_keep_the_rest_of_its_batch_until_the_time_limit(self) -> None:
        with patch("compasso._lease.lease.BEGIN_WITHIN", 0):
            self.work(self.broker)
            jobs = [{"n": n, "id": "id", "attempt": 1, "timestamp": 0, "channel": "q"} for n in (1, 2, 3)]
            times = {"timestamp": 0, "lease_ms": HOUR_MS, "until": HOUR_MS, "deadline": HOUR_MS}
            self.broker.answer(self.broker.next(), jobs=jobs, lease=9, **times)
            early = self.broker.next("queue.finish")
        self.assertEqual([early.data.get("done"), early.data["released"]], [None, [2, 3]])
        self.ends.release()
        self.broker.answer(early)
        while (last := self.broker.next("queue.finish")).id == early.id:
            pass
        self.assertEqual([last.data["done"], last.data.get("released"), self.begun], [[{"n": 1}], None, [1]])

    def test_timestamps_that_msgpack_refuses_stop_no_reader(self) -> None:
        forms = {
            "d7ffee6b280000000001": 2,
            "c70cff3b9aca000000000000000001": 2,
            "c704ff00000001": 1,
            "c70cffffffffff0000010000000000": 2**40 + 4,
        }
        payloads: list[Any] = []
        with Client(self.broker.url) as client:
            client.work("q", lambda job: payloads.append(job.payload))
            for form, seconds in forms.items():
                self.broker.payload = bytes.fromhex(form)
                self.broker.give(self.broker.next(), 1)
                self.broker.answer(self.broker.next("queue.finish"))
                self.assertEqual(payloads.pop().seconds, seconds)
