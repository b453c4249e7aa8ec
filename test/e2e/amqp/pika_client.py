"""
Asks as the old clients do: a blocking connection, an exclusive reply queue, and a UUID as correlation_id.

Reads one request per line, [queue, body, content type], and prints the body of its reply. It never repeats a request, except
after a lost connection: then it connects again and sends it with the same correlation_id.
"""
import json
import sys
import time
import uuid

import pika


def connect():
    channel = pika.BlockingConnection(pika.URLParameters(sys.argv[1])).channel()
    channel.confirm_delivery()
    inbox = channel.queue_declare("", exclusive=True).method.queue
    channel.basic_consume(inbox, lambda _, __, got, body: replies.update({got.correlation_id: body}), auto_ack=True)
    return channel, inbox


replies = {}
channel, inbox = connect()
for line in sys.stdin:
    queue, body, content_type = json.loads(line)
    request = str(uuid.uuid4())
    while request not in replies:
        try:
            if not channel.is_open:
                channel, inbox = connect()
            properties = pika.BasicProperties(reply_to=inbox, correlation_id=request, content_type=content_type)
            channel.basic_publish("", queue, body, properties, mandatory=True)
            while request not in replies:
                channel.connection.process_data_events(time_limit=1)
        except (pika.exceptions.AMQPError, OSError):
            time.sleep(0.1)
    print(replies.pop(request).decode(), flush=True)
