/**
 * A group on ordinary topics never repeats a QoS 2 message that a durable member has completed, and
 * what it stores for that repeats no other. The clock stands still, so the group's position is not
 * stored by its timer before a kill.
 */
import assert from "node:assert/strict";
import {
  durable,
  durableOn,
  nothingMore,
  published,
  publishedTwice,
  readerOn,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { type House, testsWith, text } from "../../support/house.ts";
import { encodeDisconnect } from "../../support/mqtt_bytes.ts";
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";

const test = testsWith({}, ["sqlite"]);
const GROUP = "$share/g/t";

async function member(house: House, name: string, receiveMaximum = 10): Promise<WireClient> {
  const client = await durableOn(house, name, GROUP, { qos: 2, properties: { receiveMaximum } });
  await subscribed(client, `own/${name}`, 2);
  return client;
}

/** The row of a QoS 2 delivery is stored at once, and with it all else that the session has changed. */
async function storeSession(house: House, name: string, client: WireClient): Promise<void> {
  using writer = await house.client({ clientId: "other" });
  await publishedTwice(writer, `own/${name}`, "own");
  await taken(client, `own/${name}`, "own");
}

/** Lets the members return in turn, and lists the group's messages that come before their markers. */
async function afterKill(house: House, ...names: string[]): Promise<string[]> {
  await using killed = await house.killed();
  using writer = await killed.client({ clientId: "w" });
  const payloads: string[] = [];
  for (const name of names) {
    using client = (await durable(killed, name)).client;
    await publishedTwice(writer, "t", "marker");
    for (let marker = 0, isComplete = false; !isComplete;) {
      const packet = await client.next();
      if (packet.type === "pubrel") {
        await client.pubcomp(packet.packetId);
        isComplete = packet.packetId === marker;
        continue;
      }
      assert.equal(packet.type, "publish");
      await (packet.qos === 2 ? client.pubrec(packet.packetId) : client.puback(packet.packetId));
      if (text(packet) === "marker") marker = packet.packetId;
      else if (packet.topic === "t") payloads.push(text(packet));
    }
    client.close();
    await killed.away(name);
  }
  return payloads;
}

function withKills(name: string, rule: (house: House, writer: WireClient) => Promise<void>): void {
  test(`D9.28 a kill repeats no completed QoS 2 message ${name}`, async (house) => {
    using writer = await house.client({ clientId: "w" });
    await rule(house, writer);
  });
}

withKills("that was assigned together with another member's", async (house, writer) => {
  using a = await member(house, "a");
  using b = await member(house, "b");
  const gate = house.faults.hold("sessions.change");
  await publishedTwice(writer, "t", "first");
  await publishedTwice(writer, "t", "second");
  await until("both assignments at the store", () => gate.waiting === 2);
  gate.open();
  await taken(a, "t", "first");
  await taken(b, "t", "second");
  await storeSession(house, "b", b);
  assert.deepEqual(await afterKill(house, "b", "a"), []);
});

withKills("behind one whose assignment storage has refused", async (house, writer) => {
  using a = await member(house, "a");
  using b = await member(house, "b");
  house.faults.refuse("sessions.change", "disk", 1);
  await publishedTwice(writer, "t", "first");
  await publishedTwice(writer, "t", "second");
  await taken(b, "t", "second");
  await storeSession(house, "b", b);
  assert.deepEqual(await afterKill(house, "b", "a"), ["first"]);

  // Both messages stay in the log, as they do while another session waits for them.
  house.faults.refuse("log.removeMany");
  const retry = house.faults.hold("sessions.change");
  await house.time.pass(1_000);
  retry.open();
  const { packetId } = await a.expectPublish("t", "first");
  assert.deepEqual(await afterKill(house, "b"), []);
  await a.pubrec(packetId);
  await a.expectPubrel(packetId);
  await a.pubcomp(packetId);
  await storeSession(house, "a", a);
  assert.deepEqual(await afterKill(house, "b", "a"), []);
});

withKills("behind one that a member with a clean session holds", async (house, writer) => {
  using a = await readerOn(house, "a", GROUP, 1);
  using b = await member(house, "b");
  await published(writer, "t", "first");
  await publishedTwice(writer, "t", "second");
  await a.expectPublish("t", "first");
  await taken(b, "t", "second");
  await storeSession(house, "b", b);
  assert.deepEqual(await afterKill(house, "b"), ["first"]);
});

withKills("that an earlier kill left in flight ahead of the queue", async (house, writer) => {
  using _a = await member(house, "a");
  using b = await member(house, "b", 1);
  house.faults.refuse("sessions.change", "disk", 1);
  await publishedTwice(writer, "t", "first");
  await publishedTwice(writer, "t", "second");
  await b.expectPublish("t", "second");
  await using killed = await house.killed();
  using again = (await durable(killed, "b", { properties: { receiveMaximum: 1 } })).client;
  const { packetId } = await again.expectPublish("t", "second");
  await again.unsubscribe({ filters: [GROUP] });
  await again.expectUnsuback(1, [0]);
  await again.pubrec(packetId);
  await again.expectPubrel(packetId);
  await again.pubcomp(packetId);
  await nothingMore(again);
  await storeSession(killed, "b", again);
  assert.deepEqual(await afterKill(killed, "a"), ["first"]);
});

test("a member goes on if the group's write finds no room at max_bytes", async (house) => {
  using writer = await house.client({ clientId: "w" });
  using a = await readerOn(house, "a", GROUP, 1);
  using b = await member(house, "b");
  house.faults.refuse("sessions.end", "full");
  await published(writer, "t", "first");
  await publishedTwice(writer, "t", "second");
  await a.expectPublish("t", "first");
  await taken(b, "t", "second");
  await storeSession(house, "b", b);
  // The cursor has not passed the message that could not be listed.
  assert.equal((await afterKill(house, "b"))[0], "first");
});

/** Leaves `first` with `a`, and also listed as requeued, because `b` has completed a later message. */
async function listedInFlight(house: House): Promise<void> {
  using writer = await house.client({ clientId: "w" });
  using a = await member(house, "a");
  using b = await member(house, "b");
  await published(writer, "t", "first");
  await publishedTwice(writer, "t", "second");
  await a.expectPublish("t", "first");
  await taken(b, "t", "second");
  await nothingMore(b);
  for (const [name, client] of Object.entries({ b, a })) {
    client.close();
    await house.away(name);
  }
  assert.equal(house.rows("SELECT * FROM share_returned").length, 1);
}

/** The ways for a member to leave. Each resolves when the client can know that the broker is done. */
const LEAVING = {
  async "disconnects"(_house, client) {
    await client.disconnect();
  },
  async "ends its session"(_house, client) {
    await client.send(encodeDisconnect({ reasonCode: 0, properties: { sessionExpiry: 0 } }));
    await client.expectClose();
  },
  async "starts clean"(house, client, name) {
    await nothingMore(client);
    using _replacing = await house.client({ clientId: name });
  },
};

for (const [leaves, leave] of Object.entries(LEAVING)) {
  test(`06 9.3 a kill repeats no listed message that a member acknowledged before it ${leaves}`, async (house) => {
    await listedInFlight(house);
    using a = (await durable(house, "a")).client;
    const { packetId } = await a.expectPublish("t", "first");
    house.faults.refuse("log.removeMany");
    await a.puback(packetId);
    await leave(house, a, "a");
    assert.deepEqual(await afterKill(house, "b"), []);
  });

  for (const hasLeftGroup of [false, true]) {
    withKills(`whose member ${hasLeftGroup ? "unsubscribes and " : ""}${leaves}`, async (house) => {
      using b = await behindAnother(house);
      const { packetId } = await b.expectPublish("t", "second");
      if (hasLeftGroup) {
        await b.unsubscribe({ filters: [GROUP] });
        await b.expectUnsuback(1, [0]);
      }
      await b.pubrec(packetId);
      await b.expectPubrel(packetId);
      await b.pubcomp(packetId);
      await leave(house, b, "b");
      assert.deepEqual(await afterKill(house, "a"), ["first"]);
    });
  }

  test(`MQTT-4.8.2-5 a kill gives no other member the QoS 2 message of one that ${leaves}`, async (house) => {
    using b = await behindAnother(house);
    await b.expectPublish("t", "second");
    await leave(house, b, "b");
    assert.deepEqual(await afterKill(house, "a"), ["first"]);
  });
}

for (const leaves of ["ends its session", "starts clean"]) {
  withKills(`and loses none before it, if their member ${leaves}`, async (house, writer) => {
    using b = await member(house, "b");
    house.faults.refuse("log.removeMany");
    await published(writer, "t", "first");
    await b.expectPublish("t", "first");
    await publishedTwice(writer, "t", "second");
    await taken(b, "t", "second");
    using _a = await member(house, "a");
    await LEAVING[leaves](house, b, "b");
    assert.deepEqual(await afterKill(house, "a"), ["first"]);
  });
}

test("a member starts clean although storage refuses its group's write", async (house) => {
  using b = await behindAnother(house);
  await taken(b, "t", "second");
  await nothingMore(b);
  house.faults.refuse("sessions.end", "disk", 1);
  using _replacing = await house.client({ clientId: "b" });
  assert.equal((await afterKill(house, "a"))[0], "first");
});

/**
 * Returns the member `b`, to which `second` is on its way at QoS 2. The group's cursor stays before it,
 * because `a` has got `first` at QoS 1 and has not stored that. Both messages stay in the log.
 */
async function behindAnother(house: House): Promise<WireClient> {
  using writer = await house.client({ clientId: "w" });
  const a = await member(house, "a");
  const b = await member(house, "b");
  house.faults.refuse("log.removeMany");
  await published(writer, "t", "first");
  await publishedTwice(writer, "t", "second");
  await a.expectPublish("t", "first");
  return b;
}

test("a start schedules no write of a group whose queue is not complete yet", async (house) => {
  await listedInFlight(house);
  await using killed = await house.killed();
  assert.equal(killed.broker.shares.get(GROUP)!.backlog.position.dirty, false);
  using a = (await durable(killed, "a")).client;
  await taken(a, "t", "first");
  await nothingMore(a);
  await killed.restart();
  assert.deepEqual(killed.rows("SELECT * FROM share_returned"), []);
});

test("a group's timed write does not undo the requeue of a message", async (house) => {
  await listedInFlight(house);
  // The timer fires after storage has requeued the message, and before the group hears of it.
  const sessions = [...house.providers.values()][0].sessions();
  const { end } = sessions;
  sessions.end = async (...values) => {
    sessions.end = end;
    const outcome = await end(...values);
    await house.time.pass(200);
    return outcome;
  };
  using _replacing = await house.client({ clientId: "a" });
  await until("the requeue", () => house.broker.shares.get(GROUP)!.backlog.length === 1);
  await house.restart();
  assert.deepEqual(await afterKill(house, "b"), ["first"]);
});
