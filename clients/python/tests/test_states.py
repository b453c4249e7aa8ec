"""The states of a lease's attempts."""

import unittest

from compasso._job import BaseJob, failed
from compasso._lease.states import AttemptStates


def states_of(count: int, batch: int, **fields: object) -> AttemptStates:
    item = {"id": "a", "attempt": 1, "timestamp": 0, "channel": "q", **fields}
    return AttemptStates([BaseJob({**item, "n": n}, 9) for n in range(count)], batch)


class States(unittest.TestCase):
    def test_a_lost_job_is_not_released_with_its_neighbours(self) -> None:
        states = states_of(3, 2)
        states.begin(states.current)
        states.lose()
        self.assertEqual(list(map(states.of, states.jobs)), ["lost", "pending", "prefetched"])
        for job in states.jobs:
            states.give_back(job)
        self.assertEqual([outcome.job.n for outcome in states.collect()], [1, 2])
        self.assertEqual(states.busy, 0)

    def test_an_attempt_begins_once_and_has_one_outcome(self) -> None:
        states = states_of(1, 1)
        job = states.current
        states.begin(job)
        with self.assertRaisesRegex(AssertionError, "job 0 cannot go from running to running"):
            states.begin(job)
        states.give_back(job)
        states.end(job, failed(job, ValueError("late")))
        self.assertEqual([outcome.kind for outcome in states.collect()], ["released"])
        self.assertEqual(states.collect(), [])

    def test_an_attempt_that_has_failed_while_fetching_never_begins(self) -> None:
        states = states_of(1, 1, large={})
        job = states.current
        states.end(job, failed(job, TimeoutError()))
        states.fetched()
        self.assertFalse(states.begin(job))
