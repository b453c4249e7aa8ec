"""The ids of runs and steps, which programs use as idempotency keys, and the hash of a step's payload.

All must be the same in all libraries and releases. test/vectors/workflow-ids.json has examples.
"""

import hashlib
import json
import math
import struct
import unicodedata
from typing import Any, NamedTuple

import msgpack

from .._codec import Data, decode


class Ids(NamedTuple):
    """They derive from the workflow's own id, so a restore neither changes them nor gives them to another workflow."""

    queue: str
    item: Data
    """The workflow's job, as a take returns it."""
    is_numbered: bool
    """Whether a library of 0.5.0 may have begun its runs, whose ids must then stay."""

    def of(self, round: int, kind: str, name: str, index: int) -> str:
        queue, item = unicodedata.normalize("NFC", self.queue), self.item
        if kind == "run" and self.is_numbered:
            return f"{item['n']}-{_hash(_json(queue, item['n'], round, name, index), 24)}"
        # The `dedupe` of a step has its parent's number, and one with `dedupe_until` serves one job after the other.
        dedupe = None if "dedupe_until" in item else item.get("dedupe")
        return _hash(_json(queue, item.get("step_id") or dedupe or item["id"], round, kind, name, index), 32)


def hash_payload(encoded: bytes) -> str:
    return _hash(_canonical(decode(encoded)), 16)


def _json(*parts: str | int) -> str:
    return json.dumps(parts, ensure_ascii=False, separators=(",", ":"))


def _hash(text: str, length: int) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:length]


def _canonical(value: Any) -> str:
    """A text for a value that ignores the order of a map's keys, and the difference between 1 and 1.0."""
    if isinstance(value, str):
        return f"s{value.encode().hex()}"
    if isinstance(value, bytes):
        return f"b{value.hex()}"
    if value is None or isinstance(value, bool):
        return json.dumps(value)
    if isinstance(value, int) or (isinstance(value, float) and value.is_integer()):
        return f"i{int(value)}"
    if isinstance(value, float):
        return f"f{struct.pack('!d', math.nan if math.isnan(value) else value).hex()}"
    if isinstance(value, msgpack.Timestamp):
        return _canonical(int(value.seconds * 1e3 + value.nanoseconds / 1e6))
    if isinstance(value, dict):
        return "{" + ",".join(sorted(f"{_canonical(key)}:{_canonical(inner)}" for key, inner in value.items())) + "}"
    return f"[{','.join(map(_canonical, value))}]"
