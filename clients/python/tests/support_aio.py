"""What the tests for asyncio share."""

import asyncio
import threading
import time
from collections.abc import Callable
from typing import Any

from support import KEY, LIMIT_SECONDS, Case

from compasso import aio


def work_in_background(test: Case, handler: Callable[[aio.Job], Any], **options: Any) -> None:
    """Runs a worker for the test's queue in an event loop of its own, until the test ends."""
    ended = threading.Event()

    async def main() -> None:
        client = aio.Client(key=KEY)
        client.queue(test.name).work(handler, **options)
        await asyncio.to_thread(ended.wait)
        await client.close(0)

    thread = threading.Thread(target=asyncio.run, args=(main(),))
    thread.start()
    test.addCleanup(thread.join)
    test.addCleanup(ended.set)


async def until(condition: Callable[[], object]) -> None:
    limit = time.monotonic() + LIMIT_SECONDS
    while not condition():
        assert time.monotonic() < limit
        await asyncio.sleep(0.02)


async def cancel(*tasks: "asyncio.Future[Any]") -> None:
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
