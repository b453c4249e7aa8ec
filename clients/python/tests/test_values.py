"""Values and errors that only Python has. test_cases.py has those of both libraries."""

import copy
import pickle
import threading
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, timezone
from functools import singledispatch
from subprocess import CalledProcessError
from types import MappingProxyType
from typing import Any

from msgpack import Timestamp
from support import Case

from compasso import Data, Job, JobError


class Values(Case):
    def test_a_delay_may_be_a_timedelta(self) -> None:
        self.assertEqual(JobError("later", delay_ms=timedelta(minutes=1)).delay_ms, 60_000)

    def test_a_test_of_a_handler_can_make_its_own_job(self) -> None:
        item = {"n": 7, "id": "id", "attempt": 1, "timestamp": 0, "channel": "emails", "payload": "ana"}
        signal = threading.Event()
        for job in (Job(item, 9, signal), Job(item=item, lease=9, signal=signal)):
            self.assertEqual([job.n, job.payload, job.lease, job.signal], [7, "ana", 9, signal])
            job.send("bills", 1, key="ana", delay_ms=5, due=None)
            job.progress(50)
            with self.refused("bad_request", "JSON"):
                job.progress(b"bytes")

    def test_results_and_follow_ups_are_what_they_were_at_the_call(self) -> None:
        numbers = self.fill("ana", "rui")
        self.client.call("channel", {"channel": f"{self.name}x"})
        reused: Data = {}

        def handle(job: Job) -> Data:
            for reused["to"] in ("eva", job.payload):
                job.send(f"{self.name}x", reused)
            return reused

        self.client.work(self.name, handle, batch=2)
        self.assertEqual([self.result(n)["to"] for n in numbers], ["ana", "rui"])
        self.assertEqual([one["to"] for one in self.payloads(f"{self.name}x")], ["eva", "ana", "eva", "rui"])

    def test_a_request_is_read_once_however_often_it_is_sent(self) -> None:
        class Counter(dict[str, int]):
            def items(self) -> Any:
                self["reads"] += 1
                return super().items()

        self.fill()
        dead, alive = self.relay(), self.relay()
        dead.is_down = True
        self.connect(f"{dead.url},{alive.url}").call("enqueue", {"channel": self.name, "payload": Counter(reads=0)})
        self.assertEqual(self.payloads(self.name), [{"reads": 1}])

    def test_a_timestamp_is_a_datetime_that_keeps_its_nanoseconds(self) -> None:
        sent = [Timestamp(1_800_000_000, 123_456_789), Timestamp(-1, 1)]
        self.fill(*sent)
        for stamp, time in zip(sent, self.payloads(self.name), strict=True):
            self.assertIsInstance(time, datetime)
            kind = singledispatch(lambda _: "other")
            kind.register(datetime, lambda _: "datetime")
            self.assertEqual(kind(time), "datetime")
            self.assertEqual(
                [time.seconds, time.nanoseconds, time.to_unix()], [stamp.seconds, stamp.nanoseconds, stamp.to_unix()]
            )
            self.assertEqual({time}, {time.to_datetime()})
            self.fill([time, copy.deepcopy(time), pickle.loads(pickle.dumps(time))])
            self.assertEqual(self.payloads(self.name)[-1], [stamp] * 3)

    def test_timestamps_beyond_datetime_and_as_keys_come_back(self) -> None:
        payload = [Timestamp(2**62), Timestamp(-(2**62), 5), {datetime.max.replace(tzinfo=UTC): b"\xd6\xff"}]
        self.fill(payload)
        self.assertEqual(self.payloads(self.name), [payload])

    def test_a_datetime_needs_a_zone_except_as_the_time_of_a_follow_up(self) -> None:
        naive = datetime.now().replace(microsecond=0) + timedelta(days=1)
        with self.refused("bad_request", "has no zone"):
            self.fill([naive])
        aware = naive.astimezone(timezone(timedelta(hours=-3)))
        self.client.call("enqueue", {"channel": self.name, "payload": 1, "due": aware})
        self.client.work(self.name, lambda job: job.send(self.name, 1, due=naive))
        self.result(*self.fill(0))
        jobs = self.client.call("queue.jobs", {"queue": self.name})["jobs"]
        self.assertEqual([job["due"] for job in jobs], [aware.timestamp() * 1000] * 2)

    def test_dataclasses_and_mappings_are_maps(self) -> None:
        @dataclass
        class Order:
            items: Any

        self.fill(Order(MappingProxyType({"tea": 2})))
        self.assertEqual(self.payloads(self.name), [{"items": {"tea": 2}}])


class Errors(Case):
    def test_a_stored_error_names_its_class_and_its_causes(self) -> None:
        def having(error: Exception, **attributes: Any) -> Exception:
            for name, value in attributes.items():
                setattr(error, name, value)
            return error

        loop = OSError("again")
        cases = [
            (having(OSError("no mail"), __cause__=KeyError("to")), "^OSError: no mail; caused by KeyError: 'to'$"),
            (having(OSError(), __context__=EOFError()), "^OSError; while handling EOFError$"),
            (having(JobError("later"), __cause__=EOFError()), "^later; caused by EOFError$"),
            (having(JobError("later"), __context__=EOFError()), "^later$"),
            (ExceptionGroup("two", [OSError("a"), EOFError("b")]), "OSError: a.*EOFError: b$"),
            (having(OSError("🎷" * 2000), __cause__=EOFError("root")), "^OSError: 🎷{490,}; caused by EOFError: root$"),
            (CalledProcessError(2, "ls", stderr=b"no such file\n"), "status 2. no such file$"),
            (having(loop, __cause__=loop), "^OSError: again$"),
        ]

        def handle(job: Job) -> None:
            raise cases[job.payload][0]

        numbers = self.fill(*range(len(cases)), attempts=1)
        self.client.work(self.name, handle)
        for n, (_, text) in zip(numbers, cases, strict=True):
            with self.refused("job_dead"):
                self.result(n)
            self.assertRegex(self.job(n)["error"], text)
        self.assertEqual(self.log.count("has failed"), len(cases))
