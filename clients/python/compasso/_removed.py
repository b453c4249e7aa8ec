"""The error for a program that uses steps, waits or signals in a plain queue. Type checkers see none of these names."""

import functools
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NoReturn, TypeVar, cast

from ._errors import JobError
from ._job import BaseJob, current_job

Work = TypeVar("Work", bound=Callable[..., Any])

UPGRADE_STEP = (
    "stop the queue's workers, run `compasso queue convert NAME`, write client.workflow for client.queue and start for "
    "add, and put effects into job.run"
)


class Removed(BaseException):
    """It is no Exception, because a handler must not take it for the failure of a step, and refund an order."""


def _refuse(what: str, job: BaseJob | None = None) -> NoReturn:
    """In a running handler, the job is dead, whatever the handler does with the error."""
    text = f"{what} was removed, because only workflows have steps, sleeps and waits: {UPGRADE_STEP}"
    job = job or current_job()
    if job is not None and job._end_at_once(JobError(text, final=True)):
        raise Removed(text)
    raise TypeError(text)


def refusing_removed_options(work: Work) -> Work:
    @functools.wraps(work)
    def checked(*arguments: Any, **options: Any) -> Any:
        for option in ("park", "strict_steps"):
            if options.pop(option, False):
                _refuse(f"the option {option}")
        return work(*arguments, **options)

    return cast(Work, checked)


class RemovedFromJob:
    if not TYPE_CHECKING:

        def step(self, *_, **__):
            _refuse("job.step of a plain queue", self)

        def sleep(self, *_, **__):
            _refuse("job.sleep of a plain queue", self)

        def wait_for(self, *_, **__):
            _refuse("job.wait_for of a plain queue", self)


class RemovedFromQueue:
    if not TYPE_CHECKING:

        def signal(self, *_, **__):
            _refuse("signal of a plain queue")
