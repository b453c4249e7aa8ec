"""A client for Compasso: calls, subscriptions, job queues and workers by name."""

from ._client import Client
from ._codec import Data
from ._errors import CallError, Cancelled, JobError, Postponed, RunError, StepError
from ._handle import NewJob
from ._queue import AddedJob, Queue
from ._serving import Serving
from ._subscription import Subscription
from ._thread_job import Job
from ._views import Counts, Dropped, JobStatus, ListedWorkflow, SentSignal
from ._worker import Worker
from ._workflow import StartedWorkflow, Workflow
from ._workflows.calling import RunContext
from ._workflows.threads import WorkflowContext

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
