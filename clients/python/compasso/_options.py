"""The options of jobs, queues and schedules, in the library's spelling and in the protocol's."""

import math
from collections.abc import Collection, Mapping
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any, Literal, SupportsFloat, TypedDict

from ._codec import Data
from ._errors import in_ms

Duration = float | timedelta
LONGEST_DELAY_MS = 400 * 86_400_000


class StepOptions(TypedDict, total=False):
    key: str | None
    """Jobs with the same key run one at a time, in order, unless the queue has `per_key`."""
    delay_ms: Duration | None
    due: float | str | datetime | None
    """A number is in milliseconds since 1970, and a datetime without a zone is in this machine's."""
    priority: int | None
    """0 to 255; a job with a higher one is handed out first. With `key`, the queue needs `per_key`."""
    meta: Mapping[str, Any] | None
    """Up to 16 KiB of JSON values beside the payload, such as a trace id."""


class JobOptions(StepOptions, total=False):
    dedupe: str | None
    """A name for the job. Its channel takes no second one with this name."""
    dedupe_until: Literal["taken", "closed"] | None
    """The name is free again when a worker has taken the job, or when it is done or dropped."""


class Rate(TypedDict, total=False):
    max: int
    per_ms: Duration


class Settings(TypedDict, total=False):
    """For the limits, 0 means none."""

    attempts: int | None
    backoff_ms: Duration | None
    concurrency: int | None
    """How many jobs all workers together may have at once."""
    dead_keep_ms: Duration | None
    """A dead job is dropped this long after its death; 0 means never."""
    dead_to: str | None
    """A channel that gets a job `{queue, n, error}` for each dead job; "" means none."""
    from_: int | Literal["last"] | None
    """For a new queue: the position after which it begins."""
    keep_ms: Duration | None
    """How long finished jobs stay; up to seven days by default. A later call may only lengthen a chosen time."""
    lease_ms: Duration | None
    limit: int | None
    """With so many open jobs, further ones are refused with `full`."""
    paused: bool | None
    per_key: int | None
    """So many jobs of a key may run at once, and the keys take turns."""
    rate: Rate | None
    """All workers together get at most `max` jobs in any `per_ms`."""
    serial: bool | None
    timeout_ms: Duration | None
    """An attempt fails after this time."""


class ScheduleOptions(TypedDict, total=False):
    cron: str | None
    timezone: str | tzinfo | None
    """An IANA name or a `ZoneInfo` for `cron`; UTC by default."""
    every_ms: Duration | None
    """Instead of `cron`: a period, whose times are its multiples since 1970."""
    dedupe: str | None
    """With `dedupe_until`: the name of its jobs; by default that of the schedule."""
    dedupe_until: Literal["taken", "closed"] | None
    """The schedule adds no job until a worker has taken its last one, or until that is done or dropped."""
    key: str | None
    overlap: bool | None
    """With False, the schedule adds no job until its last one is finished or dead."""
    priority: int | None
    paused: bool | None
    """Without it, a pause stays as it is."""


def fields_of(options: Mapping[str, Any], known: Collection[str]) -> Data:
    """Raises TypeError for an unknown option, because that would silently change what happens to a job."""
    fields = {}
    for name, value in options.items():
        if name not in known:
            raise TypeError(f"there is no option {name!r}; there are {', '.join(known)}")
        if value is not None:
            fields[name.removesuffix("_")] = _rounded(value) if name.endswith("_ms") else value
    return fields


def job_fields(payload: Any, options: Mapping[str, Any], kind: type = JobOptions) -> Data:
    fields = fields_of(options, kind.__annotations__)
    if isinstance(delay_ms := fields.get("delay_ms"), int | float) and delay_ms < 0:
        fields["delay_ms"] = 0
    if isinstance(due := fields.get("due"), datetime) and due.utcoffset() is None:
        fields["due"] = due.astimezone()
    if fields.get("priority") == 0:
        del fields["priority"]
    return {**fields, "payload": payload}


def schedule_fields(options: ScheduleOptions) -> Data:
    fields = fields_of(options, ScheduleOptions.__annotations__)
    if isinstance(zone := fields.get("timezone"), tzinfo):
        # A ZoneInfo has its name in `key`, and a zone of pytz in `zone`.
        name = "UTC" if zone == UTC else getattr(zone, "key", None) or getattr(zone, "zone", None)
        if name is None:
            raise TypeError(f"timezone needs an IANA name, as in ZoneInfo('America/Sao_Paulo'); {zone!r} has none")
        fields["timezone"] = name
    return fields


def setting_fields(settings: Settings) -> Data:
    fields = fields_of(settings, Settings.__annotations__)
    if isinstance(fields.get("rate"), Mapping):
        fields["rate"] = fields_of(fields["rate"], Rate.__annotations__)
    return fields


def whole_ms(duration: Duration, what: str) -> int:
    """For a wait or a postponement. A time in the past means now."""
    ms = in_ms(duration)
    if isinstance(ms, bool) or not isinstance(ms, SupportsFloat):
        raise TypeError(f"{what} needs milliseconds or a timedelta, got {duration!r}")
    if not ms <= LONGEST_DELAY_MS:
        raise ValueError(f"{what} needs at most {LONGEST_DELAY_MS} ms, which is 400 days, got {duration!r}")
    return math.ceil(max(ms, 0))


def _rounded(duration: Any) -> Any:
    """Leaves what is not a finite number to the servers, which say what is wrong with it."""
    milliseconds: Any = in_ms(duration)
    try:
        return math.ceil(milliseconds)
    except (TypeError, ValueError, ArithmeticError):
        return duration
