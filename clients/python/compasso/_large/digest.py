"""Identifies the large payload of a step as src/client/large/digest.ts does, so both can take turns on a parent."""

import hashlib

from .._codec import encode, is_list, is_map
from .exact_json import Walk
from .value import LargeValue


def digest_of(value: LargeValue, packed: bytes) -> str:
    """Q29: it ignores the order of a map's keys, and the difference between 1 and 1.0."""
    return hashlib.sha256(_Canonical(packed).next() if value.form == "json" else value.content).hexdigest()


class _Canonical(Walk):
    def next(self) -> bytes:
        """Turns whole floats into integers, and sorts the entries of each map by their bytes."""
        self._count()
        start = self._unpacker.tell()
        if is_map(self._packed[start]):
            count = self._unpacker.read_map_header()
            return self._since(start) + b"".join(sorted(self.next() + self.next() for _ in range(count)))
        if is_list(self._packed[start]):
            count = self._unpacker.read_array_header()
            items = bytearray(self._since(start))
            for _ in range(count):
                items += self.next()
            return bytes(items)
        value = self._unpacker.unpack()
        is_whole = type(value) is float and value.is_integer() and abs(value) < 2**53
        return encode(int(value)) if is_whole else self._since(start)
