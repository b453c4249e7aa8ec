"""The job of a workflow whose handler runs in a thread.

`all`, `race` and `shield` run each of their functions as a *branch*, in a thread of its own. These threads are
*actors*, which take turns: one runs until it waits for an operation, and then the next one that is ready. So every
replay runs them in the same order, and the handler is at rest exactly when none is ready. Only the functions of runs
are called side by side.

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

from .._errors import CallError, log
from .._generics import Next, NextResult, Payload, PayloadOf
from .._handle import BaseQueue
from .._job import BaseJob
from .._loop import Timer
from .._options import Duration, RunOptions, StepOptions
from .._threads import Task, run_handler, wait_for
from .branches import Awaited, Group, Method
from .calling import CallEnd, Calling, RunContext
from .context import BaseContext
from .demand import Demand, Outcome
from .reaction import Verdict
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
        self.ready: deque[Actor] = deque()


class Actor:
    def __init__(self, turns: Turns, strand: Strand, caller: Caller = "own") -> None:
        self.turns = turns
        self.strand = strand
        self.caller = caller
        self.member: Member | None = None
        """What it awaits."""
        self.is_waiting = False
        """Whether it neither has the turn nor is ready."""
        self.is_calling = False
        self.has_lost = False
        self.function: Callable[[RunContext], Any] | None = None
        self.outcome: Outcome | None = None
        self.children: list[Actor] = []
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
        """Set when the handler is abandoned, as by a drop or a lost lease. A run's function has its own."""
        # The loop may be a real thread beside greenlets, so this is the lock that gevent does not replace.
        self._lock = RLock()
        self._root = Actor(Turns(), self._side_by_side.root)
        self._actors: dict[threading.Thread, Actor] = {}
        self._waiting: dict[Awaited, Actor] = {}
        self._has_other_threads = False
        self._resting = Timer()
        self._over.listen(self._abandon)

    def run(self, name: str, function: Callable[[RunContext], Value], **options: Unpack[RunOptions]) -> Value:
        """Calls the function, and stores its value. A replay gets that value, and does not call the function.

        If it raises, it is called again by its `attempts` and back-off, or as a JobError says. After its last attempt,
        this raises RunError. A function with a time limit has a thread of its own.
        """
        if inspect.iscoroutinefunction(function):
            raise TypeError(f"the function of the run {name!r} must not be async here; compasso.aio takes async ones")
        value: Value = self._perform(self._make_run(name, function, options), function)
        return value

    def step(
        self, name: str, queue: BaseQueue[Next, NextResult], payload: PayloadOf[Next], **options: Unpack[StepOptions]
    ) -> NextResult:
        """Adds a job to a queue, or starts a workflow, and waits for its result. A replay gets the same job.

        Raises StepError, or CallError `job_dropped`.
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

        If one raises, the others are cancelled as in a race, and then this raises too.
        """
        results: list[Value] = self._branch("all", branches)
        return results

    gather = all

    @overload
    def race(self, first: Callable[[], Value], second: Callable[[], Other], /) -> Value | Other: ...
    @overload
    def race(self, first: Callable[[], Any], /, *others: Callable[[], Any]) -> Any: ...
    def race(self, first: Callable[[], Any], /, *others: Callable[[], Any]) -> Any:
        """Gives the outcome of the function that ends first. The others get Cancelled, and may clean up."""
        return self._branch("race", (first, *others))

    def shield(self, function: Callable[[], Value]) -> Value:
        """Runs a function that no cancellation may interrupt, such as an undo. Only then does this raise Cancelled."""
        value: Value = self._branch("shield", (function,))
        return value

    def begin_again(self, payload: Payload) -> NoReturn:
        """Ends the handler, and starts it again with this payload and an empty record.

        The workflow keeps its id and its unread signals. In a branch that has lost, this raises Cancelled instead.
        """
        again = self._make_again(payload)
        with self._lock:
            actor = self._current()
            self._check_goes_on(actor)
            self._check_is_not_doomed(actor.strand)
            self._handler_end = again
            self._react()
        raise GivenBack("the workflow begins again")

    def _note_root(self) -> None:
        self._actors[threading.current_thread()] = self._root

    def _current(self) -> Actor:
        if (thread := threading.current_thread()) not in self._actors:
            self._actors[thread] = Actor(Turns(), self._side_by_side.root, "foreign")
            self._has_other_threads = True
        return self._actors[thread]

    def _check_goes_on(self, actor: Actor) -> None:
        if self._is_over:
            raise GivenBack("the handler is abandoned")
        if actor.has_lost:
            raise GivenBack("another branch has ended first")

    def _perform(self, demand: Demand, function: Callable[[RunContext], Any] | None = None) -> Any:
        with self._lock:
            actor = self._current()
            self._check_goes_on(actor)
            actor.function = function
            self._expect(actor, demand)
            self._pause(actor)
        return self._await_outcome(actor)

    def _await_outcome(self, actor: Actor) -> Any:
        actor.await_turn()
        with self._lock:
            assert actor.member is not None
            del self._waiting[actor.member.awaited]
            self._side_by_side.leave(actor.member)
            outcome, actor.outcome, actor.member, actor.children = actor.outcome, None, None, []
            self._check_goes_on(actor)
        assert outcome is not None
        return outcome.unwrap()

    def _branch(self, method: Method, functions: tuple[Callable[[], Any], ...]) -> Any:
        self._check_outside_runs("begin branches")
        if not all(map(callable, functions)):
            raise TypeError('each branch must be a function, as in lambda: job.wait_for("cancel")')
        group = Group(method, len(functions))
        with self._lock:
            parent = self._current()
            self._check_goes_on(parent)
            if not functions:
                return []
            member = self._expect(parent, group)
        try:
            for function, branch in zip(functions, group.branches, strict=True):
                child = Actor(parent.turns, Strand(branch, member))
                arguments = self._follow, function, child, parent
                thread = threading.Thread(target=copy_context().run, args=arguments, daemon=True)
                thread.start()
                with self._lock:
                    self._actors[thread] = child
                    parent.children.append(child)
                    parent.turns.ready.append(child)
        except RuntimeError as error:
            # A replay might get its threads, so the handler must not act on this.
            with self._lock:
                self._lose(parent.children)
            self._loop.soon(partial(self._execution.fail, error))
        with self._lock:
            self._pause(parent)
        return self._await_outcome(parent)

    def _follow(self, function: Callable[[], Any], child: Actor, parent: Actor) -> None:
        child.await_turn()
        try:
            self._check_goes_on(child)
            outcome = Outcome(run_handler(lambda _: function(), None))
        except BaseException as error:
            outcome = Outcome(error=error)
        with self._lock:
            del self._actors[threading.current_thread()]
            if not child.has_lost and (of_group := self._end_strand(child.strand, outcome)) is not None:
                self._lose(parent.children)
                parent.outcome = of_group
                self._make_ready(parent)
            self._pass_turn(child.turns)

    def _deliver(self, outcomes: dict[Awaited, Outcome], abandons_losers: bool) -> None:
        with self._lock:
            self._deliveries += 1
            self._abandons_losers = abandons_losers
            for awaited, outcome in outcomes.items():
                if (actor := self._waiting.get(awaited)) is not None:
                    actor.outcome = outcome
                    self._make_ready(actor)
            if self._has_other_threads:
                self._assume_rest()

    def _call_function(self, calling: Calling) -> None:
        with self._lock:
            if (actor := self._waiting.get(calling.demand)) is None or not actor.is_waiting or self._over.is_set:
                calling.end(None)
                return
            assert actor.function is not None
            actor.is_calling = True
            calling.over.listen(partial(self._end_call, actor))
            actor.order(partial(self._call_aside if calling.is_timed else self._call, actor.function, calling))

    def _call_aside(self, function: Callable[[RunContext], Any], calling: Calling) -> None:
        """Nothing can end a thread, so the actor could not go on after the time limit if it made the call."""
        try:
            threading.Thread(target=copy_context().run, args=(self._call, function, calling), daemon=True).start()
        except RuntimeError as error:
            calling.end(error)

    def _call(self, function: Callable[[RunContext], Any], calling: Calling) -> None:
        called: CallEnd = None
        try:
            if calling.stop.reason is None:
                with self._inside(calling):
                    called = calling.with_value(run_handler(function, calling.run))
        except Exception as error:
            if (called := calling.with_error(error)) is not None:
                self._report(error)
        except BaseException as error:
            called = error
        calling.end(called)

    def _end_call(self, actor: Actor) -> None:
        with self._lock:
            actor.is_calling = False
            if actor.has_lost or self._over.is_set:
                self._make_ready(actor)

    def _report_time_out(self, run: Demand, error: CallError) -> None:
        with self._lock:
            if (actor := self._waiting.get(run)) is not None and actor.is_waiting:
                actor.order(partial(self._report, error))

    def _report(self, error: Exception) -> None:
        try:
            self._on_error(error, self)
        except Exception:
            log.exception("on_error has failed")

    def _end(self, end: Verdict) -> None:
        with self._lock:
            self._handler_end = self._handler_end or end
            self._pass_turn(self._root.turns)

    def _abandon(self) -> None:
        with self._lock:
            for actor in self._actors.values():
                self._make_ready(actor)

    # The caller of the methods below holds the lock.

    def _expect(self, actor: Actor, awaited: Awaited) -> Member:
        self._waiting[awaited] = actor
        actor.member = self._enter(awaited, actor.strand, actor.caller)
        return actor.member

    def _lose(self, actors: list[Actor]) -> None:
        """Abandons their branches, which can then begin no operation."""
        for actor in actors:
            actor.has_lost = True
            if actor.member is not None:
                self._leave_early(actor.member)
                self._side_by_side.leave(actor.member)
            self._lose(actor.children)
            self._make_ready(actor)

    def _make_ready(self, actor: Actor) -> None:
        if actor.is_waiting and not actor.is_calling:
            actor.is_waiting = False
            actor.turns.ready.append(actor)
            if not actor.turns.is_taken:
                self._pass_turn(actor.turns)

    def _pause(self, actor: Actor) -> None:
        actor.is_waiting = True
        if self._over.is_set:
            self._make_ready(actor)
        self._pass_turn(actor.turns)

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
