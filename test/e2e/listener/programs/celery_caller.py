"""Uses the worker of celery_app.py, and prints what it answers, as JSON."""

import json

from celery_app import QUEUE_TYPE, add, app, divide, flaky, waited_in


def events_of_a_task():
    seen = []
    sent = []

    def note(event):
        if event.get("uuid") in sent:
            seen.append(event["type"])
            receiver.should_stop = event["type"] == "task-succeeded"

    with app.connection() as connection:
        receiver = app.events.Receiver(connection, handlers={"*": note})
        receiver.on_consume_ready = lambda *_, **__: sent.append(add.delay(1, 1).id)
        receiver.capture()
    return seen


# These are more than the worker's prefetch of 4, which it must raise to get the other tasks.
distant, *_ = [add.apply_async((0, 0), countdown=3600) for _ in range(6)]
delayed = waited_in.apply_async(countdown=3)
retried = flaky.delay()
seen = {
    "results": [result.get() for result in [add.delay(number, 10) for number in range(20)]],
    "error": type(divide.delay(1, 0).get(propagate=False)).__name__,
    "chain": (add.s(1, 2) | add.s(4))().get(),
    "ping": app.control.ping([f"{QUEUE_TYPE}@test"], timeout=60),
    "events": events_of_a_task(),
    "retry": retried.get(),
    "countdown": delayed.get(),
    "in an hour": distant.state,
}
print(json.dumps(seen))
