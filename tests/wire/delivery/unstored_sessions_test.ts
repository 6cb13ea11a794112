/** Durable sessions of MQTT 3.1.1 that begin while their provider is at `max_bytes`. */
import assert from "node:assert/strict";
import {
  connecting,
  durable,
  left,
  nothingMore,
  published,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { House, overBoth, testsWith } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

const CONFIG = {
  snapshots: true,
  channels: "events: {type: append, start: tail}",
  limits: "max_session_expiry: 1h",
};
const test = testsWith(CONFIG);

/** A session that finds no room, and has subscribed to `filters`. */
async function unstored(house: House, clientId: string, filters: string[], qos = 1) {
  house.faults.refuse("sessions.begin", "full");
  const { client } = await durable(house, clientId, { level: 4 });
  for (const filter of filters) await subscribed(client, filter, qos);
  assert.ok(house.broker.sessions.get(clientId)!.awaitsRoom);
  return client;
}

async function roomReturns(house: House): Promise<void> {
  house.faults.clear();
  await house.time.pass(1_000);
  await until("the sessions to be stored", () => house.broker.sessions.unstored.size === 0);
  await house.settled();
}

async function resumed(house: House, clientId: string) {
  const { client, present } = await durable(house, clientId, { level: 4 });
  assert.equal(present, true);
  return client;
}

test("D8.23 an unstored session is resumed, taken over, and stored with what it is owed", async (house) => {
  const topics = ["plain", "group", "events/a"];
  await left(await unstored(house, "a", ["plain", "$share/g/group", "events/#"]));
  await house.away("a");
  using writer = await house.client({ clientId: "w" });
  using first = await resumed(house, "a");
  const second = await resumed(house, "a");
  await first.expectClose();
  for (const topic of topics) {
    await published(writer, topic, "acknowledged");
    await taken(second, topic, "acknowledged");
  }
  await left(second);
  await house.away("a");
  for (const topic of topics) await published(writer, topic, "owed");
  await house.time.pass(3_000);
  assert.equal(house.broker.sessions.unstored.size, 1);

  await roomReturns(house);
  await house.restart();
  using back = await resumed(house, "a");
  const got = [];
  for (const _ of topics) got.push((await back.expectPublish(undefined, "owed")).topic);
  assert.deepEqual(got.sort(), topics.sort());
  await nothingMore(back);
});

overBoth("D8.23 open QoS 2 deliveries are stored with the session", CONFIG, async (house) => {
  using client = await unstored(house, "a", ["plain", "events/#"], 2);
  using writer = await house.client({ clientId: "w" });
  const open = [];
  for (const topic of ["plain", "events/a"]) {
    await writer.publish({ topic, payload: "once", qos: 2, packetId: 1 });
    await writer.expectPubrec(1);
    await writer.pubrel(1);
    await writer.expectPubcomp(1);
    const { packetId } = await client.expectPublish(topic);
    await client.pubrec(packetId);
    await client.expectPubrel(packetId);
    open.push(packetId);
  }
  await roomReturns(house);
  await using after = await house.killed();
  using back = await resumed(after, "a");
  const released = [await back.expect("pubrel"), await back.expect("pubrel")];
  assert.deepEqual(released.map(({ packetId }) => packetId).sort(), open.sort());
  await nothingMore(back);
}, ["sqlite"]);

test("D8.23 a subscription that changes while the session is written is stored too", async (house) => {
  using client = await unstored(house, "a", ["old"]);
  house.faults.clear();
  const write = house.faults.hold("sessions.begin");
  await house.time.pass(1_000);
  await until("the write", () => write.waiting === 1);
  await client.subscribe({ subscriptions: [{ filter: "new", qos: 1 }] });
  await client.expectSilence(50);
  write.open();
  await client.expectSuback(1, [1]);
  await house.restart();
  assert.deepEqual([...house.broker.sessions.get("a")!.subscriptions.keys()].sort(), [
    "new",
    "old",
  ]);
});

test("D8.23 a session that has ended is not stored, and leaves nothing", async (house) => {
  for (const id of ["cleaned", "expires"]) {
    await left(await unstored(house, id, ["plain", `$share/${id}/plain`, "events/#"]));
    await house.away(id);
  }
  using writer = await house.client({ clientId: "w" });
  await published(writer, "plain", "owed");
  await house.time.pass(1_000);
  await left(await house.client({ clientId: "cleaned", level: 4 }));
  await house.settled();
  assert.deepEqual([...[...house.providers.values()][0].append("events").readers()], []);
  await house.time.leap(3_600_000);
  await until("the expiry", () => house.broker.sessions.get("expires") === undefined);
  await roomReturns(house);
  assert.equal(house.logLength(), 0);
  await house.restart();
  assert.equal(house.broker.sessions.size, 0);
});

test("D8.23 who resumes an unstored session is promised no more than at a new one", async (house) => {
  await left(await unstored(house, "a", ["plain"]));
  const will = { topic: "gone", payload: "a" };
  using refused = await connecting(house, { clientId: "a", level: 4, cleanStart: false, will });
  await refused.expectConnack(3);
  const properties = { sessionExpiry: 60 };
  const told = await connecting(house, { clientId: "a", cleanStart: false, properties });
  const connack = await told.expectConnack();
  assert.deepEqual([connack.sessionPresent, connack.properties.sessionExpiry], [true, 0]);
  await left(told);
  await until("the end", () => house.broker.sessions.get("a") === undefined);
  await roomReturns(house);
});

test("D8.23 full storage is asked for one write a second, however many sessions wait", async (house) => {
  for (let n = 0; n < 20; n++) await left(await unstored(house, `${n}`, []));
  house.faults.refuse("sessions.begin", "full", 3);
  for (let second = 0; second < 3; second++) {
    await house.time.pass(1_000);
    await house.settled();
    assert.equal(house.broker.sessions.unstored.size, 20);
  }
  await roomReturns(house);
});

/** A device dies, and the log has no room for its Will. */
async function unloggedWill(house: House, topic: string, payload: string): Promise<void> {
  const published = () => house.counters.broadcastPublished;
  const before = published();
  const device = await house.client({ will: { topic, payload, qos: 1 } });
  house.faults.refuse("submit", "full", 1);
  device.close();
  await until("the Will", () => published() > before);
}

test("D8.24 the connection gets from memory what the log has no room for, in order", async (house) => {
  using client = await unstored(house, "a", ["plain", "$share/g/group"]);
  await roomReturns(house);
  using writer = await house.client({ clientId: "w" });
  for (const topic of ["plain", "group"]) {
    await unloggedWill(house, topic, "unlogged");
    await taken(client, topic, "unlogged");
  }
  // More than a window of stored messages is ahead of the one that finds no room.
  house.broker.sessions.get("a")!.outbox.window.receiveMaximum = 2;
  const count = 5;
  for (let n = 0; n < count; n++) await published(writer, "plain", `${n}`);
  await unloggedWill(house, "plain", `${count}`);
  await published(writer, "plain", `${count + 1}`);
  for (let n = 0; n < count + 2; n++) await taken(client, "plain", `${n}`);
  assert.equal(house.counters.sessionDeliveriesDropped.get("storage_full") ?? 0, 0);
});

overBoth("D8.23 a stop stores the waiting sessions in the reserve", {
  ...CONFIG,
  limits: "max_message_size: 64KiB",
  providerKeys: "max_bytes: 512KiB",
}, async (house) => {
  using writer = await house.client({ clientId: "w" });
  for (const bytes of [30_000, 1_000, 1]) {
    do await writer.publish({
      topic: "events/a",
      payload: "x".repeat(bytes),
      qos: 1,
      packetId: 1,
    }); while ((await writer.expect("puback")).reasonCode === 0);
  }
  const ids = [];
  while (house.broker.sessions.unstored.size < 3) {
    ids.push(`${ids.length}`.padEnd(200, "-"));
    await left((await durable(house, ids.at(-1)!, { level: 4 })).client);
  }
  await house.restart();
  assert.deepEqual(ids.filter((id) => house.broker.sessions.get(id) === undefined), []);
});

test("D8.23 a stop says so if it loses a session", async (house) => {
  await left(await unstored(house, "a", []));
  await house.broker.stopSessions();
  const [line] = house.lines("durable sessions are lost, because storage had no room for them");
  assert.equal(line.fields.sessions, 1);
  assert.equal(house.counters.sessionsDropped.get("storage_full"), 1);
});

test("D8.23 a session that was stored in the last room is resumed without room", async (house) => {
  await left(await unstored(house, "a", ["plain"]));
  await house.away("a");
  await roomReturns(house);
  for (const place of ["sessions.save", "submit"]) house.faults.refuse(place, "full");
  using back = await resumed(house, "a");
  await subscribed(back, "plain");
  using writer = await house.client({ clientId: "w" });
  house.faults.clear();
  await published(writer, "plain", "later");
  await taken(back, "plain", "later");
});
