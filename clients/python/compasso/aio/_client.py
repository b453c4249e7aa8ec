"""The client for asyncio."""

import math
from collections.abc import Awaitable, Callable, Mapping
from datetime import timedelta
from typing import Any, Literal, Self

from .._base_client import BaseClient
from .._calls import Brokers
from .._codec import Data, encode_fields
from .._errors import CallError
from .._generics import Payload, Result
from .._large.call import ProgramCall
from .._plans import Ask
from .._removed import refusing_removed_options
from .._result import result_of
from ._gathering import Gathering
from ._job import Job
from ._plans import follow, perform
from ._queue import Queue
from ._runner import Tasks
from ._subscription import Subscription
from ._workers import Serving, Worker
from ._workflow import Workflow


class Client(BaseClient):
    """Like `compasso.Client`, whose methods have the details. Any number of tasks may use it at once."""

    @property
    def _gathering(self) -> Gathering:
        """The child of a fork has other brokers, and so none of its parent's adds."""
        brokers = self._brokers
        gatherings: dict[Brokers, Gathering] = vars(self).setdefault("_gatherings", {})
        return gatherings.get(brokers) or gatherings.setdefault(brokers, Gathering(brokers))

    def queue(self, name: str) -> Queue[Payload, Result]:
        """Returns the handle of a queue, which an annotation types."""
        return Queue(self, name)

    def workflow(self, name: str) -> Workflow[Payload, Result]:
        """Returns the handle of a queue of workflows, which an annotation types as for `queue`."""
        return Workflow(self, name)

    async def call(
        self,
        service: str,
        data: Mapping[str, Any] | None = None,
        *,
        id: str | None = None,
        deadline_ms: float | None = None,
    ) -> Data:
        """Returns the reply's data. Raises CallError. A write that is cancelled may still take effect."""
        call = ProgramCall(self._brokers, service, encode_fields(dict(data or {})), id, deadline_ms)
        reply: Data | CallError = await perform(Ask(call, call.seconds))
        if isinstance(reply, CallError):
            raise reply
        return reply

    async def subscribe(
        self,
        channel: str | None = None,
        *,
        user: str | None = None,
        token: str | None = None,
        from_: int | Literal["last"] | None = None,
        live: bool = False,
    ) -> Subscription:
        """Subscribes to a channel, or to the direct messages to `user`. Returns when the subscription is active."""
        subscription = self._subscription(Subscription, channel, user, token, from_, live)
        try:
            if await anext(subscription, None) is None:
                raise CallError("closed", "the client is closed")
        except BaseException:
            await subscription.close()
            raise
        return subscription

    @refusing_removed_options
    def work(
        self,
        queue: str,
        handler: Callable[[Job], Awaitable[Any]],
        *,
        concurrency: int = 1,
        batch: int = 1,
        ahead: bool = False,
        name: str | None = None,
        on_error: Callable[[BaseException, Job], Awaitable[None] | None] | None = None,
        on_done: Callable[[Any, Job], Awaitable[None] | None] | None = None,
        wait_for_queue: bool = False,
    ) -> Worker:
        """Runs `handler` for the jobs of a queue, in up to `concurrency` tasks of the running event loop.

        A task is cancelled at the queue's time limit, when its job has left its lease, or when a stop gives it back.
        """
        worker = Worker(
            self._brokers,
            queue,
            handler,
            concurrency,
            batch,
            ahead,
            name,
            on_error,
            on_done,
            wait_for_queue,
            Tasks,
            Job,
        )
        self._workers.append(worker)
        return worker

    def serve(
        self,
        name: str,
        handler: Callable[[Data], Awaitable[Any]],
        *,
        summary: str | None = None,
        schema: Mapping[str, Any] | None = None,
        concurrency: int = 1,
    ) -> Serving:
        """Makes this program a worker of the service `name`, with up to `concurrency` tasks of the running loop."""
        serving = Serving(self._brokers, name, handler, summary, schema, concurrency, Tasks)
        self._workers.append(serving)
        return serving

    async def result(self, queue: str, n: int, *, deadline_ms: float | timedelta = math.inf) -> Any:
        """Waits until a job is done, through any outage, and returns its result. Raises CallError."""
        return await follow(result_of(self._brokers, queue, n, deadline_ms))

    async def wait(self) -> None:
        """Like `Worker.wait`, for all workers of this client. If one cannot go on, the others are stopped too."""
        await follow(self._wait())

    async def close(self, grace_ms: float | None = None) -> None:
        """Stops the workers, as `Worker.stop` does. The adds that have begun get `grace_ms`, from 2 s to a minute.

        Then it ends all calls and subscriptions. Without `grace_ms`, it ends the handlers' waits for results after 5 s,
        but cancels no handler. It waits up to 30 s for the `finally` blocks of handlers that are cancelled.
        """
        await follow(self._close(grace_ms))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, _kind: object = None, error: object = None, *_: object) -> None:
        # A task cannot ignore a cancellation as a thread ignores its signal, so only a program that has failed cancels.
        if isinstance(error, Exception):
            await follow(self._close(None, cancels=True))
        await self.close()
