/** How long a QoS 2 publish waits for its PUBREL, and what takes its place. */
import assert from "node:assert/strict";
import { durable, held, nothingMore, readerOn, taken } from "../../support/clients.ts";
import { type House, overBoth } from "../../support/house.ts";
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";

const CONFIG = { snapshots: true, channels: "log: {type: append}" };
const HOUR_MS = 3_600_000;

async function released(client: WireClient, packetId = 1) {
  await client.pubrel(packetId);
  await client.expectPubcomp(packetId);
}

async function meter(house: House): Promise<WireClient> {
  return (await durable(house, "meter", { level: 4, keepAlive: 0 })).client;
}

function reader(house: House): Promise<WireClient> {
  return readerOn(house, "reader", "+/x");
}

function dropped(house: House) {
  return house.lines("dropped a QoS 2 publish whose PUBREL did not come");
}

overBoth("D5.24 a hold outlasts hours of waiting and of downtime", CONFIG, async (house) => {
  using before = await meter(house);
  await held(before, "log/x", "1", 1);
  await held(before, "plain/x", "2", 2);
  await house.time.leap(HOUR_MS);
  await house.restart(HOUR_MS);
  await house.time.leap(HOUR_MS);
  using subscriber = await reader(house);
  using after = await meter(house);
  await released(after, 1);
  await taken(subscriber, "log/x", "1");
  await released(after, 2);
  await taken(subscriber, "plain/x", "2");
  assert.deepEqual(dropped(house), []);
});

overBoth("D5.24 a hold that expires, or whose session does, is logged", CONFIG, async (house) => {
  using clean = await house.client({ clientId: "clean", keepAlive: 0 });
  await held(clean, "log/x", "1");
  await house.time.leap(5 * 60_000);
  await until("the hold to go", () => house.counters.qos2Abandoned === 1);
  const { client } = await durable(house, "short", { expiry: 600 });
  await held(client, "log/x", "2");
  client.close();
  await house.away("short");
  await house.time.leap(600_000);
  await until("the session's hold to go", () => house.counters.qos2Abandoned === 2);
  assert.equal(dropped(house).length, 2);
});

for (const restarts of [false, true]) {
  overBoth(
    `D5.25 another topic or payload is a new message${restarts ? " after a restart" : ""}`,
    CONFIG,
    async (house) => {
      const changes = [["log/x", "new"], ["plain/x", "old"], ["log/x", "old"]];
      using before = await meter(house);
      for (const i of changes.keys()) await held(before, "log/x", "old", i + 1);
      if (restarts) await house.restart();
      using subscriber = await reader(house);
      using after = await meter(house);
      for (const [i, [topic, payload]] of changes.entries()) {
        await held(after, topic, payload, i + 1);
        await released(after, i + 1);
        await taken(subscriber, topic, payload);
      }
      await nothingMore(subscriber);
      assert.equal(house.counters.qos2Abandoned, 2);
      await house.restart();
      using last = (await durable(house, "meter")).client;
      await last.pubrel(2);
      await last.expectPubcomp(2, 0x92);
    },
  );
}

overBoth("D5.25 of several messages with one identifier, the last stays", CONFIG, async (house) => {
  using subscriber = await reader(house);
  using client = await meter(house);
  for (const payload of "123") {
    await client.publish({ topic: "log/x", payload, qos: 2, packetId: 1 });
  }
  for (const _ of "123") await client.expectPubrec(1);
  await released(client);
  await taken(subscriber, "log/x", "3");
  await nothingMore(subscriber);
});

overBoth(
  "D5.24 holds count against their session's bound after a restart",
  {
    ...CONFIG,
    broker: "qos2: {max_inflight_per_client: 2}",
    limits: "max_message_size: 9MiB",
  },
  async (house) => {
    using before = await meter(house);
    for (let id = 1; id <= 8; id++) await held(before, "log/x", "x".repeat(8 * 1024 * 1024), id);
    await house.restart();
    using after = (await durable(house, "meter")).client;
    await after.publish({ topic: "log/x", payload: "more", qos: 2, packetId: 9 });
    await after.expectPubrec(9, 0x97);
  },
  ["memory"],
);
