"""Adds the stack of a handler's exception to its text. The cluster keeps the two apart (protocol/job-error.ts)."""

import os
import traceback

from ._errors import ERROR_LENGTH, CallError, JobError, cut

MARK = "\n--- stack ---\n"
PACKAGE = os.path.dirname(__file__) + os.sep


def with_frames(text: str, error: BaseException) -> str:
    """Adds as many whole frames as fit, the innermost first. The text is never shortened for them."""
    whole = text
    for index, frame in enumerate(_frames(error)):
        longer = whole + ("\n" if index else MARK) + frame
        if len(longer.encode("utf-16-le")) // 2 > ERROR_LENGTH:
            break
        whole = longer
    # Without a further mark, reads would take the rest of the text for a stack.
    if whole == text and MARK in text:
        whole = cut(text, ERROR_LENGTH - len(MARK)) + MARK
    return whole


def _frames(error: BaseException) -> list[str]:
    # A JobError is raised on purpose, and the stack of a CallError says little.
    traced = error.__cause__ if isinstance(error, JobError) else error
    if traced is None or isinstance(traced, CallError):
        return []
    places = [(frame.f_code, line) for frame, line in traceback.walk_tb(traced.__traceback__)]
    return [
        cut(f'File "{code.co_filename}", line {line}, in {code.co_name}')
        for code, line in reversed(places)
        if not code.co_filename.startswith(PACKAGE)
    ]
