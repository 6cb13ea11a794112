/** More than a session's bound, for subscribers that read. */
import assert from "node:assert/strict";
import {
  durable,
  durableOn,
  nothingMore,
  published,
  stuffed,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { type House, overBoth, type Rule, rules, text } from "../../support/house.ts";
import type { WireClient } from "../../support/wire.ts";
import { until } from "../../support/wait.ts";

/** A written limit is not raised by borrowed room. */
const BOUND = { limits: "session_queue_bytes: 1MiB" };

const picture = (i: number) => `${i}`.padEnd(50_000);

async function burst(house: House, topic: string, count: number, qos = 1): Promise<void> {
  using writer = await house.client({ clientId: "camera" });
  for (let i = 0; i < count; i++) await published(writer, topic, picture(i), { qos });
  await nothingMore(writer);
}

function reader(house: House, filter: string, expiry = 0, id = filter): Promise<WireClient> {
  return durableOn(house, id, filter, { expiry, keepAlive: 0 });
}

function dropped({ counters }: House): number {
  return counters.sessionDeliveriesDropped.get("session_queue_full");
}

function wholeBurst(share: string, expiry: number, qos: number): Rule {
  return async (house) => {
    const topic = `pictures/${share.length}/${expiry}/${qos}`;
    // At QoS 0 the system's buffers take the first four megabytes.
    const count = qos === 0 ? 160 : 60;
    using client = await reader(house, share + topic, expiry);
    await burst(house, topic, count, qos);
    for (let i = 0; i < count; i++) assert.equal(Number(text(await taken(client, topic))), i);
    assert.equal(house.broker.context.bursts.bytes, 0);
  };
}

rules(
  "a burst arrives whole",
  {},
  {
    "at a clean session": wholeBurst("", 0, 1),
    "at a durable session": wholeBurst("", 60, 1),
    "at QoS 0": wholeBurst("", 0, 0),
    "at a group of clean sessions": wholeBurst("$share/g/", 0, 1),
    "at a group of durable sessions": wholeBurst("$share/g/", 60, 1),
    "at a group at QoS 0": wholeBurst("$share/g/", 60, 0),
  },
);

overBoth(
  "a slow reader is waited for, and one that reads nothing is not",
  BOUND,
  async (house) => {
    using slow = await reader(house, "x", 60, "slow");
    using _deaf = await reader(house, "x", 60, "deaf");
    await burst(house, "x", 40);
    assert.equal(dropped(house), 0);
    for (let i = 0; i < 40; i++) {
      await taken(slow, "x", picture(i));
      await house.settled();
      await house.time.pass(1_000);
    }
    assert.equal(dropped(house), 20);
    assert.equal(house.broker.context.bursts.bytes, 0);
    await burst(house, "x", 1);
    assert.equal(dropped(house), 21);
  },
);

overBoth(
  "burst_bytes counts a message once, and past it whoever is furthest behind loses",
  { limits: `${BOUND.limits}\nburst_bytes: 2MiB` },
  async (house) => {
    using _one = await reader(house, "much", 0, "one");
    using _two = await reader(house, "much", 0, "two");
    using modest = await reader(house, "little");
    await burst(house, "much", 60);
    assert.equal(dropped(house), 0);
    await burst(house, "little", 35);
    assert.ok(dropped(house) > 0);
    assert.ok(house.broker.context.bursts.bytes <= 2 * 1024 * 1024);
    for (let i = 0; i < 35; i++) await taken(modest, "little", picture(i));
  },
  ["memory"],
);

overBoth("a group at its bound is named in the log once", BOUND, async (house) => {
  (await reader(house, "$share/g/x", 60, "member")).close();
  await house.away("member");
  await burst(house, "x", 30);
  assert.equal(house.counters.sharesDropped.get("backlog_full"), 10);
  const lines = house.lines(
    "a shared subscription's queue is full; its oldest messages are dropped",
  );
  assert.deepEqual(lines.map(({ fields }) => fields?.group), ["$share/g/x"]);
}, ["memory"]);

overBoth(
  "a full socket is given the time that a slow reader needs for it, and no more",
  {},
  async (house) => {
    using _client = await reader(house, "x", 0, "slow");
    using writer = await house.client({ clientId: "writer", keepAlive: 0 });
    await stuffed(house, "slow", writer, "x");
    const cuts = () => house.lines("disconnected a consumer that stopped reading").length;
    await house.time.pass(20_000);
    assert.equal(cuts(), 0);
    await until("the cut", () => house.time.pass(520_000).then(() => cuts() === 1));
  },
  ["memory"],
);

overBoth(
  "a client that shows no sign of reading gets half of burst_bytes",
  {},
  async (house) => {
    using _deaf = await reader(house, "x");
    await burst(house, "x", 800);
    assert.equal(Math.floor(house.broker.context.bursts.bytes / 2 ** 20), 32);
  },
  ["memory"],
);

overBoth(
  "a client that has yet to answer gets the time to read one large message",
  BOUND,
  async (house) => {
    using client =
      (await durable(house, "x", { keepAlive: 0, properties: { receiveMaximum: 1 } })).client;
    await subscribed(client, "x");
    await burst(house, "x", 30);
    await client.expectPublish("x");
    await house.time.pass(12_000);
    assert.equal(dropped(house), 0);
    await house.time.pass(12_000);
    assert.equal(dropped(house), 10);
  },
  ["memory"],
);
