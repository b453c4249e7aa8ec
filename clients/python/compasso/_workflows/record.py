"""Reads a workflow's *record*: its stored runs, steps, sleeps and waits, each as one *entry*.

It also says how a replay finds an entry again, and what the handler gets for one that has ended. All names here must be
the same in all libraries and releases.
"""

import hashlib
import math
import re
import unicodedata
from functools import partial
from typing import Any, Literal, NamedTuple
from urllib.parse import quote

from .._codec import Data
from .._connection import OnReply
from .._errors import CallError, FinalCancelled, FinalStepError, RunError, StepError, WorkError, text_of
from .parent import Parent

# The round and the index, which make the name of a step unique.
STEP_SUFFIX = re.compile(r"#[0-9]+\.[0-9]+\Z")
# "missing" is what the reader of large values makes of one that is gone.
GONE = ("erased", "missing")
# In UTF-16 code units, as the library for Node counts, so that both hash the same names. Servers count code points.
DEDUPE_LENGTH = 128
STALE_PAUSE_SECONDS = 0.1
# The names of the entries of the kind "cancel".
BY_REQUEST, BY_DEADLINE = "request", "deadline"


class Diverged(Exception):
    """The workflow cannot go on with this code or this record. It uses no attempt, and is tried again after a pause."""


class Halted(Diverged):
    """Another replay would not help, or would repeat an effect. So the workflow waits for an operator's retry."""


def unstorable(subject: str, why: Exception) -> Halted:
    """That is a mistake in the program, and no failure of its work. So no handler sees it, not even a parent's."""
    return Halted(f"{subject} cannot be stored: {why.description if isinstance(why, CallError) else text_of(why)}")


class Record(NamedTuple):
    entries: dict[str, Data]
    ends: int = 0
    final: int = 0
    round: int = 0
    """How often the workflow has begun again."""
    payload: Any = None
    """That of this round, unless it is the first."""
    timestamp: int = 0
    """When it was read, by the servers' clock."""
    first_interrupt: float = math.inf
    """The highest end that the handler had got when a worker first cancelled any of its operations."""


class Ending(NamedTuple):
    """The outcome of the operation `key`: its `error`, if it has one, or else its `value`."""

    key: str
    end: int
    value: Any = None
    error: CallError | None = None
    cancels: Literal["operation", "workflow"] | None = None
    """Says instead that this operation was cancelled, or that the whole workflow is, with `error`."""

    @property
    def has_value(self) -> bool:
        return self.error is None and self.cancels is None


def read_record(parent: Parent, on_read: OnReply) -> None:
    """`on_read` gets the first page, with the entries of all pages. Only the loop may call this."""
    pages: list[Data] = []

    def ask(start: Data) -> None:
        parent.ask("workflow:record", parent.fields(**start), partial(hear, start))

    def hear(start: Data, page: Data | CallError) -> None:
        if isinstance(page, CallError):
            on_read(page)
        elif page.get("stale"):
            # That server may be behind, and may lack entries.
            parent.brokers.loop.after(STALE_PAUSE_SECONDS, partial(ask, start))
        elif page["next"] is not None:
            pages.append(page)
            ask({"from": page["next"]})
        else:
            pages.append(page)
            on_read({**pages[0], "entries": [entry for one in pages for entry in one["entries"]]})

    ask({})


def _lacking(what: str) -> Halted:
    return Halted(f"{what} was erased, or is lost; no retry can help, so drop the workflow")


def record_of(pages: Data) -> Record:
    """Raises Diverged if a value of the record is gone."""
    beginning: Data = next((entry for entry in pages["entries"] if entry["kind"] == "again"), {})
    if pages["round"] > 0 and beginning.get("state") != "done":
        raise _lacking("the payload of this round")
    for entry in pages["entries"]:
        if entry["state"] in GONE:
            raise _lacking(f"the value of a {_word_for(entry['kind'])}")
    entries = {
        key_of_entry(one): one for one in pages["entries"] if one is not beginning and one["kind"] != "interrupt"
    }
    first_interrupt = next((one["index"] for one in pages["entries"] if one["kind"] == "interrupt"), math.inf)
    payload = beginning.get("result")
    return Record(entries, pages["ends"], pages["final"], pages["round"], payload, pages["timestamp"], first_interrupt)


def endings_of(record: Record, up_to: int) -> list[Ending]:
    """The endings up to a number, in their order. Raises what `ending_of` raises."""
    endings = (ending_of(key, entry) for key, entry in record.entries.items() if 0 < entry["end"] <= up_to)
    return sorted(endings, key=lambda ending: ending.end)


def key_of_entry(entry: Data) -> str:
    """A step is found again by its `dedupe`, and any other entry by its kind, name and index."""
    if entry["kind"] == "step":
        return str(entry.get("dedupe"))
    return _key_of_wait(entry["kind"], entry.get("name", ""), entry.get("index", 0))


def key_of_operation(parent: Parent, round: int, kind: str, name: str, index: int) -> str:
    """A step's key is its `dedupe`, which must differ from those of all other steps of all rounds."""
    if kind != "step":
        return _key_of_wait(kind, name, index)
    is_unique = round == 0 and index == 0 and not STEP_SUFFIX.search(name)
    return _dedupe_of(parent.n, parent.queue, name if is_unique else f"{name}#{round}.{index}")


def _key_of_wait(kind: str, name: str, index: int) -> str:
    return f"{kind} {index} {name}"


def _dedupe_of(parent: int, queue: str, name: str) -> str:
    escaped = quote(unicodedata.normalize("NFC", queue), safe="!'()*")
    whole = f"{parent}/{escaped}/{name}"
    if len(whole.encode("utf-16-le")) // 2 <= DEDUPE_LENGTH:
        return whole
    return f"{parent}#{hashlib.sha256(whole.encode()).hexdigest()}"


def _word_for(kind: str) -> str:
    return "wait" if kind == "signal" else kind


def label_of(kind: str, name: str | None) -> str:
    return f"{_word_for(kind)} {'with a long name' if name is None else repr(name)}"


def failure_in(entry: Data) -> Data:
    """The last failure of a run or step. The libraries of 0.5.0 have stored only its `code`."""
    code = {"code": entry["code"]} if entry.get("code") is not None else {}
    return {"error": entry.get("error") or "", "details": code | (entry.get("details") or {})}


def _with_details(error: WorkError, entry: Data) -> WorkError:
    details = failure_in(entry)["details"]
    error.original_name, error.original_code, error.data = map(details.get, ("name", "code", "data"))
    return error


def ending_of(key: str, entry: Data) -> Ending:
    """Raises if the outcome is unknown. The handler must not act on that, because a later replay may know it."""
    kind, name, state, end = entry["kind"], entry.get("name") or "…", entry["state"], entry["end"]
    if kind == "cancel":
        why = "the workflow's deadline has passed" if name == BY_DEADLINE else "the workflow is cancelled"
        return Ending(key, end, error=FinalCancelled("cancelled", why), cancels="workflow")
    if state == "cancelled":
        return Ending(key, end, cancels="operation")
    if state == "done":
        return Ending(key, end, entry.get("result"))
    if state in GONE:
        raise _lacking(f"the value of the {label_of(kind, entry.get('name'))}")
    if kind == "run":
        failure = RunError("run_failed", f"run {name!r} has failed: {entry.get('error', '')}")
        return Ending(key, end, error=_with_details(failure, entry))
    if kind != "step":
        return Ending(key, end, error=FinalStepError("wait_timeout", f"the signal {name!r} has not come in time"))
    job = f"step {STEP_SUFFIX.sub('', name)!r}: job {entry.get('n', 0)} of queue {entry.get('queue', '')!r}"
    if state == "dead":
        why = entry.get("error") or "its last lease ran out"
        return Ending(key, end, error=_with_details(StepError("job_dead", f"{job} is dead: {why}"), entry))
    if state == "dropped":
        return Ending(key, end, error=FinalStepError("job_dropped", f"{job} was dropped"))
    raise CallError("unauthorised", f"{job} has ended, but the key lacks --read for its queue", False, "no_right")
