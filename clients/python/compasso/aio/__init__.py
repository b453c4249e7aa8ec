"""The client for asyncio. It has the methods of `compasso.Client`, and those that wait are coroutines."""

from .._codec import Data
from .._errors import CallError, JobError, Postponed, RunError
from .._handle import NewJob
from .._views import Counts, Dropped, JobStatus, SentSignal
from .._workflows.runs import RunContext
from ._client import Client
from ._context import WorkflowContext
from ._job import Job
from ._queue import AddedJob, Queue
from ._subscription import Subscription
from ._workers import Serving, Worker
from ._workflow import StartedWorkflow, Workflow

__all__ = [
    "AddedJob",
    "CallError",
    "Client",
    "Counts",
    "Data",
    "Dropped",
    "Job",
    "JobError",
    "JobStatus",
    "NewJob",
    "Postponed",
    "Queue",
    "RunContext",
    "RunError",
    "SentSignal",
    "Serving",
    "StartedWorkflow",
    "Subscription",
    "Worker",
    "Workflow",
    "WorkflowContext",
]
