"""A client for Compasso: calls, subscriptions, job queues and workers by name."""

from ._client import Client
from ._codec import Data
from ._errors import CallError, JobError, Postponed
from ._handle import NewJob
from ._job import Job
from ._queue import AddedJob, Queue
from ._serving import Serving
from ._subscription import Subscription
from ._views import Counts, Dropped, JobStatus, Signalled
from ._worker import Worker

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
    "Serving",
    "Signalled",
    "Subscription",
    "Worker",
]
