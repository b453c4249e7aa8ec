"""What the tests for asyncio share."""

import asyncio
import time
from collections.abc import Callable
from typing import Any

from support import LIMIT_SECONDS


async def until(condition: Callable[[], object]) -> None:
    limit = time.monotonic() + LIMIT_SECONDS
    while not condition():
        assert time.monotonic() < limit
        await asyncio.sleep(0.02)


async def cancel(*tasks: "asyncio.Future[Any]") -> None:
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
