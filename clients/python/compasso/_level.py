"""Finds out whether a cluster has reached level 9 of the rules, with stacks and many jobs in one `enqueue`."""

import math
import time
from weakref import WeakKeyDictionary

from ._calls import Brokers, Call
from ._codec import encode_fields
from ._errors import CallError
from ._plans import Ask, Plan

ASK_SECONDS = 5
# A cluster below the level is asked again after this time, because it may have been upgraded. A level never falls.
ASK_AGAIN_SECONDS = 60

# For each client: the answer, and until when it holds.
_answers: WeakKeyDictionary[Brokers, tuple[bool, float]] = WeakKeyDictionary()


def known_full_jobs(brokers: Brokers) -> bool | None:
    """The answer of `has_full_jobs`, or None if that would have to ask."""
    has, until = _answers.get(brokers, (False, -math.inf))
    return has if time.monotonic() < until else None


def has_full_jobs(brokers: Brokers) -> Plan[bool]:
    """It is false if the cluster does not answer. Every key may ask."""
    if (has := known_full_jobs(brokers)) is not None:
        return has
    try:
        reply = yield Ask(Call(brokers, "queues", encode_fields({"details": True, "limit": 1})), ASK_SECONDS)
    except CallError as error:
        if error.retriable:
            return False
        reply = {}
    has = reply.get("stacks") is True
    _answers[brokers] = has, math.inf if has else time.monotonic() + ASK_AGAIN_SECONDS
    return has
