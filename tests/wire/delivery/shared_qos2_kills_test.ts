/**
 * A group on ordinary topics never repeats a QoS 2 message that a durable member has completed. The clock
 * stands still, so the group's position is not stored by its timer before a kill.
 */
import assert from "node:assert/strict";
import {
  durable,
  nothingMore,
  published,
  publishedTwice,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { type House, overBoth, text } from "../../support/house.ts";
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";

const GROUP = "$share/g/t";

async function member(house: House, name: string, receiveMaximum = 10): Promise<WireClient> {
  const { client } = await durable(house, name, { properties: { receiveMaximum } });
  await subscribed(client, GROUP, 2);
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

function withKills(name: string, test: (house: House, writer: WireClient) => Promise<void>): void {
  overBoth(`D9.28 a kill repeats no completed QoS 2 message ${name}`, {}, async (house) => {
    using writer = await house.client({ clientId: "w" });
    await test(house, writer);
  }, ["sqlite"]);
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
  using a = await house.client({ clientId: "a" });
  await subscribed(a, GROUP, 1);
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

overBoth("a member goes on if the group's write finds no room at max_bytes", {}, async (house) => {
  using writer = await house.client({ clientId: "w" });
  using a = await house.client({ clientId: "a" });
  await subscribed(a, GROUP, 1);
  using b = await member(house, "b");
  house.faults.refuse("sessions.end", "full");
  await published(writer, "t", "first");
  await publishedTwice(writer, "t", "second");
  await a.expectPublish("t", "first");
  await taken(b, "t", "second");
  await storeSession(house, "b", b);
  // The cursor has not passed the message that could not be listed.
  assert.equal((await afterKill(house, "b"))[0], "first");
}, ["sqlite"]);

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

overBoth(
  "a start schedules no write of a group whose queue is not complete yet",
  {},
  async (house) => {
    await listedInFlight(house);
    await using killed = await house.killed();
    assert.equal(killed.broker.shares.get(GROUP)!.backlog.position.dirty, false);
    using a = (await durable(killed, "a")).client;
    await taken(a, "t", "first");
    await nothingMore(a);
    await killed.restart();
    assert.deepEqual(killed.rows("SELECT * FROM share_returned"), []);
  },
  ["sqlite"],
);

overBoth("a group's timed write does not undo the requeue of a message", {}, async (house) => {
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
}, ["sqlite"]);
