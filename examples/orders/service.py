"""The service `order`: it checks an order, and hands it to the pipeline."""

import logging
import os

from compasso import CallError, Client, Data

FIELDS = ("order", "item")
SCHEMA = {"properties": {field: {"type": "string"} for field in FIELDS}, "required": FIELDS}


def place(request: Data) -> Data:
    order = {field: request.get(field) for field in FIELDS}
    for field, value in order.items():
        if not isinstance(value, str) or not 1 <= len(value) <= 64:
            raise CallError("bad_request", f"{field} must be a text of 1 to 64 characters")
    try:
        # A call may run twice, and a customer may click twice. With `dedupe`, there is still one job.
        job = client.call("enqueue", {"channel": "payments", "payload": order, "dedupe": order["order"]})
    except CallError as error:
        if error.code != "already_exists":
            raise
        job = client.call("queue.job", {"queue": "payments", "dedupe": order["order"]})
    return {"order": order["order"], "job": job["n"]}


logging.basicConfig(level=logging.INFO, format="%(message)s")
with Client(key=os.environ["KEY_FILE"]) as client:
    client.serve("order", place, summary="Places an order.", schema=SCHEMA, concurrency=4).wait()
