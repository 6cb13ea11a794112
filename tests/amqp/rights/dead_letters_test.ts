/** The rules about topics also hold for the dead letters of a queue behind `amq.topic`. */
import assert from "node:assert/strict";
import { until } from "../../support/wait.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { ALL_NAMES, ALL_TOPICS, boundQueue, RightsSite } from "../support/site.ts";

const ROOT = [ALL_NAMES, ALL_TOPICS];

function deadLettering(queue: string, exchange: string, key?: string): Uint8Array {
  const args = {
    "x-dead-letter-exchange": exchange,
    ...key !== undefined && { "x-dead-letter-routing-key": key },
  };
  return amqp.queueDeclare(1, queue, { durable: true, args });
}

Deno.test("R13 a denial of reading holds for dead letters that came through amq.topic", async () => {
  const denials = ["secret/#", "v1.0/key"].map((topic) => ({ topic, deny: ["read"] }));
  await using site = await RightsSite.start({ root: ROOT, spy: [ALL_NAMES, ...denials] });
  await site.does(
    "root",
    amqp.exchangeDeclare(1, "dlx", "topic", { durable: true }),
    amqp.exchangeDeclare(1, "front", "fanout", { durable: true }),
    amqp.exchangeBind(1, "amq.topic", "front"),
    deadLettering("first", "", "second"),
    deadLettering("second", "dlx"),
    amqp.queueBind(1, "first", "amq.topic", "#"),
    amqp.queueBind(1, "first", "amq.direct", "secret.plain"),
    ...boundQueue("all", "#", "dlx"),
  );
  await site.does("spy", ...boundQueue("spied", "#", "dlx"));
  const topics = ["secret/k", "v1.0/key", "open/k"];
  for (const topic of topics) await site.publish("root", { topic });
  await site.crash();
  await site.does(
    "root",
    amqp.publish(1, "front", "secret.k", "by an exchange"),
    amqp.publish(1, "amq.direct", "secret.plain", "no topic"),
  );
  for (const queue of ["first", "second"]) await site.rejectAll("root", queue);
  assert.deepEqual(await site.drain("root", "all"), [...topics, "by an exchange", "no topic"]);
  assert.deepEqual(await site.drain("spy", "spied"), ["open/k", "no topic"]);
});

Deno.test("A81 R13 a client's own x-death neither withholds a dead letter nor hides its topic", async () => {
  const spy = [ALL_NAMES, { topic: "secret/#", deny: ["read"] }];
  await using site = await RightsSite.start({ root: ROOT, spy });
  await site.does(
    "root",
    amqp.exchangeDeclare(1, "dlx", "fanout", { durable: true }),
    deadLettering("first", "", "second"),
    deadLettering("second", "dlx", "dead"),
    amqp.queueBind(1, "first", "amq.topic", "#"),
  );
  await site.does("spy", ...boundQueue("spied", "", "dlx"));
  const death = (queue: string, exchange: string, key: string) => ({
    "x-death": [{ queue, reason: "rejected", count: 1, exchange, "routing-keys": [key] }],
  });
  const publish = (exchange: string, key: string, body: string, headers: object) =>
    amqp.publish(1, exchange, key, body, { properties: { deliveryMode: 2, headers } });
  await site.does(
    "root",
    publish("", "first", "another queue", death("elsewhere", "amq.topic", "secret.k")),
    publish("", "first", "the same queue", death("first", "amq.topic", "secret.k")),
    publish("amq.topic", "secret.k", "secret", death("first", "", "first")),
    publish("amq.topic", "secret.k", "secret", { "x-death-from-client": 9 }),
  );
  await site.rejectAll("root", "first");
  await site.crash();
  await site.rejectAll("root", "second");
  assert.deepEqual(await site.drain("spy", "spied"), ["another queue", "the same queue"]);
});

Deno.test("R16 a dead letter reaches no binding that matches only by the dots in a level", async () => {
  await using site = await RightsSite.start({
    root: ROOT,
    dev: [{ topic: "home/+", allow: ["write"] }],
  });
  await site.does(
    "root",
    amqp.exchangeDeclare(1, "dlx", "topic", { durable: true }),
    deadLettering("work", "dlx"),
    amqp.queueBind(1, "work", "amq.topic", "home.#"),
    ...boundQueue("locks", "home.*.front", "dlx"),
    ...boundQueue("spelled", "home.locks.front", "dlx"),
    ...boundQueue("all", "home.#", "dlx"),
  );
  for (const user of ["dev", "root"]) {
    await site.publish(user, { topic: "home/locks.front", payload: user });
  }
  await site.crash();
  await site.rejectAll("root", "work");
  assert.deepEqual(await site.drain("root", "locks"), ["root"]);
  for (const queue of ["spelled", "all"]) {
    assert.deepEqual(await site.drain("root", queue), ["dev", "root"]);
  }
  const metrics = await site.metrics();
  assert.equal(metrics.get("saguin_crossing_withheld_total", { cause: "dotted_level" }), 1);
});

for (const key of ["orders.new", undefined]) {
  Deno.test(`R15 a user who may write the topic takes over a delay queue with the key ${key}`, async () => {
    await using site = await RightsSite.start({ root: ROOT, setup: [ALL_NAMES] });
    const delay = deadLettering("orders.delay", "amq.topic", key);
    await site.does("root", ...boundQueue("out", "orders.#"));
    await site.does("setup", delay);
    await site.does("root", amqp.publish(1, "", "orders.delay", "held"));
    await site.rejectAll("root", "orders.delay");
    assert.deepEqual(await site.drain("root", "out"), []);
    await site.does("root", delay);
    await site.does("setup", delay);
    await until("the dead letter", async () => (await site.drain("root", "out")).includes("held"));
  });
}
