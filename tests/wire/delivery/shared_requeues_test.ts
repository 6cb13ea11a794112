/** A group's requeued message stays listed in storage until it is finished, and no longer. */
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
import { type House, overBoth } from "../../support/house.ts";
import { encodeDisconnect } from "../../support/mqtt_bytes.ts";
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";

const GROUP = "$share/g/t";

function member(house: House, name: string, receiveMaximum = 10): Promise<WireClient> {
  return durableOn(house, name, GROUP, { qos: 2, properties: { receiveMaximum } });
}

/** Keeps the group while the other members come and go. */
async function absentMember(house: House): Promise<void> {
  (await member(house, "absent")).close();
  await house.away("absent");
}

async function ends(client: WireClient): Promise<void> {
  await client.send(encodeDisconnect({ reasonCode: 0, properties: { sessionExpiry: 0 } }));
  await client.expectClose();
}

/** Publishes `x`, which members get in turn whose sessions end without an answer. Returns the next one. */
async function passedOn(house: House, endings: number, end = ends) {
  using writer = await house.client({ clientId: "w" });
  let holder = await member(house, "m0");
  await published(writer, "t", "x");
  for (let i = 0; i < endings; i++) {
    await holder.expectPublish("t", "x");
    const next = await member(house, `m${i + 1}`);
    await end(holder, `m${i}`);
    holder = next;
  }
  return { holder, packetId: (await holder.expectPublish("t", "x")).packetId };
}

const listed = (house: House) => house.rows("SELECT * FROM share_returned");

for (const how of ["end", "start clean"]) {
  const ending = (house: House) =>
    how === "end" ? ends : async (_: WireClient, clientId: string) => {
      using _replacing = await house.client({ clientId });
    };

  overBoth(
    `a message outlives a restart after its members ${how} in a row`,
    { snapshots: true },
    async (house) => {
      await absentMember(house);
      const { holder } = await passedOn(house, 2, ending(house));
      await ending(house)(holder, "m2");
      await house.time.pass(1_000);
      await house.restart();
      using absent = (await durable(house, "absent")).client;
      await taken(absent, "t", "x");
    },
  );

  overBoth(`a message outlives a kill while the members around it ${how}`, {}, async (house) => {
    await absentMember(house);
    using writer = await house.client({ clientId: "other" });
    using busy = await member(house, "busy", 1);
    await publishedTwice(writer, "t", "open");
    await busy.expectPublish("t", "open");
    using _holder = (await passedOn(house, 2, ending(house))).holder;
    await ending(house)(busy, "busy");
    await using killed = await house.killed();
    using back = (await durable(killed, "m2")).client;
    await taken(back, "t", "x");
  }, ["sqlite"]);
}

overBoth(
  "a requeued message is unlisted although its member ends in a write",
  {},
  async (house) => {
    await absentMember(house);
    const { holder, packetId } = await passedOn(house, 1);
    await holder.puback(packetId);
    await nothingMore(holder);
    const gate = house.faults.hold("sessions.change");
    house.time.passAtOnce(200);
    await until("a write at the store", () => gate.waiting > 0);
    const ended = ends(holder);
    await until("the session's end", () => house.broker.sessions.get("m1") === undefined);
    gate.open();
    await ended;
    await house.restart();
    assert.deepEqual(listed(house), []);
  },
  ["sqlite"],
);

overBoth("a start unlists a requeued message that is no longer in the log", {}, async (house) => {
  await absentMember(house);
  const { holder, packetId } = await passedOn(house, 1);
  house.faults.refuse("sessions.change");
  await holder.puback(packetId);
  await nothingMore(holder);
  await house.time.pass(1_000);
  await house.settled();
  await using killed = await house.killed();
  assert.equal(listed(killed).length, 1);
  await killed.restart();
  assert.deepEqual(listed(killed), []);
}, ["sqlite"]);

overBoth("the write of an acknowledgement unlists its message itself", {}, async (house) => {
  await absentMember(house);
  const { holder, packetId } = await passedOn(house, 1);
  const sessions = [...house.providers.values()][0].sessions();
  const { change } = sessions;
  const writers: string[] = [];
  sessions.change = (...values) => {
    writers.push(values[0].clientId);
    return change.apply(sessions, values);
  };
  await holder.puback(packetId);
  await holder.disconnect();
  assert.deepEqual([writers, listed(house)], [["m1"], []]);
}, ["sqlite"]);

overBoth("a finished message is unlisted although no other can be listed", {}, async (house) => {
  await absentMember(house);
  const { holder, packetId } = await passedOn(house, 1);
  using writer = await house.client({ clientId: "w" });
  await holder.unsubscribe({ filters: [GROUP] });
  await holder.expectUnsuback(1, [0]);
  using clean = await readerOn(house, "clean", GROUP, 1);
  house.faults.refuse("sessions.end", "full");
  await published(writer, "t", "lent");
  await clean.expectPublish("t", "lent");
  await holder.puback(packetId);
  await ends(holder);
  assert.deepEqual(listed(house), []);
}, ["sqlite"]);

/** Publishes `x` to a member without a persistent session, which leaves without an answer. */
async function lentAndReturned(house: House): Promise<void> {
  using writer = await house.client({ clientId: "w" });
  using clean = await readerOn(house, "clean", GROUP, 1);
  await published(writer, "t", "x");
  await clean.expectPublish("t", "x");
  await clean.disconnect();
  await until("the session's end", () => house.broker.sessions.get("clean") === undefined);
}

overBoth("a requeued message outlives a kill while it cannot be listed", {}, async (house) => {
  await absentMember(house);
  house.faults.refuse("sessions.end", "full");
  await lentAndReturned(house);
  await house.time.pass(1_000);
  await house.settled();
  await using killed = await house.killed();
  assert.deepEqual(listed(killed), []);
  using absent = (await durable(killed, "absent")).client;
  await taken(absent, "t", "x");
}, ["sqlite"]);

overBoth("a requeued message that is finished unlisted is not repeated", {}, async (house) => {
  using keeper = (await durable(house, "keeper")).client;
  await subscribed(keeper, "t", 1);
  await absentMember(house);
  await lentAndReturned(house);
  using back = (await durable(house, "absent")).client;
  await taken(back, "t", "x");
  await nothingMore(back);
  await house.restart();
  using again = (await durable(house, "absent")).client;
  await nothingMore(again);
});
