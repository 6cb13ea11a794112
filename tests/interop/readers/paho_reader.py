"""Usage: PORT ID LEVEL awaited|pipelined TOPIC...

A durable reader that calls subscribe() once for each topic, and prints what it gets.
"""
import sys

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

port, name, level, way, *topics = sys.argv[1:]


def subscribe(client, *_):
    while topics:
        client.subscribe(topics.pop(0), 1)
        if way == "awaited":
            return


def report(_client, _data, message):
    print(name, message.topic, message.payload.decode(), flush=True)


reader = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, name, protocol=int(level),
                     clean_session=None if level == "5" else False)
reader.on_connect = reader.on_subscribe = subscribe
reader.on_message = report
session = {}
if level == "5":
    session = {"clean_start": False, "properties": Properties(PacketTypes.CONNECT)}
    session["properties"].SessionExpiryInterval = 3600
reader.connect("127.0.0.1", int(port), **session)
reader.loop_forever()
