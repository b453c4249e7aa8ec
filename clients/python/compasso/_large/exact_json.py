"""A payload's JSON, byte for byte as src/protocol/msgpack/to-json.ts writes it and from-json.ts reads it."""

import base64
import json
import math
import re
import time
from decimal import Decimal
from json.encoder import encode_basestring
from typing import Any

import msgpack

from .._codec import BIN, MSGPACK, decode, encode, is_list, is_map
from .._errors import CallError

DEPTH = 10
# The servers escape these too, as src/protocol/escape.ts says.
UNSAFE = re.compile("[\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")
MAYBE_SURROGATE = re.compile(r"\\u[dD][89a-fA-F]")
CONSTANTS = {None: "null", True: "true", False: "false"}
VALUES_IN_A_TURN = 300


class Turns:
    """Lets other threads and greenlets run during a long conversion, so that calls and leases go on."""

    _left = VALUES_IN_A_TURN

    def _count(self) -> None:
        self._left -= 1
        if self._left == 0:
            self._left = VALUES_IN_A_TURN
            time.sleep(0)


class Walk(Turns):
    """Reads MessagePack value by value."""

    def __init__(self, packed: bytes) -> None:
        self._packed = packed
        self._unpacker = msgpack.Unpacker(max_buffer_size=len(packed))
        self._unpacker.feed(packed)

    def _since(self, start: int) -> bytes:
        return self._packed[start : self._unpacker.tell()]


def to_json(packed: bytes) -> bytes:
    """Raises CallError, whose description lacks the name of the field."""
    return _Writer(packed).write()


def from_json(text: str) -> Any:
    """Raises an exception of any kind if the text is not the JSON of a payload."""
    return _Reader().read(text)


class _Writer(Walk):
    def __init__(self, packed: bytes) -> None:
        super().__init__(packed)
        self._out = bytearray()

    def write(self) -> bytes:
        self._convert(0)
        if self._unpacker.tell() < len(self._packed):
            raise CallError("bad_request", "has more than one MessagePack value")
        return bytes(self._out)

    def _convert(self, depth: int) -> Any:
        """Returns the value, unless that is a list or a map."""
        self._count()
        start = self._unpacker.tell()
        kind = self._packed[start]
        if not (is_map(kind) or is_list(kind)):
            value = self._unpacker.unpack()
            self._out += self._scalar(value, start).encode()
            return value
        if depth == DEPTH:
            raise CallError("too_large", f"must be nested at most {DEPTH} deep")
        return self._convert_map(depth + 1, start) if is_map(kind) else self._convert_list(depth + 1)

    def _convert_list(self, depth: int) -> None:
        self._out += b"["
        for index in range(self._unpacker.read_array_header()):
            if index:
                self._out += b","
            self._convert(depth)
        self._out += b"]"

    def _convert_map(self, depth: int, start: int) -> None:
        before, count, is_object = len(self._out), self._unpacker.read_map_header(), True
        self._out += b"{"
        for index in range(count):
            if index:
                self._out += b","
            key = self._convert(depth)
            if type(key) is not str or (count == 1 and key in (BIN, MSGPACK)):
                is_object = False
            self._out += b":"
            self._convert(depth)
        self._out += b"}"
        if not is_object:
            self._out[before:] = self._as_packed(start).encode()

    def _scalar(self, value: Any, start: int) -> str:
        kind = type(value)
        if kind is str:
            text = encode_basestring(value)
            is_safe = text.isascii() and "\x7f" not in text
            return text if is_safe else UNSAFE.sub(lambda found: f"\\u{ord(found[0]):04x}", text)
        if kind is int:
            return str(value)
        if kind is float and math.isfinite(value):
            return _float_text(value)
        if kind is bytes:
            return _tagged(BIN, value)
        if kind is bool or value is None:
            return CONSTANTS[value]
        if kind is msgpack.ExtType:
            why = f"extension types other than timestamps are not allowed, got type {value.code}"
            raise CallError("bad_request", f"cannot be stored: {why}")
        return self._as_packed(start)

    def _as_packed(self, start: int) -> str:
        return _tagged(MSGPACK, self._since(start))


def _tagged(tag: str, content: bytes) -> str:
    return f'{{"{tag}":"{base64.b64encode(content).decode()}"}}'


def _float_text(value: float) -> str:
    """JavaScript has the same digits, but uses an exponent only below 1e-6 and from 1e21 on."""
    digits, _, exponent = repr(value).partition("e")
    if not exponent:
        return digits
    if not -7 < (power := int(exponent)) < 21:
        return f"{digits}e{power:+d}"
    return format(Decimal(repr(value)), "f") + (".0" if power > 0 else "")


class _Reader(Turns):
    def read(self, text: str) -> Any:
        value = json.loads(
            text,
            object_pairs_hook=self._object,
            parse_int=self._integer,
            parse_float=self._float,
            parse_constant=self._float,
        )
        self._check_depth([value], 0)
        if MAYBE_SURROGATE.search(text):
            encode(value, "a text")
        return value

    def _check_depth(self, container: Any, depth: int) -> None:
        if depth > DEPTH:
            raise ValueError(f"it must be nested at most {DEPTH} deep")
        for value in container.values() if type(container) is dict else container:
            self._count()
            if type(value) in (dict, list):
                self._check_depth(value, depth + 1)

    def _object(self, entries: list[tuple[str, Any]]) -> Any:
        self._count()
        if len(entries) != 1 or entries[0][0] not in (BIN, MSGPACK):
            return dict(entries)
        [(tag, text)] = entries
        content = base64.b64decode(text)
        if base64.b64encode(content).decode() != text:
            raise ValueError(f"a {tag} is not Base64 with padding")
        if tag == BIN:
            return content
        # This refuses what no payload may have.
        to_json(content)
        return decode(content)

    def _integer(self, text: str) -> int:
        self._count()
        if len(text) > 20 or not -(2**63) <= (value := int(text)) < 2**64:
            raise ValueError("an integer does not fit into 64 bits")
        return value

    def _float(self, text: str) -> float:
        self._count()
        if not math.isfinite(value := float(text)):
            raise ValueError("a number does not fit into a float")
        return value
