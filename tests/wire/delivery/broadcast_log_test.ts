/** The log of durable sessions after a kill, and when it is full. */
import assert from "node:assert/strict";
import {
  connecting,
  durable,
  durableOn,
  nothingMore,
  published,
  publishedTwice,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { overBoth, testsWith, text } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

const test = testsWith({});

overBoth(
  "after a kill unacknowledged messages go again under their identifiers, stored or not",
  {},
  async (house) => {
    const client = await durableOn(house, "a", "t/#", { qos: 2 });
    using writer = await house.client({ clientId: "w" });
    await published(writer, "t/x", "stored");
    const stored = await client.expectPublish("t/x", "stored");
    await house.time.pass(200);
    await house.settled();
    await published(writer, "t/x", "not stored");
    const unstored = await client.expectPublish("t/x", "not stored");
    await publishedTwice(writer, "t/x", "twice");
    const twice = await client.expectPublish("t/x", "twice");
    await published(writer, "t/x", "acknowledged, not written");
    const acknowledged = await client.expectPublish("t/x", "acknowledged, not written");
    await client.pubrec(twice.packetId);
    await client.expectPubrel(twice.packetId);
    await client.puback(acknowledged.packetId);
    await using killed = await house.killed();
    const { client: again, present } = await durable(killed, "a");
    assert.equal(present, true);
    const seen = new Map<string, [number, boolean]>();
    let released: number | undefined;
    for (let i = 0; i < 4; i++) {
      const packet = await again.next();
      if (packet.type === "publish") seen.set(text(packet), [packet.packetId, packet.dup]);
      if (packet.type === "pubrel") released = packet.packetId;
    }
    assert.equal(released, twice.packetId, "QoS 2 goes on with PUBREL, never a second message");
    assert.deepEqual(Object.fromEntries(seen), {
      "stored": [stored.packetId, true],
      "not stored": [unstored.packetId, true],
      "acknowledged, not written": [acknowledged.packetId, true],
    });
    await nothingMore(again);
    again.close();
  },
  ["sqlite"],
);

test(
  "a message is not kept for a session or a group that ended while it was being stored",
  async (house) => {
    for (const filter of ["t", "$share/g/t"]) {
      const client = await durableOn(house, "reader", filter);
      using writer = await house.client({ clientId: "writer" });
      const gate = house.faults.hold("submit");
      await writer.publish({ topic: "t", payload: "x", qos: 1, packetId: 1 });
      await until("the publish to reach its store", () => gate.waiting === 1);
      if (filter === "t") await client.expectPublish("t", "x");
      using successor = await house.client({ clientId: "reader" });
      await client.expectClose(0x8e);
      gate.open();
      await writer.expectPuback(1);
      assert.equal(house.logLength(), 0, `${filter}: nobody is owed it`);
      await nothingMore(successor);
    }
  },
);

test("D6.7 a takeover with a smaller Receive Maximum holds for what was being stored for the old connection", async (house) => {
  const { client } = await durable(house, "reader", { properties: { receiveMaximum: 10 } });
  await subscribed(client, "t", 2);
  using writer = await house.client({ clientId: "writer" });
  const identifiers = house.faults.hold("sessions.change");
  const record = house.faults.hold("sessions.save");
  const next = await connecting(house, {
    clientId: "reader",
    cleanStart: false,
    properties: { sessionExpiry: 3_600, receiveMaximum: 1 },
  });
  await until("the record to be on its way", () => record.waiting === 1);
  for (const payload of ["one", "two"]) await publishedTwice(writer, "t", payload);
  await until("the identifiers to be on their way", () => identifiers.waiting === 1);
  record.open();
  await next.expectConnack();
  await client.expectClose(0x8e);
  identifiers.open();
  const one = await next.expectPublish("t", "one");
  await nothingMore(next);
  await next.pubrec(one.packetId);
  await next.expectPubrel(one.packetId);
  await nothingMore(next);
  await next.pubcomp(one.packetId);
  await taken(next, "t", "two");
  await nothingMore(next);
  assert.equal(house.logLength(), 0);
  next.close();
});
