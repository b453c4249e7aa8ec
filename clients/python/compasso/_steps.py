"""A step is a job of another queue whose `dedupe` follows from its parent and its name.

So the parent's next attempt finds the same job, and gets its stored result. The servers know nothing of steps.
"""

import hashlib
import math
import unicodedata
from typing import Any
from urllib.parse import quote

from ._calls import Brokers, Call
from ._codec import Data, encode, encode_fields
from ._errors import CallError
from ._flag import Flag
from ._plans import Ask, Plan
from ._result import result_of

# In UTF-16 code units, as the servers count.
DEDUPE_LENGTH = 128


def dedupe_of(parent: int, queue: str, name: str) -> str:
    """It must equal that of src/client/queues/steps.ts, because the next attempt may run in the other language."""
    escaped = quote(unicodedata.normalize("NFC", queue), safe="!'()*")
    whole = f"{parent}/{escaped}/{name}"
    if len(whole.encode("utf-16-le")) // 2 <= DEDUPE_LENGTH:
        return whole
    return f"{parent}#{hashlib.sha256(whole.encode()).hexdigest()}"


def run_step(brokers: Brokers, name: str, queue: str, job: Data, abort: Flag) -> Plan[Any]:
    fields = {**encode_fields({"channel": queue}), "jobs": encode([job], f"step {name!r}")}
    reply = yield Ask(Call(brokers, "enqueue", fields, insists=True, abort=abort))
    if reply["n"] == 0:
        raise CallError("expired", f"the cluster has just forgotten step {name!r}")
    return (yield from result_of(brokers, queue, reply["n"], math.inf, abort))
