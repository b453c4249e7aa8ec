"""The exceptions of the library, and its log."""

import logging

log = logging.getLogger("compasso")

ERROR_LENGTH = 1024


class CallError(Exception):
    """A request was refused, or not answered in time (code `timeout`).

    If `retriable` is true, the request may have taken effect. Only a retry with the same id settles that.
    """

    def __init__(self, code: str, description: str, retriable: bool = False) -> None:
        super().__init__(code, description, retriable)
        self.code = code
        self.description = description
        self.retriable = retriable

    def __str__(self) -> str:
        return f"{self.code}: {self.description}"


class JobError(Exception):
    """A handler raises this to say what happens after the failure.

    With `final`, the job is dead at once. `delay_ms` replaces the queue's back-off.
    """

    def __init__(self, message: str, *, final: bool = False, delay_ms: int | None = None) -> None:
        super().__init__(message)
        self.final = final
        self.delay_ms = delay_ms


def text_of(error: BaseException) -> str:
    """Describes any exception in a text that can be sent."""
    try:
        text = str(error)
    except Exception:
        text = ""
    if not (text and isinstance(error, JobError)):
        text = f"{type(error).__name__}: {text}".removesuffix(": ")
    return text[:ERROR_LENGTH].encode(errors="replace").decode()
