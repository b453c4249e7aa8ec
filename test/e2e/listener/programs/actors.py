"""A Dramatiq application with its worker. Prints what became of its messages, as JSON."""

import json
import os
import queue
import time

import dramatiq
import pika
from dramatiq.brokers.rabbitmq import RabbitmqBroker

broker = RabbitmqBroker(url=os.environ["BROKER"], confirm_delivery=True)
dramatiq.set_broker(broker)
notes = queue.SimpleQueue()
attempts = {"flaky": 0, "hopeless": 0}


@dramatiq.actor
def note(word):
    notes.put(word)


@dramatiq.actor(max_retries=2, min_backoff=50, max_backoff=100)
def succeed_at(name, attempt):
    attempts[name] += 1
    if attempts[name] != attempt:
        raise ValueError("not this time")
    notes.put(name)


def first_dead_letter():
    with pika.BlockingConnection(pika.URLParameters(os.environ["BROKER"])) as connection:
        _, properties, body = next(connection.channel().consume("default.XQ", auto_ack=True))
    [death] = properties.headers["x-death"]
    return {"args": dramatiq.Message.decode(body).args, "queue": death["queue"], "reason": death["reason"]}


worker = dramatiq.Worker(broker, worker_threads=2, worker_timeout=100)
worker.start()
note.send_with_options(args=("in an hour",), delay=3_600_000)
note.send_with_options(args=("soon",), delay=300)
note.send("now")
succeed_at.send("flaky", 2)
succeed_at.send("hopeless", None)
done = [notes.get() for _ in range(3)]
dead = first_dead_letter()
worker.stop()

# The worker has held the message that is due in an hour, without an ack. It returns when the worker has gone.
while (counts := broker.get_queue_message_counts("default"))[1] == 0:
    time.sleep(0.05)
broker.close()
left = dict(zip(["ready", "delayed", "dead"], counts, strict=True))
print(json.dumps({"done": sorted(done), "attempts": attempts, "dead": dead, "left": left}))
