"""Adds the stack of a handler's exception to its text, if the cluster keeps the two apart (protocol/job-error.ts)."""

import math
import os
import time
import traceback
from weakref import WeakKeyDictionary

from ._calls import Brokers, Call
from ._codec import encode_fields
from ._errors import ERROR_LENGTH, CallError, JobError, cut
from ._plans import Ask, Plan

MARK = "\n--- stack ---\n"
ASK_SECONDS = 5
# A cluster that takes no stacks is asked again after this time, because it may have been upgraded.
ASK_AGAIN_SECONDS = 60
PACKAGE = os.path.dirname(__file__) + os.sep

# For each client: whether its cluster takes stacks, and until when that answer holds.
_answers: WeakKeyDictionary[Brokers, tuple[bool, float]] = WeakKeyDictionary()


def with_stack(brokers: Brokers, text: str, error: BaseException) -> Plan[str]:
    """Adds as many whole frames as fit, the innermost first. The text is never shortened for them."""
    whole = text
    for index, frame in enumerate(_frames(error)):
        longer = whole + ("\n" if index else MARK) + frame
        if len(longer.encode("utf-16-le")) // 2 > ERROR_LENGTH:
            break
        whole = longer
    # Without a further mark, reads would take the rest of the text for a stack.
    if whole == text and MARK in text:
        whole = cut(text, ERROR_LENGTH - len(MARK)) + MARK
    return whole if whole != text and (yield from _takes_stacks(brokers)) else text


def _frames(error: BaseException) -> list[str]:
    # A JobError is raised on purpose, and the stack of a CallError says little.
    traced = error.__cause__ if isinstance(error, JobError) else error
    if traced is None or isinstance(traced, CallError):
        return []
    places = [(frame.f_code, line) for frame, line in traceback.walk_tb(traced.__traceback__)]
    return [
        cut(f'File "{code.co_filename}", line {line}, in {code.co_name}')
        for code, line in reversed(places)
        if not code.co_filename.startswith(PACKAGE)
    ]


def _takes_stacks(brokers: Brokers) -> Plan[bool]:
    takes, until = _answers.get(brokers, (False, -math.inf))
    if time.monotonic() < until:
        return takes
    try:
        reply = yield Ask(Call(brokers, "queues", encode_fields({"details": True, "limit": 1})), ASK_SECONDS)
    except CallError as error:
        if error.retriable:
            return False
        reply = {}
    takes = reply.get("stacks") is True
    _answers[brokers] = takes, math.inf if takes else time.monotonic() + ASK_AGAIN_SECONDS
    return takes
