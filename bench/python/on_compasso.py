"""Whole jobs through compasso.aio. The arguments are a broker, the most jobs that the worker holds, and a text."""

import asyncio
import math
import os

from asked_jobs import AskedJobs, Payload, read_arguments

from compasso.aio import Client, Job, Queue

# While the jobs of one batch are finished, those of the others run.
BATCHES = 4
LONGEST_BATCH = 1000


async def main() -> None:
    broker, concurrency, text = read_arguments()
    jobs = AskedJobs(text)
    adding: set[asyncio.Task[None]] = set()
    batch = min(math.ceil(concurrency / BATCHES), LONGEST_BATCH)

    async def add(payload: Payload) -> None:
        try:
            await queue.add(payload)
        except Exception as error:
            jobs.fail(error)
        else:
            jobs.confirmed(payload["id"])

    def begin(payload: Payload) -> None:
        task = asyncio.create_task(add(payload))
        adding.add(task)
        task.add_done_callback(adding.discard)

    async def handle(job: Job[Payload]) -> None:
        jobs.handled(job.payload["id"])

    async with Client(broker) as sender, Client(broker) as worker:
        queue: Queue[Payload, None] = sender.queue(f"jobs-{os.getpid()}")
        await queue.set()
        worker.queue(queue.name).work(handle, concurrency=concurrency // batch, batch=batch)
        await jobs.serve(begin)


asyncio.run(main())
