"""The client for asyncio. It has the methods of `compasso.Client`, and those that wait are coroutines."""

from .._codec import Data
from .._errors import CallError, Cancelled, JobError, Postponed, RunError, StepError
from .._handle import NewJob
from .._views import Counts, Dropped, JobStatus, ListedWorkflow, SentSignal
from .._workflows.calling import RunContext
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
    "Cancelled",
    "Client",
    "Counts",
    "Data",
    "Dropped",
    "Job",
    "JobError",
    "JobStatus",
    "ListedWorkflow",
    "NewJob",
    "Postponed",
    "Queue",
    "RunContext",
    "RunError",
    "SentSignal",
    "Serving",
    "StartedWorkflow",
    "StepError",
    "Subscription",
    "Worker",
    "Workflow",
    "WorkflowContext",
]
