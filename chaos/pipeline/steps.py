"""A worker for both steps of the pipeline. It prints a line for each finish that is refused."""

import os
import sys
import threading
import time
from functools import partial
from itertools import pairwise

from compasso import CallError, Client, Job

brokers, job_ms, *channels = sys.argv[1:]


def pass_on(channel: str, job: Job) -> None:
    time.sleep(int(job_ms) / 1000)
    job.send(channel, job.payload)


def report(error: BaseException, job: Job) -> None:
    what = f"refused {job.lease}" if isinstance(error, CallError) and error.code == "lease_lost" else repr(error)
    os.write(1, f"{what}\n".encode())


def end_with_parent() -> None:
    os.read(0, 1)
    os._exit(0)


threading.Thread(target=end_with_parent, daemon=True).start()
client = Client(brokers)
for queue, following in pairwise(channels):
    client.work(queue, partial(pass_on, following), batch=30, on_error=report)
client.wait()
