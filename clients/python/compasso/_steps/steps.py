"""The steps of one attempt. sender.py stores them, and results.py waits for them.

- A job is done only if each step that it has begun is stored, or its handler has been told why that is not.
- An attempt whose steps were interrupted has failed, even if its handler catches that.
- A stop is no failure of a step, so `except Exception` does not see it.
"""

import copy
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from .._errors import CallError, FinalStepError
from .._flag import Flag
from .._plans import Plan, Until
from .._threads import Task
from .results import LinkedResults, UnlinkedResults
from .sender import Sender
from .step import GivenBack, Parent, Step

# How long a stopping worker tries to store the steps of a handler that has ended.
STORING_SECONDS = 15


class Steps:
    """The handler's side uses `begin`, `refused` and `close`. The rest belongs to the loop.

    `over` aborts the steps. `on_wait` is called when the job begins to wait for one, and `on_failure` when the attempt
    cannot go on: its lease is lost, a step has changed, or there is a deadlock.
    """

    def __init__(self, parent: Parent, over: Flag, on_wait: Task, on_failure: Callable[[CallError], None]) -> None:
        self.refused: list[tuple[Step, BaseException]] = []
        """The steps that were never stored, each with the reason."""
        self.is_withholding = False
        """For a job that will be given back: its further steps are not stored, and wait until it is."""
        self._parent = parent
        self._loop = parent.brokers.loop
        self._over = over
        self._on_wait = on_wait
        self._on_failure = on_failure
        self._names: dict[str, object] = {}
        self._senders: dict[str, Sender] = {}
        self._linked = LinkedResults(parent, self._settle, self._fail, self.is_waiting)
        self._unlinked = UnlinkedResults(parent, self._settle)
        self._pending: dict[Step, None] = {}
        self._reason: CallError | None = None
        """Why no step gets its result any more."""
        self._failure: BaseException | None = None
        self._closed_at: float | None = None
        self._has_returned = False
        self._stored = Flag()
        over.listen(partial(self._loop.soon, self._abort_if_over))

    def begin(self, step: Step, has_waiter: bool) -> None:
        # One operation, because several threads may begin steps at once.
        if self._names.setdefault(step.name, claim := object()) is not claim:
            raise ValueError(f"job {self._parent.n} has two steps {step.name!r}; each needs its own name")
        self._loop.soon(partial(self._add, step, has_waiter))

    def close(self, raised: BaseException | None) -> Plan[BaseException | None]:
        """Call this when the handler has ended. Returns why the attempt has failed, or None."""
        self._loop.soon(partial(self._close, raised is None))
        yield Until(self._stored)
        return raised if self._failure is None else self._failure

    def is_waiting(self) -> bool:
        """Whether the job waits for steps, or for room in their queues."""
        if self._parent.ended.is_set:
            return False
        if self._closed_at is None:
            return any(step.is_awaited() for step in self._pending)
        is_late = time.monotonic() - self._closed_at > STORING_SECONDS
        return is_late or any(sender.is_full for sender in self._senders.values())

    def _add(self, step: Step, has_waiter: bool) -> None:
        self._pending[step] = None
        if self._stored.is_set:
            self._parent.warn(f"a step was not added, because its handler had ended: {step.name!r}")
        elif self._reason is not None:
            self._abort(self._reason)
        self._abort_if_over()
        if self._parent.ended.is_set or self.is_withholding:
            return
        if step.queue not in self._senders:
            self._senders[step.queue] = Sender(self._parent, step.queue, self._follow, self._refuse, self._conclude)
        self._senders[step.queue].add(step)
        if has_waiter:
            self._on_wait()

    def _follow(self, stored: list[Step], after: int | None) -> None:
        if after is None:
            self._unlinked.add(stored)
        else:
            self._linked.add(stored, after)

    def _settle(self, step: Step, result: Any, error: CallError | None) -> None:
        self._senders[step.queue].note_room()
        if self._closed_at is None and step in self._pending:
            del self._pending[step]
            step.result, step.error = result, error
            step.settled.set()

    def _refuse(self, step: Step, refusal: CallError) -> None:
        if refusal.code == "lease_lost":
            self._fail(refusal)
        elif refusal.code == "already_exists":
            self._fail(FinalStepError("step_changed", refusal.description))
        else:
            description = f"step {step.name!r}: {refusal.description.removeprefix('jobs.0.')}"
            error = CallError(refusal.code, description, False, refusal.reason)
            self.refused.append((step, error))
            self._settle(step, None, error)

    def _fail(self, error: CallError) -> None:
        if not (self._parent.ended.is_set or self._over.is_set):
            self._failure = error
            self._on_failure(error)
            self._abort(error)

    def _abort_if_over(self) -> None:
        if self._over.is_set:
            self._abort(self._over.error())

    def _abort(self, reason: CallError) -> None:
        self._reason = reason
        self._parent.ended.set()
        if self._pending and self._failure is None and not self._stored.is_set:
            self._failure = reason
        for step in self._pending:
            # A copy, because each thread adds its own traceback.
            step.error = GivenBack(reason.description) if reason.code == "closed" else copy.copy(reason)
            step.settled.set()
        self._pending.clear()
        self._conclude()

    def _close(self, has_returned: bool) -> None:
        self._closed_at, self._has_returned = time.monotonic(), has_returned
        self._abort_if_over()
        self._conclude()

    def _conclude(self) -> None:
        """Lets `close` return if no step is left to store. Only a handler that has returned waits for room."""
        if self._closed_at is None or self._stored.is_set:
            return
        is_storing = any(one.unsent and (self._has_returned or not one.is_full) for one in self._senders.values())
        if is_storing and not self._parent.ended.is_set:
            if self.is_waiting():
                self._on_wait()
            return
        if self._has_returned and self._failure is None:
            self._failure = next((error for step, error in self.refused if not step.is_error_seen()), None)
            if self._failure is None and (errors := [error for _, error in self.refused]):
                # The error of a thread may have ended in a future that nobody reads.
                self._parent.warn(f"a handler has returned, but {len(errors)} of its steps were not added: {errors[0]}")
            if self._failure is None and (left := next((one for one in self._pending if one.is_awaited()), None)):
                self._parent.warn(f"a handler has ended before a step; {left.name!r} runs, but nothing gets its result")
        self._parent.ended.set()
        self._stored.set()
