"""A running workflow as the servers know it, and the steps and waits that it stores there."""

from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from .._calls import Brokers, Call
from .._codec import Data, Fields, encode_fields
from .._connection import OnReply
from .._errors import CallError
from .._flag import Flag
from .._large.call import WholeCall


class Parent(NamedTuple):
    brokers: Brokers
    queue: str
    n: int
    lease: int
    inherit: Data
    """The fields of its job that its steps get too."""
    ended: Flag
    """Set when its steps need no further request."""

    def fields(self, **more: Any) -> Fields:
        return encode_fields({"queue": self.queue, "n": self.n, "lease": self.lease, **more})

    def ask(self, service: str, fields: Fields, on_reply: Callable[[Data | CallError], None]) -> Call | None:
        """Repeats a request until it is answered. `on_reply` is called neither at once, nor after `ended`."""

        def hear(reply: Data | CallError) -> None:
            if not self.ended.is_set:
                on_reply(reply)

        try:
            call = WholeCall(self.brokers, service, fields, until_answered=True, abort=self.ended)
        except CallError as refusal:
            self.brokers.loop.soon(partial(hear, refusal))
            return None
        call.start(hear)
        return call

    def warn(self, text: str) -> None:
        self.brokers.loop.warn("job %d of queue %r: %s", self.n, self.queue, text)


class SendingParent(Parent):
    """Its requests go through `send`."""

    send: Callable[[str, Fields, OnReply], Call | None]

    def ask(self, service: str, fields: Fields, on_reply: OnReply) -> Call | None:
        return self.send(service, fields, on_reply)


class Step:
    def __init__(self, name: str, key: str, wait: Data | None = None) -> None:
        self.name = name
        self.wait = wait
        """For a sleep or a wait for a signal, which has no queue or job: its entry in `wait:add`."""
        self.key = key
        self.queue = ""
        self.encoded = b""
        self.n = 0
        """0 until it is stored."""
