"""Finds out how the step of a replay differs from the stored one. The servers keep only a hash of its payload."""

import re
from typing import Any

# Only the text of a refusal tells these cases apart. The step's name comes earlier in it, in quotes.
OTHER_PAYLOAD = re.compile(r' already with another payload, as job (\d+);[^"]*$')
# The answer to a repeated request may not say what differs. That to a new request does.
VAGUE = re.compile(r' already with another payload or queue;[^"]*$')


def changed_field(stored: Any, given: Any, path: str = "payload") -> str | None:
    """Returns a path such as `payload.items.0.at`. It has no values, which must not outlive their erasure in a log."""
    if isinstance(stored, list) and isinstance(given, list):
        stored, given = dict(enumerate(stored)), dict(enumerate(given))
    if not (isinstance(stored, dict) and isinstance(given, dict)):
        return None if stored == given and isinstance(stored, bool) == isinstance(given, bool) else path
    for key in given | stored:
        if field := changed_field(stored.get(key, ...), given.get(key, ...), f"{path}.{key}"):
            return field
    return None
