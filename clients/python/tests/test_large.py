"""Payloads and results in pieces. test/e2e/clients/python-large.ts compares them with those of Node."""

import asyncio
import hashlib
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import reduce
from typing import Any
from unittest.mock import Mock, patch

from gate import Gate
from msgpack import ExtType, Timestamp
from support import KEY, LIMIT_MS, Case
from support_aio import cancel, until

from compasso import CallError, Client, Data, Job, NewJob, aio
from compasso._calls import Call
from compasso._codec import encode
from compasso._large.exact_json import to_json
from compasso._large.read import fetch_all
from compasso._large.transfer import Send
from compasso._large.value import INLINE_BYTES, MOST_BYTES, from_large, to_large

BYTES = os.urandom(270_000)
TEXT = "é😀" * 45_000
ODD = [
    *(1.0, -0.0, 1e16, 1e21, 1e-6, 1.5e-7, float("inf"), 2**64 - 1, -(2**63), True, None, b"\0", {}),
    *({"$bin": "AA=="}, {"$bin": 1, "b": 2}, {1: 2, (3,): 4}, Timestamp(1, 1), '"\n\x01\x7f\u061c\u200e\u2028'),
]


class Gated(Case):
    def setUp(self) -> None:
        super().setUp()
        self.gate = Gate()
        self.addCleanup(self.gate.end)
        self.pool = ThreadPoolExecutor()
        self.addCleanup(self.pool.shutdown)
        self.gated = Client(self.gate.url)
        self.addCleanup(self.gated.close, 0)

    def ids(self, service: str) -> list[str]:
        return [one.id for one in self.gate.requests[:] if one.service == service]

    def reached(self, service: str, count: int = 1) -> None:
        self.until(lambda: len(self.ids(service)) >= count)

    def add_invalid(self) -> int:
        upload = os.urandom(16).hex()
        self.client.call("upload:begin", {"upload": upload, "as": "json", "bytes": 1, "channel": self.name})
        self.client.call("upload:piece", {"upload": upload, "index": 0, "data": "{"})
        return int(self.client.call("enqueue", {"channel": self.name, "large": {"upload": upload}})["n"])

    def add_erasable(self) -> int:
        token = self.client.call("login", {"user": self.name, "password": "a long password"})["token"]
        self.user = {"user": self.name, "token": token}
        return int(self.client.call("enqueue", {"channel": self.name, "payload": BYTES, **self.user})["n"])

    def erase(self) -> None:
        self.client.call("account.erase", self.user)


class Values(Gated):
    def test_a_value_arrives_on_every_way_as_a_small_one(self) -> None:
        queue, later = self.queue(), self.queue("later")

        def handle(job: Job) -> Any:
            job.send(later.name, job.payload, key="k")
            return job.payload

        queue.work(handle, batch=5)
        jobs = queue.add_many([NewJob(one) for one in (ODD, "\x01" * 50_000, BYTES, TEXT, [ODD, TEXT])])
        small, *large = results = [job.result(deadline_ms=LIMIT_MS) for job in jobs]
        self.assertTrue(repr(large) == repr(["\x01" * 50_000, BYTES, TEXT, [small, TEXT]]))
        self.assertTrue(self.payloads(later.name) == results)
        self.assertTrue(jobs[2].result(deadline_ms=0) == BYTES)
        flows = self.workflow("flows")
        flows.work(lambda job: job.step("echo", queue, job.payload, key="k"))
        self.assertTrue([flows.start(str(n), one).result(deadline_ms=LIMIT_MS) for n, one in enumerate(large)] == large)

    def test_exactly_what_the_servers_refuse_is_uploaded(self) -> None:
        self.fill()
        room = INLINE_BYTES - len(to_json(encode([ODD, ""])))
        for payload, uploads in ([ODD, "x" * room], 0), ([1.0] * 40_000, 0), ([ODD, "x" * (room + 1)], 1):
            self.gated.call("publish", {"channel": self.name, "payload": payload})
            self.assertEqual(len(self.gate.sent("upload:begin")), uploads)

    def test_nothing_is_uploaded_for_a_full_queue_or_a_duplicate(self) -> None:
        self.client.call("queue.set", {"queue": self.name, "limit": 1})
        queue = self.gated.queue(self.name)
        n = queue.add("small", dedupe="a").n
        self.assertEqual(queue.add(BYTES, dedupe="a").n, n)
        parents = self.workflow("-parents").name
        parent = self.client.workflow(parents).start("a", 1).n
        lease = self.client.call("queue.take", {"queue": parents, "workflow": True, "waits": True})["lease"]
        steps = [{"dedupe": f"{parent}/{parents}/a", "payload": BYTES}]
        writes: dict[str, Data] = {
            "enqueue": {"channel": self.name, "payload": BYTES},
            "publish": {"channel": self.name, "payload": BYTES},
            "step:add": {"queue": parents, "n": parent, "lease": lease, "to": self.name, "jobs": steps},
        }
        for service, data in writes.items():
            with self.refused("full"):
                self.gated.call(service, data)
        self.assertEqual(self.gate.sent("upload:begin"), [])

    def test_what_cannot_be_stored_is_refused_without_a_request(self) -> None:
        deep: Any = reduce(lambda inner, _: [inner], range(10), list[Any]([BYTES]))
        self.assertIsNotNone(to_large(encode(bytes(MOST_BYTES)), "payload"))
        for payload, code, text in [
            (bytes(MOST_BYTES + 1), "too_large", "16 MiB"),
            ([bytes(13 << 20)], "too_large", "16 MiB"),
            (deep, "too_large", "nested"),
            ([BYTES, ExtType(1, b"")], "bad_request", "extension"),
        ]:
            with self.refused(code, text):
                self.gated.queue(self.name).add(payload)
        self.assertEqual(self.gate.requests, [])

    def test_only_the_json_of_a_payload_is_read(self) -> None:
        tagged = '{"$bin":"AA"}', '{"$bin":1}', '{"$msgpack":"AAA="}', '{"$msgpack":""}'
        for text in "NaN", "1e999", str(2**64), '"\\ud800"', "[" * 11 + "]" * 11, "[" * 100_000, *tagged:
            with self.subTest(text[:20]), self.refused("bad_request", "not valid json"):
                from_large("json", len(text), [text.encode()])

    def test_a_step_is_the_same_in_any_order_of_keys(self) -> None:
        steps, n = self.queue("steps"), self.workflow().start("a", 0).n
        lease = self.client.call("queue.take", {"queue": self.name, "workflow": True, "waits": True})["lease"]

        def add(payload: Data) -> Any:
            jobs = [{"dedupe": f"{n}/{self.name}/one", "payload": payload}]
            return self.client.call(
                "step:add", {"queue": self.name, "n": n, "lease": lease, "to": steps.name, "jobs": jobs}
            )

        self.assertEqual(add({"a": 1, "b": BYTES})["ns"], add({"b": BYTES, "a": 1.0})["ns"])
        with self.refused("already_exists", "another payload"):
            add({"a": 2, "b": BYTES})


class Sending(Gated):
    def test_a_piece_is_not_repeated_while_earlier_requests_are_answered(self) -> None:
        self.client.call("queues", {})
        real = self.client._brokers.connection(self.client._brokers.current)
        for frame, copies in ((b"\xff" * 8, 1), (bytes(8), 2)):
            brokers = Mock(endpoints=[real.broker], is_closed=False)
            connection = brokers.connection.return_value
            connection.ask.return_value, connection.is_behind_others = frame, real.is_behind_others
            with patch("compasso._calls.REPEAT_SECONDS", 3600):
                Call(brokers, "upload:piece", {}).start(Mock())
                _, on_timer = brokers.loop.after.call_args.args
                on_timer()
            self.assertEqual(connection.ask.call_count, copies)

    @patch("compasso._calls.REPEAT_SECONDS", 0.1)
    def test_lost_replies_double_nothing(self) -> None:
        self.fill()
        services = ["upload:begin", "upload:piece", "enqueue"]
        self.gate.unanswered.update(services)
        added = self.pool.submit(self.gated.queue(self.name).add, BYTES)
        for service in services:
            self.reached(service, 3)
            self.gate.lost.add(service)
            self.reached(service, len(self.ids(service)) + 1)
            self.gate.unanswered.remove(service)
            self.gate.lost.remove(service)
        added.result()
        self.assertTrue(self.payloads(self.name) == [BYTES])

    def test_an_ended_upload_is_repeated_and_a_retry_with_the_id_doubles_nothing(self) -> None:
        self.fill()
        for service, held in ("enqueue", "upload:piece"), ("publish", "upload:piece"), ("enqueue", "enqueue"):
            id, data = self.name + service + held, {"channel": self.name, "payload": BYTES}
            self.gate.requests.clear()
            self.gate.held.add(held)
            reply = self.pool.submit(self.gated.call, service, data, id=id)
            self.reached(held)
            self.client.call("upload:end", {"upload": self.gate.sent("upload:begin")[0]["upload"]})
            self.gate.held.clear()
            n = reply.result().get("n")
            self.assertEqual(self.ids(service)[-1], hashlib.sha256(id.encode()).hexdigest()[:32])
            self.assertEqual(self.client.call(service, data, id=id).get("n"), n)
        self.assertEqual(len(self.payloads(self.name)), 3)

    def test_another_client_repeats_a_write_by_its_id(self) -> None:
        self.fill()
        data = {"channel": self.name, "payload": BYTES}
        first, again = (one.call("enqueue", data, id=self.name)["n"] for one in (self.client, self.gated))
        with self.refused("bad_request"):
            self.client.call("enqueue", {**data, "payload": BYTES + b"!"}, id=self.name)
        self.assertEqual([again, len(self.payloads(self.name))], [first, 1])

    def test_an_upload_without_answers_times_out_and_is_ended(self) -> None:
        self.fill()
        self.gated.queue(self.name).add(BYTES)
        self.gate.held.add("upload:piece")
        with patch("compasso._handle.DEADLINE_MS", 300), self.refused("timeout"):
            self.gated.queue(self.name).add(BYTES)
        self.until(lambda: len(self.gate.sent("upload:end")) == len(self.gate.sent("upload:begin")))

    def test_close_waits_for_the_upload_of_another_thread(self) -> None:
        self.fill()
        self.gate.held.add("upload:begin")
        added = self.pool.submit(self.gated.queue(self.name).add, BYTES)
        self.reached("upload:begin")
        self.gate.held.clear()
        self.gated.close()
        self.assertFalse(added.result().existed)

    def test_adds_are_bounded_let_small_ones_pass_and_outlast_a_close(self) -> None:
        async def main() -> None:
            async with aio.Client(self.gate.url) as client:
                queue = client.queue(self.name)
                adds = [asyncio.create_task(queue.add(BYTES, dedupe=str(index))) for index in range(6)]
                await until(lambda: len(self.gate.sent("upload:piece")) == 8)
                await queue.add("small")
                with self.refused("too_large"):
                    await queue.add(bytes(MOST_BYTES + 1))
                self.assertEqual(len(self.gate.sent("upload:begin")), 4)
                await cancel(adds.pop(0))
                await until(lambda: self.gate.sent("upload:end") and len(self.gate.sent("upload:begin")) == 5)
                self.gate.held.clear()
            await asyncio.gather(*adds)

        self.fill()
        self.gate.held.add("upload:piece")
        asyncio.run(main())
        self.assertTrue(self.payloads(self.name) == ["small", *[BYTES] * 5])


class Workers(Gated):
    def begin(self, held: str, **settings: Any) -> int:
        [n] = self.fill(BYTES, **settings)
        self.work_until(held)
        return n

    def work_until(self, held: str) -> None:
        self.gate.held.add(held)
        self.worker = self.gated.work(self.name, lambda job: job.payload)
        self.reached(held)

    def test_a_lease_is_extended_during_both_transfers(self) -> None:
        self.gate.held.add("upload:piece")
        n = self.begin("upload:read", lease_ms=1000)
        for service in "upload:read", "upload:piece":
            self.reached(service)
            self.reached("queue.extend", len(self.ids("queue.extend")) + 2)
            self.gate.held.remove(service)
        self.assertTrue(self.result(n) == BYTES)

    def test_a_stop_releases_a_job_during_its_fetch_and_after_the_grace_during_its_upload(self) -> None:
        for service, grace_ms in ("upload:piece", 0), ("upload:read", None):
            self.name += "x"
            self.gate.requests.clear()
            n = self.begin(service, lease_ms=3_600_000)
            with patch("compasso._lease.outbox.LAST_UPLOAD_SECONDS", 0):
                self.worker.stop(grace_ms)
            self.assertEqual(self.gate.sent("queue.finish")[0]["released"], [n])

    @patch("compasso._lease.checker.CHECK_SECONDS", 0.1)
    def test_a_lost_lease_ends_the_fetch(self) -> None:
        self.client.call("queue.drop", {"queue": self.name, "jobs": [self.begin("upload:read")]})
        self.assertEqual(self.result(*self.fill("next")), "next")

    def test_a_fetch_beyond_the_time_limit_costs_an_attempt(self) -> None:
        self.begin("upload:read", timeout_ms=1000, attempts=1)
        self.reached("queue.finish")
        self.assertIn("time limit", self.gate.sent("queue.finish")[0]["failed"][0]["error"])

    def test_a_worker_goes_on_after_an_erasure(self) -> None:
        for service in "upload:read", "upload:piece":
            self.name += "x"
            self.fill()
            n = self.add_erasable()
            self.work_until(service)
            self.erase()
            self.gate.held.clear()
            self.assertEqual(self.result(*self.fill("next")), "next")
            with self.refused("not_found"):
                self.result(n)

    def test_the_job_of_a_worker_that_is_killed_in_its_upload_runs_again(self) -> None:
        async def main() -> Any:
            async with aio.Client(key=KEY) as client:
                client.work(self.name, lambda job: asyncio.sleep(0, job.payload))
                return await client.result(self.name, n, deadline_ms=LIMIT_MS)

        [n] = self.fill(TEXT, lease_ms=1000, backoff_ms=0)
        self.gate.unanswered.add("upload:piece")
        child = self.program(f"compasso.Client('{self.gate.url}').work(NAME, lambda _: bytes(1 << 20)).wait()")
        self.reached("upload:piece")
        child.kill()
        self.assertTrue(asyncio.run(main()) == TEXT)

    def test_a_take_that_is_cancelled_in_its_fetch_releases_the_job(self) -> None:
        async def main() -> None:
            async with aio.Client(self.gate.url) as client:
                take = asyncio.create_task(client.call("queue.take", {"queue": self.name}))
                await until(lambda: self.ids("upload:read"))
                await cancel(take)
                await until(lambda: self.job(n)["state"] == "waiting")

        [n] = self.fill(BYTES, lease_ms=3_600_000)
        self.gate.held.add("upload:read")
        asyncio.run(main())
        self.assertTrue(self.client.call("queue.take", {"queue": self.name})["jobs"][0]["payload"] == BYTES)


class Readers(Gated):
    def test_subscriptions_keep_the_order_past_erased_and_invalid_values(self) -> None:
        self.fill()
        with self.client.subscribe(self.name, live=True) as live:
            self.client.call("publish", {"channel": self.name, "payload": TEXT})
            invalid = self.add_invalid()
            self.add_erasable()
            self.fill("last")
            self.gate.held.add("upload:read")
            ordered = self.pool.submit(self.gated.subscribe, self.name, from_=0)
            self.reached("upload:read")
            self.erase()
            self.gate.held.clear()
            for messages in live, ordered.result():
                with messages:
                    items = [next(messages) for _ in range(3)]
                self.assertTrue([item.get("payload") for item in items] == [TEXT, None, "last"])
                self.assertIn("not valid json", items[1]["message"])
        self.client.work(self.name, lambda _: None)
        with self.refused("job_dead", "not valid json"):
            self.result(invalid)
        self.assertEqual(self.job(invalid)["attempt"], 1)

    def test_a_cancelled_read_loses_no_message(self) -> None:
        async def main() -> Data:
            async with aio.Client(key=KEY) as client, await client.subscribe(self.name, live=True) as messages:
                self.fill(BYTES, "last")
                while True:
                    with suppress(asyncio.TimeoutError):
                        return await asyncio.wait_for(anext(messages), 0.002)

        self.fill()
        self.assertTrue(asyncio.run(main())["payload"] == BYTES)

    @patch("compasso._large.read.PAGE_BYTES", 600_000)
    def test_a_page_ends_early_in_both_directions(self) -> None:
        ns = self.fill(BYTES, 1, BYTES, BYTES, 2)
        for cursor, start, pages in ("after", 0, [ns[:3], ns[3:]]), ("before", None, [ns[1:], ns[:1]]):
            for wanted in pages:
                page = self.client.call("history", {"channel": self.name, cursor: start})
                self.assertEqual([item["n"] for item in page["items"]], wanted)
                start = page["next"]
            self.assertIsNone(start)

    def test_a_value_that_is_gone_although_its_line_is_named_again_has_expired(self) -> None:
        page = {"items": [{"n": 5, "channel": "c", "large": {"upload": "u", "bytes": 1, "pieces": [4]}}]}
        script = fetch_all(self.client._brokers, "history", {"after": encode(1)}, page)
        with self.refused("expired"):
            for answer in None, [page]:
                script.send(answer)
                self.assertIsInstance(next(script), Send)
                script.throw(CallError("not_found", "there is no such piece"))
