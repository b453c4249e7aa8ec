"""A call that may send or receive large values. Without one, it is an ordinary call."""

import math
import time
from functools import partial
from typing import Any

from .._calls import DEADLINE_MS, Brokers, Call
from .._codec import Data, Fields, encode
from .._connection import OnReply
from .._errors import CallError
from .._flag import Flag
from .._loop import Timer
from .._threads import make_hub
from .read import IN_REPLIES, PAGES, fetch_all, large_in
from .request import FIELDS_BYTES, IN_REQUESTS, looks_large, size_of
from .transfer import Script, Transfer
from .value import INLINE_BYTES, JSON_GROWTH
from .write import LargeWrite

# The reason of the error after `cut_upload`.
UPLOAD_CUT = "upload_cut"


class WholeCall(Call):
    _transfer: Transfer | None = None
    _write: LargeWrite | None = None
    _seconds = math.inf

    def __init__(self, brokers: Brokers, service: str, fields: Fields, **options: Any) -> None:
        # Without this field, the servers hand out no job or result that is stored in pieces.
        if service in IN_REPLIES and service not in PAGES:
            fields = {**fields, "large": encode(True)}
        self.looks_large = looks_large(service, fields)
        self._skips_inline = self.looks_large and not self._may_be_plugin(brokers, service, fields)
        super().__init__(brokers, service, {} if self._skips_inline else fields, **options)
        self._fields = fields

    def submit(self, on_end: OnReply, seconds: float) -> None:
        if self.looks_large and self._loop.is_running:
            make_hub()
            on_end = partial(_end_write, self._brokers.writes.begin(), on_end)
        super().submit(on_end, seconds)

    def start(self, on_end: OnReply, seconds: float = math.inf) -> None:
        self._seconds = seconds
        if self._skips_inline:
            self._upload(None, on_end)
        else:
            super().start(partial(self._complete, on_end), seconds)

    def limit(self, seconds: float) -> None:
        self._seconds = min(self._seconds, seconds)
        super().limit(seconds)
        if self._transfer is not None:
            self._transfer.limit(seconds)

    def give_up(self) -> None:
        if self._transfer is None:
            super().give_up()
        else:
            self._transfer.give_up()

    def cut_upload(self) -> None:
        """Ends the call if it is still uploading. It has then had no effect."""
        if self._transfer is not None and self._write is not None and not self._write.is_committing:
            self._transfer.end(CallError("closed", "the worker has stopped during an upload", False, UPLOAD_CUT))

    def _may_be_plugin(self, brokers: Brokers, service: str, fields: Fields) -> bool:
        return False

    def _complete(self, on_end: OnReply, reply: Data | CallError) -> None:
        if isinstance(reply, CallError):
            if self._may_need_upload(reply):
                self._upload(reply, partial(_end_write, self._brokers.writes.begin(), on_end))
                return
        elif self._service in IN_REPLIES and large_in(self._service, reply):
            script = fetch_all(self._brokers, self._service, self._fields, reply)
            self._follow(script, partial(self._end_fetch, on_end))
            return
        on_end(reply)

    def _may_need_upload(self, refusal: CallError) -> bool:
        """`expired` is the stored answer to an earlier call with the same id."""
        is_about_size = refusal.code in ("too_large", "expired") and refusal.reason != "lines_too_large"
        size = size_of(self._fields)
        return is_about_size and self._service in IN_REQUESTS and JSON_GROWTH * size > INLINE_BYTES

    def _upload(self, refusal: CallError | None, on_end: OnReply) -> None:
        # A call may stay until the garbage collector finds it, so only the script keeps the values.
        fields, self._fields = self._fields, {}
        self._write = LargeWrite(self._brokers, self._service)
        self._follow(self._write.run(fields, self.id, refusal), on_end)

    def _end_fetch(self, on_end: OnReply, reply: Data | CallError) -> None:
        # A take releases its job. One that is not valid has to use up its attempts instead.
        if isinstance(reply, CallError) and reply.retriable:
            self.abandon()
        on_end(reply)

    def _follow(self, script: Script[Data], on_end: OnReply) -> None:
        self._transfer = Transfer(self._brokers, script, until_answered=self._until_answered, abort=self._abort)
        if self._is_given_up:
            self._transfer.give_up()
        self._transfer.start(on_end, self._seconds)


class ProgramCall(WholeCall):
    """For `Client.call`. A deadline that the program has given covers the whole transfer."""

    def __init__(
        self, brokers: Brokers, service: str, fields: Fields, id: str | None, deadline_ms: float | None
    ) -> None:
        super().__init__(brokers, service, fields, id=id)
        self.seconds = (DEADLINE_MS if deadline_ms is None else deadline_ms) / 1000
        self._began_at = math.inf if deadline_ms is None else time.monotonic()

    def _may_be_plugin(self, brokers: Brokers, service: str, fields: Fields) -> bool:
        """A plug-in may have taken the name of the service, and gets whatever fits into a frame."""
        return service not in brokers.takers_of_uploads and size_of(fields) <= FIELDS_BYTES

    def _follow(self, script: Script[Data], on_end: OnReply) -> None:
        def end(reply: Data | CallError) -> None:
            timer.cancel()
            on_end(reply)

        left = self._began_at + self._seconds - time.monotonic()
        timer = self._loop.after(left, self.give_up) if left < math.inf else Timer()
        super()._follow(script, end)


def _end_write(ended: Flag, on_end: OnReply, reply: Data | CallError) -> None:
    on_end(reply)
    ended.set()
