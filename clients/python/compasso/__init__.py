"""A client for Compasso: calls, subscriptions, job queues and workers by name."""

from ._client import Client
from ._codec import Data
from ._errors import CallError, JobError
from ._job import Job
from ._serving import Serving
from ._subscription import Subscription
from ._worker import Worker

__all__ = ["CallError", "Client", "Data", "Job", "JobError", "Serving", "Subscription", "Worker"]
