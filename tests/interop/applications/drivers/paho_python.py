"""Paho Python 1 or 2, with the lines of ../driver.ts."""
import os
import re
import sys
import threading
from functools import partial

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

API = [mqtt.CallbackAPIVersion.VERSION2] if hasattr(mqtt, "CallbackAPIVersion") else []
TRANSPORTS = {"tcp": "tcp", "tls": "tcp", "ws": "websockets", "wss": "websockets", "unix": "unix"}
clients = {}
printing = threading.Lock()


def say(*words):
    with printing:
        print(" ".join(str(word) or "-" for word in words), flush=True)


def report(name, topic_filter, _client, _data, message):
    properties = getattr(message, "properties", None)
    say("message", name, topic_filter, message.topic, message.qos, int(message.retain),
        message.payload.hex(), getattr(properties, "ResponseTopic", ""),
        getattr(properties, "CorrelationData", b"").hex())


def start(name, transport, port, level, durable, qos, will, *filters):
    clean = durable == "0"
    client = clients[name] = mqtt.Client(
        *API, client_id=name, clean_session=None if level == "5" else clean,
        protocol=int(level), transport=TRANSPORTS[transport])
    client.username_pw_set("device", os.environ["MQTT_PASSWORD"])
    if transport in ("tls", "wss"):
        client.tls_set("ca.pem")
    if will:
        client.will_set(will, "gone", int(qos))
    for each in filters:
        client.message_callback_add(re.sub(r"^\$share/\w+/", "", each), partial(report, name, each))
    client.on_connect = lambda client, *_: [client.subscribe(each, int(qos)) for each in filters]
    session = {}
    if level == "5" and not clean:
        session = {"clean_start": False, "properties": Properties(PacketTypes.CONNECT)}
        session["properties"].SessionExpiryInterval = 3600
    host = f"{port}.sock" if transport == "unix" else "127.0.0.1"
    client.connect_async(host, int(port), **session)
    client.loop_start()


def publish(name, qos, topic, payload, response_topic, correlation_data):
    properties = None
    if correlation_data:
        properties = Properties(PacketTypes.PUBLISH)
        properties.CorrelationData = bytes.fromhex(correlation_data)
        if response_topic:
            properties.ResponseTopic = response_topic
    clients[name].publish(topic, bytes.fromhex(payload), int(qos), properties=properties)


def stop(name):
    def disconnect(client):
        client.disconnect()
        client.loop_stop()
        say("stopped", name)

    threading.Thread(target=disconnect, args=[clients.pop(name)], daemon=True).start()


for line in sys.stdin:
    command, *words = ("" if word == "-" else word for word in line.split())
    {"start": start, "publish": publish, "stop": stop}[command](*words)
