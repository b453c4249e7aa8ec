"""Finds out how a name is stored. The servers accept other spellings of it, but ZeroMQ compares topics as bytes."""

import re
import unicodedata

from ._calls import Brokers, Call
from ._codec import encode_fields
from ._errors import CallError
from ._plans import Ask, Plan

# A subscription can do without the answer, so it does not wait long for it.
LOOK_UP_SECONDS = 5


def topics_of(brokers: Brokers, kind: str, name: str) -> Plan[set[str]]:
    """The name, and also its usual spelling unless one of the `users` or `channels` has this very name."""
    usual = unicodedata.normalize("NFC", " ".join(re.sub("[\xad\u200b\u2060\ufeff]", "", name).split()))
    if usual and usual != name:
        try:
            # Listing the names after one that does not exist is an error.
            yield Ask(Call(brokers, kind, encode_fields({"after": name, "limit": 1})), LOOK_UP_SECONDS)
        except CallError:
            return {name, usual}
    return {name}
