"""Adds reasons and levels to the refusals of older releases. No other file may look at the words of a description."""

import re

from ._errors import CallError
from ._features import level_needed_by

# This is frozen: a new refusal gets its reason where it is made. It has the rows of src/protocol/read-reason.ts that
# can come through a broker.
SENTENCES = (
    ("unavailable", r"^no worker for ", "no_worker"),
    ("unavailable", r"^a worker of \S+ has the call, but ", "call_running"),
    ("unavailable", r'^back end "(?!servers")', "worker_silent"),
    ("unavailable", r"^too many (?!events)|^all workers of ", "overloaded"),
    ("unavailable", r"^the disk of this server is full", "disk_full"),
    ("unavailable", r" \(not certain\); try again$", "uncertain"),
    ("not_found", r"; queue\.set makes one$", "unknown_queue"),
    ("unauthorised", r"^wrong password for ", "wrong_password"),
    ("unauthorised", r", so only an operator can erase ", "operator_only"),
)


def with_needed_level(service: str, error: CallError) -> CallError:
    """Adds the level to the refusal of a server that does not know a service or field yet."""
    found = re.match(r'(?:data|jobs\.\d+|(send)\.\d+): unknown field "(\w+)"', error.description)
    send, field = found.groups() if found else (None, None)
    name = service if error.code == "unknown_service" else f"{send or service} {field}"
    level = level_needed_by(name)
    if level is None:
        return error
    why = f"{field or service} needs level {level} of the rules; compasso status says whether a server is too old"
    return CallError(error.code, f"{error.description}; {why}", error.retriable, error.reason)


def released_reason(code: str, description: str) -> str | None:
    return next((reason for its, words, reason in SENTENCES if its == code and re.search(words, description)), None)
