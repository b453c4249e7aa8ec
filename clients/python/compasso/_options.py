"""The options of jobs, queues and schedules, in the library's spelling and in the protocol's."""

import math
from collections.abc import Collection, Mapping
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any, Literal, SupportsFloat, TypedDict

from ._codec import Data, refuse_long_integers
from ._errors import in_ms

Duration = float | timedelta
LONGEST_DELAY_MS = 400 * 86_400_000


class CommonOptions(TypedDict, total=False):
    key: str | None
    """Jobs with the same key run one at a time, in order, unless the queue has `per_key`."""
    delay_ms: Duration | None
    due: float | str | datetime | None
    """A number is in milliseconds since 1970, and a datetime without a zone is in this machine's."""
    priority: int | None
    """0 to 255; a job with a higher one is handed out first. With `key`, the queue needs `per_key`."""
    meta: Mapping[str, Any] | None
    """Up to 16 KiB of JSON values beside the payload, such as a trace id."""


class StepOptions(CommonOptions, total=False):
    deadline_ms: Duration | None
    """For a workflow: how long after this call it is cancelled, unless it has ended."""


class RunOptions(TypedDict, total=False):
    """Each defaults to the queue's setting of the same name."""

    attempts: int | None
    """How often the function may fail; 0 is no limit."""
    backoff_ms: Duration | None
    """The pause after its first failure, which doubles with each further one."""
    timeout_ms: Duration | None
    """After this time, the function is stopped, and the attempt has failed with the code `timeout`; 0 is no limit."""


# The highest value of each option of a run, as for the queue's setting.
RUN_LIMITS = {"attempts": 1_000_000, "backoff_ms": 3_600_000, "timeout_ms": LONGEST_DELAY_MS}


class JobOptions(CommonOptions, total=False):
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
    """An attempt fails after this time. For workflows, it limits each run, and the time between operations."""


class WorkflowScheduleOptions(TypedDict, total=False):
    cron: str | None
    timezone: str | tzinfo | None
    """An IANA name or a `ZoneInfo` for `cron`; UTC by default."""
    every_ms: Duration | None
    """Instead of `cron`: a period, whose times are its multiples since 1970."""
    key: str | None
    overlap: bool | None
    """With False, the schedule adds no job until its last one is finished or dead."""
    priority: int | None
    paused: bool | None
    """Without it, a pause stays as it is."""


class ScheduleOptions(WorkflowScheduleOptions, total=False):
    dedupe: str | None
    """With `dedupe_until`: the name of its jobs; by default that of the schedule."""
    dedupe_until: Literal["taken", "closed"] | None
    """The schedule adds no job until a worker has taken its last one, or until that is done or dropped."""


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
    if "deadline_ms" in fields:
        fields["deadline_ms"] = whole_ms(options["deadline_ms"], "deadline_ms")
    if "meta" in fields:
        refuse_long_integers(fields["meta"], "meta")
    return {**fields, "payload": payload}


def run_fields(options: RunOptions) -> Data:
    """They are checked before the function is called, because the servers see them only after its effect."""
    fields = fields_of(options, RUN_LIMITS)
    for name, value in fields.items():
        if type(value) is not int or isinstance(options.get(name), bool):
            raise TypeError(f"{name} must be a number from 0 to {RUN_LIMITS[name]}, got {options.get(name)!r}")
        if not 0 <= value <= RUN_LIMITS[name]:
            raise ValueError(f"{name} must be from 0 to {RUN_LIMITS[name]}, got {options.get(name)!r}")
    return fields


def schedule_fields(options: WorkflowScheduleOptions, kind: type) -> Data:
    fields = fields_of(options, kind.__annotations__)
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
