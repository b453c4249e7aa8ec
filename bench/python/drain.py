"""Works off a backlog, and prints the seconds from its first job to its last. interfaces/rows.ts runs it."""

import sys
import threading
import time

from compasso import Client, Job

broker, queue, count, concurrency = sys.argv[1:]
times: list[float] = []
drained = threading.Event()


def handle(_: Job[object]) -> None:
    times.append(time.perf_counter())
    if len(times) >= int(count):
        drained.set()


with Client(broker) as client:
    worker = client.queue(queue).work(handle, concurrency=int(concurrency))
    drained.wait()
    worker.stop()
print(times[-1] - times[0])
