/** What a start brings back after a kill. */
import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import * as amqp from "./support/amqp_bytes.ts";
import { type AmqpClient, type Received, text } from "./support/client.ts";
import { AmqpHouse } from "./support/house.ts";

const PERSISTENT: amqp.Publish = { properties: amqp.PERSISTENT };

async function confirmed(client: AmqpClient, ...publishes: Uint8Array[]): Promise<void> {
  await client.call(amqp.confirmSelect(1), "select-ok");
  await client.send(...publishes);
  for (let tag = 0; tag < publishes.length;) tag = (await client.expect("ack")).delivery;
}

/** Returns a client that has declared the durable queue `q`, and had these bodies confirmed in it. */
async function filled(house: AmqpHouse, bodies: readonly string[]): Promise<AmqpClient> {
  const client = await house.client();
  await client.declare("q", { durable: true });
  await confirmed(client, ...bodies.map((body) => amqp.publish(1, "", "q", body, PERSISTENT)));
  return client;
}

const numbered = (length: number) => Array.from({ length }, (_, i) => `m${i}`);

async function all(client: AmqpClient, queue: string): Promise<Received[]> {
  const got: Received[] = [];
  for (;;) {
    const received = await client.get(queue);
    if (received.name === "get-empty") return got;
    got.push(received);
  }
}

Deno.test("confirmed persistent messages come back in order, redelivered, byte for byte", async () => {
  await using house = await AmqpHouse.open();
  using client = await house.client();
  await client.declare("invoices", { durable: true });
  await client.declare("scratch");
  const properties: amqp.Properties = {
    contentType: "text/plain",
    headers: { a: [1, { b: null }] },
    deliveryMode: 2,
    priority: 4,
    correlationId: "c",
    messageId: "m",
  };
  await confirmed(
    client,
    ...["one", "two", "three"].map((body) => amqp.publish(1, "", "invoices", body, { properties })),
    amqp.publish(1, "", "invoices", "draft", { properties: { deliveryMode: 1 } }),
    amqp.publish(1, "", "scratch", "gone", PERSISTENT),
  );
  await using after = await house.killed();
  const line = after.house.lines("AMQP recovered what is stored")[0];
  assert.deepEqual([line.fields.queues, line.fields.messages], [1, 3]);
  using other = await after.client();
  const got = await all(other, "invoices");
  assert.deepEqual(got.map(text), ["one", "two", "three"]);
  for (const received of got) {
    assert.equal(received.redelivered, true);
    assert.deepEqual(received.properties, amqp.properties(properties));
    assert.deepEqual([received.exchange, received.key], ["", "invoices"]);
  }
  await other.send(amqp.queueDeclare(1, "scratch", { passive: true }));
  await other.expectChannelClose(404);
  await other.openChannel(1);
  for (const _ of got) await other.get("invoices");
  await other.send(amqp.ack(1, 0, true));
  await other.close();
  await using again = await after.killed();
  using last = await again.client();
  assert.deepEqual(await all(last, "invoices"), []);
});

Deno.test("A60 what was acknowledged before a close-ok is gone; what was not is back", async () => {
  await using house = await AmqpHouse.open();
  using client = await filled(house, ["a", "b"]);
  const a = await client.get("q");
  await client.get("q");
  await client.send(amqp.ack(1, a.delivery));
  await client.call(amqp.channelClose(1), "channel.close-ok");
  await using after = await house.killed();
  using other = await after.client();
  assert.deepEqual((await all(other, "q")).map(text), ["b"]);
});

Deno.test("T6 an acknowledgement is stored within ack_commit_interval, or before a synchronous reply", async () => {
  await using house = await AmqpHouse.open();
  using client = await filled(house, ["a", "b", "c"]);
  const rows = () =>
    house.rows("SELECT CAST(body AS TEXT) AS body FROM amqp_msg").map(({ body }) => body);
  await client.get("q");
  await client.send(amqp.ack(1, 1));
  await client.get("q");
  assert.deepEqual(rows(), ["b", "c"], "the get that followed was answered after it");
  await client.send(amqp.ack(1, 2));
  await until("the ack to arrive", () => house.amqp.host.removals.added === 2);
  assert.deepEqual(rows(), ["b", "c"]);
  await house.time.pass(200);
  await until("the row to go", () => rows().length === 1);
});

Deno.test("A58 after clean stops, only a message that a consumer has had is redelivered", async () => {
  await using house = await AmqpHouse.open();
  using client = await filled(house, ["a", "b"]);
  await client.get("q");
  await house.restart();
  await house.restart();
  using other = await house.client();
  assert.deepEqual((await all(other, "q")).map((each) => each.redelivered), [true, false]);
});

Deno.test("A58 a garbled stop number is ignored", async () => {
  await using house = await AmqpHouse.open();
  using client = await filled(house, ["a", "b"]);
  await client.get("q");
  await house.amqp.markUndelivered();
  house.execute("UPDATE positions SET reader = replace(reader, ' 2 amqp', ' 0 amqp')");
  await using after = await house.killed();
  using other = await after.client();
  assert.deepEqual((await all(other, "q")).map((each) => each.redelivered), [true, true]);
});

Deno.test("a smaller bound costs nothing that is stored", async () => {
  await using house = await AmqpHouse.open();
  using _client = await filled(house, numbered(10));
  house.configure({ amqp: "max_ready: 4" });
  await house.restart();
  const [line] = house.house.lines("AMQP recovered what is stored").slice(-1);
  assert.deepEqual([line.fields.messages, line.fields.dropped], [10, undefined]);
  using other = await house.client();
  assert.deepEqual((await all(other, "q")).map(text), numbered(10));
});

Deno.test("positions go on where they were", async () => {
  await using house = await AmqpHouse.open();
  using _client = await filled(house, ["a", "b"]);
  await house.restart();
  using other = await house.client();
  await other.declare("r", { durable: true });
  await confirmed(other, amqp.publish(1, "", "q", "c", PERSISTENT));
  assert.deepEqual((await all(other, "q")).map(text), ["a", "b", "c"]);
  const ids = house.rows("SELECT id FROM amqp_queue ORDER BY id").map(({ id }) => id);
  assert.deepEqual(ids, [1, 2]);
});

Deno.test("a long backlog is read back in windows, in order, whatever is out meanwhile", async () => {
  await using house = await AmqpHouse.open();
  const count = 1_000;
  using _client = await filled(house, numbered(count));
  await house.restart();
  using other = await house.client();
  await other.call(amqp.qos(1, 50), "qos-ok");
  await other.call(amqp.consume(1, "q"), "consume-ok");
  const seen: string[] = [];
  while (seen.length < count) {
    const received = await other.expect("deliver");
    seen.push(text(received));
    if (seen.length % 10 === 0) await other.send(amqp.ack(1, received.delivery, true));
  }
  assert.deepEqual(seen, numbered(count));
  await other.close();
  assert.deepEqual(house.rows("SELECT * FROM amqp_msg"), []);
});

Deno.test("a stored queue with the name of another's table row survives what it cannot read", async () => {
  await using house = await AmqpHouse.open();
  using _client = await filled(house, ["a", "b", "c"]);
  await house.restart();
  house.execute("DELETE FROM amqp_msg WHERE CAST(body AS TEXT) = 'b'");
  using other = await house.client();
  assert.deepEqual((await all(other, "q")).map(text), ["a", "c"]);
  assert.equal(house.house.lines("a message of an AMQP queue is missing in its store").length, 1);
});

Deno.test("A58 no snapshot waits for a database that is slow to store the stop numbers", async () => {
  let snapshots = "";
  await using house = await AmqpHouse.open({
    otherProviders({ directory }) {
      Deno.mkdirSync(snapshots = `${directory}/ram`, { recursive: true });
      return `ram: {type: memory, snapshot_dir: ${snapshots}}`;
    },
    channels: "readings: {type: append, filter: readings, storage: ram}",
  });
  const isSaved = () => Deno.readDirSync(snapshots).some(({ name }) => name.includes("readings"));
  assert.equal(isSaved(), false);
  house.amqp.markUndelivered = () => until("the snapshot", isSaved);
  await house.restart();
});
