"""Workers with `ahead=True`."""

import math
import threading
from collections import Counter
from typing import Any
from unittest.mock import patch

from support import Case

from compasso import Job
from compasso._lease.prefetch import plan_prefetch


class Ahead(Case):
    def test_only_quick_handlers_get_jobs_ahead(self) -> None:
        self.assertEqual([plan_prefetch(seconds, 1) for seconds in (0, 0.003, 0.011, math.inf)], [16, 3, 0, 0])
        self.assertEqual(plan_prefetch(0.003, 10), 0)

    def drain(self, **options: Any) -> list[int]:
        """Returns the sizes of the leases."""
        numbers = self.fill(*range(20))
        begun: list[Job] = []
        with patch("compasso._lease.prefetch.KEEP_SECONDS", 600), patch("compasso._lease.lease.KEEP_SECONDS", 600):
            self.client.work(self.name, begun.append, **options)
            self.result(numbers[-1])
        self.assertEqual([job.n for job in begun], numbers)
        return list(Counter(job.lease for job in begun).values())

    def test_jobs_share_a_lease_and_keep_their_order(self) -> None:
        self.assertEqual(self.drain(ahead=True), [1, 17, 2])

    def test_without_the_option_each_lease_has_one_job(self) -> None:
        self.assertEqual(self.drain(), [1] * 20)

    @patch("compasso._lease.prefetch.KEEP_SECONDS", 600)
    def test_the_jobs_behind_a_slow_one_are_released_and_a_dropped_one_never_begins(self) -> None:
        numbers = self.fill(*range(5))
        begun: list[int] = []
        may_end = threading.Event()
        self.addCleanup(may_end.set)

        def handle(job: Job) -> None:
            begun.append(job.payload)
            if job.payload == 2:
                may_end.wait()

        self.client.work(self.name, handle, ahead=True)
        self.until(lambda: [self.job(n)["state"] for n in numbers] == ["done", "done", "leased", "waiting", "waiting"])
        self.client.call("queue.drop", {"queue": self.name, "jobs": [numbers[3]]})
        may_end.set()
        self.result(numbers[4])
        self.assertEqual([begun, self.job(numbers[4])["attempt"]], [[0, 1, 2, 4], 1])

    @patch("compasso._lease.prefetch.KEEP_SECONDS", 600)
    @patch("compasso._lease.lease.KEEP_SECONDS", 600)
    def test_a_stop_releases_the_jobs_ahead(self) -> None:
        numbers = self.fill(*range(4))
        is_known = threading.Event()

        def handle(job: Job) -> None:
            if is_known.wait() and job.payload == 2:
                worker.stop()

        worker = self.client.work(self.name, handle, ahead=True)
        is_known.set()
        worker.wait()
        fates = [(job["state"], job["attempt"]) for job in map(self.job, numbers[2:])]
        self.assertEqual(fates, [("done", 1), ("waiting", 0)])
