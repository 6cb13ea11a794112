/** What bridges, old devices and clients on slow links send. */
import assert from "node:assert/strict";
import {
  connecting,
  durable,
  held,
  nothingMore,
  published,
  publishedTwice,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { type House, rules } from "../../support/house.ts";
import { encodePublish } from "../../support/mqtt_bytes.ts";
import { packet, text } from "../../support/mqtt_pieces.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

const STATE = "$SYS/broker/connection/hall.uplink/state";

/** A connection that has sent a CONNECT below MQTT 5 with exactly this level and these flags. */
async function declaring(
  house: House,
  name: string,
  level: number,
  flags: number,
  ...fields: string[]
) {
  const client = await WireClient.open(house.port, 4);
  await client.send(
    packet(0x10, text(name), [level, flags, 0, 0], ...fields.map((field) => text(field))),
  );
  return client;
}

rules(
  "habits of clients",
  { limits: "max_message_size: 256MiB\nmax_topic_levels: 3" },
  {
    "a bridge of mosquitto tells its state, hears no echo, and is sent the retain flag": async (
      house,
    ) => {
      using bridge = await declaring(house, "MQTT", 0x84, 0x2c, "hall.uplink", STATE, "0");
      await bridge.expectConnack();
      await published(bridge, STATE, "1", { retain: true });
      await publishedTwice(bridge, STATE, "1");
      await subscribed(bridge, "hall/#");
      await published(bridge, "hall/own", "x");
      using other = await house.client();
      await published(other, "hall/other", "y", { retain: true });
      assert.equal((await taken(bridge, "hall/other", "y")).retain, true);
      assert.equal(house.broker.publisher.destinations.retained.size(), 1);
    },

    "MQTT 3.1 is served, with the flags that its clients leave set": async (house) => {
      using first = await declaring(house, "MQIsdp", 3, 0x88, "old");
      await first.expectConnack();
      await first.send(packet(0x8a, [0, 1], text("old"), [1]));
      await first.expectSuback(1, [1]);
      await first.disconnect();
      using writer = await house.client();
      await published(writer, "old", "kept");
      using again = await declaring(house, "MQIsdp", 3, 0, "old");
      assert.equal((await again.expectConnack()).sessionPresent, false, "3.1 has no such flag");
      await taken(again, "old", "kept");
    },

    "MQTT 3.1 may set the unused bits of every first byte and of a requested QoS, and later versions may not":
      async (
        house,
      ) => {
        const connect = (name: string, level: number) =>
          packet(0x1b, text(name), [level, 0x02, 0, 0], text("bits"));
        using old = await WireClient.open(house.port, 4);
        await old.send(connect("MQIsdp", 3));
        await old.expectConnack();
        await old.send(packet(0x81, [0, 1], text("bits"), [2]));
        await old.expectSuback(1, [2]);
        await old.send(packet(0x82, [0, 4], text("other"), [0x81], text("third"), [0xfc]));
        await old.expectSuback(4, [1, 0]);
        await old.send(packet(0x38, text("bits"), [0x78]));
        assert.equal((await old.expectPublish("bits", "x")).dup, false);
        await held(old, "nobody", "y", 2);
        await old.send(packet(0x60, [0, 2]));
        await old.expectPubcomp(2);
        using writer = await house.client();
        await held(writer, "bits", "y", 1);
        await writer.pubrel(1);
        const { packetId } = await old.expectPublish("bits", "y");
        await old.send(packet(0x54, [packetId >> 8, packetId & 0xff]));
        await old.expectPubrel(packetId);
        await old.send(packet(0x74, [packetId >> 8, packetId & 0xff]));
        await old.send(packet(0xa0, [0, 3], text("bits")));
        await old.expectUnsuback(3);
        await old.send(packet(0xc2));
        await old.expectPingresp();
        using strict = await WireClient.open(house.port, 4);
        await strict.send(connect("MQTT", 4));
        await strict.expectClose();
        using later = await WireClient.open(house.port, 4);
        await later.send(packet(0x10, text("MQTT"), [4, 0x02, 0, 0], text("later")));
        await later.expectConnack();
        await later.send(packet(0x82, [0, 1], text("other"), [0x81]));
        await later.expectClose();
        await old.send(packet(0x82, [0, 5], text("other"), [0x83]));
        await old.expectClose();
      },

    "an invalid CONNECT of MQTT 3.1.1 is closed without an answer": async (house) => {
      const invalid: [number, ...string[]][] = [
        [3],
        [0x0a],
        [0x1e, "w", "x"],
        [0x42, "p"],
        [0x82, "\0"],
        [6, "", "x"],
        [6, "a/#", "x"],
      ];
      for (const [flags, ...fields] of invalid) {
        using client = await declaring(house, "MQTT", 4, flags, "a", ...fields);
        await client.expectClose();
      }
    },

    "clients of MQTT 3.1.1 share a subscription": async (house) => {
      using one = await house.client({ level: 4 });
      using two = await house.client({ level: 4 });
      using writer = await house.client();
      for (const member of [one, two]) {
        await subscribed(member, "$share/telegraf/metrics");
      }
      for (const payload of ["1", "2"]) {
        await published(writer, "metrics", payload);
      }
      for (const member of [one, two]) {
        await taken(member, "metrics");
        await nothingMore(member);
      }
    },

    "a session is kept under an assigned client id": async (house) => {
      using first = await connecting(house, { properties: { sessionExpiry: 60 } });
      const { assignedClientId } = (await first.expectConnack()).properties;
      await first.disconnect();
      const { client, present } = await durable(house, assignedClientId!);
      client.close();
      assert.equal(present, true);
    },

    "a CONNACK announces no more than libraries take, and fits its client or closes": async (
      house,
    ) => {
      const taking = (maximumPacketSize: number) =>
        connecting(house, { clientId: "small", properties: { maximumPacketSize } });
      using small = await taking(13);
      assert.deepEqual((await small.expectConnack()).properties, {
        receiveMaximum: 1_024,
        maximumPacketSize: 268_435_455,
      });
      using smaller = await taking(12);
      await smaller.expectConnack(0x95);
      await smaller.expectClose();
      using smallest = await taking(4);
      await smallest.expectClose();
      await nothingMore(small);
    },

    "a client whose message is arriving is alive, and one that stops in the middle is not": async (
      house,
    ) => {
      using device = await house.client({ keepAlive: 2 });
      const publish = encodePublish({ topic: "picture", payload: "jpeg", qos: 1 });
      for (const byte of [...publish, publish[0]]) {
        const before = house.counters.bytesReceived;
        await device.send(Uint8Array.of(byte));
        await until("the byte", () => house.counters.bytesReceived > before);
        await house.time.pass(2_000);
      }
      await device.expectPuback(1);
      await house.time.pass(1_000);
      await device.expectClose(0x8d);
    },
  },
  ["memory"],
);
