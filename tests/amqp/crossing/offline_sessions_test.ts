/** Messages to `amq.topic` for MQTT sessions that are offline. */
import assert from "node:assert/strict";
import { durable, durableOn, left, subscribed, taken } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { InProcessServer } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpClient } from "../support/client.ts";
import { AmqpHouse } from "../support/house.ts";
import { TX_COMMIT, TX_SELECT, withQueues } from "../support/shortcuts.ts";

async function withSleeper(filter: string, qos = 1, settings = ""): Promise<AmqpHouse> {
  const house = await AmqpHouse.open({ amqp: settings });
  const client = await durableOn(house.house, "valve", filter, { qos });
  await left(client);
  await house.house.away("valve");
  return house;
}

function command(body: string, options: amqp.Publish = {}, key = "valve.set"): Uint8Array {
  return amqp.publish(1, "amq.topic", key, body, { mandatory: true, ...options });
}

async function isReturned(publisher: AmqpClient, publish: Uint8Array): Promise<boolean> {
  await publisher.send(publish);
  const { name } = await publisher.next();
  if (name === "return") await publisher.expect("ack");
  else assert.equal(name, "ack");
  return name === "return";
}

const missed = (house: AmqpHouse) => house.amqp.host.counters.skippedToMqtt.get("session_offline");
const PERSISTENT = { properties: amqp.PERSISTENT };

for (const filter of ["valve/set", "$share/valves/valve/set"]) {
  Deno.test(`B12 what a sleeper on ${filter} misses is returned, or else counted`, async () => {
    await using house = await withSleeper(filter);
    using publisher = await withQueues(house, { audit: {} });
    assert.ok(await isReturned(publisher, command("back")));
    assert.ok(!await isReturned(publisher, command("kept", PERSISTENT)));
    using transactional = await house.client();
    await transactional.send(TX_SELECT, command("back"), TX_COMMIT);
    await transactional.next();
    await transactional.expect("return");
    assert.equal(missed(house), 0);

    assert.ok(!await isReturned(publisher, command("lost", { mandatory: false })));
    const watcher = await house.house.client();
    await subscribed(watcher, "$share/watchers/valve/#", 0);
    assert.ok(!await isReturned(publisher, command("watched")));
    await taken(watcher, "valve/set", "watched");
    await left(watcher);
    await publisher.call(amqp.queueBind(1, "audit", "amq.topic", "#"), "bind-ok");
    assert.ok(!await isReturned(publisher, command("queued")));
    assert.equal(missed(house), 3);
    assert.equal(house.house.log.lines.filter(({ msg }) => msg.includes("offline MQTT")).length, 1);
  });

  Deno.test(`B12 with transient_qos: 1 a sleeper on ${filter} gets its command after a restart`, async () => {
    await using house = await withSleeper(filter, 1, "transient_qos: 1");
    const publisher = await withQueues(house);
    assert.ok(!await isReturned(publisher, command("open")));
    assert.equal(missed(house), 0);
    await publisher.close();
    await house.restart();
    using valve = (await durable(house.house, "valve")).client;
    assert.equal((await taken(valve, "valve/set", "open")).qos, 1);
  });
}

Deno.test("B12 an offline subscription at QoS 0 does not take a persistent message", async () => {
  await using house = await withSleeper("valve/set", 0);
  using publisher = await withQueues(house);
  assert.ok(await isReturned(publisher, command("back", PERSISTENT)));
});

Deno.test("B12 a device that wakes while a returned message waits for its turn does not get it", async () => {
  await using house = await withSleeper("valve/set");
  using publisher = await house.client();
  const gate = house.house.faults.hold("submit");
  await publisher.send(command("first", PERSISTENT), command("back"));
  await until("both publishes", () => house.amqp.host.counters.published === 2);
  using valve = (await durable(house.house, "valve")).client;
  gate.open();
  await publisher.expect("return");
  await taken(valve, "valve/set", "first");
  await publisher.send(command("last"));
  await taken(valve, "valve/set", "last");
});

Deno.test("a table and a bridge's buffer take a mandatory message, but a link that is down does not", async () => {
  const port = freePort();
  await using _server = await InProcessServer.start({
    broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
    more: `
ingest:
  routes: [{filter: table/#, table: readings}]
bridges:
  up:
    peer: tcp://127.0.0.1:${freePort()}
    client_id: edge
    topics: [{filter: far/#, topic: far/$#, direction: out}]
`,
  });
  using publisher = await AmqpClient.connected(port);
  await publisher.call(amqp.confirmSelect(1), "select-ok");
  assert.ok(!await isReturned(publisher, command("{}", {}, "table.a")));
  assert.ok(!await isReturned(publisher, command("{}", PERSISTENT, "far.a")));
  assert.ok(await isReturned(publisher, command("{}", {}, "far.a")));
  await publisher.close();
});
