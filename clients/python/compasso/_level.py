"""Asks a cluster for its feature level, to find out whether it supports a feature."""

import math
import time
from weakref import WeakKeyDictionary

from ._calls import Brokers, Call
from ._codec import Data, encode_fields
from ._errors import CallError
from ._features import stated_level, supports
from ._plans import Ask, Plan

ASK_SECONDS = 5
# A cluster without a feature is asked again after this time, because it may have been upgraded. A level never falls.
ASK_AGAIN_SECONDS = 60
UNKNOWN = 0, -math.inf
# For the service `queues`.
LEVEL_QUERY = encode_fields({"details": True, "limit": 1})

# For each client: the highest level that was stated, and when to ask again.
_answers: WeakKeyDictionary[Brokers, tuple[int, float]] = WeakKeyDictionary()


def known_feature(brokers: Brokers, feature: str) -> bool | None:
    """The answer of `has_feature`, or None if that would have to ask."""
    level, until = _answers.get(brokers, UNKNOWN)
    has = supports(level, feature)
    return has if has or time.monotonic() < until else None


def has_feature(brokers: Brokers, feature: str) -> Plan[bool]:
    """It is false if the cluster does not answer. Every key may ask."""
    if (has := known_feature(brokers, feature)) is not None:
        return has
    try:
        reply = yield Ask(Call(brokers, "queues", LEVEL_QUERY), ASK_SECONDS)
    except CallError as error:
        if error.retriable:
            return False
        reply = {}
    return supports(note_level(brokers, reply), feature)


def note_level(brokers: Brokers, reply: Data) -> int:
    """Returns the highest level that the cluster has stated."""
    level = max(stated_level(reply), _answers.get(brokers, UNKNOWN)[0])
    _answers[brokers] = level, time.monotonic() + ASK_AGAIN_SECONDS
    return level
