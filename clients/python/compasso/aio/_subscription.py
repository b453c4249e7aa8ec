"""Subscriptions, for asyncio."""

import asyncio
from typing import Any

from .._codec import Data
from .._errors import forked
from .._plans import Ask
from .._subscription import BaseSubscription
from ._plans import perform, submit


class Subscription(BaseSubscription):
    """What `Client.subscribe` returns: an iterator for one task at a time. Any task may close it.

    A read that is cancelled, as by a timeout, loses no message.
    """

    _is_reading = False
    _reply: "asyncio.Future[Any] | None" = None
    """It outlasts a cancelled read."""

    def __aiter__(self) -> "Subscription":
        return self

    async def __anext__(self) -> Data:
        if not self._wire.loop.is_running:
            raise forked("the subscription")
        if self._is_reading:
            raise RuntimeError("another task is reading this subscription")
        self._is_reading = True
        try:
            # Messages may be ready for a long time, and other tasks need their turn.
            await asyncio.sleep(0)
            return await self._next_message()
        finally:
            self._is_reading = False
            if self._is_closed():
                self._stream.close()

    async def _next_message(self) -> Data:
        while not self._is_closed():
            answer = None
            if self._reply is not None:
                answer = await asyncio.shield(self._reply)
                self._reply = None
            step = self._advance(answer)
            if step is None:
                break
            if isinstance(step, dict):
                return step
            if isinstance(step, Ask):
                self._reply = submit(step)
            else:
                await perform(step)
        raise StopAsyncIteration

    async def __aenter__(self) -> "Subscription":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        self._closed.set()
        # If another task is reading, that one closes the socket.
        if not self._is_reading:
            self._stream.close()
