"""The state of each attempt of a lease, with the names of src/client/queues/lease/states.ts.

The jobs of a lease share one slot, and begin in the order of the take. So only the current one can be fetching, running
or lost, all before it have ended, and none after it has begun.
"""

from _thread import RLock
from typing import Literal

from .._job import BaseJob, Outcome, deferred, released

State = Literal["prefetched", "pending", "fetching", "running", "lost", "ended", "settled"]

# Nothing leads back from `running` or `ended`, so an attempt begins at most once, and gets at most one outcome.
TRANSITIONS: dict[State, tuple[State, ...]] = {
    # It came beyond the worker's batch, and its handler has not begun.
    "prefetched": ("running", "ended"),
    # It belongs to the batch, and its handler has not begun.
    "pending": ("running", "ended"),
    # It lacks its large payload. Such a job is alone in its lease.
    "fetching": ("pending", "ended"),
    # Its handler has begun. If that fails only because it was aborted, the attempt gets no outcome.
    "running": ("ended", "lost", "settled"),
    # It still runs, but its job has left the lease.
    "lost": ("ended", "settled"),
    # It has an outcome, which the cluster has not answered. Whatever its handler still does is ignored.
    "ended": ("settled",),
    # Its outcome is answered, or it gets none.
    "settled": (),
}
OVER = ("ended", "settled")


class AttemptStates:
    """The loop and the thread or task of the handlers both use it. Only `_move` changes a state."""

    def __init__(self, jobs: list[BaseJob], batch: int) -> None:
        # The loop may be a real thread beside greenlets, so this is the lock that gevent does not replace.
        self.lock = RLock()
        """Each method is atomic. Hold this to act on a state that you have read, and never wait meanwhile.

        The child of a fork must not take it: the thread that held it may not exist there.
        """
        self.jobs = jobs
        self.current = jobs[0]
        """The last job that has begun, or else the first."""
        self.begun = 0
        self.busy = len(jobs)
        """The number of attempts that have not ended."""
        self._states: dict[BaseJob, State] = dict.fromkeys(jobs, "pending")
        for job in jobs[batch:]:
            self._states[job] = "prefetched"
        if "large" in self.current._item:
            self._states[self.current] = "fetching"
        self._uncollected: list[Outcome] = []

    def of(self, job: BaseJob) -> State:
        return self._states[job]

    @property
    def is_running(self) -> bool:
        with self.lock:
            return self._states[self.current] in ("running", "lost")

    def unended(self) -> list[BaseJob]:
        with self.lock:
            return [job for job, state in self._states.items() if state not in OVER] if self.busy else []

    def unbegun(self) -> list[BaseJob]:
        with self.lock:
            return [job for job in self.unended() if self._states[job] not in ("running", "lost")]

    def fetched(self) -> None:
        with self.lock:
            if self._states[self.current] == "fetching":
                self._move(self.current, "pending")

    def begin(self, job: BaseJob) -> bool:
        """Returns False if the loop has ended the attempt first."""
        with self.lock:
            if self._states[job] in OVER:
                return False
            self._move(job, "running")
            self.current = job
            self.begun += 1
            return True

    def lose(self) -> None:
        with self.lock:
            if self._states[self.current] == "running":
                self._move(self.current, "lost")

    def end(self, job: BaseJob, outcome: Outcome | None) -> None:
        """Only the first end of an attempt counts. With None, the cluster is told nothing."""
        with self.lock:
            if self._states[job] in OVER:
                return
            # A job that parks or is postponed gets no other outcome. Like a release, that would undo a lost attempt.
            if job._deferral is not None:
                outcome = None if self._states[job] == "lost" else deferred(job, job._deferral)
            self._move(job, "settled" if outcome is None else "ended")
            self.busy -= 1
            if outcome is not None:
                self._uncollected.append(outcome)

    def give_back(self, job: BaseJob) -> None:
        """A lost job has used its attempt. A release would undo that, and revive the job if it has died of the loss."""
        with self.lock:
            self.end(job, None if self._states[job] == "lost" else released(job))

    def collect(self, but: BaseJob | None = None) -> list[Outcome]:
        """Hands out each outcome once, in the order in which the attempts have ended."""
        with self.lock:
            outcomes = self._uncollected
            if but is None:
                self._uncollected = []
                return outcomes
            self._uncollected = [outcome for outcome in outcomes if outcome.job is but]
            return [outcome for outcome in outcomes if outcome.job is not but]

    def settle(self, answered: list[Outcome]) -> None:
        with self.lock:
            for outcome in answered:
                self._move(outcome.job, "settled")

    def _move(self, job: BaseJob, state: State) -> None:
        if state not in TRANSITIONS[self._states[job]]:
            raise AssertionError(f"the attempt at job {job.n} cannot go from {self._states[job]} to {state}")
        self._states[job] = state
