/** QoS 0 readings of every kind of publisher, while a history has filled the provider's `max_bytes`. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { ScriptedPeer } from "../../bridge/peers.ts";
import { rule, to } from "../../bridge/sites.ts";
import { askAt } from "../../http/gateway.ts";
import { published, subscribed, taken } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { InProcessServer } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

/** A reading fits into no gap that the history has left. */
const reading = (name: string) => JSON.stringify({ name, trace: "x".repeat(20_000) });

async function fill(sensor: WireClient): Promise<void> {
  for (const bytes of [60_000, 4_000]) {
    for (let code = 0; code !== 0x97;) {
      await sensor.publish({ topic: "history", payload: "x".repeat(bytes), qos: 1, packetId: 1 });
      code = (await sensor.expect("puback")).reasonCode;
    }
  }
}

const INTERVALS = ["0s", "1m"];

for (const interval of INTERVALS) {
  const name = `${interval === "0s" ? "without" : "with"} qos0_commit_interval`;
  Deno.test(`D8.21 at max_bytes, QoS 0 on ordinary topics reaches subscribers (${name})`, async () => {
    const [httpPort, amqpPort] = [freePort(), freePort()];
    const waits = interval === "0s" ? "" : `qos0_commit_interval: ${interval}`;
    await using server = await InProcessServer.start({
      providerKeys: "max_bytes: 1MiB",
      otherProviders: ({ directory }) => `queues: {type: sqlite, file_path: ${directory}/q.db}`,
      limits: "max_message_size: 64KiB",
      broker: [
        `http: {listen: {tcp: {address: "127.0.0.1:${httpPort}"}}}`,
        `amqp: {storage: queues, listen: {tcp: {address: "127.0.0.1:${amqpPort}"}}}`,
        `retained: {${waits}}`,
      ].join("\n"),
      channels: "history: {type: append}",
      ingest: `routes: [{filter: plant/#, table: plant, ${waits}}]`,
    });
    using sensor = await WireClient.connected(server.port);
    await fill(sensor);
    using panel = await WireClient.connected(server.port);
    using member = await WireClient.connected(server.port);
    for (const filter of ["plant/#", "status/#"]) {
      await subscribed(panel, filter, 1);
      await subscribed(member, `$share/g/${filter}`, 1);
    }
    using producer = await AmqpClient.connected(amqpPort);
    await producer.call(amqp.confirmSelect(1), "select-ok");

    const publishers: Record<string, (topic: string, body: string, retain: boolean) => unknown> = {
      mqtt: (topic, body, retain) => published(sensor, topic, body, { qos: 0, retain }),
      http: (topic, body, retain) =>
        askAt(httpPort, "POST", `/v1/topics/${topic}?qos=0&retain=${retain}`, { body }),
      amqp: (topic, body) =>
        producer.call(amqp.publish(1, "amq.topic", topic.replace("/", "."), body), "nack"),
    };
    const topics: [string, boolean][] = [["plant/oven", false], ["plant/oven", true]];
    if (interval !== "0s") topics.push(["status/oven", true]);
    // The second round comes after the commit of what waited has failed.
    for (const round of [1, 2]) {
      for (const [topic, retain] of topics) {
        for (const [who, publish] of Object.entries(publishers)) {
          if (who === "amqp" && retain || who !== "mqtt" && topic === "status/oven") continue;
          const body = reading(`${who} ${round}`);
          await publish(topic, body, retain);
          for (const client of [panel, member]) await taken(client, topic, body);
        }
      }
      await server.broker.commitWaiting();
    }

    // What is promised is still refused, and reaches nobody.
    for (const [topic, retain] of topics) {
      await sensor.publish({ topic, payload: reading("refused"), qos: 1, packetId: 1, retain });
      await sensor.expectPuback(1, 0x97);
    }
    await published(sensor, "status/last", "last", { qos: 0 });
    for (const client of [panel, member]) await taken(client, "status/last", "last");
    assert.deepEqual(server.sql("SELECT topic FROM latest_values WHERE topic LIKE '%/oven'"), []);
  });
}

Deno.test("D8.21 an incoming bridge keeps QoS 0 readings until their table has room", async () => {
  using peer = new ScriptedPeer();
  await using server = await InProcessServer.start({
    providerKeys: "max_bytes: 1MiB",
    limits: "max_message_size: 64KiB",
    channels: "history: {type: append}",
    ingest: "routes: [{filter: plant/#, table: plant}]",
    more: `bridges: ${JSON.stringify({ up: to(peer, [rule("in", "#")]) })}\n`,
  });
  await until("the bridge", () => peer.all("subscribe").length > 0);
  using sensor = await WireClient.connected(server.port);
  await fill(sensor);
  using panel = await WireClient.connected(server.port);
  await subscribed(panel, "plant/#", 1);
  const bodies = ["first", "second", "third"].map(reading);
  for (const body of bodies) await peer.deliver(0, "plant/oven", body, { qos: 0 });
  await until(
    "the bridge to wait",
    () => server.log.lines.some(({ msg }) => /cannot store/.test(msg)),
  );
  await server.reload({ channels: "history: {type: append, retention_bytes: 64KiB}" });
  await until("the bridge to go on", async () => {
    await server.time.pass(1_000);
    return server.log.lines.some(({ msg }) => /stores what comes in again/.test(msg));
  });
  for (const body of bodies) await taken(panel, "plant/oven", body);
  await published(sensor, "plant/last", "{}", { qos: 1 });
  await taken(panel, "plant/last", "{}");
});

Deno.test("D8.21 a QoS 0 Will that waits for room reaches an AMQP queue once", async () => {
  const port = freePort();
  await using server = await InProcessServer.start({
    providerKeys: "max_bytes: 1MiB",
    limits: "max_message_size: 64KiB",
    broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
    channels: "history: {type: append}",
    ingest: "routes: [{filter: status/#, table: status}]",
  });
  using reader = await AmqpClient.connected(port);
  await reader.declare("status");
  await reader.call(amqp.queueBind(1, "status", "amq.topic", "status.#"), "bind-ok");
  const will = { topic: "status/oven", payload: reading("gone"), retain: true };
  using oven = await WireClient.connected(server.port, { clientId: "oven", will });
  using sensor = await WireClient.connected(server.port);
  await fill(sensor);
  oven.close();
  await until("the Will to wait", () => server.log.lines.some(({ msg }) => /Will/.test(msg)));
  await server.reload({ channels: "history: {type: append, retention_bytes: 64KiB}" });
  await until("the Will to be stored", async () => {
    await server.time.pass(1_000);
    return server.sql("SELECT 1 FROM latest_values WHERE topic = 'status/oven'").length === 1;
  });
  assert.equal((await reader.drain("status")).length, 1);
});
