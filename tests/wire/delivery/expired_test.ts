/** What the readers of a channel get once the publisher's Message Expiry Interval has passed. */
import assert from "node:assert/strict";
import { BRIDGE_GREETING } from "../../../src/broker/peers/features.ts";
import {
  durable,
  durableOn,
  left,
  nothingMore,
  published,
  readerOn,
  taken,
} from "../../support/clients.ts";
import { gets, member, written } from "../../support/groups.ts";
import { type House, property, testsWith, text } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

const test = testsWith({
  snapshots: true,
  channels: [
    "log: {type: append}",
    "state: {type: latest}",
    "archive: {type: append, deliver_expired: true}",
    "kept: {type: latest, deliver_expired: true}",
    "short: {type: append, retention_period: 1m}",
    "jobs: {type: queue, job_expires_after: 40s}",
  ].join("\n"),
});
const AS_BRIDGE = { properties: { userProperties: [BRIDGE_GREETING] } };

async function expiring(house: House, topic: string, payload: string, messageExpiry: number) {
  using writer = await house.client({ clientId: "" });
  await published(writer, topic, payload, { properties: { messageExpiry } });
}

for (const channel of ["log", "state"]) {
  test(`D4.10 no reader of ${channel} gets an expired message, which is counted and stays`, async (house) => {
    for (const level of [4, 5] as const) {
      await left(await durableOn(house, `v${level}`, `${channel}/#`, { level }));
    }
    await expiring(house, `${channel}/a`, "stale", 10);
    await expiring(house, `${channel}/b`, "fresh", 60);
    await house.time.pass(10_000);
    using old = (await durable(house, "v4", { level: 4 })).client;
    await gets(old, "fresh");
    await house.restart();
    using back = (await durable(house, "v5")).client;
    assert.equal((await taken(back, `${channel}/b`)).properties.messageExpiry, 50);
    await nothingMore(back);
    using newcomer = await readerOn(house, "new", `${channel}/#`);
    await gets(newcomer, "fresh");
    assert.equal(house.counters.deliveriesExpired, 3);
    using bridge = await durableOn(house, "bridge", `${channel}/a`, AS_BRIDGE);
    const carried = await taken(bridge, `${channel}/a`, "stale");
    assert.equal(property(carried, "saguin-expires").length, 1);
    assert.ok(!carried.properties.messageExpiry);
  });

  test(`an interval of 0 reaches the readers of ${channel} that can take it at once`, async (house) => {
    using ready = await member(house, "ready", `${channel}/#`);
    using busy = await member(house, "busy", `${channel}/#`, { window: 1 });
    await written(house, `${channel}/a`, "first");
    await gets(ready, "first");
    const { packetId } = await busy.expectPublish(`${channel}/a`);
    await expiring(house, `${channel}/b`, "now", 0);
    assert.equal((await taken(ready, `${channel}/b`, "now")).properties.messageExpiry, 0);
    await busy.puback(packetId);
    await nothingMore(busy);
    using late = await readerOn(house, "late", `${channel}/b`);
    await nothingMore(late);
  });
}

test("with deliver_expired a reader gets the message without its interval", async (house) => {
  for (const topic of ["archive/a", "kept/a"]) {
    await expiring(house, topic, "stale", 10);
    await house.time.pass(10_000);
    using reader = await readerOn(house, "reader", topic);
    const got = await taken(reader, topic, "stale");
    assert.equal(got.properties.messageExpiry, undefined);
    assert.equal(property(got, "saguin-expires").length, 1);
  }
});

test("$saguin/kv/get answers an expired value as an absent one", async (house) => {
  for (const topic of ["state/a", "kept/a"]) await expiring(house, topic, "stale", 10);
  await house.time.pass(10_000);
  for (const [topic, value] of [["state/a", ""], ["kept/a", "stale"]]) {
    using client = await house.client({ clientId: "" });
    const properties = { responseTopic: "reply" };
    await client.publish({
      topic: "$saguin/kv/get",
      payload: topic,
      qos: 1,
      packetId: 1,
      properties,
    });
    const packets = [await client.next(), await client.next()];
    assert.equal(text(packets.find(({ type }) => type === "publish")), value);
  }
});

test("a dead letter reaches readers and groups although its job's interval has passed", async (house) => {
  await expiring(house, "jobs/pump", "late", 10);
  await house.time.pass(50_000);
  await until("the dead letter", () => house.broker.routes.channel("jobs__dlq")!.store.next() > 1);
  for (const filter of ["jobs/__dlq/#", "$share/g/jobs/__dlq/#"]) {
    using reader = await member(house, "reader", filter);
    await gets(reader, "late");
  }
});

test("retention of expired records is no loss for an absent reader or group, but is for a bridge", async (house) => {
  await left(await durableOn(house, "reader", "short/#"));
  await left(await durableOn(house, "member", "$share/g/short/#"));
  await left(await durableOn(house, "bridge", "short/#", AS_BRIDGE));
  await expiring(house, "short/a", "stale", 10);
  await house.restart(120_000);
  assert.equal(house.broker.routes.channel("short")!.store.floor(), 2);
  for (const id of ["reader", "member", "bridge"]) {
    using back = (await durable(house, id, id === "bridge" ? AS_BRIDGE : {})).client;
    await nothingMore(back);
  }
  const passed = house.log.lines.filter(({ msg }) =>
    /^retention (passed|removed records a)/.test(msg)
  );
  assert.deepEqual(passed.map(({ fields }) => fields.client), ["bridge"]);
});
