"""A client for Compasso: calls, subscriptions, job queues and workers by name."""

from ._client import Client
from ._codec import Data
from ._errors import CallError, JobError
from ._handle import NewJob
from ._job import Job
from ._queue import AddedJob, Queue
from ._serving import Serving
from ._subscription import Subscription
from ._views import Counts, JobStatus
from ._worker import Worker

__all__ = [
    "AddedJob",
    "CallError",
    "Client",
    "Counts",
    "Data",
    "Job",
    "JobError",
    "JobStatus",
    "NewJob",
    "Queue",
    "Serving",
    "Subscription",
    "Worker",
]
