"""The six patterns that RabbitMQ's tutorials teach, with pika. Prints what each receiver got, as JSON."""

import json
import os
import threading
from contextlib import ExitStack, contextmanager
from itertools import islice, takewhile

import pika


@contextmanager
def connected():
    with pika.BlockingConnection(pika.URLParameters(os.environ["BROKER"])) as connection:
        yield connection.channel()


def declare(channel, queue):
    channel.queue_declare(queue, durable=True, arguments={"x-queue-type": "quorum"})


def hello():
    """The sender has gone before the receiver comes."""
    with connected() as sender:
        declare(sender, "greetings")
        sender.basic_publish("", "greetings", "Olá".encode())
    with connected() as receiver:
        declare(receiver, "greetings")
        _, _, body = next(receiver.consume("greetings", auto_ack=True))
        return body.decode()


def work_queue():
    """One worker holds a job while another does all the rest. Then the first leaves without an ack."""

    def take(worker):
        delivery, _, body = next(worker.consume("chores"))
        return delivery.delivery_tag, body.decode() + (" again" if delivery.redelivered else "")

    def finish(worker):
        tag, chore = take(worker)
        worker.basic_ack(tag)
        return chore

    with connected() as sender:
        declare(sender, "chores")
        for chore in ["sweep", "wash", "dry", "fold"]:
            sender.basic_publish("", "chores", chore, pika.BasicProperties(delivery_mode=2))
    with connected() as quick:
        quick.basic_qos(prefetch_count=1)
        with connected() as slow:
            slow.basic_qos(prefetch_count=1)
            _, held = take(slow)
            done = [finish(quick) for _ in range(3)]
        return {"slow": [held], "quick": [*done, finish(quick)]}


def route(kind, bindings, keys):
    """Publishes each key as a message. Each receiver has a connection and a queue of its own, with its bindings."""
    exchange = f"music.{kind}"
    with ExitStack() as stack:
        receivers = {}
        for name, own in bindings.items():
            receiver = stack.enter_context(connected())
            receiver.exchange_declare(exchange, kind)
            queue = receiver.queue_declare("", exclusive=True).method.queue
            for binding in own:
                receiver.queue_bind(queue, exchange, binding)
            receivers[name] = receiver, queue
        with connected() as sender:
            for key in keys:
                sender.basic_publish(exchange, key, key)
            for _, queue in receivers.values():
                sender.basic_publish("", queue, "the end")
        return {name: read_to_the_end(*one) for name, one in receivers.items()}


def read_to_the_end(receiver, queue):
    bodies = (body.decode() for _, _, body in receiver.consume(queue, auto_ack=True))
    return list(takewhile(lambda body: body != "the end", bodies))


def rpc():
    """The answers find their questions by correlation_id."""
    words = {"first": "samba", "second": "choro", "third": "frevo"}

    def serve():
        with connected() as server:
            declare(server, "shout")
            server.basic_qos(prefetch_count=1)
            for delivery, asked, body in islice(server.consume("shout"), len(words)):
                answer = pika.BasicProperties(correlation_id=asked.correlation_id)
                server.basic_publish("", asked.reply_to, body.upper(), answer)
                server.basic_ack(delivery.delivery_tag)

    server = threading.Thread(target=serve, daemon=True)
    server.start()
    with connected() as caller:
        declare(caller, "shout")
        inbox = caller.queue_declare("", exclusive=True).method.queue
        for name, word in words.items():
            caller.basic_publish("", "shout", word, pika.BasicProperties(reply_to=inbox, correlation_id=name))
        replies = islice(caller.consume(inbox, auto_ack=True), len(words))
        answers = {reply.correlation_id: body.decode() for _, reply, body in replies}
    server.join()
    return answers


seen = {
    "hello": hello(),
    "work queue": work_queue(),
    "fanout": route("fanout", {"ana": [""], "bia": ["ignored"]}, ["samba", "choro"]),
    "direct": route("direct", {"ana": ["samba"], "bia": ["samba", "choro"]}, ["samba", "frevo", "choro"]),
    "topic": route(
        "topic",
        {"ana": ["*.samba"], "bia": ["rio.#", "#.choro"]},
        ["rio.samba", "bahia.samba", "rio.choro", "recife.frevo", "rio", "bahia.salvador.samba"],
    ),
    "rpc": rpc(),
}
print(json.dumps(seen))
