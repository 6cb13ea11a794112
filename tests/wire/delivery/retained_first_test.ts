/** What a device gets ahead of its next answers, and how much of it at once. */
import assert from "node:assert/strict";
import {
  durable,
  nothingMore,
  pinged,
  published,
  subscribed,
  taken,
  takenAll,
} from "../../support/clients.ts";
import { type House, rules } from "../../support/house.ts";
import {
  encodePingreq,
  encodePublish,
  encodeSubscribe,
  encodeUnsubscribe,
} from "../../support/mqtt_bytes.ts";
import type { WireClient } from "../../support/wire.ts";

const VALUES = 200;

async function retain(house: House, prefix: string, bytes = 1_500): Promise<void> {
  using writer = await house.client({ clientId: `${prefix}-writer` });
  for (let n = 0; n < VALUES; n++) {
    await published(writer, `${prefix}/${n}`, "x".repeat(bytes), { retain: true, qos: 1 });
  }
}

/** Acknowledges nothing. */
async function publishesBefore(client: WireClient, type: string): Promise<number> {
  let count = 0;
  for (let packet; (packet = await client.next()).type !== type;) {
    if (packet.type === "publish") count++;
  }
  return count;
}

rules(
  "retained messages go first",
  {},
  {
    "D17.17 before every kind of answer, at each QoS and for both kinds of session": async (
      house,
    ) => {
      await retain(house, "a");
      const later = {
        unsuback: encodeUnsubscribe({ packetId: 2, filters: ["a/#"] }),
        pingresp: encodePingreq(),
        puback: encodePublish({ topic: "other", payload: "x", qos: 1, packetId: 2 }),
        pubrec: encodePublish({ topic: "other", payload: "x", qos: 2, packetId: 2 }),
      };
      for (const [answer, packet] of Object.entries(later)) {
        for (const [qos, keeps] of [[0, false], [1, false], [1, true]] as const) {
          const clientId = `${answer}-${qos}-${keeps}`;
          using client = keeps
            ? (await durable(house, clientId)).client
            : await house.client({ clientId });
          const subscribe = encodeSubscribe({ subscriptions: [{ filter: "a/#", qos }] });
          await client.send(new Uint8Array([...subscribe, ...packet]));
          assert.equal(await publishesBefore(client, answer), VALUES, clientId);
        }
      }
    },

    "D17.17 no answer waits for an acknowledgement, and an UNSUBACK drops the rest": async (
      house,
    ) => {
      await retain(house, "b");
      for (const sessionExpiry of [0, 60]) {
        using client = await house.client({
          clientId: `small-${sessionExpiry}`,
          properties: { receiveMaximum: 5, sessionExpiry },
        });
        await subscribed(client, "b/#");
        await client.unsubscribe({ packetId: 2, filters: ["b/#"] });
        const sent = [];
        while (sent.length < 5) sent.push(await client.expectPublish());
        await client.expectUnsuback(2);
        for (const { packetId } of sent) await client.puback(packetId);
        await pinged(client);
      }
    },

    "D17.17 nor does it wait when the window is full of bytes": async (house) => {
      await retain(house, "d", 4_000);
      for (const sessionExpiry of [0, 60]) {
        const clientId = `large-${sessionExpiry}`;
        using client = await house.client({ clientId, properties: { sessionExpiry } });
        await subscribed(client, "d/#");
        await client.pingreq();
        const sent = await publishesBefore(client, "pingresp");
        assert(sent > 0 && sent < VALUES, `${sent} for ${clientId}`);
      }
    },
  },
);

rules(
  "retained messages go first while others are being stored",
  {},
  {
    "D17.17 only the topic of a pending write waits for it, and no answer does": async (house) => {
      await retain(house, "e", 10);
      using writer = await house.client({ clientId: "meter" });
      using reader = await house.client({ clientId: "reader" });
      const gate = house.faults.hold("submit");
      for (const topic of ["e/7", "elsewhere"]) {
        await published(writer, topic, "new", { retain: true, qos: 0 });
      }
      await pinged(writer);
      await subscribed(reader, "e/#", 0);
      await reader.pingreq();
      assert.equal(await publishesBefore(reader, "pingresp"), VALUES - 1);
      gate.open();
      assert.equal((await taken(reader, "e/7", "new")).retain, true);
      await nothingMore(reader);
    },
  },
);

rules(
  "retained messages that are slow",
  {},
  {
    "D17.17 answers wait for a second, and a later SUBSCRIBE has a new second": async (house) => {
      await retain(house, "f", 10);
      using client = (await durable(house, "slow")).client;
      const gate = house.faults.hold("submit");
      await subscribed(client, "f/#");
      await client.pingreq();
      await house.time.pass(1_000);
      await client.expectPingresp();
      gate.open();
      await takenAll(client, VALUES);
      await pinged(client);
      const subscribe = encodeSubscribe({ subscriptions: [{ filter: "f/+", qos: 1 }] });
      await client.send(new Uint8Array([...subscribe, ...encodePingreq()]));
      assert.equal(await publishesBefore(client, "pingresp"), VALUES);
    },
  },
);

rules(
  "max_inflight_messages",
  { limits: "max_inflight_messages: 3" },
  {
    "it limits an MQTT 3.1.1 client, and no other": async (house) => {
      await retain(house, "c");
      for (const [level, atOnce] of [[4, 3], [5, VALUES]] as const) {
        using client = await house.client({ clientId: `level-${level}`, level });
        await subscribed(client, "c/#");
        await client.pingreq();
        assert.equal(await publishesBefore(client, "pingresp"), atOnce);
      }
      const { client } = await durable(house, "modem", { level: 4 });
      using modem = client;
      await subscribed(modem, "c/#");
      assert.equal((await takenAll(modem, VALUES)).length, VALUES);
    },
  },
  ["sqlite"],
);
