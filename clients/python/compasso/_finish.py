"""Plans the requests for a lease's outcomes.

A `queue.finish` is all or nothing, so a refused one is halved until the jobs at fault stand alone.
"""

from collections.abc import Generator

from ._codec import Fields, join_list
from ._errors import CallError
from ._job import BaseJob, Outcome, released, unstorable

# It yields the fields of each request, is sent the refusal or None, and returns whether all was accepted as it is.
Finishing = Generator[Fields, CallError | None, bool]
Refusals = list[tuple[CallError, BaseJob]]

# These refusals are not about any one job.
OF_ALL = ("not_found", "key_refused", "unauthorised", "closed")


def finish(outcomes: list[Outcome], is_serial: bool, refusals: Refusals) -> Finishing:
    """Adds each outcome that does not count to `refusals`."""
    refusal = yield _fields(outcomes)
    if refusal is None:
        return True
    # The key may lack only the right for one job's follow-up.
    is_of_all = refusal.retriable or (refusal.code in OF_ALL and refusal.reason != "no_right")
    if len(outcomes) > 1 and not is_of_all:
        half = len(outcomes) // 2
        is_accepted = yield from finish(outcomes[:half], is_serial, refusals)
        rest = outcomes[half:]
        # In a serial queue, no job may be done after an earlier one that is not.
        if is_serial and not is_accepted:
            rest = [released(outcome.job) for outcome in rest]
        return (yield from finish(rest, is_serial, refusals)) and is_accepted
    for outcome in outcomes:
        if outcome.kind == "done" and not is_of_all and refusal.code != "lease_lost":
            failure, refusal = unstorable(outcome.job, refusal)
            yield _fields([failure])
        if outcome.kind != "released":
            refusals.append((refusal, outcome.job))
    return False


def _fields(outcomes: list[Outcome]) -> Fields:
    lists: dict[str, list[bytes]] = {"done": [], "failed": [], "released": [], "send": []}
    for outcome in outcomes:
        lists[outcome.kind].append(outcome.entry)
        lists["send"] += outcome.send
    return {name: join_list(entries) for name, entries in lists.items() if entries}
