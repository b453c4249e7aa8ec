"""Sends the adds of one tick of an event loop to one queue in one `enqueue`. Each gets its own job or its own error.

A job is sent in a second request only if it is certain that the first has added nothing.
"""

import asyncio
import time
from collections import deque
from functools import partial
from itertools import groupby

from .._calls import DEADLINE_MS, Brokers, Call
from .._codec import Data, Fields, encode, join_list, join_map
from .._errors import CallError
from .._handle import parts_of
from .._large.call import WholeCall
from .._large.value import INLINE_BYTES
from ._plans import post, resolve

# These refusals may be about only some jobs of a request. They also hold for any earlier copy of it.
OF_SOME = ("bad_request", "too_large", "full")
# How a job without options begins.
BEFORE_PAYLOAD = join_map({"payload": b""})


class Add:
    __slots__ = ("answer", "fields", "request")

    def __init__(self, fields: Fields, answer: "asyncio.Future[tuple[int, bool] | CallError]") -> None:
        self.fields = fields
        self.answer = answer
        self.request: Request | None = None

    def end(self, answer: tuple[int, bool] | CallError) -> None:
        if not self.answer.done():
            self.answer.set_result(answer)


class Request:
    """An `enqueue`, which is repeated for as long as any of its adds waits."""

    def __init__(self, call: Call, waiting: int) -> None:
        self._call = call
        self._waiting = waiting

    def leave(self) -> None:
        self._waiting -= 1
        if self._waiting == 0:
            self._call.abandon()


class Tick:
    """The adds of one tick to one queue, until all have ended. Only their event loop uses it."""

    def __init__(self, brokers: Brokers, queue: str) -> None:
        self._brokers = brokers
        self._channel = encode(queue)
        self.ended = brokers.writes.begin()
        self._loop = asyncio.get_running_loop()
        self._adds: list[Add] = []
        self._open = 0

    async def add(self, fields: Fields) -> tuple[int, bool]:
        add = Add(fields, self._loop.create_future())
        self._adds.append(add)
        self._open += 1
        try:
            answer = await add.answer
        except asyncio.CancelledError:
            if add.request is not None:
                add.request.leave()
            raise
        finally:
            self._open -= 1
            if self._open == 0 and not self._adds:
                self.ended.set()
        if isinstance(answer, CallError):
            raise answer
        return answer

    def send(self) -> None:
        adds, self._adds = self._adds, []
        until = time.monotonic() + DEADLINE_MS / 1000
        if self._open == 0:
            self.ended.set()
        for is_alone, run in groupby(adds, _needs_own_request):
            (self._send_each if is_alone else self._send_in_parts)(list(run), until)

    def _send_each(self, adds: list[Add], until: float) -> None:
        for add in adds:
            if not add.answer.done():
                self._request([add], _alone(add), until)

    def _send_in_parts(self, adds: list[Add], until: float) -> None:
        adds = [add for add in adds if not add.answer.done()]
        start = 0
        for jobs in parts_of([_in_list(add) for add in adds]):
            part = adds[start : start + len(jobs)]
            start += len(jobs)
            self._request(part, {"jobs": join_list(jobs)} if len(part) > 1 else _alone(part[0]), until)

    def _request(self, adds: list[Add], fields: Fields, until: float) -> None:
        try:
            call = WholeCall(self._brokers, "enqueue", {"channel": self._channel, **fields})
            call.submit(partial(post, self._loop, self._hear, adds), until - time.monotonic())
        except CallError as error:
            _fail(adds, error)
            return
        request = Request(call, len(adds))
        for add in adds:
            add.request = request

    def _hear(self, adds: list[Add], reply: Data | CallError) -> None:
        for add in adds:
            add.request = None
        if not isinstance(reply, CallError):
            older = set(reply.get("existed", ()))
            for index, n in enumerate(reply.get("ns") or [reply["n"]]):
                adds[index].end((n, index in older))
        elif len(adds) == 1 or reply.code not in OF_SOME:
            _fail(adds, reply)
        elif reply.reason == "lines_too_large":
            for half in (adds[: len(adds) // 2], adds[len(adds) // 2 :]):
                self._send_in_parts(half, time.monotonic() + DEADLINE_MS / 1000)
        else:
            self._send_each(adds, time.monotonic() + DEADLINE_MS / 1000)


def _needs_own_request(add: Add) -> bool:
    # The erasure of a job's key would let all jobs of its request wait, and so would an upload.
    return "key" in add.fields or len(add.fields["payload"]) > INLINE_BYTES


def _in_list(add: Add) -> bytes:
    return BEFORE_PAYLOAD + add.fields["payload"] if len(add.fields) == 1 else join_map(add.fields)


def _alone(add: Add) -> Fields:
    # Only the form for many jobs says which job has the name.
    return {"jobs": join_list([_in_list(add)])} if "dedupe" in add.fields else add.fields


def _fail(adds: list[Add], error: CallError) -> None:
    for add in adds:
        # A copy, because each task adds its own traceback.
        add.end(CallError(error.code, error.description, error.retriable, error.reason))


class Gathering:
    """The adds of a client in one process. Several threads may use it, each with an event loop of its own."""

    def __init__(self, brokers: Brokers) -> None:
        self._brokers = brokers
        self._current: dict[tuple[asyncio.AbstractEventLoop, str], Tick] = {}
        self._unencoded: dict[asyncio.AbstractEventLoop, deque[asyncio.Future[None]]] = {}

    async def add_long(self, queue: str, options: Fields, payload: bytes | str) -> tuple[int, bool]:
        """Such a payload cannot change, so it is encoded later: one in each tick, which keeps the ticks short."""
        loop = asyncio.get_running_loop()
        if loop not in self._unencoded:
            loop.call_soon(self._let_one_encode, loop)
        self._unencoded.setdefault(loop, deque()).append(allowed := loop.create_future())
        with self._brokers.writes.during():
            await allowed
            return await self.tick(queue).add({**options, "payload": encode(payload)})

    def _let_one_encode(self, loop: asyncio.AbstractEventLoop) -> None:
        resolve(self._unencoded[loop].popleft())
        if self._unencoded[loop]:
            loop.call_soon(self._let_one_encode, loop)
        else:
            del self._unencoded[loop]

    def tick(self, queue: str) -> Tick:
        key = asyncio.get_running_loop(), queue
        if (tick := self._current.get(key)) is None:
            tick = self._current[key] = Tick(self._brokers, queue)
            key[0].call_soon(lambda: self._current.pop(key).send())
        return tick
