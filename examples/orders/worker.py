"""A worker for both steps of the pipeline: it takes the payment for an order, and ships it."""

import logging
import os
import time

from compasso import Client, Data, Job

PAYMENT_SECONDS = float(os.environ.get("PAYMENT_SECONDS", "20"))


def charge(job: Job) -> Data:
    logging.info("charging for %r, attempt %d", job.payload["order"], job.attempt)
    # This stands for a call to a bank. A crash repeats it, so give the bank `job.id` as an idempotency key.
    time.sleep(PAYMENT_SECONDS)
    job.send("shipments", job.payload)
    return {"receipt": job.id}


def ship(job: Job) -> None:
    logging.info("shipping %r", job.payload["order"])
    job.send("shipped", job.payload)


logging.basicConfig(level=logging.INFO, format="%(message)s")
with Client(key=os.environ["KEY_FILE"]) as client:
    # In Docker, this is the container's id.
    name = os.environ.get("HOSTNAME")
    client.work("payments", charge, concurrency=4, name=name)
    client.work("shipments", ship, concurrency=4, name=name)
    client.wait()
