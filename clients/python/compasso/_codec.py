"""MessagePack. A value is encoded when the program hands it over, and requests are joined from the encoded parts."""

import dataclasses
import io
import re
from collections import deque
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

import msgpack

from ._errors import CallError, text_of
from ._time import read_timestamp, timestamp_of

Data = dict[str, Any]
# A map whose values are encoded.
Fields = dict[str, bytes]

# The only key of the objects that stand for bytes, and for other values that JSON lacks, in the JSON of a payload.
BIN, MSGPACK = "$bin", "$msgpack"
# Every form of a timestamp has these bytes. Other values rarely do.
MAYBE_TIMESTAMP = re.compile(rb"\xff(?<=[\xd6\xd7\x04\x08\x0c]\xff)")
# The size of an extension before its content, by its first byte.
EXTENSION_HEADS = {0xD6: 2, 0xD7: 2, 0xC7: 3, 0xC8: 4, 0xC9: 6}
# A packer's buffer never shrinks, so one that has held more is not used again.
KEPT_BYTES = 256 * 1024
# What is no payload, such as a `meta`, is stored as JSON of this depth, and its numbers as floats.
DEEPEST = 6
LARGEST_EXACT = 2**53 - 1

# Making a packer takes longer than encoding a job. It leaves this list while it works, because another thread, the
# handler of a signal or the value itself may encode meanwhile.
_packers: deque[Any] = deque(maxlen=2)


def encode(value: Any, what: str = "the data") -> bytes:
    try:
        packer = _packers.pop()
    except IndexError:
        packer = msgpack.Packer(default=_plain)
    try:
        encoded: bytes = packer.pack(value)
    except Exception as error:
        raise CallError("bad_request", f"{what} cannot be encoded: {text_of(error)}") from None
    if len(encoded) <= KEPT_BYTES:
        _packers.append(packer)
    return encoded


def _plain(value: Any) -> Any:
    if isinstance(value, datetime):
        return timestamp_of(value)
    if isinstance(value, Mapping):
        return dict(value)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, int):
        raise OverflowError("an integer does not fit into 64 bits")
    raise TypeError(f"MessagePack has no value for a {type(value).__name__}")


def refuse_long_integers(value: Any, what: str, depth: int = DEEPEST) -> None:
    """Raises CallError if the servers would round an integer in a value that is no payload."""
    if isinstance(value, int) and abs(value) > LARGEST_EXACT:
        why = "has an integer beyond 2^53, which only a payload keeps exact; send it as text"
        raise CallError("bad_request", f"{what} {why}")
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        value = _plain(value)
    if depth > 0 and isinstance(value, Mapping | list | tuple):
        for inner in value.values() if isinstance(value, Mapping) else value:
            refuse_long_integers(inner, what, depth - 1)


def encode_fields(data: Mapping[str, Any]) -> Fields:
    return {name: encode(value) for name, value in data.items()}


def join_map(fields: Fields) -> bytes:
    return map_head(len(fields)) + b"".join([encode(name) + value for name, value in fields.items()])


def map_head(count: int) -> bytes:
    return _head(0x80, 0xDF, count)


def join_list(items: Sequence[bytes]) -> bytes:
    return _head(0x90, 0xDD, len(items)) + b"".join(items)


def is_map(kind: int) -> bool:
    """`kind` is the first byte of a value."""
    return kind >> 4 == 0x8 or kind in (0xDE, 0xDF)


def is_list(kind: int) -> bool:
    return kind >> 4 == 0x9 or kind in (0xDC, 0xDD)


def split_list(encoded: bytes) -> list[bytes]:
    """For a map, it returns the keys and values in turn."""
    unpacker = msgpack.Unpacker(io.BytesIO(encoded), max_buffer_size=len(encoded))
    count = 2 * unpacker.read_map_header() if is_map(encoded[0]) else unpacker.read_array_header()
    items = []
    for _ in range(count):
        start = unpacker.tell()
        unpacker.skip()
        items.append(encoded[start : unpacker.tell()])
    return items


def split_map(encoded: bytes) -> Fields:
    items = split_list(encoded)
    return {_frozen(decode(name)): value for name, value in zip(items[::2], items[1::2], strict=True)}


def _head(short: int, long: int, count: int) -> bytes:
    return bytes([short | count]) if count < 16 else bytes([long]) + count.to_bytes(4, "big")


def decode(body: bytes) -> Any:
    """Reads whatever a cluster stores, because one payload must not stop the readers of its channel."""
    if not MAYBE_TIMESTAMP.search(body):
        try:
            return msgpack.unpackb(body, strict_map_key=False)
        except TypeError:
            # msgpack refuses a list or a map as a key.
            pass
    unpacker = msgpack.Unpacker()
    unpacker.feed(body)
    return _read(unpacker, body)


def _read(unpacker: Any, body: bytes) -> Any:
    at = unpacker.tell()
    kind = body[at]
    if kind >> 4 == 0x8 or kind in (0xDE, 0xDF):
        return {_frozen(_read(unpacker, body)): _read(unpacker, body) for _ in range(unpacker.read_map_header())}
    if kind >> 4 == 0x9 or kind in (0xDC, 0xDD):
        return [_read(unpacker, body) for _ in range(unpacker.read_array_header())]
    if (head := EXTENSION_HEADS.get(kind)) and body[at + head - 1] == 0xFF:
        unpacker.skip()
        return read_timestamp(body[at + head : unpacker.tell()])
    return unpacker.unpack()


def _frozen(key: Any) -> Any:
    if isinstance(key, dict):
        return tuple(map(_frozen, key.items()))
    return tuple(map(_frozen, key)) if isinstance(key, list | tuple) else key
