"""Turns the stored lines in the reply to a take into its `jobs`, as src/client/calls/job-lines.ts does.

A server sends lines as they are in its file. Converting their payloads would be most of its work for a large job.
"""

import base64
import json
import re
from typing import Any

from ._codec import BIN, MSGPACK, Data, decode

# The payload is the last field of its line, and no earlier field has this key.
PAYLOAD_KEY = ',"payload":'
# The stored id of a request with a key begins with the key's scope.
SCOPE = re.compile(r"\A~[0-9a-f]{16}-K")


def _number(digits: str) -> int | float:
    """Outside a payload, a longer integer is the text of a float."""
    return number if abs(number := int(digits)) < 2**53 else float(digits)


def _untagged(fields: Data) -> Any:
    if len(fields) == 1 and BIN in fields:
        return base64.b64decode(fields[BIN])
    return decode(base64.b64decode(fields[MSGPACK])) if len(fields) == 1 and MSGPACK in fields else fields


_read_head = json.JSONDecoder(parse_int=_number).decode
_read_tagged = json.JSONDecoder(object_hook=_untagged).decode


def expand_lines(reply: Data) -> None:
    """Replaces `lines` and `attempts` by `jobs`."""
    lines = reply.pop("lines").decode().split("\n")
    reply["jobs"] = [_job_of(lines[index], attempt) for index, attempt in enumerate(reply.pop("attempts"))]


def _job_of(line: str, attempt: int) -> Data:
    head, key, rest = line.partition(PAYLOAD_KEY)
    job: Data = _read_head(head + "}" if key else line)
    job.pop("_fp", None)
    job.update(id=SCOPE.sub("", job["id"]), timestamp=job.pop("time"), attempt=attempt)
    if not key:
        return job
    payload = _read_tagged(rest[:-1]) if '{"$' in rest else json.loads(rest[:-1])
    return {"user": "", "message": "", **job, "payload": payload}
