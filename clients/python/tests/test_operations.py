"""What an application does with its jobs besides adding and running them, with threads and with asyncio."""

import asyncio
import decimal
import json
import threading
import unittest
from typing import Any
from unittest.mock import patch

from gate import Gate
from support import LIMIT_MS, LIMIT_SECONDS, Case
from support_aio import until

from compasso import CallError, Client, Job, JobError, NewJob, aio


class Handle(Case):
    def test_get_counts_drop_and_retry(self) -> None:
        queue = self.queue()
        first, *rest = [job.n for job in queue.add_many(NewJob(n, dedupe=str(n), delay_ms=LIMIT_MS) for n in range(3))]
        queue.retry(first)
        queue.drop(iter(rest))
        queue.drop([])
        with self.refused("not_found", "nothing was changed"):
            queue.drop([first, *rest])
        counts = {"waiting": 1, "delayed": 0, "leased": 0, "dead": 0, "done": 0, "failed": 0, "dropped": 2}
        self.assertEqual(queue.counts(), counts)
        jobs = [queue.get(first), queue.get(dedupe="1"), queue.get(dedupe="other"), queue.get(1)]
        self.assertEqual([job and job["state"] for job in jobs], ["waiting", "dropped", None, None])
        self.assertEqual(set(jobs[0] or ()), {"n", "channel", "state", "attempt", "history", "payload"})
        self.assertRaisesRegex(TypeError, "either", queue.get)
        self.assertRaisesRegex(TypeError, "number of a job", queue.drop, "12")
        self.assertRaisesRegex(TypeError, "not the job itself", queue.get, queue.add(0))
        missing = self.client.queue(self.name + "x")
        for read in (missing.counts, lambda: missing.get(first)):
            with self.refused("not_found", "no queue"):
                read()

    def test_get_without_content_fetches_no_payload_key_or_meta(self) -> None:
        n = self.queue().add(bytes(300_000), key="ana", meta={"link": "secret"}, dedupe="a").n
        self.addCleanup((gate := Gate()).end)

        async def get_with_asyncio() -> Any:
            async with aio.Client(gate.url) as client:
                return await client.queue(self.name).get(n, content=False)

        with Client(gate.url) as client:
            queue = client.queue(self.name)
            statuses = [queue.get(n, content=False), queue.get(dedupe="a", content=False)]
            self.assertRaisesRegex(TypeError, "True or False", queue.get, n, content="no")
        statuses.append(asyncio.run(get_with_asyncio()))
        self.assertEqual({request.service for request in gate.requests}, {"queue.job"})
        whole: Any = self.client.queue(self.name).get(n)
        self.assertEqual(
            [len(whole.pop("payload")), whole.pop("key"), whole.pop("meta")], [300_000, "ana", {"link": "secret"}]
        )
        self.assertEqual(json.loads(json.dumps(statuses)), [whole] * 3)

    def test_an_integer_that_meta_or_progress_would_round_is_refused(self) -> None:
        queue, rounded = self.queue(attempts=1), r"integer beyond 2\^53.*; send it as text"
        with self.assertRaisesRegex(CallError, f"meta .*{rounded}"):
            queue.add(1, meta={"ids": (1, {"user": -(2**53) - 1})})
        job = queue.add(1, meta={"largest": 2**53 - 1, "float": 2.0**60})
        queue.work(lambda job: job.progress([2**53 + 1]))
        self.assertRaisesRegex(CallError, f"progress .*{rounded}", self.result, job.n)

    def test_the_default_context_of_decimal_applies_to_every_job(self) -> None:
        queue = self.queue()
        self.addCleanup(setattr, decimal.DefaultContext, "rounding", decimal.DefaultContext.rounding)
        decimal.DefaultContext.rounding = decimal.ROUND_HALF_UP
        queue.work(lambda job: str(round(decimal.Decimal(job.payload), 2)))
        self.assertEqual([self.result(queue.add("2.665").n) for _ in range(3)], ["2.67"] * 3)

    def test_a_worker_can_start_before_its_queue(self) -> None:
        with self.refused("not_found", "wait_for_queue"):
            self.client.work(self.name, print).wait()
        with patch("compasso._taker.REFUSAL_PAUSE_SECONDS", 0.05):
            stopped, _ = [self.client.queue(self.name).work(lambda _: 7, wait_for_queue=True) for _ in range(2)]
            self.until(lambda: self.log.count("waits for it") >= 2)
            stopped.stop()
            self.assertEqual(self.result(*self.fill(1)), 7)
        self.assertEqual(self.log.count("waits for it"), 2)

    def test_on_done_gets_only_results_that_are_stored(self) -> None:
        def handle(job: Job) -> Any:
            job.send(self.name + job.payload, 0)
            return job.payload

        done: list[Any] = []
        self.queue("a")
        self.fill("missing", "a", backoff_ms=LIMIT_MS)
        worker = self.queue().work(
            handle, batch=2, on_done=lambda result, job: done.append((result, self.job(job.n)["state"]))
        )
        self.until(lambda: done)
        worker.stop()
        self.assertEqual(done, [("a", "done")])


class FairJobs(Case, unittest.IsolatedAsyncioTestCase):
    def test_a_name_ends_when_its_job_is_taken_or_closed(self) -> None:
        queue = self.queue()
        jobs = [NewJob(0, dedupe="t", dedupe_until="taken"), NewJob(0, dedupe="c", dedupe_until="closed")]
        taken, closed = queue.add_many(jobs)
        self.assertEqual([job.n for job in queue.add_many(jobs)], [taken.n, closed.n])
        self.client.call("queue.take", {"queue": self.name, "max": 2})
        self.assertEqual([job.existed for job in queue.add_many(jobs)], [False, True])
        queue.drop(closed.n)
        new, again = [queue.add(0, dedupe="c", dedupe_until="closed") for _ in range(2)]
        found = queue.get(dedupe="c")
        self.assertEqual([new.existed, again.existed, again.n, found and found["n"]], [False, True, new.n, new.n])

    async def test_a_repeated_add_gets_the_older_job_although_its_name_has_ended(self) -> None:
        queue = self.queue()
        older = queue.add(1, dedupe="a", dedupe_until="closed")
        self.addCleanup((gate := Gate()).end)
        gate.lost.add("enqueue")
        async with aio.Client(gate.url) as client:
            with patch("compasso._calls.REPEAT_SECONDS", 0.1):
                add = client.queue(self.name).add
                adds = asyncio.gather(add(2, dedupe="a", dedupe_until="closed"), add(3))
                await until(lambda: 3 in self.payloads(self.name))
                queue.drop(older.n)
                count = len(gate.requests)
                await until(lambda: len(gate.requests) > count)
                gate.lost.clear()
                job, _ = await adds
        self.assertEqual([job.n, job.existed, self.payloads(self.name)], [older.n, True, [1, 3]])

    async def test_gathered_adds_with_one_name_get_one_job_until_that_ends(self) -> None:
        self.addCleanup((gate := Gate()).end)
        async with aio.Client(gate.url) as client:
            queue = client.queue(self.name)
            await queue.declare()
            for _ in range(2):
                jobs = await asyncio.gather(*(queue.add(n, dedupe="a", dedupe_until="closed") for n in range(3)))
                found = await queue.get(dedupe="a")
                assert found is not None
                self.assertEqual([(job.n, job.existed) for job in jobs], [(found["n"], n > 0) for n in range(3)])
                await queue.retry(found["n"])
                await queue.drop(found["n"])
            self.assertEqual([(await queue.counts())["dropped"], len(gate.sent("enqueue"))], [2, 2])

    def test_follow_ups_and_schedules_take_names_that_end(self) -> None:
        def handle(job: Job) -> None:
            job.send_to(later, job.payload, dedupe="a", dedupe_until="closed")

        later = self.queue("later")
        self.queue(attempts=1).work(handle)
        for payload in range(3):
            self.result(*self.fill(payload))
            if payload == 1:
                later.purge()
        self.assertEqual(self.payloads(later.name), [0, 2])
        later.schedule(self.name, 0, every_ms=1000, dedupe="b", dedupe_until="taken")
        self.addCleanup(later.unschedule, self.name)
        self.until(lambda: later.get(dedupe="b"), 0.2)

    def test_a_dead_job_knows_its_last_attempt_and_is_reported(self) -> None:
        def handle(job: Job) -> None:
            seen.append(job.is_last)
            raise JobError("no")

        seen: list[bool] = []
        dead = self.queue("dead").name
        self.queue(attempts=2, backoff_ms=0, dead_to=dead).work(handle)
        [n] = self.fill(1)
        self.until(lambda: self.payloads(dead))
        self.assertEqual([seen, self.payloads(dead)], [[False, True], [{"queue": self.name, "n": n, "error": "no"}]])

    def test_declare_replaces_the_settings(self) -> None:
        queue = self.queue(concurrency=1)
        queue.declare(per_key=2, attempts=1)
        both = threading.Barrier(2, timeout=LIMIT_SECONDS)
        queue.work(lambda _: both.wait(), concurrency=2)
        self.assertCountEqual([self.result(job.n) for job in queue.add_many([NewJob(0, key="ana")] * 2)], [0, 1])
