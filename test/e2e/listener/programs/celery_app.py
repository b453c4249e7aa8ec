"""A Celery application. QUEUE_TYPE is `classic` or `quorum`, and is also the name of its queue and its worker."""

import os

from celery import Celery

QUEUE_TYPE = os.environ["QUEUE_TYPE"]

app = Celery("celery_app", broker=os.environ["BROKER"], backend="rpc://")
app.conf.update(task_default_queue=QUEUE_TYPE, task_default_queue_type=QUEUE_TYPE, worker_send_task_events=True)
if QUEUE_TYPE == "quorum":
    # Celery then leaves delays to a chain of queues in the broker, which cannot end in a direct exchange.
    app.conf.update(task_default_exchange_type="topic", broker_transport_options={"confirm_publish": True})


@app.task
def add(a, b):
    return a + b


@app.task
def divide(a, b):
    return a / b


@app.task(bind=True, acks_late=True)
def flaky(self):
    if self.request.retries == 0:
        raise self.retry(countdown=1)
    return f"after {self.request.retries} retry"


@app.task(bind=True)
def waited_in(self):
    """The queues in which this task's message has expired on its way."""
    return sorted(death["queue"] for death in self.request.get("x-death", []))
