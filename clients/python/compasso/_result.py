"""Waits for the end of a job."""

import math
import time
from datetime import timedelta
from typing import Any

from ._calls import Brokers, Call, Pace
from ._codec import encode_fields
from ._errors import CallError
from ._plans import Ask, Pause, Plan
from ._wire import WAIT_MS


def result_of(brokers: Brokers, queue: str, n: int, deadline_ms: float | timedelta) -> Plan[Any]:
    seconds = deadline_ms.total_seconds() if isinstance(deadline_ms, timedelta) else deadline_ms / 1000
    until = time.monotonic() + seconds
    job = f"job {n} of queue {queue!r}"
    pace = Pace()
    while True:
        sent_at = time.monotonic()
        left = max(0, until - sent_at)
        wait_ms = math.ceil(min(left * 1000, WAIT_MS))
        fields = encode_fields({"queue": queue, "n": n, "wait_ms": wait_ms})
        # A second more, for the answer to the last wait.
        reply = yield Ask(Call(brokers, "queue.job", fields, until_answered=True), left - wait_ms / 1000 + 1)
        if reply["state"] == "done":
            return reply.get("result")
        if reply["state"] == "dropped":
            raise CallError("job_dropped", f"{job} was dropped")
        if reply["state"] == "dead":
            raise CallError("job_dead", f"{job} is dead: {reply.get('error') or 'its last lease ran out'}")
        if time.monotonic() >= until:
            raise CallError("timeout", f"{job} is still {reply['state']}", True)
        yield Pause(pace.after_empty(sent_at))
