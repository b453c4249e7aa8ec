"""Converts between a payload and its pieces."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from .._codec import encode
from .._errors import CallError, text_of
from .exact_json import from_json, to_json

# A payload within a request, as JSON.
INLINE_BYTES = 256 * 1024
MOST_BYTES = 16 << 20
PIECE_BYTES = 192 * 1024
PREVIEW_LENGTH = 200
# JSON has at most so many times the bytes of MessagePack, and the other way round.
JSON_GROWTH = 7
PACKED_GROWTH = 3
# A piece of a text ends between words if it can within so many bytes, so that `grep` finds every word.
LOOK_BACK = 256
# By the first byte of a long text or of long bytes: the form, and where the content begins.
HEADS = {0xDA: ("text", 3), 0xDB: ("text", 5), 0xC5: ("bytes", 3), 0xC6: ("bytes", 5)}


class LargeValue(NamedTuple):
    form: str
    content: memoryview

    def preview(self) -> str:
        """The beginning of its JSON."""
        start = bytes(self.content[: 4 * PREVIEW_LENGTH])
        if self.form != "json":
            start = to_json(encode(start if self.form == "bytes" else start.decode(errors="ignore")))
        return start.decode(errors="ignore")[:PREVIEW_LENGTH]

    def pieces(self) -> Iterator[memoryview]:
        start = 0
        while start < len(self.content):
            end = start + PIECE_BYTES
            if self.form != "bytes" and end < len(self.content):
                near = bytes(self.content[end - LOOK_BACK : end + 1])
                if (between := max(map(near.rfind, b" \n\t,"))) >= 0:
                    end += between - LOOK_BACK
                while self.content[end] & 0xC0 == 0x80:
                    end -= 1
            yield self.content[start:end]
            start = end


def to_large(packed: bytes, field: str) -> LargeValue | None:
    """Returns None if the payload fits into a request. Raises CallError if it cannot be stored at all."""
    if JSON_GROWTH * len(packed) <= INLINE_BYTES:
        return None
    form, head = HEADS.get(packed[0], ("json", 0))
    content = memoryview(packed)[head:]
    if len(content) <= (PACKED_GROWTH * MOST_BYTES if form == "json" else INLINE_BYTES):
        try:
            json = to_json(packed)
        except CallError as error:
            raise CallError(error.code, f"{field} {error.description}") from None
        if len(json) <= INLINE_BYTES:
            return None
        if form == "json":
            content = memoryview(json)
    if len(content) > MOST_BYTES:
        limit = f"{MOST_BYTES} bytes ({MOST_BYTES >> 20} MiB)"
        raise CallError("too_large", f"{field} must have at most {limit}, got {len(content)}")
    return LargeValue(form, content)


def from_large(form: str, size: int, pieces: list[bytes]) -> Any:
    """Raises CallError `bad_request` if the pieces are not what their sender has announced, which no server checks."""
    content = b"".join(pieces)
    pieces.clear()
    if len(content) != size:
        raise CallError("internal", f"the pieces have {len(content)} of {size} bytes")
    try:
        return content if form == "bytes" else content.decode() if form == "text" else from_json(content.decode())
    except MemoryError:
        raise
    except Exception as error:
        raise CallError("bad_request", f"a large value is not valid {form}: {text_of(error)}") from None
