/** Copies that a full queue or a suspended binding costs: who is refused, and what is counted. */
import assert from "node:assert/strict";
import { Exchange } from "../../../src/amqp/exchanges/exchange.ts";
import { acl } from "../../auth/support.ts";
import * as amqp from "../support/amqp_bytes.ts";
import type { AmqpClient } from "../support/client.ts";
import { AmqpHouse } from "../support/house.ts";
import { declareAll, holds, reject, TX_COMMIT, TX_SELECT } from "../support/shortcuts.ts";

const CHANNELS = "events: {type: append, filter: plant/#}";
const BOUNDED = { "x-max-length": 1, "x-overflow": "reject-publish" };
const QUOTA_EXCEEDED = 0x97;

/** `dash` may only read. `plant`, `setup` and MQTT clients may write too, unless they are `removed`. */
function grant({ house }: AmqpHouse, ...removed: string[]): void {
  const role = (
    verbs: string,
  ) => `[{broker: amqp, allow: [connect]}, {amqp: "*", allow: [configure, write, read]},
      {topic: "#", allow: [${verbs}]}, {channel: events, allow: [${verbs}]}]`;
  const users = Object.entries({ dash: "reader", plant: "writer", setup: "writer" })
    .map(([user, role]) => `"${user}": [${removed.includes(user) ? "gone" : role}]`);
  house.broker.access.replace(acl(
    `roles: {reader: ${role("read")}, writer: ${role("read, write")},
      gone: [{topic: nothing, allow: [read]}]}\nusers: {${users}}\nanonymous: [writer]`,
    house.configuration,
  ));
}

async function open(settings = ""): Promise<AmqpHouse> {
  const house = await AmqpHouse.open({ channels: CHANNELS, amqp: settings });
  grant(house);
  return house;
}

async function confirming(house: AmqpHouse, user: string): Promise<AmqpClient> {
  const client = await house.client({ user });
  await client.call(amqp.confirmSelect(1), "select-ok");
  return client;
}

function bind(client: AmqpClient, queue: string, exchange = "amq.topic", key = "#") {
  return client.call(amqp.queueBind(1, queue, exchange, key), "bind-ok");
}

/** Answers `ack` or `nack`. */
async function byAmqp(client: AmqpClient, exchange: string, key: string): Promise<string> {
  await client.send(amqp.publish(1, exchange, key, "m", { properties: amqp.PERSISTENT }));
  return (await client.next()).name;
}

/** Answers the reason code of the PUBACK, or of the PUBREC of an exchange that it then completes. */
async function byMqtt(house: AmqpHouse, topic: string, qos: 1 | 2 = 1, retain = false) {
  using client = await house.house.client();
  await client.publish({ topic, payload: "m", qos, retain, packetId: 1 });
  const code = (await client.next()).reasonCode;
  if (qos === 2 && code < 0x80) {
    await client.pubrel(1);
    await client.next();
  }
  return code < 0x80 ? 0 : code;
}

function figures({ amqp: { host } }: AmqpHouse, queue: string) {
  const { messageCount: ready, missed } = host.queues.get(queue)!;
  return { ready, missed };
}

function causes(house: AmqpHouse) {
  return Object.fromEntries(house.amqp.host.counters.missed.entries());
}

for (const [declarer, binder] of [["dash", "dash"], ["dash", "plant"], ["plant", "dash"]]) {
  Deno.test(`A72 a full queue that ${declarer} declared and ${binder} bound does not stop a channel`, async () => {
    await using house = await open();
    using first = await house.client({ user: declarer });
    using second = await house.client({ user: binder });
    using plant = await confirming(house, "plant");
    await declareAll(first, { dashboard: BOUNDED });
    await bind(second, "dashboard");
    for (const qos of [1, 1, 2] as const) assert.equal(await byMqtt(house, "plant/a", qos), 0);
    assert.equal(await byAmqp(plant, "amq.topic", "plant.a"), "ack");
    using committing = await house.client({ user: "plant" });
    await committing.call(TX_SELECT, "tx.select-ok");
    await committing.send(amqp.publish(1, "amq.topic", "plant.a", "m"));
    await committing.call(TX_COMMIT, "commit-ok");
    assert.equal(house.rows("SELECT 1 FROM records WHERE channel = 'events'").length, 5);
    assert.deepEqual(figures(house, "dashboard"), { ready: 1, missed: 4 });
    assert.deepEqual(causes(house), { queue_full: 4 });
  });
}

Deno.test("A72 a reader's full queue refuses a publish that no other destination takes", async () => {
  await using house = await open();
  using dash = await house.client({ user: "dash" });
  using plant = await confirming(house, "plant");
  await declareAll(dash, { dashboard: BOUNDED, other: {} });
  await dash.call(amqp.exchangeBind(1, "amq.fanout", "amq.topic", "#"), "exchange.bind-ok");
  await bind(dash, "dashboard", "amq.fanout");
  await bind(dash, "other", "amq.topic", "queued");
  using subscriber = await house.house.client();
  await subscriber.subscribe({ packetId: 1, subscriptions: [{ filter: "heard", qos: 0 }] });
  await subscriber.expectSuback(1, [0]);
  assert.equal(await byMqtt(house, "alone"), 0);
  assert.equal(await byMqtt(house, "alone"), QUOTA_EXCEEDED);
  assert.equal(await byMqtt(house, "alone", 2), QUOTA_EXCEEDED);
  assert.equal(await byAmqp(plant, "amq.topic", "alone"), "nack");
  assert.equal(figures(house, "dashboard").missed, 0);
  for (const topic of ["heard", "queued"]) {
    assert.equal(await byMqtt(house, topic), 0);
    assert.equal(await byAmqp(plant, "amq.topic", topic), "ack");
  }
  assert.equal(await byMqtt(house, "alone", 1, true), 0, "the retained value takes it");
  assert.deepEqual(figures(house, "dashboard"), { ready: 1, missed: 5 });
  assert.deepEqual(figures(house, "other"), { ready: 2, missed: 0 });
});

Deno.test("A72 a writer's queue, a queue at max_ready and a queue of another exchange still refuse", async () => {
  await using house = await open("max_ready: 2");
  using dash = await house.client({ user: "dash" });
  using plant = await confirming(house, "plant");
  await declareAll(plant, { own: BOUNDED });
  await declareAll(dash, { plain: {}, fanned: BOUNDED, beside: {} });
  await bind(plant, "own", "amq.topic", "plant.own");
  await bind(dash, "plain", "amq.topic", "plant.plain");
  for (const queue of ["fanned", "beside"]) await bind(dash, queue, "amq.fanout");
  for (const topic of ["own", "plain", "plain"]) await byMqtt(house, `plant/${topic}`);
  assert.equal(await byMqtt(house, "plant/own"), QUOTA_EXCEEDED);
  assert.equal(await byAmqp(plant, "amq.topic", "plant.own"), "nack");
  assert.equal(await byMqtt(house, "plant/plain"), QUOTA_EXCEEDED);
  assert.equal(await byAmqp(plant, "amq.fanout", ""), "ack");
  assert.equal(await byAmqp(plant, "amq.fanout", ""), "nack");
  assert.deepEqual(causes(house), {});
});

Deno.test("A72 a QoS 2 publish enters a reader's queue that filled since its PUBREC, if nothing else takes it", async () => {
  await using house = await open();
  using dash = await house.client({ user: "dash" });
  await declareAll(dash, { dashboard: BOUNDED });
  await bind(dash, "dashboard");
  using device = await house.house.client();
  await device.publish({ topic: "alone", payload: "promised", qos: 2, packetId: 1 });
  await device.next();
  assert.equal(await byMqtt(house, "alone"), 0);
  await device.pubrel(1);
  await device.next();
  assert.deepEqual(await dash.drain("dashboard"), ["m", "promised"]);
});

Deno.test("A73 with when_full: always_refuse a reader's full queue refuses whoever else listens", async () => {
  await using house = await open("when_full: always_refuse");
  using dash = await house.client({ user: "dash" });
  using plant = await confirming(house, "plant");
  await declareAll(dash, { dashboard: BOUNDED, other: {} });
  for (const queue of ["dashboard", "other"]) await bind(dash, queue);
  assert.equal(await byMqtt(house, "plant/a"), 0);
  for (const qos of [1, 2] as const) {
    assert.equal(await byMqtt(house, "plant/a", qos), QUOTA_EXCEEDED);
    assert.equal(await byMqtt(house, "plain/a", qos, true), QUOTA_EXCEEDED);
  }
  assert.equal(await byAmqp(plant, "amq.topic", "plant.a"), "nack");
  assert.deepEqual(figures(house, "dashboard"), { ready: 1, missed: 0 });
});

Deno.test("A73 with when_full: skip a full queue alone misses MQTT publishes, and still nacks AMQP", async () => {
  await using house = await open("max_ready: 2\nwhen_full: skip");
  using plant = await confirming(house, "plant");
  await declareAll(plant, { bounded: BOUNDED, plain: {} });
  for (const queue of ["bounded", "plain"]) await bind(plant, queue);
  for (const topic of ["plant/a", "alone"]) {
    for (const qos of [1, 2] as const) assert.equal(await byMqtt(house, topic, qos), 0);
  }
  assert.deepEqual(figures(house, "bounded"), { ready: 1, missed: 3 });
  assert.deepEqual(figures(house, "plain"), { ready: 2, missed: 2 });
  assert.equal(await byAmqp(plant, "amq.topic", "alone"), "nack");
});

Deno.test("A74 a publish that only a suspended binding would route gets a nack, or fails its commit", async () => {
  await using house = await open();
  using setup = await house.client({ user: "setup" });
  using plant = await confirming(house, "plant");
  await declareAll(plant, { billing: {}, far: {}, archive: {} });
  for (const key of ["alone", "both"]) await bind(setup, "billing", "amq.direct", key);
  await bind(plant, "archive", "amq.direct", "both");
  await setup.call(amqp.exchangeBind(1, "amq.fanout", "amq.direct", "far"), "exchange.bind-ok");
  await setup.call(amqp.exchangeBind(1, "amq.match", "amq.direct", "void"), "exchange.bind-ok");
  await bind(setup, "far", "amq.fanout");
  grant(house, "setup");
  const answers = [];
  for (const key of ["alone", "far", "both", "void", "unbound"]) {
    answers.push(await byAmqp(plant, "amq.direct", key));
  }
  assert.deepEqual(answers, ["nack", "nack", "ack", "ack", "ack"]);
  assert.deepEqual(figures(house, "billing"), { ready: 0, missed: 2 });
  assert.deepEqual(figures(house, "far"), { ready: 0, missed: 1 });

  using plain = await house.client({ user: "plant" });
  await plain.send(amqp.publish(1, "amq.direct", "alone", "m", { mandatory: true }));
  await plain.expect("return");
  await plain.call(TX_SELECT, "tx.select-ok");
  await plain.send(amqp.publish(1, "amq.direct", "alone", "m"), TX_COMMIT);
  assert.match((await plain.expectChannelClose(406)).text, /suspended binding/);
  assert.deepEqual(causes(house), { binding_suspended: 4 });
});

Deno.test("A74 the same holds for a way into amq.topic, and for an alternate exchange of a removed user", async () => {
  await using house = await open();
  using setup = await house.client({ user: "setup" });
  using plant = await confirming(house, "plant");
  await declareAll(plant, { rest: {}, dashboard: {} });
  await bind(plant, "rest", "amq.fanout");
  await bind(plant, "dashboard");
  const args = { "alternate-exchange": "amq.fanout" };
  await setup.call(amqp.exchangeDeclare(1, "orders", "direct", { args }), "exchange.declare-ok");
  await setup.call(amqp.exchangeBind(1, "amq.topic", "amq.direct", "k"), "exchange.bind-ok");
  const answers = async () => [
    await byAmqp(plant, "orders", "k"),
    await byAmqp(plant, "amq.direct", "k"),
  ];
  assert.deepEqual(await answers(), ["ack", "ack"]);
  grant(house, "setup");
  assert.deepEqual(await answers(), ["nack", "nack"]);
  for (const queue of ["rest", "dashboard"]) {
    assert.deepEqual(figures(house, queue), { ready: 1, missed: 1 });
  }
});

Deno.test("A74 a suspended binding to amq.topic refuses nobody, and what it misses is counted", async () => {
  await using house = await open();
  using setup = await house.client({ user: "setup" });
  using plant = await confirming(house, "plant");
  await declareAll(setup, { dashboard: {} });
  await bind(setup, "dashboard");
  grant(house, "setup");
  assert.equal(await byMqtt(house, "alone"), 0);
  assert.equal(await byMqtt(house, "plant/a", 2), 0);
  assert.equal(await byAmqp(plant, "amq.topic", "alone"), "ack");
  assert.deepEqual(figures(house, "dashboard"), { ready: 0, missed: 3 });
});

Deno.test("A74 a dead letter waits for a suspended binding, which a new bind takes over for good", async () => {
  await using house = await open();
  {
    using setup = await house.client({ user: "setup" });
    using plant = await confirming(house, "plant");
    await declareAll(plant, { work: { "x-dead-letter-exchange": "amq.fanout" }, failed: {} });
    await bind(setup, "failed", "amq.fanout");
    grant(house, "setup");
    await byAmqp(plant, "", "work");
    await reject(plant, "work");
    const { host } = house.amqp;
    assert.equal(host.queues.get("work")!.dying.count, 1);
    await bind(plant, "failed", "amq.fanout");
    assert.equal(host.suspendedBindings.size, 0);
    await house.time.pass(2_000);
    await holds(house, "failed", 1);
  }
  await house.restart();
  grant(house, "setup");
  using plant = await confirming(house, "plant");
  assert.equal(await byAmqp(plant, "amq.fanout", ""), "ack");
  assert.deepEqual(figures(house, "failed"), { ready: 2, missed: 0 });
});

Deno.test("a publish that meets no suspended binding is routed only once", async () => {
  await using house = await open();
  await declareAll(await house.client({ user: "setup" }), { q: {} });
  await bind(await house.client({ user: "setup" }), "q", "amq.fanout");
  const client = await confirming(house, "plant");
  const { byKey } = Exchange.prototype;
  let lookups = 0;
  Exchange.prototype.byKey = function (key) {
    lookups++;
    return byKey.call(this, key);
  };
  try {
    assert.equal(await byAmqp(client, "amq.direct", "nowhere"), "ack");
    assert.equal(lookups, 1, "unrouted");
    await bind(client, "q", "amq.direct", "k");
    grant(house, "setup");
    lookups = 0;
    assert.equal(await byAmqp(client, "amq.direct", "k"), "ack");
    assert.equal(lookups, 1, "beside a suspended binding");
  } finally {
    Exchange.prototype.byKey = byKey;
  }
});
