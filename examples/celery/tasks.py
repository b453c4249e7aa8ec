"""An ordinary Celery application. Start its worker in this folder: celery -A tasks worker"""

import os

from celery import Celery

broker = os.environ.get("CELERY_BROKER_URL", "amqp://guest:guest@127.0.0.1:5672")
app = Celery("tasks", broker=broker, backend="rpc://", broker_transport_options={"confirm_publish": True})


@app.task
def add(a, b):
    return a + b
