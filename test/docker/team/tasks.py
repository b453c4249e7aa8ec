import time

from celery import Celery

app = Celery("tasks")
app.conf.task_acks_late = True


@app.task
def rest(seconds):
    time.sleep(seconds)
