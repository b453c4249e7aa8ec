"""What the record keeps of an error, and which recorded failure is behind one."""

import json
import re
from collections.abc import Callable
from typing import Any

from .._codec import DEEPEST, LARGEST_EXACT, Data, decode, encode
from .._errors import CallError, FinalStepError, WorkError, ungrouped
from .._progress import MOST_BYTES

# The causes of an error may form a cycle.
DEEPEST_CAUSE = 8
# The servers escape these too.
ESCAPED = re.compile(r"[\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")


def details_of(error: BaseException) -> Data:
    """The error's `name`, `code` and `data`, without what the servers could not store. It never raises."""
    details: Data = {}
    try:
        # A workflow that passes on the failure of its own run or step passes on these too.
        if isinstance(error, WorkError):
            details = _text_field("name", error.original_name) | _text_field("code", error.original_code)
        else:
            details = _text_field("name", (CallError if isinstance(error, FinalStepError) else type(error)).__name__)
            details |= _text_field("code", getattr(error, "code", None))
        if (data := getattr(error, "data", None)) is None:
            return details
        with_data: Data = _as_stored(decode(encode(details | {"data": data})), DEEPEST)
        return with_data if _bytes_of(with_data) <= MOST_BYTES else details
    except Exception:
        return details


def _text_field(field: str, value: object) -> Data:
    text = str(int(value)) if isinstance(value, int) else value
    return {field: "".join(text)} if isinstance(text, str) and re.fullmatch(r"[ -~]{1,64}", text) else {}


def _as_stored(value: Any, depth: int) -> Any:
    """Gives a value the form in which a replay reads it. Raises ValueError unless it is JSON."""
    if isinstance(value, list) and depth > 0:
        return [_as_stored(inner, depth - 1) for inner in value]
    if isinstance(value, dict) and depth > 0 and all(isinstance(key, str) and key != "__proto__" for key in value):
        return {key: _as_stored(inner, depth - 1) for key, inner in value.items()}
    if value is None or isinstance(value, str | bool):
        return value
    if isinstance(value, int | float) and abs(value) <= LARGEST_EXACT:
        return int(value) if value == int(value) else value
    raise ValueError("the servers would not store it as it is")


def _bytes_of(value: Data) -> int:
    """At least as many as the servers count. They escape more characters, and write small numbers at greater length."""
    text = json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    escapes = len(ESCAPED.findall(text)) * len("u0000")
    return len(text.encode()) + escapes + len(re.findall(r"\de-0[56]", text)) * len("000")


def lowest_behind(error: BaseException, end_of: Callable[[BaseException], int | None], depth: int = 0) -> int | None:
    """The lowest number above 0 that `end_of` gives for an error, its members or its causes."""
    found = []
    for one in ungrouped(error):
        if end := end_of(one):
            found.append(end)
        elif one.__cause__ is not None and depth < DEEPEST_CAUSE:
            found.append(lowest_behind(one.__cause__, end_of, depth + 1) or 0)
    return min(filter(None, found), default=None)
