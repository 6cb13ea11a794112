/** Who is refused at `max_bytes`, and whose queue gives up room there. */
import assert from "node:assert/strict";
import {
  durable,
  durableOn,
  left,
  published,
  readerOn,
  subscribed,
  taken,
  takenAll,
} from "../../support/clients.ts";
import { House, overBoth, testsWith, text } from "../../support/house.ts";
import { until } from "../../support/wait.ts";
import {
  absent,
  assertAbandonedQueueYields,
  assertFullChannelEvictsNothing,
  fill,
  kept,
  lagging,
  PICTURE,
  send,
} from "../../support/waiting_readers.ts";
import { WireClient } from "../../support/wire.ts";

const BOUNDED = {
  snapshots: true,
  providerKeys: "max_bytes: 12MiB",
  limits: "max_message_size: 64KiB",
  channels: "log: {type: append}",
};
const test = testsWith(BOUNDED);
const inMemory = testsWith(BOUNDED, ["memory"]);
const SHARE = "$share/g/x";

const losses = (house: House) => house.broker.context.subscriberLosses.note;

for (const filter of ["x", SHARE]) {
  test(`D8.15 a full channel evicts no message of ${filter}, and further ones are refused`, async (house) => {
    await assertFullChannelEvictsNothing(house, filter, () => house.restart());
    assert.equal(losses(house), undefined);
  });

  test(`D8.70 the abandoned queue of ${filter} yields what a channel needs, down to half`, async (house) => {
    const lost = await assertAbandonedQueueYields(house, filter, () => house.restart());
    assert.deepEqual(losses(house).causes, { storage_full: lost });
    assert.equal(house.counters.deliveriesEvicted, lost);
  });

  inMemory(`D8.70 ${filter} borrows room on storage that is over half full`, async (house) => {
    await absent(house, "x", filter);
    await send(house, "log/x", 130);
    await send(house, "x", 60);
    assert.equal(await kept(house, "x", 60), 60);
  });
}

for (const [level, qos, retain] of [[5, 1, true], [5, 2, false], [4, 1, false]]) {
  const name = `D8.15 MQTT ${level} at QoS ${qos} is refused what a session would lose`;
  overBoth(name, { ...BOUNDED, providerKeys: "max_bytes: 1MiB" }, async (house) => {
    await absent(house, "x");
    using writer = await house.client({ level });
    const payload = "x".repeat(20_000);
    // The retained message is replaced, so only the session's copy needs room.
    if (retain) await published(writer, "x", payload, { retain });
    await fill(house, "log/x");
    await writer.publish({ topic: "x", payload, qos, retain, packetId: 9 });
    if (level === 4) return await writer.expectClose();
    assert.equal((await writer.next()).reasonCode, 0x97);
    assert.equal(losses(house), undefined);
  });
}

for (const bytes of [1, 150, 2_100, 5_000]) {
  Deno.test(`D8.70 abandoned queues with messages of ${bytes} bytes stop no publisher`, async () => {
    await using house = await House.open({ ...BOUNDED, providerKeys: "max_bytes: 1MiB" });
    for (const id of ["valve", "a", "b"]) await absent(house, id);
    await send(house, "valve", 3, 10);
    for (const id of ["a", "b"]) await send(house, id, Math.ceil(700_000 / (bytes + 90)), bytes);
    // With the empty tables, that takes most of the other half.
    await send(house, "log/x", 60, 3_500);
    assert.equal(await kept(house, "valve", 3), 3);
  });
}

test("D8.70 the largest queue yields first, and a shared message is dropped by all", async (house) => {
  for (const id of ["small", "x"]) await absent(house, id);
  await absent(house, "twin", "x");
  await send(house, "small", 40);
  await send(house, "x", 260);
  assert.equal(await kept(house, "small", 40), 40);
  const count = await kept(house, "x", 260);
  assert.ok(count > 170 && count < 200, `${count} are kept`);
  assert.equal(await kept(house, "twin", 260), count);
});

test("D8.70 a reader that lags loses nothing, and costs a small queue nothing", async (house) => {
  await absent(house, "valve");
  await send(house, "valve", 3, 10);
  using _reader = await lagging(house, "x");
  await absent(house, "twin", "x");
  await send(house, "x", 200);
  await fill(house, "log/x");
  // Dropping what the reader still waits for would free nothing.
  assert.ok(await kept(house, "twin", 200) >= 199);
  assert.equal(await kept(house, "valve", 3), 3);
  assert.equal(await kept(house, "x", 200), 200);
});

inMemory("D8.70 a connected client that has stopped reading counts as absent", async (house) => {
  using _reader = await lagging(house, "x");
  await send(house, "x", 200);
  await house.time.pass(3_600_000);
  await send(house, "log/x", 100);
  assert.deepEqual(Object.keys(losses(house).causes), ["storage_full"]);
});

inMemory(
  "a long queue leaves room for optional data, and a full channel does not",
  async (house) => {
    await absent(house, "x");
    await send(house, "x", 230);
    const { room } = house.broker.peers.reports;
    assert.equal(room.take(1_000), true);
    await fill(house, "log/x");
    await house.time.pass(1_000);
    assert.equal(room.take(1_000), false);
  },
);

overBoth("D8.70 a large message finds room at once", {
  ...BOUNDED,
  providerKeys: "max_bytes: 16MiB",
  limits: "max_message_size: 4MiB",
}, async (house) => {
  await absent(house, "x");
  await send(house, "x", 190);
  await send(house, "log/x", 1, 10);
  assert.equal(losses(house), undefined);
  await send(house, "log/x", 1, 4_000_000);
  assert.ok(await kept(house, "x", 190) < 190);
});

test("expired messages make room before anything is refused", async (house) => {
  await absent(house, "x");
  using writer = await house.client({ keepAlive: 0 });
  const properties = { messageExpiry: 60 };
  for (let n = 0; n < 80; n++) await published(writer, "x", "x".repeat(PICTURE), { properties });
  await house.time.pass(61_000);
  await send(house, "log/x", 220);
  assert.equal(losses(house), undefined);
});

overBoth("D8.24 a Will that the log has no room for reaches all who are connected", {
  ...BOUNDED,
  providerKeys: "max_bytes: 1MiB",
}, async (house) => {
  await absent(house, "away", "status");
  using hub = await durableOn(house, "hub", "status");
  using panel = await readerOn(house, "panel", "status");
  const payload = "offline".padEnd(20_000);
  const device = await house.client({ will: { topic: "status", payload, qos: 1 } });
  await fill(house, "log/x");
  // The end of the connection frees nothing, since its stored Will goes only after the publish.
  device.close();
  for (const reader of [hub, panel]) await taken(reader, "status", payload);
  await until("the loss to be counted", () => losses(house));
  assert.deepEqual([losses(house).causes, losses(house).names], [{ storage_full: 1 }, ['"away"']]);
});

overBoth("a retained message reaches a new subscription although its copy finds no room", {
  ...BOUNDED,
  providerKeys: "max_bytes: 1MiB",
}, async (house) => {
  using writer = await house.client();
  await published(writer, "state", "on", { retain: true });
  const { client } = await durable(house, "hub");
  house.faults.refuse("submit", "full");
  await subscribed(client, "state");
  await taken(client, "state", "on");
  await left(client);
});

for (const [level, filter] of [[5, "x"], [4, "x"], [5, SHARE]]) {
  const name = `S185 MQTT ${level} resumes with a Will to collect what waits for ${filter}`;
  overBoth(name, { ...BOUNDED, providerKeys: "max_bytes: 1MiB" }, async (house) => {
    await absent(house, "x", filter);
    await absent(house, "idle");
    await send(house, "x", 2, 10_000);
    await fill(house, "log/x");
    const will = { topic: "status", payload: "offline".padEnd(15_000) };
    // A session that would free nothing must leave the reserve to the others.
    using idle = await WireClient.open(house.port);
    const properties = { sessionExpiry: 600 };
    await idle.connect({ clientId: "idle", cleanStart: false, will, properties });
    await idle.expectConnack(0x97);
    using valve = (await durable(house, "x", { level, will })).client;
    assert.deepEqual((await takenAll(valve, 2)).map(text).map(Number), [0, 1]);
  });
}

Deno.test("a full database opens a store that it has never had, as a start must for alerts", async () => {
  await using house = await House.open({ ...BOUNDED, providerKeys: "max_bytes: 1MiB" });
  await fill(house, "log/x");
  const provider = house.broker.providers.get("store");
  // They need more than the reserve, like a single store in a file whose `max_bytes` was lowered.
  const names = Array.from({ length: 200 }, (_, n) => `$saguin/new-${n}`.padEnd(500, "x"));
  await provider.addStores(names.map((channel) => ({ channel, kind: "latest" })));
  assert.ok(names.every((name) => provider.latest(name).size() === 0));
  using writer = await house.client();
  await writer.publish({ topic: "log/x", payload: "x".repeat(PICTURE), qos: 1, packetId: 1 });
  assert.equal((await writer.expect("puback")).reasonCode, 0x97);
});
