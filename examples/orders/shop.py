"""What the order service and the workers share."""

import logging
import os

from compasso import CallError, Client


def connect() -> Client:
    """Connects, and makes the queues and the channel. That is safe to repeat at every start."""
    logging.basicConfig(level=logging.INFO, format="%(message)s")
    client = Client(os.environ.get("BROKER_URL", "tcp://127.0.0.1:5555"))
    for queue in ("payments", "shipments"):
        # With a short lease, the job of a dead worker comes back soon. A living worker extends its lease.
        client.call("queue.set", {"queue": queue, "lease_ms": 3000}, deadline_ms=120_000)
    try:
        client.call("channel", {"channel": "shipped"})
    except CallError as error:
        if error.code != "already_exists":
            raise
    return client
