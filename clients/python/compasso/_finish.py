"""Plans the requests for a lease's outcomes.

A `queue.finish` is all or nothing, so a refused one is halved until the jobs at fault stand alone.
"""

from collections.abc import Generator
from itertools import groupby

from ._codec import Fields, join_list, split_map
from ._errors import CallError
from ._job import BaseJob, Outcome, released, unstorable
from ._large.call import UPLOAD_CUT

# It yields the fields of each request, is sent the refusal or None, and returns whether later outcomes may count.
Finishing = Generator[Fields, CallError | None, bool]
Refusals = list[tuple[CallError, BaseJob]]

# These refusals are not about any one job.
OF_ALL = ("not_found", "key_refused", "unauthorised", "closed")
LISTS = ("done", "failed", "released", "parked", "postponed", "diverged", "send")


def finish_by_parent(outcomes: list[Outcome], is_serial: bool, refusals: Refusals) -> Finishing:
    """An erasure removes the whole line with a result, so the steps of each parent get a request of their own."""
    ended = [outcome for outcome in outcomes if outcome.kind != "released"]
    if len(set(map(_parent_of, ended))) <= 1:
        return (yield from finish(outcomes, is_serial, refusals))
    groups = [list(group) for _, group in groupby(ended if is_serial else sorted(ended, key=_parent_of), _parent_of)]
    groups[-1] += [outcome for outcome in outcomes if outcome.kind == "released"]
    is_accepted = True
    for index, group in enumerate(groups):
        if (yield from finish(group, is_serial, refusals)):
            continue
        is_accepted = False
        rest = [outcome for later in groups[index + 1 :] for outcome in later]
        if rest and _is_of_all(refusal := refusals[-1][0]):
            refusals.extend((refusal, outcome.job) for outcome in rest if outcome.kind != "released")
            break
        if rest and is_serial:
            yield from finish([released(outcome.job) for outcome in rest], is_serial, refusals)
            break
    return is_accepted


def _parent_of(outcome: Outcome) -> int:
    return outcome.job._item.get("parent") or 0


def _is_of_all(refusal: CallError) -> bool:
    # The key may lack only the right for one job's follow-up.
    return refusal.retriable or (refusal.code in OF_ALL and refusal.reason not in ("no_right", UPLOAD_CUT))


def finish(outcomes: list[Outcome], is_serial: bool, refusals: Refusals) -> Finishing:
    """Adds each outcome that does not count to `refusals`."""
    refusal = yield _fields(outcomes)
    if refusal is not None and refusal.code == "too_large" and len(outcomes) == 1 and outcomes[0].job._given_metas:
        [traced] = outcomes
        refusal = yield _fields([traced._replace(send=list(map(traced.job._without_trace, traced.send)))])
    if refusal is None:
        for outcome in outcomes:
            outcome.job._is_done = outcome.kind == "done"
        return True
    if refusal.code == "lease_lost" and (closed := [outcome for outcome in outcomes if outcome.job._is_closed]):
        # Nobody runs these again, so the later jobs of a serial queue overtake nothing.
        refusals.extend((refusal, outcome.job) for outcome in closed if _is_loss(outcome, refusal))
        rest = [outcome for outcome in outcomes if not outcome.job._is_closed]
        return not rest or (yield from finish(rest, is_serial, refusals))
    is_of_all = _is_of_all(refusal)
    if len(outcomes) > 1 and not is_of_all:
        half = len(outcomes) // 2
        is_accepted = yield from finish(outcomes[:half], is_serial, refusals)
        rest = outcomes[half:]
        # In a serial queue, no job may be done after an earlier one that is not.
        if is_serial and not is_accepted:
            rest = [released(outcome.job) for outcome in rest]
        return (yield from finish(rest, is_serial, refusals)) and is_accepted
    for outcome in outcomes:
        if refusal.reason == UPLOAD_CUT:
            yield _fields([released(outcome.job)])
        elif outcome.kind in ("done", "again") and not is_of_all and refusal.code != "lease_lost":
            failure, refusal = unstorable(outcome.job, refusal)
            yield _fields([failure])
        if _is_loss(outcome, refusal):
            refusals.append((refusal, outcome.job))
    return not any(_is_loss(outcome, refusal) for outcome in outcomes)


def _is_loss(outcome: Outcome, refusal: CallError) -> bool:
    """Whether the refusal discards something that the handler has decided."""
    is_gone_anyway = outcome.kind in ("parked", "postponed", "diverged") and refusal.code == "lease_lost"
    return outcome.kind != "released" and not is_gone_anyway


def service_for(fields: Fields) -> str:
    return "workflow:again" if "payload" in fields else "workflow:cancel" if "n" in fields else "queue.finish"


def _fields(outcomes: list[Outcome]) -> Fields:
    # A workflow has a lease to itself.
    if outcomes[0].kind in ("again", "cancelled"):
        return split_map(outcomes[0].entry)
    lists: dict[str, list[bytes]] = {name: [] for name in LISTS}
    for outcome in outcomes:
        lists[outcome.kind].append(outcome.entry)
        lists["send"] += outcome.send
    return {name: join_list(entries) for name, entries in lists.items() if entries}
