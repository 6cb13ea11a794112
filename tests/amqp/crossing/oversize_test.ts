import assert from "node:assert/strict";
import { rule, to } from "../../bridge/sites.ts";
import { freePort } from "../../support/ports.ts";
import { InProcessServer } from "../../support/server.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpClient } from "../support/client.ts";

const LARGE = "x".repeat(70_000);

async function open() {
  const port = freePort();
  const up = to({ port: freePort() }, [rule("out", "bridged/#", { keep: "1MiB" })]);
  const server = await InProcessServer.start({
    broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}, max_message_size: 1MiB}`,
    limits: "max_message_size: 64KiB",
    channels: "log: {type: append}",
    ingest: 'routes: ["rows/#:t", "rows/a:t", "log/#:t"]',
    more: `bridges: ${JSON.stringify({ up })}\n`,
  });
  const connect = async () => {
    const client = await AmqpClient.connected(port);
    await client.call(amqp.confirmSelect(1), "select-ok");
    return client;
  };
  return Object.assign(server, { connect });
}

Deno.test("a message too large for MQTT is refused where a channel or a bridge is owed it", async () => {
  await using server = await open();
  for (const key of ["nobody.a", "log.a", "bridged.a"]) {
    using client = await server.connect();
    await client.send(amqp.publish(1, "amq.topic", key, LARGE));
    await (key === "nobody.a" ? client.expect("ack") : client.expectChannelClose(406));
  }
});

Deno.test("a message too large for a row reaches its queues, and the table's problem says so", async () => {
  await using server = await open();
  using client = await server.connect();
  await client.declare("camera");
  await client.call(amqp.queueBind(1, "camera", "amq.topic", "rows.#"), "bind-ok");
  for (const body of [LARGE, "small"]) {
    await client.call(amqp.publish(1, "amq.topic", "rows.a", body), "ack");
    assert.deepEqual(await client.drain("camera"), [body]);
  }
  assert.deepEqual(server.sql("SELECT doc FROM t"), ['{"payload":"small"}']);
  const { misfits } = await server.answer("ingest/t/misfits");
  assert.deepEqual(
    misfits.map(({ kind, lost, count, topic }) => ({ kind, lost, count, topic })),
    [{ kind: "too_large_for_row", lost: true, count: 1, topic: "rows/a" }],
  );
  assert.match(misfits[0].fix, /raise broker\.limits\.max_message_size/);
  await server.time.pass(60_000);
  const [text] = await server.problems("misfit");
  assert.match(text, /did not fit table t .* AMQP messages above .* get no row there$/);
  assert.equal(server.log.lines.filter(({ msg }) => /too large for a row/.test(msg)).length, 1);
});

Deno.test("a message too large for a row is not confirmed if no queue takes it either", async () => {
  await using server = await open();
  using client = await server.connect();
  await client.call(amqp.publish(1, "amq.topic", "rows.a", LARGE), "nack");
  await client.call(amqp.publish(1, "amq.topic", "rows.a", LARGE, { mandatory: true }), "return");
  await client.expect("ack");
  await client.call(amqp.publish(1, "amq.topic", "rows.a", "small"), "ack");
  assert.deepEqual(server.sql("SELECT doc FROM t"), ['{"payload":"small"}']);
});
