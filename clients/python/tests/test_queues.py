"""The handle of a queue, with progress and the time limit, for threads.

Each `type: ignore` is a test too: `mypy --strict` fails if the line has no such error.
"""

import asyncio
import threading
import time
from datetime import UTC, timedelta, timezone, tzinfo
from typing import Any, TypedDict
from unittest.mock import patch
from zoneinfo import ZoneInfo

from support import LIMIT_MS, Case

from compasso import CallError, Job, JobError, NewJob, Queue, WorkflowContext


class Email(TypedDict):
    to: str


class Handle(Case):
    def test_one_declaration_types_sender_worker_follow_up_and_result(self) -> None:
        emails: Queue[Email, str] = self.queue()
        copies: Queue[Email, None] = self.queue("copies")

        def send(job: Job[Email]) -> str:
            job.send_to(copies, {"to": "boss"}, dedupe="only", priority=2, meta={"of": job.n})
            return f"{job.payload['to']} {job.priority} {job.meta}"

        def misspelt(job: Job[Email]) -> int:
            emails.add({"too": "ana"})  # type: ignore[typeddict-item, typeddict-unknown-key]
            emails.add_many([NewJob(1)])  # type: ignore[arg-type]
            emails.work(misspelt)  # type: ignore[arg-type]
            job.send_to(copies, "text")  # type: ignore[arg-type]
            job.step("a", emails, {"to": "ana"})  # type: ignore[attr-defined]
            emails.work(send, park=True)  # type: ignore[call-arg]
            return job.n

        def misread(job: WorkflowContext[Email]) -> int:
            return job.step("a", emails, {"to": "ana"})  # type: ignore[return-value]

        usual = emails.add({"to": "eva"})
        urgent = emails.add({"to": "ana"}, priority=3, meta={"trace": "é"}, dedupe="welcome")
        again = emails.add({"to": "rui"}, dedupe="welcome")
        self.assertEqual([urgent.existed, again.existed, again.n], [False, True, urgent.n])
        emails.work(send)
        results: list[str] = [again.result(deadline_ms=LIMIT_MS), emails.result(usual.n, deadline_ms=LIMIT_MS)]
        self.assertEqual(results, ["ana 3 {'trace': 'é'}", "eva 0 None"])
        [copy] = self.client.call("queue.take", {"queue": copies.name, "max": 2, "wait_ms": 30_000})["jobs"]
        self.assertEqual([copy["payload"], copy["priority"], copy["meta"]], [{"to": "boss"}, 2, {"of": urgent.n}])

    def test_an_exception_is_stored_with_its_stack_apart_from_its_text(self) -> None:
        def fail(depth: int) -> None:
            if depth == 0:
                raise KeyError("to")
            fail(depth - 1)

        queue = self.queue()
        queue.set(attempts=1)
        queue.work(lambda job: fail(job.payload), on_error=lambda *_: None)
        for depth in (0, 100):
            added = queue.add(depth)
            self.assertRaisesRegex(CallError, "is dead: KeyError: 'to'$", added.result, deadline_ms=LIMIT_MS)
            [stack] = [entry["stack"] for entry in self.job(added.n)["history"] if "error" in entry]
            names = [frame.rpartition(", in ")[2] for frame in stack.split("\n")]
            self.assertEqual(names, ["fail"] * len(names) if depth else ["fail", "<lambda>"])

    def test_an_error_that_looks_as_if_it_had_a_stack_stays_whole(self) -> None:
        def fail(job: Job[str]) -> None:
            raise JobError(job.payload, final=True)

        queue, text = self.queue(), "no\n--- stack ---\nway"
        queue.work(fail, on_error=lambda *_: None)
        self.assertRaisesRegex(CallError, f"is dead: {text}$", queue.add(text).result, deadline_ms=LIMIT_MS)

    def test_wrong_arguments_are_named(self) -> None:
        async def report(*_: object) -> None: ...

        queue = self.queue()
        self.assertRaisesRegex(TypeError, "on_error must not be async", queue.work, print, on_error=report)
        with self.assertRaisesRegex(TypeError, "no option 'delay'; there are .*delay_ms"):
            queue.add(1, delay=5)  # type: ignore[call-arg]
        with self.assertRaisesRegex(TypeError, "no option 'perMs'"):
            queue.set(rate={"max": 1, "perMs": 1})  # type: ignore[arg-type]
        with self.assertRaisesRegex(TypeError, "NewJob.* got a str at index 1"):
            queue.add_many([NewJob(1), "text"])  # type: ignore[list-item]
        with self.refused("bad_request", "the job at index 1500 cannot be encoded"):
            queue.add_many([*[NewJob(1)] * 1500, NewJob({1})])
        with self.refused("bad_request", "timeout_ms"):
            queue.set(timeout_ms=-1)
        with self.refused("bad_request", "cron"):
            queue.schedule(self.name, 1)
        self.assertEqual(self.payloads(self.name), [])

    def test_settings_schedules_and_a_purge_reach_the_servers(self) -> None:
        queue = self.queue(from_="last", timeout_ms=timedelta(minutes=1), rate={"max": 2, "per_ms": timedelta(hours=1)})
        queue.set(attempts=3, timeout_ms=None)
        page = self.client.call("queues")
        while not (view := next((one for one in page["queues"] if one["queue"] == self.name), None)):
            page = self.client.call("queues", {"after": page["queues"][-1]["queue"]})
        self.assertEqual(
            [view["attempts"], view["timeout_ms"], view["rate"]], [3, 60_000, {"max": 2, "per_ms": 3_600_000}]
        )
        job = queue.add(1, delay_ms=timedelta(days=1))
        self.assertEqual(self.job(job.n)["state"], "delayed")
        queue.purge()
        with self.refused("job_dropped"):
            job.result(deadline_ms=LIMIT_MS)
        hours: dict[str | tzinfo, int] = {"America/Sao_Paulo": 10, ZoneInfo("Asia/Dubai"): 3, UTC: 7}
        for zone, hour in hours.items():
            times = queue.schedule(self.name, "leap", cron="0 7 29 2 *", timezone=zone, overlap=False)
            self.assertEqual([(one.day, one.hour, one.tzinfo) for one in times], [(29, hour, UTC)] * 3)
        with self.refused("bad_request", "is an abbreviation"):
            queue.schedule(self.name, "leap", cron="0 7 29 2 *", timezone="JST")
        with self.assertRaisesRegex(TypeError, "needs an IANA name"):
            queue.schedule(self.name, "leap", cron="@daily", timezone=timezone(timedelta(hours=-3)))
        queue.schedule(self.name, "tick", every_ms=timedelta(seconds=1))
        self.until(lambda: "tick" in self.payloads(self.name))
        queue.unschedule(self.name)
        with self.refused("not_found"):
            queue.unschedule(self.name)

    def test_add_many_splits_a_long_list_and_says_how_far_it_came(self) -> None:
        queue = self.queue(limit=1500)
        # These are five times as long in JSON, so the servers refuse the first part.
        large = queue.add_many([NewJob([False] * 30_000, dedupe=str(index % 5)) for index in range(6)])
        self.assertEqual([job.existed for job in large], [False] * 5 + [True])
        self.assertEqual([job.n for job in large], [*sorted({job.n for job in large}), large[0].n])
        self.assertEqual(queue.add_many([]), [])
        with self.assertRaisesRegex(CallError, "^full: the first 1000 jobs were added") as caught:
            queue.add_many(NewJob(index) for index in range(2000))
        self.assertEqual(len(caught.exception.added), 1000)


class Attempts(Case):
    def test_a_hung_handler_fails_at_the_time_limit_and_its_place_is_free(self) -> None:
        queue = self.queue(timeout_ms=1000, attempts=1)
        may_end = threading.Event()
        self.addCleanup(may_end.set)
        begun: list[Job] = []
        errors: list[str] = []

        def handle(job: Job) -> str:
            if job.payload == "hang":
                begun.append(job)
                may_end.wait()
            return "done"

        hung = queue.add("hang")
        worker = queue.work(handle, on_error=lambda error, _: errors.append(str(error)))
        self.until(lambda: errors)
        self.assertEqual(errors, ["timeout: the attempt has reached the queue's time limit"])
        self.assertTrue(begun[0].signal.is_set())
        queue.set(timeout_ms=0)
        self.assertEqual(queue.add("quick").result(deadline_ms=LIMIT_MS), "done")
        worker.stop()
        with self.refused("job_dead", "time limit"):
            hung.result(deadline_ms=LIMIT_MS)

    def test_while_a_slow_job_runs_its_batch_is_finished_or_given_back(self) -> None:
        queue = self.queue(timeout_ms=3_600_000)
        quick, slow, later = queue.add_many(map(NewJob, ["quick", "slow", "later"]))

        def handle(job: Job) -> int:
            if job.payload == "slow":
                self.until(lambda: [self.job(one.n)["state"] for one in (quick, later)] == ["done", "waiting"])
            return job.attempt

        with patch("compasso._lease.lease.BEGIN_WITHIN", 0.3 / 3600):
            queue.work(handle, batch=3)
            self.assertEqual([job.result(deadline_ms=LIMIT_MS) for job in (quick, slow, later)], [1, 1, 1])

    def test_under_a_rate_a_batch_has_one_job(self) -> None:
        numbers = self.fill(1, 2, 3, rate={"max": 3, "per_ms": 3_600_000})
        self.client.work(self.name, lambda job: job.lease, batch=10)
        self.assertEqual(len({self.result(n) for n in numbers}), 3)

    def test_a_job_error_counts_inside_a_group(self) -> None:
        errors: list[list[Exception]] = [
            [ValueError(), JobError("no", final=True)],
            [JobError("later", delay_ms=ms) for ms in (0, 7_200_000)],
        ]

        async def fail(error: Exception) -> None:
            raise error

        async def together(*coroutines: Any) -> None:
            async with asyncio.TaskGroup() as group:
                for coroutine in coroutines:
                    group.create_task(coroutine)

        final, later = self.fill(0, 1, backoff_ms=3_600_000)
        self.client.work(self.name, lambda job: asyncio.run(together(together(*map(fail, errors[job.payload])))))
        self.until(lambda: self.job(later).get("error"))
        hours = round((self.job(later)["due"] / 1000 - time.time()) / 3600)
        self.assertEqual([self.job(final)["state"], hours], ["dead", 2])

    def test_the_newest_progress_is_shown(self) -> None:
        queue = self.queue(attempts=1)

        def handle(job: Job) -> None:
            with self.refused("too_large", "at most 1024 bytes"):
                job.progress("x" * 1023)
            with self.refused("too_large", "nested"):
                job.progress([[[[[[[]]]]]]])
            for value in (b"bytes", {1: 2}):
                with self.refused("bad_request", "JSON"):
                    job.progress(value)
            job.progress("x" * 1022)
            self.until(lambda: self.job(job.n).get("progress"))
            for step in range(1, 101):
                job.progress(step)
            self.until(lambda: self.job(job.n)["progress"] == 100)

        queue.work(handle)
        queue.add(None).result(deadline_ms=LIMIT_MS)

    def test_no_progress_is_sent_during_the_pause_after_a_report(self) -> None:
        def handle(job: Job) -> Any:
            job.progress("first")
            self.until(lambda: self.job(job.n).get("progress"))
            job.progress("too soon")
            time.sleep(0.3)
            return self.job(job.n)["progress"]

        with patch("compasso._progress.PAUSE_SECONDS", 3600):
            self.client.work(self.queue().name, handle)
            self.assertEqual(self.result(*self.fill(None)), "first")
