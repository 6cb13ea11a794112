/** Bodies that several queues or sessions share, on PostgreSQL and through both migrations. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient, text } from "../../amqp/support/client.ts";
import { deadTo, reject } from "../../amqp/support/shortcuts.ts";
import { runToEnd } from "../../support/broker_process.ts";
import { left, published, subscribed, taken } from "../../support/clients.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { member, serving } from "./support/plant.ts";
import { serverOfFile } from "./support/server.ts";
import { findingsIn } from "./support/subject.ts";

const server = await serverOfFile();

const BODY = Array.from({ length: 20_000 }, (_, n) => n).join();
const NAMES = ["a", "b", "c"];
const STORED = `SELECT (SELECT coalesce(sum(length(body)), 0) FROM amqp_msg) +
  (SELECT coalesce(sum(length(body)), 0) FROM saguin_amqp_body),
  (SELECT count(*) FROM records WHERE length(payload) > 100)`;

function device(port: number, clientId: string): Promise<WireClient> {
  const properties = { sessionExpiry: 3_600 };
  return WireClient.connected(port, { clientId, cleanStart: false, properties });
}

async function succeeds(...args: string[]): Promise<void> {
  const { code, stdout, stderr } = await runToEnd(args);
  assert.equal(code, 0, stdout + stderr);
}

Deno.test("D17.16 a shared body is stored once, moves to SQLite and back, and goes with its last receiver", async () => {
  const [first, second] = [server.schema(), server.schema()];
  const on = (schema: string) => ({
    url: server.url,
    providerKeys: `schema: ${schema}\nmax_bytes: 1GiB`,
  });
  await using before = await member(on(first));
  await serving(before);
  using client = await AmqpClient.connected(before.amqp);
  await client.call(amqp.confirmSelect(1), "select-ok");
  await client.declare("dead", { durable: true });
  using publisher = await WireClient.connected(before.port);
  await published(publisher, "firmware", BODY, { retain: true });
  for (const name of NAMES) {
    await client.declare(name, { durable: true, args: deadTo("dead") });
    await client.call(amqp.queueBind(1, name, "amq.fanout"), "bind-ok");
    const subscriber = await device(before.port, name);
    await subscribed(subscriber, "firmware");
    await subscriber.expectPublish("firmware");
    await left(subscriber);
  }
  const options = { properties: amqp.PERSISTENT, split: 4_000 };
  await client.call(amqp.publish(1, "amq.fanout", "", BODY, options), "ack");
  for (const name of NAMES) await reject(client, name);
  assert.equal((await before.stop()).code, 0);
  assert.deepEqual([...await server.sql(first, STORED)], [[BODY.length, 1]]);

  const file = `${before.directory}/moved.db`;
  await succeeds("--postgresql-to-sqlite", server.url, file, "--schema", first);
  await succeeds("--sqlite-to-postgresql", file, server.url, "--schema", second);
  await using after = await member(on(second));
  await serving(after);
  using consumer = await AmqpClient.connected(after.amqp);
  for (const name of NAMES) {
    assert.ok(text(await consumer.get("dead", true)) === BODY);
    const subscriber = await device(after.port, name);
    await taken(subscriber, "firmware", BODY);
    await left(subscriber);
  }
  await until("the bodies to go", async () => `${await server.sql(second, STORED)}` === "0,0");
  assert.deepEqual(await findingsIn(server, second), []);

  assert.deepEqual(await findingsIn(server, first), []);
  await server.sql(first, "UPDATE records SET group_copy = 0 WHERE length(payload) > 100");
  const findings = await findingsIn(server, first);
  assert.equal(findings.filter((says) => /no shared payloads/.test(says)).length, NAMES.length);
  await server.sql(first, "DELETE FROM records WHERE length(payload) > 100");
  assert.match(`${await findingsIn(server, first)}`, /in flight without their shared payload/);

  // A release takes the schema with this statement, and does not state the version that it reads.
  await assert.rejects(
    server.sql(first, "UPDATE saguin_lease SET holder = 'an older standby'"),
    /a newer saguin has upgraded this schema/,
  );
});
