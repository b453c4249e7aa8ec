"""What the handles of workflows for threads and for asyncio share. A workflow's id is the `dedupe` of its job."""

import math
import re
import time
from collections.abc import Callable, Iterable
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Literal, Protocol, TypeVar, get_args

from .._calls import Brokers
from .._codec import Data, encode_fields
from .._errors import CallError, in_ms
from .._generics import Payload, Result
from .._handle import BaseQueue
from .._large.call import WholeCall
from .._options import Settings, StepOptions, WorkflowScheduleOptions, job_fields, setting_fields
from .._plans import Ask, Pause, Plan
from .._result import LAST_LOOK_SECONDS, result_of
from .._runner import Runner
from .._running import Running, check_count
from .._views import Dropped, JobStatus, ListedWorkflow, SentSignal
from .._worker import BaseWorker
from .attempt import WorkflowAttempt, hook_for, log_error
from .context import BaseContext

Worker = TypeVar("Worker", bound=BaseWorker)
Hook = Callable[[Any, Any], Any]
State = Literal["waiting", "delayed", "parked", "diverged", "leased", "dead", "done", "dropped"]

# How often `skip_wait` asks whether the workflow has come far enough.
SKIP_PAUSE_SECONDS = 0.02
# Where an error of a result names its job. The job's own last error may name others.
JOB_IN_ERROR = re.compile(r'(?:^|(?<=^the state of ))job \d+(?= of queue )|(?<=" has no )job \d+')


class WorkflowClient(Protocol):
    """What a handle needs of its `Client`."""

    @property
    def _brokers(self) -> Brokers: ...

    @property
    def _workers(self) -> list[Running]: ...


class BaseWorkflow(BaseQueue[Payload, Result]):
    def __init__(self, client: WorkflowClient, name: str) -> None:
        if not isinstance(name, str):
            raise TypeError(f'workflow needs a name, as in workflow("orders"), got {name!r}')
        super().__init__(name, lambda: client._brokers)
        self._client = client

    def __repr__(self) -> str:
        return f"<Workflow {self.name!r}>"

    def _configure(self, settings: Settings, **more: bool) -> Plan[Data]:
        return self._call("queue.set", {"queue": self.name, **setting_fields(settings), "workflow": True, **more})

    def _work(
        self,
        kinds: tuple[type[Worker], Callable[[int], Runner], type[BaseContext[Any]]],
        handler: Callable[[Any], Any],
        concurrency: int,
        name: str | None,
        on_error: Hook | None,
        on_done: Hook | None,
        wait_for_queue: bool,
    ) -> Worker:
        make_worker, make_runner, context = kinds
        on_error = on_error or partial(log_error, self.name)
        make_job = partial(WorkflowAttempt, context, on_error)
        worker = make_worker(
            self._brokers(),
            self.name,
            handler,
            concurrency,
            1,
            False,
            name,
            hook_for(on_error),
            hook_for(on_done),
            wait_for_queue,
            make_runner,
            make_job,
            runs_workflows=True,
        )
        self._client._workers.append(worker)
        return worker

    def _start(self, id: str, payload: Payload, options: StepOptions) -> Plan[tuple[int, bool]]:
        return self._add({"dedupe": _checked(id), **job_fields(payload, options, StepOptions)})

    def _send_signal(self, id: str, name: str, value: Any, dedupe: str | None) -> Plan[SentSignal]:
        fields = {"queue": self.name, "id": _checked(id), "name": name, "value": value}
        reply = yield from self._call("queue:signal", fields if dedupe is None else {**fields, "dedupe": dedupe})
        return {"taken": reply.get("taken") is True, "duplicate": reply.get("duplicate") is True}

    def _status(self, id: str, content: bool) -> Plan[JobStatus | None]:
        return self._get(None, _checked(id), content)

    def _result(self, id: str, n: int | None, deadline_ms: float | timedelta) -> Plan[Result]:
        """Without `n`, the job is looked up by its id."""
        until = _time_after(deadline_ms)
        if n is None:
            fields = encode_fields({"queue": self.name, "dedupe": id})
            call = WholeCall(self._brokers(), "queue.job", fields, until_answered=True)
            n = int((yield Ask(call, max(until - time.monotonic(), LAST_LOOK_SECONDS)))["n"])
        try:
            result: Result = yield from result_of(self._brokers(), self.name, n, 1000 * (until - time.monotonic()))
        except CallError as error:
            description = JOB_IN_ERROR.sub(lambda _: f"workflow {id!r}", error.description, count=1)
            if description == error.description:
                raise
            raise type(error)(error.code, description, error.retriable, error.reason) from None
        return result

    def _result_by_id(self, id: str, deadline_ms: float | timedelta) -> Plan[Result]:
        return self._result(_checked(id), None, deadline_ms)

    def _manage_ids(self, action: str, given: str | Iterable[str]) -> Plan[Dropped]:
        is_one = isinstance(given, str) or not isinstance(given, Iterable)
        ids = [_checked(given)] if is_one else list(map(_checked, given))
        reply = (yield from self._call(f"queue.{action}", {"queue": self.name, "ids": ids})) if ids else {}
        return {"leased": reply.get("leased", [])}

    def _retry(self, ids: str | Iterable[str], from_: str | None, force: bool) -> Plan[object]:
        if from_ is None:
            return self._manage_ids("retry", ids)
        return self._call("workflow:rewind", {"queue": self.name, "id": _checked(ids), "from": from_, "force": force})

    def _cancel(self, id: str) -> Plan[Data]:
        return self._call("workflow:cancel", {"queue": self.name, "id": _checked(id)})

    def _list(self, state: State | None, key: str | None, limit: int | None) -> Plan[list[ListedWorkflow]]:
        """Reads all pages of `queue.jobs`."""
        if state is not None and state not in get_args(State):
            raise ValueError(f"state must be one of {', '.join(get_args(State))}, got {state!r}")
        if limit is not None:
            check_count("limit", limit)
        fields: Data = {"queue": self.name} | ({} if key is None else {"key": key})
        if state in ("done", "dropped"):
            fields["finished"] = True
        elif state is not None:
            fields |= {state: True} if state in ("parked", "diverged") else {"state": state}
        listed: list[ListedWorkflow] = []
        cursor: Data = {}
        while True:
            page = yield from self._call("queue.jobs", fields | cursor)
            listed += [*page["jobs"], *(job for job in page.get("finished", ()) if job["state"] == state)]
            cursor = {"older": page["older"]} if page.get("older") is not None else {"after": page["next"]}
            if None in cursor.values() or (limit is not None and len(listed) >= limit):
                return listed[:limit]

    def _schedule_starts(self, name: str, payload: Payload, options: WorkflowScheduleOptions) -> Plan[list[datetime]]:
        return self._schedule(name, payload, options, WorkflowScheduleOptions)

    def _skip_wait(self, id: str, name: str | None, deadline_ms: float | timedelta) -> Plan[None]:
        until = _time_after(deadline_ms)
        fields = {"queue": self.name, "id": _checked(id)} | ({} if name is None else {"name": name})
        while True:
            try:
                yield from self._call("workflow:skip", fields)
                return
            except CallError as error:
                if error.reason != "not_waiting" or time.monotonic() > until:
                    raise
            yield Pause(SKIP_PAUSE_SECONDS)


def _time_after(duration: float | timedelta) -> float:
    ms = in_ms(duration)
    return math.inf if ms is None else time.monotonic() + ms / 1000


# The number as a text would be taken for an id, and a converted job without a `dedupe` has none.
_BY_NUMBER = '; for the number of a job, use client.queue, or call "queue:signal" with queue, n, name and value'


def _checked(id: object) -> str:
    """A missing id would otherwise start a workflow that nobody can find."""
    if isinstance(id, str) and id:
        return id
    advice = _BY_NUMBER if isinstance(id, int) else ""
    raise TypeError(f'the id of a workflow must be a text that is not empty, such as "order 17", got {id!r}{advice}')
