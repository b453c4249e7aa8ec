"""A worker asks for its jobs as stored lines, and gets exactly the jobs that a server makes of those."""

from datetime import UTC, datetime

from gate import Gate
from support import Case

from compasso import Client, Data

PAYLOADS = [
    None,
    'João "1"\n\u2028\x85😀,"payload":1}',
    [1.0, -0.0, 1e20, 1e21, 5e-324, float("inf"), 2**64 - 1, -(2**63)],
    {"bytes": b"\xff\n", "at": datetime(2027, 1, 31, tzinfo=UTC), "keys": {1: 2, (3,): 4}},
    [{"$bin": "AA=="}, {"$msgpack": 1}, {"$bin": "AA==", "other": 1}, {"$ref": "a"}],
    "large" * 60_000,
]
META = {"payload": "no", "inner": {"$bin": "AA=="}, "float": 2.0**60, "integer": 2**53 - 1}


class Lines(Case):
    def take_all(self, **fields: bool) -> list[Data]:
        leases: list[Data] = []
        while (taken := self.client.call("queue.take", {"queue": self.name, "max": 100, **fields}))["jobs"]:
            leases.append(taken)
        for taken in leases:
            released = [job["n"] for job in taken["jobs"]]
            self.client.call("queue.finish", {"queue": self.name, "lease": taken["lease"], "released": released})
        return [job for taken in leases for job in taken["jobs"]]

    def test_lines_give_the_same_jobs(self) -> None:
        self.fill(*PAYLOADS)
        self.queue().add("with all fields", key="k", priority=0, dedupe="d", meta=META)
        self.client.call("publish", {"user": "ana", "channel": self.name, "message": "a text"})
        self.until(lambda: len(self.take_all()) == len(PAYLOADS) + 2)

        def shown(jobs: list[Data]) -> list[str]:
            # Unlike `==`, this tells 1 from 1.0.
            return [repr(sorted(job.items())) for job in jobs]

        self.assertEqual(shown(self.take_all(lines=True)), shown(self.take_all()))

    def test_a_worker_asks_for_lines(self) -> None:
        [n] = self.fill({"to": b"ana"})
        gate = Gate()
        self.addCleanup(gate.end)
        client = Client(gate.url)
        self.addCleanup(client.close, 0)
        client.work(self.name, lambda job: job.payload)
        self.assertEqual(self.result(n), {"to": b"ana"})
        self.assertIs(gate.sent("queue.take")[0]["lines"], True)
