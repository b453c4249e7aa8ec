"""MessagePack's timestamps as datetimes, and back.

A timestamp arrives as a subclass of both `datetime` and `msgpack.Timestamp`, which keeps its nanoseconds when it is
sent on. Outside the years 1 to 9999, it is only a `msgpack.Timestamp`. `msgpack.packb` needs a plain one.
"""

import struct
from datetime import UTC, datetime, timedelta
from typing import Any, SupportsIndex

import msgpack

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
NANOSECONDS = 10**9


class Instant(datetime):
    """A datetime that also has the precision and the methods of a `msgpack.Timestamp`."""

    nanosecond = 0
    """What is left below `microsecond`, as in pandas."""

    @property  # type: ignore[misc]
    def __class__(self) -> Any:
        """No class can inherit from both, because their layouts differ. `isinstance` asks for this after the type."""
        return _Timestamp

    @property
    def seconds(self) -> int:
        return self.to_unix_nano() // NANOSECONDS

    @property
    def nanoseconds(self) -> int:
        return self.to_unix_nano() % NANOSECONDS

    def to_unix(self) -> float:
        return self.seconds + self.nanoseconds / NANOSECONDS

    def to_unix_nano(self) -> int:
        return int(timestamp_of(self).to_unix_nano())

    def to_bytes(self) -> bytes:
        return bytes(timestamp_of(self).to_bytes())

    def to_datetime(self) -> datetime:
        return datetime.combine(self.date(), self.timetz())

    def __eq__(self, other: object) -> bool:
        return bool(timestamp_of(self) == other) if type(other) is msgpack.Timestamp else super().__eq__(other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return super().__hash__()

    def __repr__(self) -> str:
        return repr(self.to_datetime())

    def __reduce_ex__(self, protocol: SupportsIndex) -> tuple[Any, ...]:
        return (*super().__reduce_ex__(protocol)[:2], vars(self))


class _LikeInstant(type):
    """`functools.singledispatch` and many serializers walk these attributes of `__class__`; `isinstance` does not."""

    __mro__: Any = property(lambda cls: (cls, *Instant.__mro__))  # type: ignore[misc]
    __bases__: Any = property(lambda _: (Instant,))

    def __call__(cls, *values: Any, **options: Any) -> Instant:
        return Instant(*values, **options)


_Timestamp = _LikeInstant("Instant", (msgpack.Timestamp,), {})


def timestamp_of(time: datetime) -> Any:
    if time.utcoffset() is None:
        raise ValueError(f"the datetime {time} has no zone; add one, as with astimezone()")
    microseconds = datetime.__sub__(time, EPOCH) // timedelta(microseconds=1)
    return msgpack.Timestamp.from_unix_nano(microseconds * 1000 + getattr(time, "nanosecond", 0))


def read_timestamp(content: bytes) -> Any:
    """Returns an Instant, or a `msgpack.Timestamp` outside the years 1 to 9999.

    A stored timestamp may have a second or more of nanoseconds, which msgpack refuses. They count as seconds.
    """
    if len(content) == 12:
        nanoseconds, seconds = struct.unpack("!Iq", content)
    else:
        nanoseconds, seconds = divmod(int.from_bytes(content, "big"), 1 << 34)
    try:
        time = EPOCH + timedelta(seconds=seconds, microseconds=nanoseconds // 1000)
    except OverflowError:
        return msgpack.Timestamp.from_unix_nano(seconds * NANOSECONDS + nanoseconds)
    instant = Instant.combine(time.date(), time.timetz())
    instant.nanosecond = nanoseconds % 1000
    return instant
