/** Text that PostgreSQL cannot store stops nothing but its own message. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { IngestPlant as Tables } from "../../ingest/plant.ts";
import { OperatedPlant } from "../../operations/plant.ts";
import { runToEnd } from "../../support/broker_process.ts";
import { until } from "../../support/wait.ts";
import { serverOfFile } from "./support/server.ts";
import { openProvider } from "./support/subject.ts";
import { EXTENSIONS, ingest } from "./support/twins.ts";

const server = await serverOfFile();

const inSchema = (schema: string) => ({ url: server.url, providerKeys: `schema: ${schema}` });

const persistent = (exchange: string, key: string) =>
  amqp.publish(1, exchange, key, "m", { properties: amqp.PERSISTENT });

async function withDurableQueue(plant: OperatedPlant): Promise<AmqpClient> {
  const client = await AmqpClient.connected(plant.amqpPort);
  await client.declare("kept", { durable: true });
  await client.call(amqp.queueBind(1, "kept", "amq.fanout", ""), "bind-ok");
  return client;
}

Deno.test("Q2 a routing key with a NUL is refused, and blocks no publisher", async () => {
  await using plant = await OperatedPlant.open(inSchema(server.schema()));
  using client = await withDurableQueue(plant);
  await client.call(amqp.confirmSelect(1), "select-ok");
  await client.call(persistent("amq.fanout", "a\0"), "nack");
  await client.call(persistent("amq.fanout", "a"), "ack");
  await plant.broker.stop();
  assert.doesNotMatch(plant.broker.lines.join("\n"), /publishers are blocked/);
});

Deno.test("Q2 a dead letter that cannot be stored holds up no other", async () => {
  await using plant = await OperatedPlant.open(inSchema(server.schema()));
  using client = await withDurableQueue(plant);
  const args = { "x-dead-letter-exchange": "amq.fanout", "x-message-ttl": 0 };
  await client.declare("passing", { args });
  await client.call(amqp.queueBind(1, "passing", "amq.topic", "#"), "bind-ok");
  await client.send(...["a", "\0", "b", "c", "\0", "d"].map((key) => persistent("amq.topic", key)));
  await plant.has("amqp-messages?queue=kept", 4);
});

Deno.test("bindings whose arguments exceed an index entry are stored and removed", async () => {
  await using opened = await openProvider(server, EXTENSIONS);
  const store = opened.provider.amqp();
  const queue = { id: 1, name: "q", autoDelete: false, args: Uint8Array.of(), declaredBy: null };
  await store.change({ change: "declare-queue", queue });
  const start = randomBytes(20_000);
  for (const [destination, table] of [[1, "amqp_bind"], ["y", "saguin_amqp_exchange_bind"]]) {
    for (const [change, last] of [["bind", 1], ["bind", 2], ["bind", 2], ["unbind", 1]] as const) {
      const args = Uint8Array.of(...start, last);
      const binding = { exchange: "x", destination, routingKey: "", args, boundBy: null };
      await store.change({ change, binding });
    }
    assert.deepEqual(await opened.sql(`SELECT get_byte(args, 20000) FROM ${table}`), [[2]]);
  }
});

Deno.test("the view of documents takes a NUL and half a surrogate pair", async () => {
  await using opened = await openProvider(server, EXTENSIONS);
  const texts = ["21.5\0", '"\\uD800 \\udc00"', '"\\ud83d\\ude00"', "\\u0000\\\0"];
  for (const text of texts) await ingest(opened.provider, "p/a", text);
  assert.deepEqual(
    (await opened.sql(`SELECT doc ->> 'payload' FROM "Readings_doc" ORDER BY _id`)).flat(),
    ["21.5\ufffd", "\ufffd \ufffd", "😀", "\\u0000\\\ufffd"],
  );
});

Deno.test("a group that is too long for an index stops neither a move nor its rollup", async () => {
  const by = [..."abcdef"];
  const ingest = `routes:\n- {filter: p, table: readings, columns: {value: REAL, ${
    by.map((name) => `${name}: TEXT`)
  }}, rollups: [{table: hours, by: [${by}], values: [value]}]}`;
  const reading = (bytes: number) => ({
    value: 1,
    ...Object.fromEntries(by.map((name) => [name, randomBytes(bytes / 2).toString("hex")])),
  });
  const schema = server.schema();
  await using plant = await Tables.start({ ingest });
  const { broker } = plant;
  await plant.publish([["p", reading(3_000)]]);
  await plant.rolledUp();
  await broker.stop();
  const moved = await runToEnd([
    "--sqlite-to-postgresql",
    broker.database,
    server.url,
    "--schema",
    schema,
  ]);
  assert.equal(moved.code, 0, moved.stderr);
  plant.configure({ ingest, ...inSchema(schema) });
  await broker.startAgain();
  await plant.publish([["p", reading(500)], ["p", reading(2)]]);
  const counted = async () =>
    (await server.sql(schema, "SELECT sum(value_count) FROM hours"))[0][0];
  await until("the rollup", async () => await counted() === 3, undefined, 100);
});
