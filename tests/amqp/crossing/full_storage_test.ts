/** What a publisher without confirms learns when storage does not take a message for MQTT. */
import assert from "node:assert/strict";
import { BROADCAST_LOG, StorageFailure } from "../../../src/storage/contract.ts";
import { durableOn, left, subscribed, taken } from "../../support/clients.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpHouse, type AmqpHouseOptions } from "../support/house.ts";

const CHANNELS = "events: {type: append}\nsmall: {type: append, max_bytes: 1KiB}";
const PERSISTENT = { properties: amqp.PERSISTENT };

Deno.test("T20 a full channel closes the publisher's channel, and blocks nobody", async () => {
  await using house = await AmqpHouse.open({
    channels: CHANNELS,
    limits: "max_message_size: 1KiB",
  });
  using client = await house.client();
  const publish = amqp.publish(1, "amq.topic", "small.a", "x".repeat(600), PERSISTENT);
  await client.send(publish, publish);
  assert.match((await client.expectChannelClose(406)).text, /max_bytes/);
  assert.equal(house.amqp.host.alarm.reason, undefined);
});

for (const [kind, code] of [["disk", 506], ["failed", 541]] as const) {
  Deno.test(`T20 storage that is away stops only a persistent message (${kind})`, async () => {
    await using house = await AmqpHouse.open({ channels: "events: {type: append}" });
    using reader = await house.house.client();
    await subscribed(reader, "events/#", 0);
    using client = await house.client();
    house.house.faults.refuse("submit", kind);
    await client.send(amqp.publish(1, "amq.topic", "events.a", "transient"));
    await client.call(amqp.qos(1, 0), "qos-ok");
    if (kind === "disk") await taken(reader, "events/a", "transient");
    await client.call(amqp.publish(1, "amq.topic", "events.a", "lost", PERSISTENT), "blocked");
    await client.expectClose(code);
  });
}

const SESSIONS_APART = {
  otherProviders: () => "ram: {type: memory, snapshot_dir: none}",
  broker: "session: {storage: ram}",
};

/** Makes the provider of sessions refuse their copies, as it does at `max_bytes`. */
async function withFullSessions(options: AmqpHouseOptions): Promise<AmqpHouse> {
  const house = await AmqpHouse.open(options);
  const client = await durableOn(house.house, "dashboard", "orders/#");
  await left(client);
  await house.house.away("dashboard");
  const provider = house.house.providers.get(house.house.configuration.session.storage)!;
  const { submit } = provider;
  const log = provider.append(BROADCAST_LOG);
  provider.submit = (entry) =>
    entry.rows.some((row) => row.kind === "append" && row.store === log)
      ? queueMicrotask(() => entry.settled(new StorageFailure("full", "no room")))
      : submit(entry);
  return house;
}

for (const [where, options] of Object.entries({ apart: SESSIONS_APART, "with AMQP": {} })) {
  Deno.test(`T20 a session's copy without room stops only a producer that awaits an answer (stored ${where})`, async () => {
    await using house = await withFullSessions(options);
    using client = await house.client();
    await client.declare("orders", { durable: true });
    await client.call(amqp.queueBind(1, "orders", "amq.topic", "orders.#"), "bind-ok");
    const order = (channel: number, body: string, mandatory = false) =>
      amqp.publish(channel, "amq.topic", "orders.new", body, { ...PERSISTENT, mandatory });
    await client.send(order(1, "plain"), order(1, "mandatory", true));
    const bodies = ["plain", "mandatory"];
    await client.call(amqp.qos(1, 0), "qos-ok");
    await client.openChannel(2);
    assert.deepEqual(await client.drain("orders", 2), bodies);
    assert.equal(house.amqp.host.alarm.reason, undefined);
    assert.equal(house.house.counters.sessionDeliveriesDropped.get("storage_full"), bodies.length);
    assert.ok(house.house.log.lines.some(({ msg }) => msg.startsWith("the session store is full")));

    await client.call(amqp.confirmSelect(2), "select-ok");
    await client.send(order(2, "confirmed"));
    let answer;
    do answer = await client.next(); while (answer.name === "blocked");
    assert.equal(answer.name, "nack");
  });
}

const ORDER = amqp.publish(1, "amq.topic", "orders.new", "order", PERSISTENT);

Deno.test("T20 full sessions on another provider stop no producer, though nobody else reads", async () => {
  await using house = await withFullSessions(SESSIONS_APART);
  using client = await house.client();
  await client.send(ORDER);
  await client.call(amqp.qos(1, 0), "qos-ok");
  assert.equal(house.amqp.host.alarm.reason, undefined);
});

Deno.test("T20 where AMQP's own provider is full, only a message that reaches nobody stops its producer", async () => {
  await using house = await withFullSessions({});
  using client = await house.client();
  const panel = await house.house.client({ clientId: "panel" });
  await subscribed(panel, "orders/#", 0);
  await client.send(ORDER);
  await taken(panel, "orders/new", "order");
  await client.call(amqp.qos(1, 0), "qos-ok");
  await left(panel);
  await house.house.away("panel");
  await client.call(ORDER, "blocked");
  await client.expectClose(506);
});

Deno.test("T20 with close_when_sessions_full: false, a message that reaches nobody is only counted", async () => {
  await using house = await withFullSessions({ amqp: "close_when_sessions_full: false" });
  using client = await house.client();
  await client.send(ORDER);
  await client.call(amqp.qos(1, 0), "qos-ok");
  assert.equal(house.amqp.host.alarm.reason, undefined);
  assert.equal(house.house.counters.sessionDeliveriesDropped.get("storage_full"), 1);
});
