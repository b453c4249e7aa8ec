#!/usr/bin/env python3
"""Prints what is published on topics: channels, or users' names for their direct messages.

Without --from: new publications as they arrive; some may be lost.
With --from N: everything after position N, in order and once, including what was said before this program ran.
"""

import argparse
import sys
import uuid

import msgpack
import zmq

from client import Client, failed

POLL_SECONDS = 5
REMEMBERED = 10_000


def show(item):
    """Prints a publication. Direct messages have a dst, and items of the history a position n."""
    position = f"{item['n']}  " if "n" in item else ""
    if "dst" in item:
        print(f"{position}{item['src']} to {item['dst']}: {item['message']}  (clock {item['clock']})", flush=True)
    else:
        print(f"{position}[{item['channel']}] {item['user']}: {item['message']}  (clock {item['clock']})", flush=True)


class Live:
    """A SUB socket that compares whole topics and drops repeats."""

    def __init__(self, proxies, topics):
        """proxies: endpoints separated by commas; the socket connects to all of them."""
        self.topics = topics
        self.seen = {}
        self.socket = zmq.Context.instance().socket(zmq.SUB)
        self.socket.linger = 0
        # Subscriptions are messages too. With the default limit, ZeroMQ drops those beyond 1,000 in silence.
        self.socket.sndhwm = 0
        for proxy in proxies.split(","):
            self.socket.connect(proxy)
        # Subscribing takes a moment. The proxy publishes on this topic once it knows all subscriptions made before it.
        self.welcome = f"servers/welcome/{uuid.uuid4().hex}"
        for topic in [*topics, self.welcome]:
            self.socket.subscribe(topic)

    def receive(self, limit_seconds=None):
        """The next (topic, new items); (None, []) if nothing came in that time, and after the proxy's welcome."""
        while self.socket.poll(None if limit_seconds is None else limit_seconds * 1000):
            topic, body = self.socket.recv_multipart()
            topic = topic.decode()
            if topic == self.welcome:
                print(f"subscribed to {', '.join(self.topics)}", flush=True)
                break
            # ZeroMQ subscribes by prefix: a subscription to `ana` also gets `anabela`.
            if topic not in self.topics:
                continue
            content = msgpack.unpackb(body)
            # The publications of a client's batch may arrive as one array.
            items = content if isinstance(content, list) else [content]
            # A publication may arrive twice: through two proxies, or after a server died.
            return topic, [item for item in items if self.is_new(item.get("id"))]
        return None, []

    def is_new(self, key):
        if key is None:
            return True
        if key in self.seen:
            return False
        self.seen[key] = True
        if len(self.seen) > REMEMBERED:
            del self.seen[next(iter(self.seen))]
        return True


class History:
    """Reads the publications of topics after a position, in order and once."""

    def __init__(self, broker, position):
        self.client = Client(broker)
        self.start = position
        self.positions = {}
        self.reported = set()

    def news(self, topic):
        """What is new in the channel of this name, and in the direct messages to the user of this name."""
        for kind in ("channel", "user"):
            while True:
                after = self.positions.get((kind, topic), self.start)
                page = self.client.call("history", **{kind: topic}, after=after, limit=1000)
                if failed(page):
                    # A channel or user of this name may not exist yet. Any other refusal is reported, once.
                    problem = f"cannot read the history of the {kind} {topic}: {page['description']}"
                    if page.get("code") != f"unknown_{kind}" and problem not in self.reported:
                        self.reported.add(problem)
                        print(problem, file=sys.stderr)
                    break
                for item in page["items"]:
                    if kind == "channel" or item["dst"] == topic:
                        yield item
                last = page["items"][-1]["n"] if page["items"] else after
                self.positions[kind, topic] = max(after, last, page["next"] or 0)
                if page["next"] is None:
                    break


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--proxy", default="tcp://127.0.0.1:5558", help="one, or several with commas; %(default)s")
    parser.add_argument("--broker", default="tcp://127.0.0.1:5555", help="for --from; %(default)s")
    parser.add_argument("--from", type=int, dest="position", metavar="N", help="everything above a position; 0 is all")
    parser.add_argument("topics", nargs="+", metavar="topic", help="a channel or a user's name")
    options = parser.parse_args()

    live = Live(options.proxy, options.topics)
    if options.position is None:
        while True:
            for item in live.receive()[1]:
                show(item)
    # Live publications only say that there is something new. What is printed comes from the history, which is complete.
    # A look every few seconds finds what the proxy lost.
    history = History(options.broker, options.position)
    while True:
        topic, _ = live.receive(POLL_SECONDS)
        try:
            for name in options.topics if topic is None else [topic]:
                for item in history.news(name):
                    show(item)
        except TimeoutError as error:
            print(f"{error}; trying again", file=sys.stderr)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
