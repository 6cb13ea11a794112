/** Messages with a Message Expiry Interval of 0. */
import assert from "node:assert/strict";
import {
  durable,
  left,
  nothingMore,
  published,
  publishedTwice,
  readerOn,
  taken,
} from "../../support/clients.ts";
import { gets, member } from "../../support/groups.ts";
import { rules } from "../../support/house.ts";
import type { WireClient } from "../../support/wire.ts";

const properties = { messageExpiry: 0 };
const FILTERS = [
  "plain/",
  "$share/g/plain/",
  "$share/g:ordered/plain/",
  "$share/g/log/",
  "$share/g/values/",
  "log/",
];

/** Every kind of subscriber for whom a message can expire, each on its own topic. */
function* subscribers(test: string) {
  for (const [i, prefix] of FILTERS.entries()) {
    for (const expiry of [0, 600]) {
      const id = `${test}-${i}-${expiry}`;
      const filter = prefix + id;
      yield { id, filter, expiry, topic: filter.split("/").slice(-2).join("/") };
    }
  }
}

function sent(writer: WireClient, topic: string, payload: string, qos = 1, retain = false) {
  return (qos === 2 ? publishedTwice : published)(writer, topic, payload, {
    qos,
    retain,
    properties,
  });
}

rules(
  "expiry 0",
  { channels: "log: {type: append}\nvalues: {type: latest}" },
  {
    "a connected subscriber gets it at every QoS": async (house) => {
      using writer = await house.client({ clientId: "" });
      for (const { id, filter, expiry, topic } of subscribers("idle")) {
        using client = await member(house, id, filter, { qos: 2, expiry });
        for (const qos of [0, 1, 2]) {
          await sent(writer, topic, id, qos);
          assert.equal((await taken(client, topic, id)).qos, qos);
        }
      }
    },

    "a subscriber at its Receive Maximum does not get it later": async (house) => {
      using writer = await house.client({ clientId: "" });
      for (const { id, filter, expiry, topic } of subscribers("busy")) {
        using client = await member(house, id, filter, { expiry, window: 1 });
        await published(writer, topic, "first");
        const { packetId } = await client.expectPublish(topic, "first");
        await sent(writer, topic, "late");
        await published(writer, topic, "last");
        await client.puback(packetId);
        await gets(client, "last");
      }
    },

    "an offline subscriber does not get it, however soon it returns": async (house) => {
      using writer = await house.client({ clientId: "" });
      for (const { id, filter, expiry, topic } of subscribers("away")) {
        if (expiry === 0) continue;
        await left(await member(house, id, filter, { expiry }));
        await house.away(id);
        await sent(writer, topic, "late");
        await published(writer, topic, "last");
        using client = (await durable(house, id)).client;
        await gets(client, "last");
      }
    },

    "with RETAIN, and as a Will, it reaches present subscribers only": async (house) => {
      using present = await member(house, "present", "plain/r", { expiry: 600 });
      using writer = await house.client({
        clientId: "",
        will: { topic: "plain/r", payload: "gone", qos: 1, properties },
      });
      await sent(writer, "plain/r", "now", 1, true);
      assert.equal((await taken(present, "plain/r", "now")).properties.messageExpiry, 0);
      writer.close();
      await taken(present, "plain/r", "gone");
      using later = await readerOn(house, "later", "plain/r");
      await nothingMore(later);
    },

    "it has expired if its PUBREL comes much later": async (house) => {
      using client = await member(house, "waits", "plain/slow");
      using writer = await house.client({ clientId: "", keepAlive: 0 });
      await writer.publish({ topic: "plain/slow", qos: 2, packetId: 1, properties });
      await writer.expectPubrec(1);
      await house.time.leap(60_000);
      await writer.pubrel(1);
      await writer.expectPubcomp(1);
      await nothingMore(client);
    },
  },
);
