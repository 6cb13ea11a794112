/** A device that repeats an unanswered publish on the same connection, as ESP-IDF does every second. */
import assert from "node:assert/strict";
import { Reason } from "../../../src/broker/refusals/reason.ts";
import {
  durable,
  durableOn,
  nothingMore,
  pinged,
  readerOn,
  takenAll,
} from "../../support/clients.ts";
import { House, type HouseOptions, overBoth, text } from "../../support/house.ts";
import { encodePublish, join, type PublishOptions } from "../../support/mqtt_bytes.ts";
import { until } from "../../support/wait.ts";
import { ConnectionEnded, type WireClient } from "../../support/wire.ts";

const SITE = { channels: "log: {type: append}\nstate: {type: latest}\njobs: {type: queue}" };
const READING = { topic: "log/a", payload: "12 litres", qos: 1, packetId: 7 };
const REPEAT = { ...READING, dup: true };

const open = (options: HouseOptions = {}) => House.open({ ...SITE, ...options });

/** Sends the publishes one by one, each when the broker has read the one before. */
async function sent(house: House, device: WireClient, ...all: PublishOptions[]): Promise<void> {
  for (const publish of all) {
    const before = house.counters.publishesReceived;
    await device.publish(publish);
    await until("the publish to be read", () => house.counters.publishesReceived > before);
  }
}

async function acknowledged(device: WireClient, ...packetIds: number[]): Promise<void> {
  for (const packetId of packetIds) await device.expectPuback(packetId);
}

async function getsOnly(reader: WireClient, ...payloads: string[]): Promise<void> {
  assert.deepEqual((await takenAll(reader, payloads.length)).map(text), payloads);
  await nothingMore(reader);
}

function readerOf(house: House, filter: string): Promise<WireClient> {
  return durableOn(house, `reader of ${filter}`, filter);
}

for (const level of [4, 5] as const) {
  overBoth(
    `D5.26 a repeat is stored and delivered once, and answered in its turn, at level ${level}`,
    SITE,
    async (house) => {
      using device = await house.client({ level, clientId: "device" });
      for (const topic of ["log/a", "state/a", "jobs/a", "plain", "retained"]) {
        using reader = await readerOf(house, topic === "jobs/a" ? "$saguin/queue/jobs" : topic);
        const first = { ...READING, topic, retain: topic === "retained" };
        const again = { ...first, dup: true };
        const gate = house.faults.hold("submit");
        await sent(house, device, first, again, { ...READING, topic: "log/b", packetId: 8 }, again);
        await pinged(device);
        gate.open();
        await acknowledged(device, 7, 7, 8, 7);
        await getsOnly(reader, "12 litres");
      }
    },
  );
}

Deno.test("D5.26 a repeat adds no row to a table, also if the first try came with DUP", async () => {
  await using house = await open({ ingest: "routes: [{filter: meter/#, table: meter}]" });
  using device = await house.client();
  const gate = house.faults.hold("submit");
  const publish = { ...REPEAT, topic: "meter/a" };
  await sent(house, device, publish, publish, publish);
  gate.open();
  await acknowledged(device, 7, 7, 7);
  assert.equal(house.rows("SELECT 1 FROM meter").length, 1);
});

Deno.test("D5.26 only the same message with DUP and the same identifier is a repeat", async () => {
  await using house = await open();
  using device = await house.client();
  const gate = house.faults.hold("submit");
  const others = [
    READING,
    { ...REPEAT, packetId: 8 },
    { ...REPEAT, topic: "log/b" },
    { ...REPEAT, payload: "13 litres" },
    { ...REPEAT, retain: true },
    { ...REPEAT, properties: { correlationData: new Uint8Array([1]) } },
    { ...REPEAT, properties: { userProperties: [["n", "2"]] } },
  ];
  const repeats = [READING, ...others].map((each) => ({ ...each, dup: true }));
  const all = [READING, ...others, ...repeats];
  await sent(house, device, ...all);
  gate.open();
  await acknowledged(device, ...all.map(({ packetId }) => packetId));
  assert.equal(house.rows("SELECT 1 FROM records WHERE channel = 'log'").length, 1 + others.length);
});

Deno.test("D5.26 a repeat is compared by the topic that its alias stands for", async () => {
  await using house = await open();
  using reader = await readerOf(house, "log/#");
  using device = await house.client();
  const gate = house.faults.hold("submit");
  const properties = { topicAlias: 1 };
  const aliased = { ...REPEAT, topic: "", properties };
  const moved = { ...READING, topic: "log/b", payload: "moved", packetId: 8, properties };
  await sent(house, device, { ...READING, properties }, aliased, moved, aliased);
  gate.open();
  await acknowledged(device, 7, 7, 8, 7);
  await getsOnly(reader, "12 litres", "moved", "12 litres");
});

Deno.test("D5.26 a repeat gets the refusal of its original", async () => {
  await using house = await open();
  using reader = await readerOf(house, "log/#");
  using device = await house.client();
  const gate = house.faults.hold("submit");
  await sent(house, device, { ...READING, payload: "ahead", packetId: 1 });
  house.faults.refuse("submit", "full", 1);
  await sent(house, device, READING, REPEAT);
  gate.open();
  await acknowledged(device, 1);
  for (const _ of [READING, REPEAT]) await device.expectPuback(7, Reason.QuotaExceeded);
  await getsOnly(reader, "ahead");
});

Deno.test("D5.26 a repeat gets no answer if its original gets none", async () => {
  await using house = await open();
  const { client: device } = await durable(house, "device");
  house.faults.refuse("submit", "disk", 1);
  await device.send(join(encodePublish(READING), encodePublish(REPEAT)));
  await pinged(device);
  for (let second = 0; second < 6; second++) {
    await house.settled();
    await house.time.pass(1_000);
  }
  await assert.rejects(device.next(), ConnectionEnded);
  device.close();
  assert.deepEqual(house.rows("SELECT 1 FROM records WHERE channel = 'log'"), []);
});

Deno.test("D5.26 a publish that needs no storage is compared by its own bytes while it waits its turn", async () => {
  await using house = await open();
  using reader = await readerOn(house, "reader", "plain", 0);
  using device = await house.client();
  const gate = house.faults.hold("submit");
  const plain = (payload: string, dup: boolean) => ({ ...READING, topic: "plain", payload, dup });
  await sent(house, device, { ...READING, packetId: 1 });
  await sent(house, device, plain("a", false), plain("b", true), plain("a", true));
  gate.open();
  await acknowledged(device, 1, 7, 7, 7);
  await getsOnly(reader, "a", "b");
});

Deno.test("D5.26 a repeat is delivered once while its original waits for a subscriber", async () => {
  await using house = await open({ broker: "session: {store_after: 50ms}" });
  using reader = await readerOf(house, "plain");
  using device = await house.client();
  // A large packet is assembled in a page of the pool, which the next one may get.
  for (const size of [1, 40_000, 40_000]) {
    const [a, b] = ["a", "b"].map((letter) => letter.repeat(size));
    const plain = (payload: string, dup: boolean) => ({ ...READING, topic: "plain", payload, dup });
    await sent(house, device, plain(a, false), plain(b, true), plain(a, true));
    await getsOnly(reader, a, b);
    await acknowledged(device, 7, 7, 7);
  }
});

Deno.test("D5.26 a repeat is recognised if it waits in the socket until its original is answered", async () => {
  await using house = await open();
  using reader = await readerOf(house, "log/#");
  using device = await house.client();
  const gate = house.faults.hold("submit");
  await sent(house, device, READING);
  // A SUBSCRIBE pauses reading until the publishes before it are answered.
  const before = house.counters.packetsReceived;
  await device.subscribe({ subscriptions: [{ filter: "valve", qos: 0 }] });
  await until("the SUBSCRIBE to be read", () => house.counters.packetsReceived > before);
  for (let count = 0; count < 30; count++) await device.publish(REPEAT);
  gate.open();
  await acknowledged(device, 7);
  await device.expectSuback(1, [0]);
  await acknowledged(device, ...Array(30).fill(7));
  await getsOnly(reader, "12 litres");
});

Deno.test("D5.26 the repeats of a client at its rate limit are delivered once, and cost it nothing", async () => {
  await using house = await open({ limits: "publish_rate: 1" });
  using reader = await readerOn(house, "reader", "plain", 0);
  using device = await house.client({ clientId: "device" });
  const [a, b, c] = ["a", "b", "c"].map((payload, i) => {
    return { topic: "plain", payload, qos: 1, packetId: i + 1 };
  });
  await sent(house, device, a, b);
  for (const publish of [c, { ...b, dup: true }, { ...c, dup: true }]) {
    await device.publish(publish);
  }
  await house.time.pass(1_000);
  await until("the third to be read", () => house.counters.publishesReceived === 3);
  await house.time.pass(1_000);
  await acknowledged(device, 1, 2, 3, 2, 3);
  await getsOnly(reader, "a", "b", "c");
});

Deno.test("D5.26 repeats that arrive together with their original are delivered once", async () => {
  await using house = await open();
  using reader = await readerOn(house, "reader", "plain", 0);
  using device = await house.client();
  const first = { ...READING, topic: "plain" };
  await device.send(
    join(...Array.from({ length: 40 }, (_, i) => encodePublish({ ...first, dup: i > 0 }))),
  );
  await acknowledged(device, ...Array(40).fill(7));
  await getsOnly(reader, "12 litres");
});

Deno.test("D5.26 a publish with DUP is new once the client has had the PUBACK", async () => {
  await using house = await open();
  using reader = await readerOf(house, "log/#");
  using device = await house.client();
  for (const publish of [READING, REPEAT, REPEAT]) {
    await device.publish(publish);
    await acknowledged(device, 7);
    await getsOnly(reader, "12 litres");
  }
});

Deno.test("D5.26 repeats at QoS 2 are held once, and count once towards the Receive Maximum", async () => {
  await using house = await open({ broker: "qos2: {max_inflight_per_client: 1}" });
  using reader = await readerOf(house, "log/#");
  using device = await house.client();
  const gate = house.faults.hold("submit");
  const all = [READING, REPEAT, REPEAT].map((each) => ({ ...each, qos: 2 }));
  await sent(house, device, ...all);
  gate.open();
  for (const _ of all) await device.expectPubrec(7);
  await device.pubrel(7);
  await device.expectPubcomp(7);
  await getsOnly(reader, "12 litres");
});
