"""Whole jobs through pika and a quorum queue. The arguments are a URL, the prefetch, and a text."""

import asyncio
import json
import os
from collections.abc import Callable
from typing import Any

import pika
from asked_jobs import AskedJobs, Payload, read_arguments
from pika.adapters.asyncio_connection import AsyncioConnection

QUEUE = f"jobs-{os.getpid()}"
PERSISTENT = pika.BasicProperties(delivery_mode=2)
DELETE_SECONDS = 5


class Sender:
    def __init__(self, channel: Any, jobs: AskedJobs) -> None:
        self._channel = channel
        self._jobs = jobs
        self._unconfirmed: dict[int, int] = {}
        """The ids of the jobs, by their delivery tags."""
        self._sent = 0
        self._confirmed_up_to = 0

    def add(self, payload: Payload) -> None:
        self._sent += 1
        self._unconfirmed[self._sent] = payload["id"]
        self._channel.basic_publish("", QUEUE, json.dumps(payload), PERSISTENT)

    def hear(self, frame: Any) -> None:
        if not isinstance(frame.method, pika.spec.Basic.Ack):
            self._jobs.fail(RuntimeError("RabbitMQ has refused a job"))
            return
        first = last = frame.method.delivery_tag
        if frame.method.multiple:
            first, self._confirmed_up_to = self._confirmed_up_to + 1, last
        for tag in range(first, last + 1):
            if (id := self._unconfirmed.pop(tag, None)) is not None:
                self._jobs.confirmed(id)


class Worker:
    """Handlers end in the order in which they begin, so one ack covers all jobs of a turn of the event loop."""

    def __init__(self, channel: Any, jobs: AskedJobs) -> None:
        self._channel = channel
        self._jobs = jobs
        self._last: int | None = None

    def handle(self, _channel: Any, method: Any, _properties: Any, body: bytes) -> None:
        if self._last is None:
            asyncio.get_running_loop().call_soon(self._acknowledge)
        self._last = method.delivery_tag
        self._jobs.handled(json.loads(body)["id"])

    def _acknowledge(self) -> None:
        self._channel.basic_ack(self._last, multiple=True)
        self._last = None


async def answer(ask: Callable[[Callable[[Any], None]], object]) -> Any:
    """Waits for a callback of pika."""
    future = asyncio.get_running_loop().create_future()
    ask(future.set_result)
    return await future


async def open_channel(url: str, jobs: AskedJobs) -> Any:
    """Each channel has a connection of its own. pika turns Nagle's algorithm off."""

    def fail(_: Any, error: BaseException) -> None:
        jobs.fail(error)

    parameters, loop = pika.URLParameters(url), asyncio.get_running_loop()
    connection = await answer(
        lambda then: AsyncioConnection(parameters, then, lambda _, error: then(error), fail, custom_ioloop=loop)
    )
    if isinstance(connection, BaseException):
        raise connection
    channel = await answer(lambda then: connection.channel(on_open_callback=then))
    channel.add_on_close_callback(fail)
    return channel


async def main() -> None:
    url, prefetch, text = read_arguments()
    jobs = AskedJobs(text)
    sending, working = await open_channel(url, jobs), await open_channel(url, jobs)
    sender = Sender(sending, jobs)
    quorum = {"x-queue-type": "quorum"}
    await answer(lambda then: sending.queue_declare(QUEUE, durable=True, arguments=quorum, callback=then))
    await answer(lambda then: sending.confirm_delivery(sender.hear, then))
    await answer(lambda then: working.basic_qos(prefetch_count=prefetch, callback=then))
    await answer(lambda then: working.basic_consume(QUEUE, Worker(working, jobs).handle, callback=then))
    await jobs.serve(sender.add)
    # RabbitMQ may be stopping as well, and then its data is removed.
    if sending.is_open:
        deleting = asyncio.ensure_future(answer(lambda then: sending.queue_delete(QUEUE, callback=then)))
        await asyncio.wait([deleting], timeout=DELETE_SECONDS)


asyncio.run(main())
