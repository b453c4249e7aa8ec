"""Publishes with `immediate` through py-amqp, whose own tests compare the whole refusal. Prints that, as JSON."""

import json
import os

from amqp.exceptions import AMQPNotImplementedError
from kombu import Connection

with Connection(os.environ["BROKER"], transport_options={"confirm_publish": True}) as connection:
    try:
        connection.Producer().publish("at once", routing_key="nowhere", immediate=True)
    except AMQPNotImplementedError as error:
        print(json.dumps(error.reply_text))
