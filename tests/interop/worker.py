"""A queue worker in paho: takes jobs, does them, answers each, and replies to a requester that asks for it.

Usage: worker.py [answer], where the answer is "ack" (done; the default) or "return" (offer it again).
It ends when no job came for PATIENCE_S seconds, which is 2 unless that variable is set. With "inf" it runs
until it loses the broker, so let a service restart it.
"""

import base64
import os
import signal
import sys
import time

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

ANSWER = sys.argv[1] if len(sys.argv) > 1 else "ack"
PATIENCE_S = float(os.environ.get("PATIENCE_S", "2"))

# As `head` expects of what it reads from: end without a word when nobody reads on.
signal.signal(signal.SIGPIPE, signal.SIG_DFL)

last = time.monotonic()


def on_connect(client, userdata, flags, code, properties):
    client.subscribe("$saguin/queue/jobs", qos=1)


def send(client, topic, payload, correlation):
    properties = Properties(PacketTypes.PUBLISH)
    if correlation:
        properties.CorrelationData = correlation
    client.publish(topic, payload, qos=1, properties=properties)


def on_message(client, userdata, job):
    global last
    last = time.monotonic()
    labels = dict(job.properties.UserProperty)
    # This is the work. One write a line: two workers may share a pipe.
    text = job.payload.decode(errors="replace")
    print(f"{job.topic} {text} (attempt {labels['saguin-attempt']}): {ANSWER}\n", end="", flush=True)
    if ANSWER == "ack" and "saguin-response-topic" in labels:
        correlation = base64.b64decode(labels.get("saguin-correlation-data", ""))
        send(client, labels["saguin-response-topic"], "done", correlation)
    send(client, job.properties.ResponseTopic, ANSWER, job.properties.CorrelationData)


worker = mqtt.Client(client_id=f"worker-{os.getpid()}", protocol=mqtt.MQTTv5)
worker.on_connect = on_connect
worker.on_message = on_message
worker.connect("127.0.0.1", int(os.environ.get("MQTT_PORT", "1883")))
while time.monotonic() < last + PATIENCE_S:
    if worker.loop(0.1) != mqtt.MQTT_ERR_SUCCESS:
        sys.exit("the connection to the broker was lost")
worker.disconnect()
