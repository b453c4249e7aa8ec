"""`Client.result`: the result of a job, or the error that says why it has none."""

import math
import threading
import weakref
from datetime import timedelta
from functools import partial
from typing import Any

from ._awaited import AwaitedJobs, Reader, has_ended
from ._calls import Brokers, Call
from ._codec import Data, Fields, encode_fields
from ._connection import OnReply
from ._errors import CallError, Cancelled
from ._flag import Flag
from ._interruption import Interruption, current_interruption
from ._large.call import WholeCall
from ._loop import Timer
from ._plans import Ask, Plan, Until

# How long the last look at a job may take after the deadline.
LAST_LOOK_SECONDS = 1

_awaited: weakref.WeakKeyDictionary[Brokers, AwaitedJobs] = weakref.WeakKeyDictionary()


def result_of(brokers: Brokers, queue: str, n: int, deadline_ms: float | timedelta) -> Plan[Any]:
    seconds = deadline_ms.total_seconds() if isinstance(deadline_ms, timedelta) else deadline_ms / 1000
    # What cannot be encoded must fail in the caller's thread.
    fields = encode_fields({"queue": queue, "n": n})
    # If the loop cannot serve this thread, the call below says why.
    can_wait = seconds > 0 and brokers.loop.is_running and threading.current_thread() is not brokers.loop.thread
    end = (yield from _wait(brokers, queue, n, seconds)) if can_wait else None
    if end is None:
        end = yield Ask(WholeCall(brokers, "queue.job", fields, until_answered=True), LAST_LOOK_SECONDS)
    job = f"job {n} of queue {queue!r}"
    if end.get("stale"):
        raise CallError("timeout", f"the state of {job} is not certain, because a server does not answer", True)
    if not has_ended(end):
        raise CallError("timeout", f"{job} is still {end['state']}", True)
    if end.get("cancelled"):
        raise Cancelled("cancelled", f"{job} was cancelled")
    if end["state"] == "dropped":
        raise CallError("job_dropped", f"{job} was dropped")
    if end["state"] == "dead":
        raise CallError("job_dead", f"{job} is dead: {end.get('error') or 'its last lease ran out'}")
    return end.get("result")


def _wait(brokers: Brokers, queue: str, n: int, seconds: float) -> Plan[Data | None]:
    """Returns None if the job has not ended in time."""
    ends: list[Data | CallError] = []
    timers: list[Timer] = []
    ended = Flag()

    def on_end(end: Data | CallError) -> None:
        ends.append(end)
        leave()
        ended.set()

    def begin() -> None:
        _awaited_by(brokers).add([reader])
        if seconds < math.inf:
            timers.append(brokers.loop.after(seconds, ended.set))

    def leave() -> None:
        reader.leave()
        for timer in timers:
            timer.cancel()

    reader = Reader(queue, n, on_end)
    interruption = current_interruption.get()
    if interruption is None or interruption.is_over:
        interruption = Interruption()
    try:
        brokers.loop.soon(begin)
        with interruption.asked.listening(ended.set):
            yield Until(ended)
    finally:
        if not ends:
            brokers.loop.soon(leave)
    end = ends.pop() if ends else None
    if end is None and interruption.asked.is_set:
        raise interruption.refuse_wait()
    if isinstance(end, CallError):
        raise end
    return end


def _awaited_by(brokers: Brokers) -> AwaitedJobs:
    if brokers not in _awaited:
        # A strong reference would keep the connections of a forgotten client open.
        _awaited[brokers] = AwaitedJobs(brokers.loop, partial(_ask, weakref.ref(brokers)))
    return _awaited[brokers]


def _ask(owner: "weakref.ref[Brokers]", service: str, fields: Fields, on_reply: OnReply) -> Call | None:
    if (brokers := owner()) is None:
        return None
    try:
        call = WholeCall(brokers, service, fields, until_answered=True)
    except CallError as refusal:
        brokers.loop.soon(partial(on_reply, refusal))
        return None
    call.start(on_reply)
    return call
