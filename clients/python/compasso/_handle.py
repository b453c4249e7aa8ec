"""What the handles of a queue for threads and for asyncio share. A handle only makes calls."""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import UTC, datetime
from typing import Any, Generic, TypeVar, Unpack, cast

from ._calls import DEADLINE_MS, Brokers
from ._codec import Data, Fields, encode, encode_fields, join_list
from ._errors import CallError, log
from ._generics import Payload, Result
from ._large.call import WholeCall
from ._large.read import fetch_message, is_large
from ._large.transfer import Transfer
from ._options import (
    JobOptions,
    ScheduleOptions,
    Settings,
    WorkflowScheduleOptions,
    job_fields,
    schedule_fields,
    setting_fields,
)
from ._plans import Ask, Plan
from ._tracing import Span, start_send
from ._views import Counts, Dropped, JobStatus

Added = TypeVar("Added")

PART_JOBS = 1000
# The limit of 512 KiB is for JSON, which is longer than MessagePack. A part that is refused all the same is halved.
PART_BYTES = 300 * 1024
# What a job's line has besides its fields.
LINE_BYTES = 200
# An RPC worker may have one of these names.
SHARED = ("queue.purge", "schedule.delete", "schedule.set")
OF_ANY_REPLY = ("status", "timestamp", "clock")
CONTENT = ("payload", "message", "key", "meta")


class NewJob(Generic[Payload]):
    """A job for `add_many`, with the arguments of `add`."""

    def __init__(self, payload: Payload, **options: Unpack[JobOptions]) -> None:
        self._fields = job_fields(payload, options)


class BaseQueue(Generic[Payload, Result]):
    def __init__(self, name: str, brokers: Callable[[], Brokers]) -> None:
        if not isinstance(name, str):
            raise TypeError(f'queue needs a name, as in queue("emails"), got {name!r}')
        self.name = name
        self._brokers = brokers

    def __repr__(self) -> str:
        return f"<Queue {self.name!r}>"

    def _call(self, service: str, data: Data, encoded: Fields | None = None) -> Plan[Data]:
        call = WholeCall(
            self._brokers(), service, {**encode_fields(data), **(encoded or {})}, builtin=service in SHARED
        )
        reply: Data = yield Ask(call, DEADLINE_MS / 1000)
        return reply

    def _set(self, settings: Settings) -> Plan[Data]:
        return self._call("queue.set", {"queue": self.name, **setting_fields(settings)})

    def _declare(self, settings: Settings) -> Plan[Data]:
        return self._call("queue.set", {"queue": self.name, **setting_fields(settings), "replace": True})

    def _add(self, job: Data) -> Plan[tuple[int, bool]]:
        if (span := start_send(self.name)) is None:
            return (yield from self._send(job))
        with span:
            n, existed = yield from self._send(span.carry(job))
            span.note("messaging.message.id", str(n))
            return n, existed

    def _send(self, job: Data) -> Plan[tuple[int, bool]]:
        # Only the form for many jobs says which job has the name.
        if "dedupe" in job:
            return (yield from self._send_many([job], lambda n, existed: (n, existed)))[0]
        reply = yield from self._call("enqueue", {"channel": self.name, **job})
        return reply["n"], False

    def _add_many(self, jobs: Iterable[NewJob[Payload]], make: Callable[[int, bool], Added]) -> Plan[list[Added]]:
        fields = (_fields_of(job, index) for index, job in enumerate(jobs))
        if (span := start_send(self.name)) is None:
            return (yield from self._send_many(fields, make))
        with span:
            added = yield from self._send_many(fields, make, span)
            span.note("messaging.batch.message_count", len(added))
            return added

    def _send_many(
        self, jobs: Iterable[Data], make: Callable[[int, bool], Added], span: Span | None = None
    ) -> Plan[list[Added]]:
        # Nothing is sent if any job cannot be encoded.
        encoded, traced = [], []
        for index, job in enumerate(jobs):
            encoded.append(encode(job, f"the job at index {index}"))
            if span is not None:
                traced.append(encode(span.carry(job)))
        added: list[Added] = []
        try:
            for part in parts_of(encoded):
                with_traces = traced[len(added) : len(added) + len(part)]
                yield from self._add_part(part, lambda n, existed: added.append(make(n, existed)), with_traces)
        except CallError as error:
            if not added:
                raise
            # The servers count from the start of the part that they got.
            why = re.sub(r"(?<=^jobs\.)\d+", lambda index: str(len(added) + int(index[0])), error.description)
            description = f"the first {len(added)} jobs were added; among the next ones: {why}"
            partly = CallError(error.code, description, error.retriable, error.reason)
            partly.added = added
            raise partly from None
        return added

    def _add_part(
        self, jobs: list[bytes], on_added: Callable[[int, bool], None], traced: Sequence[bytes] = ()
    ) -> Plan[None]:
        try:
            reply = yield from self._call("enqueue", {"channel": self.name}, {"jobs": join_list(traced or jobs)})
        except CallError as error:
            # A part is all or nothing, so traces must not divide it.
            if traced and error.code == "too_large":
                return (yield from self._add_part(jobs, on_added))
            if error.reason != "lines_too_large" or len(jobs) == 1:
                raise
        else:
            older = set(reply["existed"])
            for index, n in enumerate(reply["ns"]):
                on_added(n, index in older)
            return
        yield from self._add_part(jobs[: len(jobs) // 2], on_added)
        yield from self._add_part(jobs[len(jobs) // 2 :], on_added)

    def _schedule(
        self, name: str, payload: Payload, options: WorkflowScheduleOptions, kind: type = ScheduleOptions
    ) -> Plan[list[datetime]]:
        fields = {"schedule": name, "channel": self.name, **schedule_fields(options, kind), "payload": payload}
        reply = yield from self._call("schedule.set", fields)
        times = [datetime.fromtimestamp(time / 1000, UTC) for time in reply["times"]]
        if problem := reply.get("problem"):
            shown = " ".join(time.isoformat() for time in times)
            log.warning("schedule %r is ambiguous, so check its times (%s): %s", name, shown, problem["description"])
        return times

    def _unschedule(self, name: str) -> Plan[Data]:
        return self._call("schedule.delete", {"schedule": name, "channel": self.name})

    def _get(self, n: int | None, dedupe: str | None, content: bool) -> Plan[JobStatus | None]:
        if (n is None) == (dedupe is None):
            raise TypeError('get needs either a number or a name, as in get(job.n) or get(dedupe="welcome ana")')
        if hasattr(n, "n"):
            raise TypeError("get needs the number of a job, job.n, and not the job itself")
        if not isinstance(content, bool):
            raise TypeError(f"content must be True or False, got {content!r}")
        fields: Data = {"n": n} if dedupe is None else {"dedupe": dedupe}
        if content:
            fields["content"] = True
        try:
            reply = yield from self._call("queue.job", {"queue": self.name, **fields})
        except CallError as error:
            if error.code in ("not_found", "expired") and error.reason != "unknown_queue":
                return None
            raise
        fetched = yield from self._content_of(reply.pop("item", {}))
        return cast(JobStatus, {name: value for name, value in reply.items() if name not in OF_ANY_REPLY} | fetched)

    def _content_of(self, item: Data) -> Plan[Data]:
        if is_large(item):
            script = fetch_message(self._brokers(), item)
            try:
                yield Ask(Transfer(self._brokers(), script, until_answered=False), DEADLINE_MS / 1000)
            except CallError as error:
                if error.code != "not_found":
                    raise
                return {}
        if "payload" in item:
            item.pop("message", None)
        return {name: item[name] for name in CONTENT if name in item}

    def _counts(self) -> Plan[Counts]:
        if views := (yield from self._call("queues", {"queue": self.name}))["queues"]:
            return cast(Counts, {name: views[0][name] for name in Counts.__annotations__ if name in views[0]})
        # This refusal says whether the queue or the right is missing.
        yield from self._call("queue.jobs", {"queue": self.name, "limit": 1})
        raise CallError("not_found", f"there is no queue {self.name!r}", False, "unknown_queue")

    def _manage(self, action: str, jobs: int | Iterable[int]) -> Plan[Data]:
        if isinstance(jobs, str | bytes) or not isinstance(jobs, int | Iterable):
            raise TypeError(f"{action} needs the number of a job, or a list of numbers, got {jobs!r}")
        if numbers := [jobs] if isinstance(jobs, int) else list(jobs):
            return (yield from self._call(f"queue.{action}", {"queue": self.name, "jobs": numbers}))
        return {"leased": []}

    def _drop(self, jobs: int | Iterable[int]) -> Plan[Dropped]:
        reply = yield from self._manage("drop", jobs)
        return {"leased": reply["leased"]} if "leased" in reply else {}

    def _purge(self) -> Plan[Data]:
        return self._call("queue.purge", {"queue": self.name})


def _fields_of(job: NewJob[Any], index: int) -> Data:
    if not isinstance(job, NewJob):
        raise TypeError(f"add_many needs jobs such as NewJob(payload), got a {type(job).__name__} at index {index}")
    return job._fields


def parts_of(jobs: list[bytes]) -> Iterator[list[bytes]]:
    part: list[bytes] = []
    size = 0
    for job in jobs:
        if part and (size + LINE_BYTES + len(job) > PART_BYTES or len(part) == PART_JOBS):
            yield part
            part, size = [], 0
        part.append(job)
        size += LINE_BYTES + len(job)
    if part:
        yield part
