"""Makes a write whose payloads or results include large values, as src/client/large/commit.ts does."""

import hashlib
import uuid
from functools import partial

from .._calls import DEADLINE_MS, Brokers, Call
from .._codec import Data, Fields, encode_fields
from .._errors import CallError
from .request import Found, LargeRequest, size_of
from .transfer import Convert, Request, Reserve, Script, Send, ask
from .value import MOST_BYTES

# Only erasures and long pauses end an upload early, so a second attempt nearly always succeeds.
MOST_ATTEMPTS = 10
# All uploads of a request are open at once, and a cluster allows only 1,000.
MOST_VALUES = 100


class LargeWrite:
    def __init__(self, brokers: Brokers, service: str) -> None:
        self.is_committing = False
        """While this is false, the write is certain to have had no effect."""
        self._brokers = brokers
        self._service = service

    def run(self, fields: Fields, id: str, refusal: CallError | None) -> Script[Data]:
        """`refusal` is what the request has got as it is, if it was sent."""
        size = size_of(fields)
        # What is probably above the limit gets its refusal without waiting for other uploads.
        yield Reserve(self._brokers.checking if size > MOST_BYTES else self._brokers.sending, size)
        request: LargeRequest = yield Convert(partial(LargeRequest, self._service, fields))
        if not request.found:
            if refusal is not None:
                raise refusal
            return (yield from self._commit(fields, id))
        if (count := len(request.found)) > MOST_VALUES:
            raise CallError("too_large", f"a request may have at most {MOST_VALUES} large values, got {count}")
        if size > MOST_BYTES:
            yield Reserve(self._brokers.sending, sum(len(one.value.content) for one in request.found))
        is_needed = yield from _needs_uploads(request)
        for attempt in range(MOST_ATTEMPTS - 1):
            try:
                if attempt == 0 and not is_needed:
                    return (yield from self._commit(request.with_uploads(_draw_names(request)), id))
                return (yield from self._try_once(request, id))
            except CallError as error:
                if error.code != "expired":
                    raise
            # H7: each id follows from the last one, so a caller's retry with its own id doubles nothing.
            id = hashlib.sha256(id.encode()).hexdigest()[:32]
        return (yield from self._try_once(request, id))

    def _try_once(self, request: LargeRequest, id: str) -> Script[Data]:
        self.is_committing = False
        uploads = _draw_names(request)
        ends = [Request("upload:end", encode_fields({"upload": upload})) for upload in uploads]
        refusal: CallError | None = None
        try:
            try:
                for upload, found in zip(uploads, request.found, strict=True):
                    yield from _upload(upload, found)
            except CallError as error:
                if error.retriable:
                    raise
                # Only the write's own answer is final, because an earlier call with its id may have succeeded.
                refusal = error
                yield Send(ends)
                ends = []
            reply = yield from self._commit(request.with_uploads(uploads), id)
            self._brokers.takers_of_uploads.add(self._service)
            return reply
        except CallError as error:
            raise (refusal or error) if error.code == "expired" else error from None
        finally:
            # Even a success leaves its uploads open if it repeats an earlier write or step.
            # The garbage collector may run this too, even in the child of a fork, so only the loop may send.
            self._brokers.loop.soon(partial(self._send_all, ends))

    def _send_all(self, requests: list[Request]) -> None:
        for request in requests:
            Call(self._brokers, request.service, request.fields).start(lambda _: None, DEADLINE_MS / 1000)

    def _commit(self, fields: Fields, id: str) -> Script[Data]:
        self.is_committing = True
        return (yield from ask(Request(self._service, fields, id)))


def _draw_names(request: LargeRequest) -> list[str]:
    return [uuid.uuid4().hex for _ in request.found]


def _needs_uploads(request: LargeRequest) -> Script[bool]:
    """H9: a write to a full queue, or one that finds its jobs by their names, gets its answer without them."""
    if (outline := request.outline()) is None:
        return True
    try:
        reply = yield from ask(Request("upload:check", outline))
    except CallError as error:
        if error.retriable:
            raise
        # The write itself says what is wrong with it.
        return True
    return reply.get("needed") is not False


def _upload(upload: str, found: Found) -> Script[None]:
    opening = encode_fields({"upload": upload, "as": found.value.form, "bytes": len(found.value.content)})
    yield from ask(Request("upload:begin", opening | found.owner))
    yield Send(
        Request("upload:piece", encode_fields({"upload": upload, "index": index, "data": piece}))
        for index, piece in enumerate(found.value.pieces())
    )
