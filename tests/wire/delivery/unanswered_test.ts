/** With `wait_for_storage`, a publish that storage cannot take stays with its sender. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { DiskFull, FlushFailed, isAtBound } from "../../../src/storage/contract.ts";
import {
  durable,
  durableOn,
  left,
  nothingMore,
  published,
  publishedTwice,
  readerOn,
  subscribed,
  taken,
  takenAll,
} from "../../support/clients.ts";
import { openDatabase } from "../../support/database.ts";
import { House, type HouseOptions } from "../../support/house.ts";
import { encodePublish } from "../../support/mqtt_bytes.ts";
import { ConnectionEnded, type WireClient } from "../../support/wire.ts";
import { GREETING } from "../../bridge/greeting.ts";

const WILL = { will: { topic: "gone", payload: "meter" } };
const READING = { topic: "log/a", payload: "1", qos: 1, packetId: 1 };

function open(options: HouseOptions = {}) {
  return House.open({
    channels: "log: {type: append}\nstate: {type: latest}\njobs: {type: queue}",
    ingest: "routes: [{filter: meter/#, table: meter}]",
    ...options,
  });
}

function fillDisk(house: House): void {
  for (const place of ["submit", "release", "probe"]) house.faults.refuse(place, "disk");
}

async function seconds(house: House, count: number): Promise<void> {
  while (count-- > 0) {
    await house.time.pass(1_000);
    await house.settled();
  }
}

/** The first test write comes after a second, and five more follow. */
function repair(house: House): Promise<void> {
  house.faults.clear();
  return seconds(house, 6);
}

const closedBare = (client: WireClient) => assert.rejects(client.next(), ConnectionEnded);
const records = (house: House) => house.rows("SELECT 1 FROM records WHERE channel = 'log'").length;

Deno.test("D8.50 D8.51 what cannot be stored gets no answer, the rest goes on, and a bare close follows the repair", async () => {
  await using house = await open();
  const absent = await durableOn(house, "absent", "kept");
  await left(absent);
  using watcher = await readerOn(house, "watcher", "gone");
  const topics = ["log/a", "state/a", "jobs/a", "meter/a", "kept", "retained"];
  const all = topics.flatMap((topic) =>
    [1, 2].map((qos) => ({ ...READING, topic, qos, retain: topic === "retained" }))
  );
  const meters = [];
  for (const n of all.keys()) meters.push((await durable(house, `m${n}`, WILL)).client);
  fillDisk(house);
  for (const [n, meter] of meters.entries()) {
    await meter.publish(all[n]);
    await subscribed(meter, `valve/${n}`, 0);
    await published(meter, `valve/${n}`, "open");
    await taken(meter, `valve/${n}`, "open");
  }
  assert.equal(house.counters.recentRefusals.total, all.length);
  assert.equal(house.lines("refused a publish").length, all.length);
  assert.equal(
    house.lines("a client's publishes get no answer until storage works again").length,
    all.length,
  );

  house.faults.clear();
  await seconds(house, 4);
  house.faults.refuse("probe", "disk", 1);
  await seconds(house, 6);
  const writes = house.faults.calls.get("submit");
  for (const [n, meter] of meters.entries()) {
    await meter.publish({ ...all[n], packetId: 2 });
    await nothingMore(meter);
  }
  assert.equal(house.faults.calls.get("submit"), writes);
  await seconds(house, 1);
  for (const [n, meter] of meters.entries()) {
    await closedBare(meter);
    meter.close();
    using again = (await durable(house, `m${n}`)).client;
    await (all[n].qos === 1 ? published : publishedTwice)(again, all[n].topic, "1", { dup: true });
  }
  assert.equal(records(house), 2);
  assert.equal(house.rows("SELECT 1 FROM meta").length, 1);
  await nothingMore(watcher);
});

Deno.test("D8.50 clean sessions, a saguin's bridge, max_bytes and a table's own refusal keep their codes", async () => {
  await using house = await open();
  using clean = await house.client({ clientId: "clean" });
  const properties = { userProperties: GREETING };
  using bridge = (await durable(house, "bridge", { properties })).client;
  using meter = (await durable(house, "meter")).client;
  for (const [client, fault] of [[clean, "disk"], [bridge, "disk"], [meter, "full"]] as const) {
    house.faults.refuse("submit", fault, 1);
    await client.publish(READING);
    await client.expectPuback(1, 0x97);
  }
  using other = openDatabase(house.database);
  other.exec("CREATE TRIGGER picky BEFORE INSERT ON meter BEGIN SELECT raise(ABORT, 'no'); END");
  await meter.publish({ ...READING, topic: "meter/a" });
  await meter.expectPuback(1, 0x83);
});

Deno.test("D8.51 a disk that takes only small test writes is not repaired, and later ones are small", async () => {
  await using house = await open();
  using meter = (await durable(house, "meter")).client;
  fillDisk(house);
  let room = 100_000;
  const written: number[] = [];
  house.providers.get("store").probe = (bytes) => {
    if (bytes > room) return Promise.reject(new DiskFull("no room left on the disk"));
    written.push(bytes);
    return Promise.resolve();
  };
  await meter.publish({ ...READING, payload: "x".repeat(200_000) });
  await nothingMore(meter);
  await seconds(house, 8);
  await nothingMore(meter);
  room = Infinity;
  await repair(house);
  await closedBare(meter);
  assert.deepEqual(written.map((bytes) => bytes >= 200_000 || bytes), [true, 1, 1, 1, 1, 1]);
});

Deno.test("with wait_for_storage: false, a durable session gets the code", async () => {
  await using house = await open({ mqtt: "wait_for_storage: false" });
  using meter = (await durable(house, "meter")).client;
  fillDisk(house);
  await meter.publish(READING);
  await meter.expectPuback(1, 0x97);
});

Deno.test("D8.50 a burst beyond Receive Maximum fires no Will, but a death does, and ends the test writes", async () => {
  await using house = await open({ broker: "qos2: {max_inflight_per_client: 5}" });
  using watcher = await readerOn(house, "watcher", "gone");
  const { client: meter } = await durable(house, "meter", WILL);
  fillDisk(house);
  await meter.send(Buffer.concat(
    Array.from({ length: 50 }, (_, n) => encodePublish({ ...READING, qos: 2, packetId: n + 1 })),
  ));
  await nothingMore(meter);
  await nothingMore(watcher);
  meter.close();
  await taken(watcher, "gone");
  await repair(house);
  assert.equal(house.faults.calls.get("probe"), undefined);
});

Deno.test("D8.51 a PUBREL outwaits the expiry of its hold, and completes before its session ends", async () => {
  await using house = await open({ broker: "qos2: {expires_after: 5s}" });
  using meter = await house.client({ clientId: "meter", cleanStart: false });
  for (const packetId of [1, 2]) {
    await meter.publish({ ...READING, qos: 2, packetId });
    await meter.expectPubrec(packetId);
  }
  fillDisk(house);
  for (const packetId of [1, 2]) {
    await meter.pubrel(packetId);
    await nothingMore(meter);
  }
  // Test writes succeed, but the releases fail once more.
  house.faults.relent("probe");
  await seconds(house, 6);
  await nothingMore(meter);
  await repair(house);
  for (const packetId of [1, 2]) await meter.expectPubcomp(packetId);
  await closedBare(meter);
  assert.equal(records(house), 2);
});

Deno.test("D8.50 QoS 0, another provider and a command for a quick session are not held back", async () => {
  await using house = await open({
    otherProviders: () => "ram: {type: memory, snapshot_dir: none}",
    channels: "log: {type: append}\nstate: {type: latest, storage: ram}",
  });
  using meter = (await durable(house, "meter")).client;
  const first = await durableOn(house, "valve", "valve/+");
  await left(first);
  house.faults.refuse("submit", "disk", 1);
  await meter.publish({ ...READING, topic: "valve/a" });
  await nothingMore(meter);
  await published(meter, "log/a", "1", { qos: 0 });
  await published(meter, "state/a", "1");
  assert.equal(records(house), 1);
  using valve = (await durable(house, "valve")).client;
  await nothingMore(valve);
  // The first of these would overtake the unanswered command.
  await meter.publish({ ...READING, topic: "valve/a", packetId: 2 });
  await meter.publish({ ...READING, topic: "valve/b", packetId: 3 });
  await taken(valve, "valve/b");
  await meter.expectPuback(3);
});

Deno.test("D8.50 a value or a hold that was stored just behind a failed one stays unanswered too", async () => {
  await using house = await open();
  for (const qos of [1, 2]) {
    using meter = (await durable(house, `meter${qos}`)).client;
    house.faults.refuse("submit", "disk", 1);
    await meter.send(Buffer.concat(
      [1, 2].map((packetId) => encodePublish({ ...READING, topic: "state/a", qos, packetId })),
    ));
    await nothingMore(meter);
  }
});

Deno.test("a QoS 2 publish whose flush failed can be sent again", async () => {
  await using house = await open();
  using meter = (await durable(house, "meter")).client;
  const [provider] = house.providers.values();
  const { submit } = provider;
  provider.submit = (entry) =>
    submit({ ...entry, settled: () => entry.settled(new FlushFailed("failed", "no flush")) });
  await meter.publish({ ...READING, qos: 2 });
  await nothingMore(meter);
  provider.submit = submit;
  await repair(house);
  await closedBare(meter);
  using again = (await durable(house, "meter")).client;
  await again.publish({ ...READING, qos: 2, dup: true });
  await again.expectPubrec(1);
});

Deno.test("D8.51 a test write evicts nothing at max_bytes", async () => {
  await using house = await open({
    providerKeys: "max_bytes: 1MiB",
    limits: "max_message_size: 64KiB",
  });
  const absent = await durableOn(house, "absent", "kept");
  await left(absent);
  using meter = await house.client({ clientId: "meter" });
  for (let n = 0; n < 10; n++) await published(meter, "kept", "x".repeat(20_000));
  const [provider] = house.providers.values();
  await assert.rejects(provider.probe(1024 * 1024), isAtBound);
  using back = (await durable(house, "absent")).client;
  await takenAll(back, 10);
});

Deno.test("D8.50 a large message that never fits gets its code, and the readings behind it are stored", async () => {
  await using house = await open();
  const picture = { ...READING, payload: "x".repeat(200_000) };
  house.faults.refuse("submit", "disk", 4);
  for (const dup of [false, true]) {
    using camera = (await durable(house, "camera")).client;
    await camera.publish({ ...picture, dup });
    await nothingMore(camera);
    await seconds(house, 6);
    await closedBare(camera);
  }
  using camera = (await durable(house, "camera")).client;
  for (const packetId of [1, 2]) {
    await camera.publish({ ...picture, packetId });
    await camera.expectPuback(packetId, 0x97);
  }
  await published(camera, "log/a", "1");
  fillDisk(house);
  await camera.publish(READING);
  await nothingMore(camera);
});

Deno.test("D8.50 a small message gets no code for its size, however often it is sent again", async () => {
  await using house = await open();
  house.faults.refuse("submit", "disk");
  for (const dup of [false, true, true, true]) {
    using meter = (await durable(house, "meter")).client;
    await meter.publish({ ...READING, dup });
    await nothingMore(meter);
    await seconds(house, 6);
    await closedBare(meter);
  }
});

Deno.test("D8.51 another client's failed publish starts the five seconds anew, and its leaving ends no wait", async () => {
  await using house = await open();
  using meter = (await durable(house, "meter")).client;
  const { client: other } = await durable(house, "other");
  for (const [client, wait] of [[meter, 4], [other, 0]]) {
    house.faults.refuse("submit", "disk", 1);
    await client.publish(READING);
    await nothingMore(client);
    await seconds(house, wait);
  }
  await left(other);
  await seconds(house, 5);
  await nothingMore(meter);
  await seconds(house, 1);
  await closedBare(meter);
});

Deno.test("D8.51 no test write is begun while another is under way", async () => {
  await using house = await open();
  using meter = (await durable(house, "meter")).client;
  house.faults.refuse("submit", "disk", 1);
  const gate = house.faults.hold("probe");
  await meter.publish(READING);
  await nothingMore(meter);
  await seconds(house, 3);
  assert.equal(gate.waiting, 1);
  gate.open();
});

Deno.test("D8.51 releases that fail once more are completed even if their client sends nothing else", async () => {
  await using house = await open();
  using meter = (await durable(house, "meter")).client;
  await meter.publish({ ...READING, qos: 2 });
  await meter.expectPubrec(1);
  const [provider] = house.providers.values();
  const { submit } = provider;
  const failure = new DiskFull("no room left");
  provider.submit = (entry) => queueMicrotask(() => entry.settled(failure));
  await meter.pubrel(1);
  await nothingMore(meter);
  await seconds(house, 6);
  await nothingMore(meter);
  provider.submit = submit;
  await seconds(house, 6);
  await meter.expectPubcomp(1);
  await closedBare(meter);
});
