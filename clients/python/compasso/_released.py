"""Gives reasons to the refusals of releases that send none. No other file may look at the words of a description."""

import re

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


def released_reason(code: str, description: str) -> str | None:
    return next((reason for its, words, reason in SENTENCES if its == code and re.search(words, description)), None)
