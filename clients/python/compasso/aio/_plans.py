"""Carries out plans in an event loop. The library's own thread has the connections, and passes the replies on."""

import asyncio
import math
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from typing import Any, TypeVar

from .._plans import Ask, Invoke, Pause, Plan, Until, Wait, resume

T = TypeVar("T")


async def follow(plan: Plan[T]) -> T:
    answer = None
    with closing(plan):
        while True:
            try:
                wait = resume(plan, answer)
            except StopIteration as end:
                result: T = end.value
                return result
            answer = await perform(wait)


async def perform(wait: Wait) -> Any:
    """Returns the answer, also if that is a CallError."""
    match wait:
        case Ask():
            try:
                return await submit(wait)
            except asyncio.CancelledError:
                wait.call.abandon()
                raise
        case Invoke():
            raise TypeError("only a Series runs functions of the program")
        case Pause(seconds, None):
            return await asyncio.sleep(seconds)
        case Pause(seconds, int(file)):
            loop = asyncio.get_running_loop()
            woken = loop.create_future()
            loop.add_reader(file, resolve, woken)
            try:
                return await asyncio.wait([woken], timeout=seconds)
            finally:
                loop.remove_reader(file)
        case Until(flag, seconds):
            woken = asyncio.get_running_loop().create_future()
            with flag.listening(partial(post, woken.get_loop(), resolve, woken)):
                return await asyncio.wait([woken], timeout=None if seconds == math.inf else seconds)


def submit(ask: Ask) -> "asyncio.Future[Any]":
    reply = asyncio.get_running_loop().create_future()
    ask.call.submit(partial(post, reply.get_loop(), resolve, reply), ask.seconds)
    return reply


def post(loop: asyncio.AbstractEventLoop, function: Callable[..., object], *arguments: object) -> None:
    """Any thread may call this. If the event loop is closed, nobody waits there any more."""
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(function, *arguments)


def resolve(future: "asyncio.Future[Any]", value: object = None) -> None:
    if not future.done():
        future.set_result(value)
