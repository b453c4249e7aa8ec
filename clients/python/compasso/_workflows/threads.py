"""The job of a workflow whose handler runs in a thread.

`all` and `race` run each of their functions as a *branch*, in a thread of its own. The branches of a handler take
turns: one runs until it waits for an operation, and then the next one that is ready. So every replay runs them in the
same order, and the handler is at rest exactly when none is ready. Only the functions of runs are called side by side.

A thread that the program has started itself does not take these turns, so its rest can only be assumed after a pause.
"""

import inspect
import threading
from _thread import RLock
from collections import deque
from collections.abc import Callable
from contextvars import copy_context
from functools import partial
from typing import Any, NoReturn, TypeVar, Unpack, overload

from .._errors import log
from .._generics import Next, NextResult, Payload, PayloadOf
from .._handle import BaseQueue
from .._job import BaseJob
from .._loop import Timer
from .._options import Duration, StepOptions
from .._threads import Task, run_handler, wait_for
from .context import BaseContext
from .reaction import Verdict
from .record import Ending
from .replay import Demand
from .runs import Called, OnCalled, RunContext
from .side_by_side import Caller, Member, Strand

Value = TypeVar("Value")
Other = TypeVar("Other")

# With threads of the program, the handler has so long to react to an outcome, and so long before it is parked.
REST_SECONDS = 0.005
PARKING_SECONDS = 0.2


class GivenBack(BaseException):
    """Ends a handler or a branch that is abandoned. That is no failure, so it is no Exception."""


class Turns:
    """The handler's thread, or a thread of the program, with its branches."""

    def __init__(self) -> None:
        self.is_taken = True
        self.ready: deque[Branch] = deque()


class Branch:
    def __init__(self, turns: Turns, strand: Strand, caller: Caller = "own") -> None:
        self.turns = turns
        self.strand = strand
        self.caller = caller
        self.member: Member | None = None
        self.is_waiting = False
        """Whether it neither has the turn nor is ready."""
        self.is_calling = False
        self.has_lost = False
        self.demand: Demand | None = None
        self.function: Callable[[RunContext], Any] | None = None
        self.ending: Ending | None = None
        self.children: list[Branch] = []
        self._orders: deque[Task | None] = deque()
        self._bell = threading.Event()

    def order(self, task: Task | None) -> None:
        """None gives it the turn."""
        self._orders.append(task)
        self._bell.set()

    def await_turn(self) -> None:
        while True:
            while not self._orders:
                wait_for(self._bell)
                self._bell.clear()
            if (task := self._orders.popleft()) is None:
                return
            task()


class WorkflowContext(BaseContext[Payload]):
    """What the handler of a workflow gets. When the workflow is parked, its operations raise a BaseException."""

    _has_own_task = False

    def __init__(
        self, attempt: BaseJob[Any], signal: threading.Event, on_error: Callable[[BaseException, Any], Any]
    ) -> None:
        super().__init__(attempt, signal, on_error)
        self.signal = signal
        """Set when the handler is abandoned, as by a drop, the time limit or a lost lease."""
        # The loop may be a real thread beside greenlets, so this is the lock that gevent does not replace.
        self._lock = RLock()
        self._root = Branch(Turns(), self._side_by_side.root)
        self._branches: dict[threading.Thread, Branch] = {}
        self._waiting: dict[Demand, Branch] = {}
        self._has_other_threads = False
        self._resting = Timer()
        self._over.listen(self._abandon)

    def run(self, name: str, function: Callable[[RunContext], Value]) -> Value:
        """Calls the function, and stores its value. A replay gets that value, and does not call the function.

        If it raises, it is called again by the workflow's `attempts` and back-off, or as a JobError says. After its
        last attempt, this raises RunError.
        """
        if inspect.iscoroutinefunction(function):
            raise TypeError(f"the function of the run {name!r} must not be async here; compasso.aio takes async ones")
        value: Value = self._perform(self._make_run(name, function), function)
        return value

    def step(
        self, name: str, queue: BaseQueue[Next, NextResult], payload: PayloadOf[Next], **options: Unpack[StepOptions]
    ) -> NextResult:
        """Adds a job to a queue, or starts a workflow, and waits for its result. A replay gets the same job.

        Raises CallError `job_dead` or `job_dropped`.
        """
        result: NextResult = self._perform(self._make_step(name, queue, payload, options))
        return result

    def sleep(self, name: str, ms: Duration) -> None:
        """Waits without a worker. The first call fixes when the sleep ends."""
        self._perform(self._make_sleep(name, ms))

    def wait_for(self, name: str, *, timeout_ms: Duration | None = None) -> Any:
        """Waits without a worker for the next signal of this name, and returns its value.

        Raises CallError `wait_timeout`.
        """
        return self._perform(self._make_wait_for(name, timeout_ms))

    def all(self, *branches: Callable[[], Value]) -> list[Value]:
        """Runs functions that begin operations side by side, and returns their results.

        The first exception is raised here, and the other branches have then lost, as in a race.
        """
        results = self._branch("all", branches, len(branches))
        return [results[index] for index in range(len(branches))]

    gather = all

    @overload
    def race(self, first: Callable[[], Value], second: Callable[[], Other], /) -> Value | Other: ...
    @overload
    def race(self, first: Callable[[], Any], /, *others: Callable[[], Any]) -> Any: ...
    def race(self, first: Callable[[], Any], /, *others: Callable[[], Any]) -> Any:
        """Like `all`, but gives the outcome of the branch that ends first. A BaseException ends the others."""
        return self._branch("race", (first, *others), 1).popitem()[1]

    def begin_again(self, payload: Payload) -> NoReturn:
        """Ends the handler, and starts it again with this payload and an empty record.

        The workflow keeps its id and its unread signals.
        """
        again = self._make_again(payload)
        with self._lock:
            self._check_goes_on(self._current())
            self._handler_end = again
            self._react()
        raise GivenBack("the workflow begins again")

    def _note_root(self) -> None:
        self._branches[threading.current_thread()] = self._root

    def _current(self) -> Branch:
        if (thread := threading.current_thread()) not in self._branches:
            self._branches[thread] = Branch(Turns(), self._side_by_side.root, "foreign")
            self._has_other_threads = True
        return self._branches[thread]

    def _check_goes_on(self, branch: Branch) -> None:
        if self._is_over:
            raise GivenBack("the handler is abandoned")
        if branch.has_lost:
            raise GivenBack("another branch has ended first")

    def _perform(self, demand: Demand, function: Callable[[RunContext], Any] | None = None) -> Any:
        with self._lock:
            branch = self._current()
            self._check_goes_on(branch)
            branch.demand, branch.function, branch.ending = demand, function, None
            self._waiting[demand] = branch
            member = branch.member = self._enter(demand, branch.strand, branch.caller)
            self._changes.append(("begun", demand))
            self._pause(branch)
        branch.await_turn()
        with self._lock:
            del self._waiting[demand]
            self._side_by_side.leave(member)
            branch.demand = None
            self._check_goes_on(branch)
        assert branch.ending is not None
        if branch.ending.error is not None:
            raise branch.ending.error
        return branch.ending.value

    def _branch(self, method: str, functions: tuple[Callable[[], Any], ...], needed: int) -> dict[int, Any]:
        """Returns the results of the branches that end first, by their indexes."""
        self._check_outside_runs("begin branches")
        if not all(map(callable, functions)):
            raise TypeError('each branch must be a function, as in lambda: job.wait_for("cancel")')
        results: dict[int, Any] = {}
        errors: list[BaseException] = []

        def follow(index: int, child: Branch) -> None:
            child.await_turn()
            try:
                self._check_goes_on(child)
                result, error = run_handler(lambda _: functions[index](), None), None
            except BaseException as raised:
                result, error = None, raised
            with self._lock:
                del self._branches[threading.current_thread()]
                if not child.has_lost:
                    if error is None:
                        results[index] = result
                    else:
                        errors.append(error)
                    if errors or len(results) == needed:
                        self._lose(children)
                        self._make_ready(parent)
                self._pass_turn(child.turns)

        with self._lock:
            parent = self._current()
            self._check_goes_on(parent)
            group = parent.member = self._enter(method, parent.strand, parent.caller)
        children = parent.children = []
        try:
            for index in range(len(functions)):
                child = Branch(parent.turns, Strand(group))
                thread = threading.Thread(target=copy_context().run, args=(follow, index, child), daemon=True)
                thread.start()
                with self._lock:
                    self._branches[thread] = child
                    children.append(child)
                    parent.turns.ready.append(child)
        except RuntimeError as error:
            # A replay might get its threads, so the handler must not act on this.
            with self._lock:
                self._lose(children)
            self._loop.soon(partial(self._execution.fail, error))
        if functions:
            with self._lock:
                self._pause(parent)
            parent.await_turn()
        with self._lock:
            self._side_by_side.leave(group)
            self._check_goes_on(parent)
        if errors:
            raise errors[0]
        return results

    def _deliver(self, demand: Demand, ending: Ending) -> None:
        with self._lock:
            self._deliveries += 1
            if (branch := self._waiting.get(demand)) is not None:
                branch.ending = ending
                self._make_ready(branch)
            if self._has_other_threads:
                self._assume_rest()

    def _call_function(self, demand: Demand, run: RunContext, on_called: OnCalled) -> None:
        with self._lock:
            if (branch := self._waiting.get(demand)) is None or not branch.is_waiting or self._over.is_set:
                on_called(None)
            else:
                branch.is_calling = True
                branch.order(partial(self._call, branch, demand, run, on_called))

    def _call(self, branch: Branch, demand: Demand, run: RunContext, on_called: OnCalled) -> None:
        assert branch.function is not None
        called: Called | BaseException
        try:
            with self._inside(demand):
                called = Called.with_value(demand, run_handler(branch.function, run))
        except Exception as error:
            called = Called.with_error(error)
            try:
                self._on_error(error, self)
            except Exception:
                log.exception("on_error has failed")
        except BaseException as error:
            called = error
        with self._lock:
            branch.is_calling = False
            on_called(called)
            if branch.has_lost or self._over.is_set:
                self._make_ready(branch)

    def _end(self, end: Verdict) -> None:
        with self._lock:
            self._handler_end = self._handler_end or end
            self._pass_turn(self._root.turns)

    def _abandon(self) -> None:
        with self._lock:
            for branch in self._branches.values():
                self._make_ready(branch)

    # The caller of the methods below holds the lock.

    def _lose(self, branches: list[Branch]) -> None:
        for branch in branches:
            branch.has_lost = True
            if branch.demand is not None:
                self._changes.append(("lost", branch.demand))
            if branch.member is not None:
                self._side_by_side.leave(branch.member)
            self._lose(branch.children)
            self._make_ready(branch)

    def _make_ready(self, branch: Branch) -> None:
        if branch.is_waiting and not branch.is_calling:
            branch.is_waiting = False
            branch.turns.ready.append(branch)
            if not branch.turns.is_taken:
                self._pass_turn(branch.turns)

    def _pause(self, branch: Branch) -> None:
        branch.is_waiting = True
        if self._over.is_set:
            self._make_ready(branch)
        self._pass_turn(branch.turns)

    def _pass_turn(self, turns: Turns) -> None:
        turns.is_taken = bool(turns.ready)
        if turns.ready:
            turns.ready.popleft().order(None)
        elif self._has_other_threads:
            self._loop.soon(self._assume_rest)
        else:
            self._react()

    def _assume_rest(self) -> None:
        """Only the loop calls this."""

        def react() -> None:
            with self._lock:
                self._react(PARKING_SECONDS)

        self._resting.cancel()
        self._resting = self._loop.after(REST_SECONDS, react)
