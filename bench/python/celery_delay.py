"""Calls Celery's `delay` for each byte of the input, and then echoes it. The arguments are a URL and a queue."""

import contextlib
import os
import sys

from celery import Celery  # type: ignore[import-not-found]
from kombu import Queue  # type: ignore[import-not-found]


def add(a: int, b: int) -> int:
    return a + b


def main() -> None:
    url, queue = sys.argv[1:]
    app = Celery("tasks", broker=url, backend="rpc://")
    app.conf.task_default_queue = queue
    app.conf.task_queues = [Queue(queue, queue_arguments={"x-queue-type": "quorum"})]
    task = app.task(add)
    with contextlib.suppress(ConnectionError):
        while asked := os.read(sys.stdin.fileno(), 1024):
            for _ in asked:
                task.delay(1, 2)
            os.write(sys.stdout.fileno(), asked)


main()
