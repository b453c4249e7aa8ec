"""A worker by name: a service in Python on a running cluster, with one REQ socket.

    python3 examples/python/serve.py
    ./compasso call shout text=hello
"""

import argparse
import time

import msgpack
import zmq

SCHEMA = {"properties": {"text": {"type": "string"}}, "required": ["text"]}
WAIT_MS = 20_000


def shout(request):
    return {"text": request["text"].upper()}


def serve(socket):
    """Answers calls until the broker is silent."""
    answer = {}
    while True:
        data = {"name": "shout", "summary": "Shouts a text.", "schema": SCHEMA, "wait_ms": WAIT_MS, **answer}
        socket.send(msgpack.packb({"service": "serve", "data": data}))
        if not socket.poll(WAIT_MS + 5000):
            return
        got = msgpack.unpackb(socket.recv())["data"]
        if got["status"] == "erro":
            if not got["retriable"]:
                raise SystemExit(got["description"])
            time.sleep(0.5)
        answer = {}
        if "call" in got:
            try:
                answer = {"call": got["call"], "reply": shout(got["request"])}
            except (KeyError, AttributeError):
                answer = {"call": got["call"], "error": {"code": "bad_request", "description": "text must be text"}}


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--broker", default="tcp://127.0.0.1:5555")
broker = parser.parse_args().broker
while True:
    with zmq.Context.instance().socket(zmq.REQ) as connection:
        connection.linger = 0
        connection.connect(broker)
        serve(connection)
