"""Finds the large values in an encoded request, and puts the names of their uploads in their places."""

from hashlib import sha256
from typing import NamedTuple

from .._codec import Fields, encode, is_list, is_map, join_list, join_map, split_list, split_map
from .._wire import FRAME_BYTES
from .digest import digest_of
from .value import INLINE_BYTES, LargeValue, to_large

# By service: each field that has payloads. For a list of maps, it names the field of those.
IN_REQUESTS: dict[str, dict[str, str | None]] = {
    "enqueue": {"payload": None, "jobs": "payload"},
    "publish": {"payload": None},
    "step:add": {"jobs": "payload"},
    "queue.finish": {"done": "result", "send": "payload"},
    "workflow:run": {"result": None},
    "workflow:again": {"payload": None},
}
# What `upload:check` takes of each job, and what `step:add` calls its other fields.
OUTLINE = ("key", "dedupe", "delay_ms", "due", "priority")
PLACE_OF_STEPS = {"channel": "to", "queue": "queue", "job": "n", "lease": "lease"}
# Such fields fit into a frame, because the rest of an envelope is short.
FIELDS_BYTES = FRAME_BYTES - 1024


def size_of(fields: Fields) -> int:
    return sum(map(len, fields.values()))


def looks_large(service: str, fields: Fields) -> bool:
    """A quick guess from the sizes as MessagePack, which may err both ways."""
    if service not in IN_REQUESTS or (size := size_of(fields)) <= INLINE_BYTES:
        return False
    return size > FIELDS_BYTES or any(
        len(one) > INLINE_BYTES
        for name, inner in IN_REQUESTS[service].items()
        if name in fields
        for one in (split_list(fields[name]) if inner and is_list(fields[name][0]) else [fields[name]])
    )


class Found(NamedTuple):
    value: LargeValue
    holder: Fields
    """The map that has had the value."""
    owner: Fields
    """The further fields of `upload:begin`."""
    digest: str


class LargeRequest:
    """Making one may take long, and raises CallError if a value cannot be stored."""

    def __init__(self, service: str, fields: Fields) -> None:
        self.found: list[Found] = []
        self._service = service
        self._fields = dict(fields)
        self._lists: dict[str, list[bytes | Fields]] = {}
        for name, inner in IN_REQUESTS[service].items():
            if inner is None:
                self._take_from(self._fields, name, "")
            elif name in fields and is_list(fields[name][0]):
                self._lists[name] = [
                    self._take_from(split_map(item), inner, f"{name}.{index}.") if is_map(item[0]) else item
                    for index, item in enumerate(split_list(fields[name]))
                ]

    def outline(self) -> Fields | None:
        """The fields of `upload:check`. No limit applies to results, follow-ups and the values of workflows."""
        if self._service == "queue.finish" or self._service.startswith("workflow:"):
            return None
        names = PLACE_OF_STEPS if self._service == "step:add" else {"channel": "channel"}
        place = {name: self._fields[own] for name, own in names.items() if own in self._fields}
        if self._service == "publish":
            return place
        jobs = [job for job in self._lists.get("jobs", [self._fields]) if not isinstance(job, bytes)]
        outlines = [join_map({name: job[name] for name in OUTLINE if name in job}) for job in jobs]
        return place | {"jobs": join_list(outlines)}

    def with_uploads(self, uploads: list[str]) -> Fields:
        for (value, holder, _, digest), upload in zip(self.found, uploads, strict=True):
            large = {"upload": upload, "preview": value.preview()}
            holder["large"] = encode({**large, "digest": digest})
        return self._fields | {
            name: join_list([item if isinstance(item, bytes) else join_map(item) for item in items])
            for name, items in self._lists.items()
        }

    def _take_from(self, holder: Fields, field: str, path: str) -> Fields:
        if field in holder and (value := to_large(holder[field], path + field)) is not None:
            packed = holder.pop(field)
            digest = digest_of(value, packed) if self._service == "step:add" else sha256(value.content).hexdigest()
            owner = {name: given for name, given in self._owner_of(holder, field).items() if given is not None}
            self.found.append(Found(value, holder, owner, digest))
        return holder

    def _owner_of(self, holder: Fields, field: str) -> dict[str, bytes | None]:
        get, key = self._fields.get, holder.get("key")
        if field == "result" or self._service == "workflow:again":
            return {"queue": get("queue"), "lease": get("lease"), "job": holder.get("n")}
        if self._service == "step:add":
            return {"channel": get("to"), "key": key, "queue": get("queue"), "lease": get("lease"), "job": get("n")}
        if self._service == "queue.finish":
            return {"channel": holder.get("channel"), "key": key, "follow_up": encode(True)}
        return {"channel": get("channel"), "key": key, "user": get("user"), "token": get("token")}
