"""Django renews a thread's database connections only around a request, so a worker does it around each handler."""

import sys


def close_old_connections() -> None:
    """Closes this thread's connections that are broken or older than CONN_MAX_AGE, if the program uses Django."""
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    if connections is None or not sys.modules["django.conf"].settings.configured:
        return
    for connection in connections.all():
        # Closing would roll back a transaction that the program keeps open from one handler to the next.
        is_between_transactions = connection.autocommit or connection.errors_occurred
        if is_between_transactions:
            connection.close_if_unusable_or_obsolete()
