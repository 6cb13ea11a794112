/** QoS 2 packet identifiers that a client still holds after the broker has forgotten them. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { LAST_USUAL_ID, SPARE_BLOCK_IDS } from "../../../src/broker/session/window.ts";
import { sqliteToSnapshots } from "../../../src/storage/migrate/sqlite_to_snapshots.ts";
import { IN_USE_FILE } from "../../../src/storage/snapshot/files/file_names.ts";
import { RecordedReport, STAMP } from "../../storage/migrate/support.ts";
import { durable, left, publishedTwice, subscribed } from "../../support/clients.ts";
import { openDatabase } from "../../support/database.ts";
import { House, overBoth } from "../../support/house.ts";
import { Receiver } from "../../support/receiver.ts";
import { until } from "../../support/wait.ts";

const CHANNELS = "events: {type: append}\nstate: {type: latest}";
const SQLITE = { provider: "sqlite", channels: CHANNELS };
const GIVEN_UP = "a client does not answer PUBRELs that it does not know, and gets no more";
const ENDED = "ended QoS 2 exchanges at whose PUBREL a client keeps disconnecting";

/** A durable subscriber. `atUnknown` is what it does at a PUBREL that it does not know. */
class Device extends Receiver {
  unknown = 0;
  disconnects = 0;
  readonly ids = [];

  constructor(readonly atUnknown = "answers", readonly options = {}) {
    super();
  }

  async connect(house) {
    using _old = this.client;
    this.house = house;
    this.client = (await durable(house, "device", this.options)).client;
    return this;
  }

  /** Takes packets until the broker sends no more. `answers` says which answers arrive. */
  async readAll(answers = (_packet) => true) {
    for (let idle = 0; idle < 3; idle++) {
      await this.house.settled();
      await this.client.pingreq();
      for (let packet; (packet = await this.client.next()).type !== "pingresp"; idle = -1) {
        if (packet.type === "publish") this.ids.push(packet.packetId);
        const isUnknown = packet.type === "pubrel" && !this.held.has(packet.packetId);
        if (isUnknown) this.unknown++;
        if (isUnknown && this.atUnknown === "disconnects") {
          await this.reconnect();
          this.disconnects++;
          assert.ok(this.disconnects < 5, "the device keeps disconnecting");
          await this.house.time.pass(250);
          idle = -1;
          break;
        }
        const ignores = isUnknown && this.atUnknown === "ignores";
        await this.take(this.client, packet, !ignores && answers(packet));
      }
    }
  }

  async reconnect() {
    this.client.close();
    await this.house.away("device");
    await this.connect(this.house);
  }

  [Symbol.dispose]() {
    this.client.close();
  }
}

async function newDevice(house, filter, ...rest) {
  const device = await new Device(...rest).connect(house);
  await subscribed(device.client, filter, 2);
  await house.settled();
  return device;
}

/** Publishes `count` messages whose payloads begin with `word`, and returns the payloads. */
async function write(house, topic, word, count) {
  using writer = await house.client();
  const payloads = Array.from({ length: count }, (_, n) => `${word}${n}`);
  for (const payload of payloads) await publishedTwice(writer, topic, payload);
  return payloads;
}

async function holdsThree(house, device, topic) {
  for (const word of ["lost-a", "lost-b", "lost-c"]) {
    await write(house, topic, word, 1);
    await device.readAll(() => false);
  }
}

async function getsNewOnes(house, device, topic, count = 5) {
  await device.connect(house);
  await device.readAll();
  device.got.length = 0;
  const payloads = [];
  // A latest channel would leave out the values that wait.
  for (const each of topic.startsWith("state") ? Array(count).fill(1) : [count]) {
    payloads.push(...await write(house, topic, `new${payloads.length}-`, each));
    await device.readAll();
  }
  assert.deepEqual(device.of(topic), payloads);
}

for (
  const [filter, topic] of [
    ["events/#", "events/x"],
    ["$share/g/events/#", "events/x"],
    ["state/#", "state/x"],
    ["plain", "plain"],
    ["$share/g/plain", "plain"],
  ]
) {
  for (const back of ["killed", "restored"]) {
    Deno.test(`D8.60 ${filter} gets the new messages of a broker that is ${back} twice`, async () => {
      await using first = await House.open(SQLITE);
      using device = await newDevice(first, filter);
      await using second = await first[back]();
      await holdsThree(first, device, topic);
      assert.ok(device.held.size > 0);
      await device.connect(second);
      await using third = await second[back]();
      await holdsThree(second, device, topic);
      await third.restart();
      await getsNewOnes(third, device, topic);
    });
  }
}

Deno.test("D8.60 a backup that is restored twice in one second costs no message", async () => {
  await using house = await House.open(SQLITE);
  using device = await newDevice(house, "events/#");
  device.client.close();
  await house.away("device");
  await using first = await house.restored();
  await using second = await house.restored();
  await device.connect(first);
  await write(first, "events/x", "lost", 3);
  await device.readAll(({ type }) => type === "pubrel");
  assert.equal(device.held.size, 3);
  await getsNewOnes(second, device, "events/x");
});

Deno.test("D8.60 the blocks of many power cuts in a row cost no message", async () => {
  await using houses = new AsyncDisposableStack();
  let house = houses.use(await House.open(SQLITE));
  using device = await newDevice(house, "events/#");
  for (let cut = 0; cut < 36; cut++) {
    const next = houses.use(await house.killed());
    await device.connect(house);
    await write(house, "events/x", `cut${cut}-`, 1);
    await device.readAll(({ type }) => type === "pubrel");
    assert.equal(device.got.at(-1), `events/x cut${cut}-0`);
    await house.stop();
    house = next;
  }
});

Deno.test("D8.60 a stop that could not store a row is no clean stop", async () => {
  await using house = await House.open(SQLITE);
  house.faults.refuse("sessions.begin", "full");
  using device = await newDevice(house, "plain", "answers", { level: 4 });
  await subscribed(device.client, "state/#", 2);
  house.faults.clear();
  await house.time.pass(1_000);
  await house.settled();
  house.providers.values().next().value.sessions().change = () => Promise.reject(new Error("no"));
  // A Will that finds no room is sent from memory.
  const dying = await house.client({ will: { topic: "plain", payload: "from memory", qos: 2 } });
  house.faults.refuse("submit", "full", 1);
  dying.close();
  await until("the Will", () => house.counters.broadcastPublished > 0);
  await device.readAll(() => false);
  assert.equal(device.held.size, 1);
  await house.restart();
  await getsNewOnes(house, device, "state/x");
});

Deno.test("D8.60 a lost note of the epoch costs no message", async () => {
  await using first = await House.open(SQLITE);
  using device = await newDevice(first, "events/#");
  await using second = await first.killed();
  await device.connect(second);
  await using third = await second.killed();
  await holdsThree(second, device, "events/x");
  await device.connect(third);
  await third.stop();
  {
    using database = openDatabase(third.database);
    database.exec("DELETE FROM latest_values WHERE channel = '$saguin/packet-ids'");
  }
  await third.restart();
  await getsNewOnes(third, device, "events/x");
  assert.ok(device.unknown > 0);
});

Deno.test("D8.60 a memory provider doubts the snapshots that a killed run has loaded", async () => {
  await using house = await House.open({ provider: "memory", snapshots: true, channels: CHANNELS });
  using device = await newDevice(house, "events/#");
  await house.restart();
  await device.connect(house);
  await holdsThree(house, device, "events/x");
  assert.equal(device.unknown, 0);
  await house.crash();
  await house.restart();
  await getsNewOnes(house, device, "events/x");
});

Deno.test("D8.60 a move to snapshots passes on whether the last stop was clean", async () => {
  await using house = await House.open(SQLITE);
  using _device = await newDevice(house, "events/#");
  const isDoubted = async (database) => {
    await sqliteToSnapshots(database, `${database}.moved`, STAMP, new RecordedReport());
    return existsSync(`${database}.moved/${IN_USE_FILE}`);
  };
  house.rows(`VACUUM INTO '${house.database}.killed'`);
  await house.stop();
  assert.equal(await isDoubted(`${house.database}.killed`), true);
  assert.equal(await isDoubted(house.database), false);
});

overBoth("D8.61 clean stops bring no unknown PUBREL", {
  snapshots: true,
  channels: CHANNELS,
}, async (house) => {
  using device = await newDevice(house, "events/#");
  await house.restart();
  await house.restart();
  await getsNewOnes(house, device, "events/x", SPARE_BLOCK_IDS + 5);
  assert.deepEqual([device.unknown, device.ids[0]], [0, 2]);
});

Deno.test("D8.61 after a kill the PUBRELs begin behind the block, and not for a later session", async () => {
  await using old = await House.open(SQLITE);
  using device = await newDevice(old, "events/#");
  await using house = await old.killed();
  await getsNewOnes(house, device, "events/x", SPARE_BLOCK_IDS);
  assert.equal(device.unknown, 0);
  await getsNewOnes(house, device, "events/x", 200);
  assert.ok(device.unknown >= 200);

  (await house.client({ clientId: "device" })).close();
  await house.away("device");
  using later = await newDevice(house, "plain");
  await house.restart();
  await getsNewOnes(house, later, "plain");
  assert.ok(later.unknown === 0 && later.ids.every((id) => id <= LAST_USUAL_ID));
});

Deno.test("D8.61 a Receive Maximum of 20 is freed of what it holds before the first message", async () => {
  await using old = await House.open(SQLITE);
  using device = await newDevice(old, "events/#", "answers", {
    properties: { receiveMaximum: 20 },
  });
  await using house = await old.killed();
  await holdsThree(old, device, "events/x");
  await device.connect(house);
  await write(house, "events/x", "new", 1);
  for (let packet; (packet = await device.client.next()).type === "pubrel";) {
    await device.take(device.client, packet);
  }
  assert.equal(device.held.size, 0);
});

Deno.test("D8.62 a message waits for the PUBCOMP of its identifier, also over a reconnect", async () => {
  await using old = await House.open(SQLITE);
  using device = await newDevice(old, "events/#");
  await using house = await old.restored();
  await device.connect(house);
  await write(house, "events/x", "new", 1);
  await device.readAll(() => false);
  const asked = device.unknown;
  assert.ok(asked > 0);
  assert.deepEqual(device.got, []);
  await device.connect(house);
  await device.readAll();
  assert.deepEqual([device.unknown, device.got], [2 * asked, ["events/x new0"]]);
});

Deno.test("D8.62 a client that ignores the PUBRELs gets its messages", async () => {
  await using old = await House.open(SQLITE);
  using device = await newDevice(old, "events/#", "ignores");
  await using house = await old.restored();
  await device.connect(house);
  const payloads = await write(house, "events/x", "new", SPARE_BLOCK_IDS + 5);
  await device.readAll();
  await house.time.pass(5_000);
  await device.readAll();
  assert.deepEqual(device.of("events/x"), payloads);
});

Deno.test("D8.62 a client that waits for more messages before it answers is not held up for good", async () => {
  await using old = await House.open(SQLITE);
  using device = await newDevice(old, "events/#");
  await using house = await old.killed();
  await device.connect(house);
  const payloads = await write(house, "events/x", "new", SPARE_BLOCK_IDS + 5);
  await device.readAll(({ type }) => type === "pubrel");
  await house.time.pass(5_000);
  await device.readAll(({ type }) => type === "pubrel");
  assert.deepEqual(device.of("events/x"), payloads);
});

Deno.test("D8.63 a client that disconnects at an unknown PUBREL does so twice, and loses nothing", async () => {
  await using old = await House.open(SQLITE);
  using device = await newDevice(old, "events/#", "disconnects");
  await using house = await old.killed();
  await getsNewOnes(house, device, "events/x", 2 * SPARE_BLOCK_IDS + 5);
  assert.equal(device.disconnects, 2);
  assert.equal(house.lines(GIVEN_UP).length, 1);
  await house.time.pass(1_000);
  await house.settled();
  await using next = await house.killed();
  await holdsThree(house, device, "events/x");
  await getsNewOnes(next, device, "events/x", SPARE_BLOCK_IDS + 5);
  assert.equal(device.disconnects, 2);
});

/** Returns a broker that was killed while the PUBCOMP of a message was on its way. */
async function killedBeforePubcomp(house, device) {
  await write(house, "events/x", "done", 1);
  await device.readAll(({ type }) => type === "publish");
  return house.killed();
}

Deno.test("D8.64 the PUBREL of an exchange that the client has finished is given up", async () => {
  await using old = await House.open(SQLITE);
  using device = await newDevice(old, "events/#", "disconnects");
  await using house = await killedBeforePubcomp(old, device);
  await getsNewOnes(house, device, "events/x", SPARE_BLOCK_IDS + 5);
  assert.deepEqual([device.disconnects, house.lines(ENDED).length], [2, 1]);
  assert.deepEqual(house.rows("SELECT * FROM session_inflight WHERE offset = 1"), []);
  await using next = await killedBeforePubrel(house, device);
  await getsNewOnes(next, device, "events/x");
  assert.deepEqual([device.disconnects, device.held.size, next.lines(ENDED)], [2, 0, []]);
});

/** Returns a broker that was killed while the PUBREL of a message was on its way. */
async function killedBeforePubrel(house, device) {
  await write(house, "events/x", "held", 1);
  await device.read(device.client, 1);
  await device.client.expect("pubrel");
  return house.killed();
}

/** Connects and reads nothing, as over a link that carries only one direction. */
async function inVain(house, device, ms) {
  await device.connect(house);
  await house.time.pass(ms);
  device.client.close();
  await house.away("device");
}

for (const ms of [0, 600, 2_000, 2_600, 30_000]) {
  Deno.test(`D8.64 connections that fail after ${ms} ms cost no PUBREL`, async () => {
    await using old = await House.open(SQLITE);
    using device = await newDevice(old, "events/#");
    await using house = await killedBeforePubrel(old, device);
    for (let tries = 0; tries < 5; tries++) await inVain(house, device, ms);
    await device.connect(house);
    await house.time.pass(3_500);
    await device.readAll();
    assert.deepEqual([device.held.size, house.lines(ENDED)], [0, []]);
  });
}

Deno.test("D8.64 a device that leaves with a DISCONNECT and reads nothing keeps its PUBREL", async () => {
  await using old = await House.open(SQLITE);
  using device = await newDevice(old, "events/#");
  await using house = await killedBeforePubrel(old, device);
  for (const ms of [0, 900]) {
    await device.connect(house);
    await house.time.pass(ms);
    await left(device.client);
    await house.away("device");
  }
  await device.connect(house);
  await device.readAll();
  assert.deepEqual([device.held.size, house.lines(ENDED)], [0, []]);
});

Deno.test("D8.62 a restored PUBREL that the client ignores holds up no others", async () => {
  await using old = await House.open(SQLITE);
  using device = await newDevice(old, "events/#", "ignores");
  await using house = await killedBeforePubcomp(old, device);
  const payloads = await write(house, "events/x", "new", SPARE_BLOCK_IDS + 5);
  await device.connect(house);
  for (let visits = 0; visits < 3; visits++) {
    await house.time.pass(4_500);
    await device.readAll();
    await device.reconnect();
  }
  assert.deepEqual(device.of("events/x"), ["done0", ...payloads]);
});

Deno.test("D8.64 nothing overtakes the resends that wait for a restored PUBREL", async () => {
  await using old = await House.open(SQLITE);
  using device = await newDevice(old, "events/#");
  await subscribed(device.client, "plain", 1);
  await using house = await killedBeforePubrel(old, device);
  await device.connect(house);
  await write(house, "plain", "first", 1);
  await device.client.expect("pubrel");
  await device.client.expectPublish("plain", "first0");
  await device.reconnect();
  await write(house, "plain", "second", 1);
  await device.readAll();
  await house.time.pass(250);
  await device.readAll();
  assert.deepEqual(device.of("plain"), ["first0", "second0"]);
});

Deno.test("D8.64 a client that only pays short visits gets its messages", async () => {
  await using old = await House.open(SQLITE);
  using device = await newDevice(old, "events/#");
  await using house = await killedBeforePubrel(old, device);
  await inVain(house, device, 0);
  await write(house, "events/x", "new", 1);
  for (let visits = 0; visits < 2; visits++) {
    await device.reconnect();
    await device.readAll();
  }
  assert.deepEqual([device.held.size, device.of("events/x")], [0, ["held0", "new0"]]);
});

Deno.test("D8.64 a client whose bad link looked like refusals still gets restored PUBRELs", async () => {
  await using first = await House.open(SQLITE);
  using device = await newDevice(first, "events/#");
  await using second = await first.restored();
  await write(second, "events/x", "new", 1);
  for (let tries = 0; tries < 2; tries++) {
    await device.connect(second);
    await device.client.expect("pubrel");
    device.client.close();
    await second.away("device");
  }
  assert.equal(second.lines(GIVEN_UP).length, 1);
  await device.connect(second);
  await device.readAll();
  await using third = await killedBeforePubrel(second, device);
  await device.connect(third);
  await third.time.pass(250);
  await device.readAll();
  assert.deepEqual([device.held.size, device.of("events/x")], [0, ["new0", "held0"]]);
});
