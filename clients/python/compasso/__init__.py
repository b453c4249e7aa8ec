"""A client for Compasso: calls, subscriptions, job queues and workers by name."""

from ._client import Client
from ._codec import Data
from ._errors import CallError, JobError, Postponed, RunError
from ._handle import NewJob
from ._queue import AddedJob, Queue
from ._serving import Serving
from ._subscription import Subscription
from ._thread_job import Job
from ._views import Counts, Dropped, JobStatus, SentSignal
from ._worker import Worker
from ._workflow import StartedWorkflow, Workflow
from ._workflows.runs import RunContext
from ._workflows.threads import WorkflowContext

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
