"""What the programs for all systems share: their arguments, and the bytes that they exchange with queues/python.ts."""

import asyncio
import os
import sys
from collections.abc import Callable
from typing import NamedTuple, TypedDict


class Payload(TypedDict):
    id: int
    kind: str
    text: str


class Arguments(NamedTuple):
    address: str
    concurrency: int
    """The most jobs that the worker holds."""
    text: str


def read_arguments() -> Arguments:
    address, concurrency, text = sys.argv[1:]
    return Arguments(address, int(concurrency), text)


class AskedJobs:
    """A byte on standard input asks for a job. One on standard output says that a job is confirmed and handled."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._loop = asyncio.get_running_loop()
        self._end: asyncio.Future[None] = self._loop.create_future()
        self._unconfirmed: set[int] = set()
        self._unhandled: set[int] = set()
        self._asked = 0
        self._untold = 0

    async def serve(self, add: Callable[[Payload], object]) -> None:
        """Calls `add` for each job that is asked for. Returns when the input closes, and raises the error of `fail`."""
        self._loop.add_reader(sys.stdin, self._read, add)
        try:
            await self._end
        finally:
            self._loop.remove_reader(sys.stdin)

    def confirmed(self, id: int) -> None:
        self._note(id, self._unconfirmed, self._unhandled)

    def handled(self, id: int) -> None:
        """A job that is delivered again counts only once."""
        self._note(id, self._unhandled, self._unconfirmed)

    def fail(self, error: BaseException) -> None:
        if not self._end.done():
            self._end.set_exception(error)

    def _stop(self) -> None:
        if not self._end.done():
            self._end.set_result(None)

    def _read(self, add: Callable[[Payload], object]) -> None:
        try:
            count = len(os.read(sys.stdin.fileno(), 65536))
        except ConnectionResetError:
            count = 0
        if count == 0:
            self._stop()
        ids = range(self._asked, self._asked + count)
        self._asked += count
        self._unconfirmed.update(ids)
        self._unhandled.update(ids)
        for id in ids:
            add({"id": id, "kind": "mail", "text": self._text})

    def _note(self, id: int, own: set[int], other: set[int]) -> None:
        if id not in own:
            return
        own.remove(id)
        if id not in other:
            self._untold += 1
            if self._untold == 1:
                self._loop.call_soon(self._tell)

    def _tell(self) -> None:
        ended, self._untold = bytes(self._untold), 0
        try:
            while ended:
                ended = ended[os.write(sys.stdout.fileno(), ended) :]
        except ConnectionError:
            self._stop()
