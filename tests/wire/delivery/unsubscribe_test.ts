/** An UNSUBSCRIBE that follows its SUBSCRIBE at once, as from a program that reads all values. */
import assert from "node:assert/strict";
import { QUANTUM } from "../../../src/broker/session/outbox.ts";
import { StorageFailure } from "../../../src/storage/contract.ts";
import {
  durable,
  left,
  nothingMore,
  pinged,
  published,
  readerOn,
  stuffed,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { type House, rules } from "../../support/house.ts";
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";

const VALUES = 40;
const CUT_OFF = "a client unsubscribed before it had all retained values";
const WAIT = "unsubscribe_wait: 2s";
const CHANNELS = { channels: "values:\n  type: latest\n  filter: values/#" };

async function retain(house: House, ...prefixes: string[]): Promise<void> {
  using writer = await house.client({ clientId: "writer" });
  for (const prefix of prefixes) {
    for (let n = 0; n < VALUES; n++) {
      await published(writer, `${prefix}/${n}`, "x", { retain: true, qos: 1 });
    }
  }
}

/** Acknowledges each message, and returns how many came ahead of that UNSUBACK. */
async function ahead(client: WireClient, packetId: number): Promise<number> {
  for (let count = 0;;) {
    const packet = await client.next();
    if (packet.type === "unsuback" && packet.packetId === packetId) return count;
    if (packet.type !== "publish") continue;
    count++;
    if (packet.qos === 1) await client.puback(packet.packetId);
  }
}

/** Returns a client with a window of five that has subscribed and unsubscribed, and the first five. */
async function withFullWindow(house: House, clientId: string, filter: string, sessionExpiry = 0) {
  const client = await house.client({ clientId, properties: { receiveMaximum: 5, sessionExpiry } });
  await subscribed(client, filter);
  const sent = [];
  while (sent.length < 5) sent.push(await client.expectPublish());
  await client.unsubscribe({ packetId: 2, filters: [filter] });
  await pinged(client);
  const acknowledge = async () => {
    for (const { packetId } of sent) await client.puback(packetId);
  };
  return { client, acknowledge, [Symbol.dispose]: () => client.close() };
}

const filtersOf = (house: House, clientId: string) => [
  ...house.broker.sessions.get(clientId)!.subscriptions.keys(),
];

rules("an UNSUBSCRIBE waits for no acknowledgement", CHANNELS, {
  "D17.19 a full window ends its wait, and the log tells": async (house) => {
    await retain(house, "a", "values");
    for (const filter of ["a/#", "values/#"]) {
      for (const sessionExpiry of [0, 60]) {
        const properties = { receiveMaximum: 5, sessionExpiry };
        using client = await house.client({ clientId: filter[0] + sessionExpiry, properties });
        await subscribed(client, filter);
        await client.unsubscribe({ packetId: 2, filters: [filter] });
        for (let n = 0; n < 5; n++) await client.expectPublish();
        await client.expectUnsuback(2);
      }
    }
    assert.equal(house.lines(CUT_OFF).length, 4);
  },

  "D17.19 values at QoS 0 pass a full window, and come first": async (house) => {
    const count = 5 * QUANTUM;
    using writer = await house.client({ clientId: "many" });
    await published(writer, "one", "x", { retain: true });
    for (const prefix of ["b", "values/b"]) {
      for (let n = 0; n < count; n++) {
        await writer.publish({ topic: `${prefix}/${n}`, payload: "x", retain: true });
      }
      await published(writer, `${prefix}/last`, "x", { retain: true });
      using client = await house.client({ clientId: prefix, properties: { receiveMaximum: 1 } });
      await subscribed(client, "one");
      await client.expectPublish();
      const filter = `${prefix}/#`;
      await Promise.all([
        client.subscribe({ subscriptions: [{ filter, qos: 0 }] }),
        client.unsubscribe({ packetId: 2, filters: [filter] }),
      ]);
      assert.equal(await ahead(client, 2), count + 1, prefix);
    }
  },
});

rules(
  "an UNSUBSCRIBE waits for stored values",
  { ...CHANNELS, limits: WAIT },
  {
    "D17.19 through many windows, of retained messages and of a latest channel": async (house) => {
      await retain(house, "a", "values");
      for (const filter of ["a/#", "values/#"]) {
        for (const expiry of [0, 60]) {
          using reader = await withFullWindow(house, `${filter[0]}-${expiry}`, filter, expiry);
          await house.time.pass(1_900);
          await reader.acknowledge();
          assert.equal(await ahead(reader.client, 2), VALUES - 5, `${filter} ${expiry}`);
          assert.deepEqual(filtersOf(house, `${filter[0]}-${expiry}`), []);
        }
      }
      assert.deepEqual(house.lines(CUT_OFF), []);
    },

    "D17.19 a client that acknowledges nothing gets its answer, and the log tells": async (
      house,
    ) => {
      await retain(house, "b", "values");
      for (const filter of ["b/#", "values/#"]) {
        for (const expiry of [0, 60]) {
          using reader = await withFullWindow(house, `mute-${filter[0]}-${expiry}`, filter, expiry);
          await house.time.pass(2_100);
          await reader.client.expectUnsuback(2);
          await reader.acknowledge();
          await nothingMore(reader.client);
        }
      }
      assert.equal(house.lines(CUT_OFF).length, 4);
    },

    "D17.19 several in a row each follow their own values": async (house) => {
      await retain(house, "c", "d");
      using reader = await withFullWindow(house, "row", "c/#");
      const { client } = reader;
      await subscribed(client, "d/#");
      await client.unsubscribe({ packetId: 3, filters: ["d/#"] });
      await client.unsubscribe({ packetId: 4, filters: ["none"] });
      await reader.acknowledge();
      const first = await ahead(client, 2);
      assert(first >= VALUES - 5, `${first}`);
      assert.equal(first + await ahead(client, 3), 2 * VALUES - 5);
      await client.expectUnsuback(4, [0x11]);
    },

    "D17.19 another filter ends at once, and is answered at a full window": async (house) => {
      await retain(house, "e");
      using client = await house.client({ clientId: "other", properties: { receiveMaximum: 5 } });
      await subscribed(client, "live");
      await subscribed(client, "e/#");
      for (let n = 0; n < 5; n++) {
        await client.expectPublish();
      }
      await client.unsubscribe({ packetId: 2, filters: ["live"] });
      await client.expectUnsuback(2, [0]);
      assert.deepEqual(filtersOf(house, "other"), ["e/#"]);
    },

    "D17.19 a SUBSCRIBE of the same filter does not overtake it": async (house) => {
      await retain(house, "f");
      using reader = await withFullWindow(house, "again", "f/#");
      await reader.client.subscribe({ subscriptions: [{ filter: "f/#", qos: 1 }] });
      await reader.client.expectUnsuback(2, [0]);
      await reader.client.expectSuback(1, [1]);
      await house.time.pass(20_000);
      assert.deepEqual(filtersOf(house, "again"), ["f/#"]);
    },

    "D17.19 it is carried out if its client leaves meanwhile": async (house) => {
      await retain(house, "g");
      for (const leave of [left, (client: WireClient) => client.close()]) {
        const clientId = `gone-${leave.name}`;
        using reader = await withFullWindow(house, clientId, "g/#", 60);
        await leave(reader.client);
        await house.away(clientId);
        await until("the filter to go", () => filtersOf(house, clientId).length === 0);
      }
    },

    "D17.19 behind slow storage, while other answers keep their second": async (house) => {
      await retain(house, "h");
      for (const [stalledMs, count] of [[8_000, VALUES], [11_000, 0]]) {
        using client = (await durable(house, `stalled-${stalledMs}`)).client;
        const gate = house.faults.hold("submit");
        await subscribed(client, "h/#");
        await client.unsubscribe({ packetId: 2, filters: ["h/#"] });
        await client.pingreq();
        await client.publish({ topic: "other", payload: "x", qos: 1, packetId: 3 });
        await until("the copies to wait", () => gate.waiting > 0);
        await house.time.pass(1_000);
        await client.expectPingresp();
        await client.expectPuback(3);
        await house.time.pass(stalledMs);
        await house.settled();
        gate.open();
        assert.equal(await ahead(client, 2), count);
      }
    },

    "D17.19 behind storage that cannot be read, though other messages flow": async (house) => {
      await retain(house, "values");
      using writer = await house.client({ clientId: "steady" });
      using client = await readerOn(house, "busy", "steady");
      const store = house.providers.get("store")!.latest("values");
      const { scan } = store;
      store.scan = () => {
        throw new StorageFailure("failed", "away");
      };
      await subscribed(client, "values/#");
      await client.unsubscribe({ packetId: 2, filters: ["values/#"] });
      for (let n = 0; n < 3; n++) {
        await published(writer, "steady", "x");
        await taken(client, "steady");
        await house.time.pass(n === 0 ? 1_000 : 4_000);
        await pinged(client);
      }
      await house.time.pass(2_000);
      await client.expectUnsuback(2);
      store.scan = scan;
    },

    "D17.19 behind a full socket": async (house) => {
      await retain(house, "i");
      using writer = await house.client({ clientId: "flood" });
      using client = await readerOn(house, "narrow", "flood", 0);
      await stuffed(house, "narrow", writer, "flood");
      await client.subscribe({ subscriptions: [{ filter: "i/#", qos: 0 }] });
      await until("the SUBSCRIBE", () => filtersOf(house, "narrow").includes("i/#"));
      await client.unsubscribe({ packetId: 2, filters: ["i/#"] });
      await house.time.pass(3_000);
      let retained = 0;
      for (let packet; (packet = await client.next()).type !== "unsuback";) {
        if (packet.type === "publish" && packet.retain) {
          retained++;
        }
      }
      assert.equal(retained, VALUES);
    },
  },
);

rules(
  "an UNSUBSCRIBE at max_subscriptions",
  { limits: `max_subscriptions: 1\n${WAIT}` },
  {
    "D17.19 it makes room for the next SUBSCRIBE": async (house) => {
      await retain(house, "j");
      using reader = await withFullWindow(house, "one", "j/#");
      await reader.client.subscribe({ subscriptions: [{ filter: "k", qos: 1 }] });
      await reader.client.expectUnsuback(2, [0]);
      await reader.client.expectSuback(1, [1]);
    },
  },
  ["memory"],
);
