"""Django renews a thread's database connections only around a request, so a worker does it before each handler."""

import sys
import time
from typing import Any


def close_old_connections() -> None:
    """Closes this thread's connections that are broken or too old, if the program uses Django."""
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    if connections is None or not sys.modules["django.conf"].settings.configured:
        return
    for connection in connections.all(initialized_only=True):
        if _must_close(connection):
            connection.close()


def _must_close(connection: Any) -> bool:
    is_in_use = connection.in_atomic_block or connection.allow_thread_sharing
    if connection.connection is None or is_in_use:
        return False
    # Closing would roll back a transaction that the program keeps open from one handler to the next.
    if not connection.autocommit:
        return connection.errors_occurred and not connection.is_usable()
    # The default age of 0 does not count: a handler may rely on its session's settings, locks or temporary tables.
    has_age_limit = bool(connection.settings_dict["CONN_MAX_AGE"]) and connection.close_at is not None
    return (has_age_limit and time.monotonic() >= connection.close_at) or not connection.is_usable()
