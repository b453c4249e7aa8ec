"""The exceptions of the library, and its log."""

import logging
import subprocess
from collections.abc import Iterator, Sequence
from datetime import timedelta
from itertools import islice
from typing import Any

log = logging.getLogger("compasso")

# In UTF-16 code units, as the servers count.
ERROR_LENGTH = 1024
MOST_CAUSES = 12


class CallError(Exception):
    """A request was refused, or not answered in time (code `timeout`).

    If `retriable` is true, the request may have taken effect. Only a retry with the same id settles that.
    `reason` tells apart causes that have the same code. Most errors have none.

    Only this library has the following code.
    `closed`: The client is closed, or the worker has stopped.
    """

    added: Sequence[Any] = ()
    """If `add_many` fails, the jobs that it has added before."""

    def __init__(self, code: str, description: str, retriable: bool = False, reason: str | None = None) -> None:
        super().__init__(code, description, retriable)
        self.code = code
        self.reason = reason
        self.description = description
        self.retriable = retriable

    def __str__(self) -> str:
        return f"{self.code}: {self.description}"


class FinalStepError(CallError):
    """Another attempt would get this error again, so the workflow is dead at once if its handler ends with it."""


class WorkError(FinalStepError):
    """A run or step has failed for good. It has only what the record keeps of the last error."""

    original_name: str | None = None
    """The name of that error's class."""
    original_code: str | None = None
    """Its attribute `code`, as a text."""
    data: Any = None
    """Its attribute `data`, if all three are JSON of up to 1 KiB."""


class RunError(WorkError):
    """The error `run_failed`: the function of a workflow's `job.run` has no attempt left."""


class StepError(WorkError):
    """The error `job_dead` of a workflow's `job.step`."""


class Cancelled(CallError):
    """The error `cancelled`: the workflow, or the branch that awaits this operation, is cancelled."""


class FinalCancelled(Cancelled, FinalStepError):
    """What an operation raises, unlike `result`. Each replay gets it again."""


class Postponed(BaseException):
    """`job.postpone` ends the handler with this. That is no failure, so it is no Exception."""

    def __init__(self, delay_ms: int, whole_key: bool) -> None:
        super().__init__(delay_ms, whole_key)
        self.delay_ms = delay_ms
        self.whole_key = whole_key


class JobError(Exception):
    """A handler raises this to say what happens after the failure.

    With `final`, the job is dead at once. `delay_ms` replaces the queue's back-off.
    """

    final = False
    delay_ms: float | None = None

    def __init__(self, message: str, *, final: bool = False, delay_ms: float | timedelta | None = None) -> None:
        super().__init__(message)
        self.final = final
        self.delay_ms = in_ms(delay_ms)


def in_ms(duration: float | timedelta | None) -> float | None:
    return duration / timedelta(milliseconds=1) if isinstance(duration, timedelta) else duration


def forked(what: str) -> RuntimeError:
    return RuntimeError(f"{what} was made before a fork, and works only in the process that made it")


def text_of(error: BaseException) -> str:
    """Describes any exception with its causes, in a text that can be sent. The longest parts are cut first."""
    parts = list(islice(_parts(error, "", set()), MOST_CAUSES))
    room = ERROR_LENGTH
    for done, index in enumerate(sorted(range(len(parts)), key=lambda index: len(parts[index]))):
        parts[index] = cut(parts[index], room // (len(parts) - done))
        room -= len(parts[index].encode("utf-16-le")) // 2
    return "".join(parts)


def cut(text: str, length: int = ERROR_LENGTH) -> str:
    return text[:length].encode("utf-16-le", "replace")[: 2 * length].decode("utf-16-le", "ignore")


def ungrouped(error: BaseException) -> list[BaseException]:
    """The exception and, if it is a group such as a TaskGroup raises, all that it contains at any depth."""
    found, seen = [error], {id(error)}
    for one in found:
        members = [member for member in _members(one) if id(member) not in seen]
        seen.update(map(id, members))
        found.extend(members)
    return found


def _members(error: BaseException) -> Sequence[BaseException]:
    return error.exceptions if isinstance(error, BaseExceptionGroup) else ()


def _parts(error: object, lead: str, seen: set[int]) -> Iterator[str]:
    if not isinstance(error, BaseException) or id(error) in seen:
        return
    seen.add(id(error))
    try:
        text = str(error)
    except Exception:
        text = ""
    if isinstance(error, subprocess.CalledProcessError) and isinstance(error.stderr, str | bytes):
        said = error.stderr[-ERROR_LENGTH // 2 :]
        text = f"{text} {said if isinstance(said, str) else said.decode(errors='replace')}".strip()
    is_worded = isinstance(error, JobError)
    kind = CallError if isinstance(error, FinalStepError) else type(error)
    yield lead + (text if text and is_worded else f"{kind.__name__}: {text}".removesuffix(": "))
    for member in _members(error):
        yield from _parts(member, "; with ", seen)
    yield from _parts(error.__cause__, "; caused by ", seen)
    if not (error.__suppress_context__ or is_worded):
        yield from _parts(error.__context__, "; while handling ", seen)
