/** `queue` channels as AMQP queues: one pool for MQTT workers and AMQP consumers. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { subscribed } from "../../support/clients.ts";
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { type AmqpClient, type Received, text } from "../support/client.ts";
import { AmqpHouse } from "../support/house.ts";

const JOBS = `
jobs:
  type: queue
  filter: plant/jobs/#
  visibility_timeout: 30s
  retry: {backoff: none, max_attempts: 3}
one:
  type: queue
  filter: plant/one
  retry: {backoff: none, max_attempts: 3}
`;

async function put(house: AmqpHouse, count: number): Promise<void> {
  using client = await house.house.client();
  for (let i = 1; i <= count; i++) {
    await client.publish({ topic: `plant/jobs/${i}`, payload: `job ${i}`, qos: 1, packetId: i });
    await client.expectPuback(i);
  }
  await client.disconnect();
}

/** Lets a short time pass, in which waiting jobs are delivered. */
async function tick(house: AmqpHouse): Promise<void> {
  await house.time.pass(200);
}

function depth(house: AmqpHouse): number {
  return house.provider.queue("jobs").depth();
}

async function worker(house: AmqpHouse, clientId: string): Promise<WireClient> {
  const client = await house.house.client({ clientId });
  await subscribed(client, "$saguin/queue/jobs");
  return client;
}

async function consuming(house: AmqpHouse, prefetch: number): Promise<AmqpClient> {
  const client = await house.client();
  await client.call(amqp.qos(1, prefetch), "qos-ok");
  await client.call(amqp.consume(1, "jobs", { tag: "c" }), "consume-ok");
  return client;
}

Deno.test("a queue channel is there as a durable queue of its name, and can be nothing else", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  await put(house, 3);
  using client = await house.client();
  assert.equal((await client.declare("jobs", { passive: true })).messages, 3);
  const declared = await client.declare("jobs", { durable: true });
  assert.deepEqual([declared.queue, declared.messages, declared.consumers], ["jobs", 3, 0]);
  const cases: [number, Uint8Array][] = [
    [406, amqp.queueDeclare(1, "jobs")],
    [406, amqp.queueDeclare(1, "jobs", { durable: true, exclusive: true })],
    [406, amqp.queueDeclare(1, "jobs", { durable: true, autoDelete: true })],
    [406, amqp.queueDeclare(1, "jobs", { durable: true, args: { "x-max-length": 1 } })],
    [403, amqp.queueDelete(1, "jobs")],
    [403, amqp.queuePurge(1, "jobs")],
    [403, amqp.queueBind(1, "jobs", "amq.topic", "#")],
    [403, amqp.consume(1, "jobs", { exclusive: true })],
  ];
  for (const [code, bytes] of cases) {
    await client.send(bytes);
    await client.expectChannelClose(code);
    await client.openChannel(1);
  }
  assert.deepEqual(house.rows("SELECT * FROM amqp_queue"), []);
});

Deno.test("get leases a job, ack resolves it, and what it was is in properties and headers", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  await put(house, 2);
  using client = await house.client();
  const job = await client.get("jobs");
  assert.deepEqual(
    [text(job), job.exchange, job.key, job.redelivered, job.messages],
    ["job 1", "amq.topic", "plant.jobs.1", false, 1],
  );
  const properties = new TextDecoder("latin1").decode(job.properties);
  for (const part of ["saguin-topic", "plant/jobs/1", "saguin-attempt", "saguin-offset"]) {
    assert.ok(properties.includes(part), part);
  }
  await client.send(amqp.ack(1, job.delivery));
  assert.equal(text(await client.get("jobs")), "job 2");
  assert.equal((await client.get("jobs")).name, "get-empty");
  assert.equal(depth(house), 1, "T6: resolved before the next reply");
  await using after = await house.killed();
  using other = await after.client();
  assert.equal(text(await other.get("jobs")), "job 2");
});

Deno.test("consume with a prefetch holds that many jobs, and an ack brings the next at once", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  await put(house, 5);
  using client = await consuming(house, 2);
  await tick(house);
  const two = await client.deliveries(2);
  await client.expectSilence(50);
  assert.deepEqual(two.map(text), ["job 1", "job 2"]);
  await client.send(amqp.ack(1, two[0].delivery));
  assert.equal(text(await client.expect("deliver")), "job 3");
  await client.call(amqp.cancel(1, "c"), "cancel-ok");
  await client.send(amqp.ack(1, 0, true));
  await until("the jobs to go", () => depth(house) === 2);
  await tick(house);
  await client.expectSilence(50);
});

Deno.test("MQTT workers and AMQP consumers compete, and no job has two holders", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  using consumer = await consuming(house, 1);
  using mqtt = await worker(house, "w");
  await put(house, 6);
  await tick(house);
  const seen: string[] = [];
  const byAmqp: string[] = [];
  const byMqtt: string[] = [];
  let delivery: Received | undefined = await consumer.expect("deliver");
  let offer = await mqtt.expectPublish();
  while (seen.length < 6) {
    if (delivery !== undefined) {
      byAmqp.push(text(delivery));
      seen.push(text(delivery));
      await consumer.send(amqp.ack(1, delivery.delivery));
      delivery = seen.length < 5 ? await consumer.expect("deliver") : undefined;
    }
    if (seen.length === 6) break;
    const payload = new TextDecoder().decode(offer.payload);
    byMqtt.push(payload);
    seen.push(payload);
    await mqtt.puback(offer.packetId!);
    await mqtt.publish({
      topic: "$saguin/queue/jobs/response",
      payload: "ack",
      properties: { correlationData: offer.properties.correlationData },
    });
    if (seen.length < 5) offer = await mqtt.expectPublish();
  }
  assert.equal(new Set(seen).size, 6);
  assert.ok(byAmqp.length >= 2 && byMqtt.length >= 2, `${byAmqp.length} and ${byMqtt.length}`);
  await until("all resolved", () => depth(house) === 0);
});

Deno.test("nack and reject count an attempt, with requeue too; recover counts none", async () => {
  await using house = await AmqpHouse.open({
    channels: JOBS.replace("none", "linear, backoff_base: 5s"),
  });
  await put(house, 1);
  using client = await house.client();
  for (let i = 0; i < 5; i++) {
    const job = await client.get("jobs");
    assert.equal(job.redelivered, i > 0);
    await client.call(amqp.recover(1, true), "recover-ok");
  }
  for (let attempt = 1; attempt <= 3; attempt++) {
    const job = await client.get("jobs");
    assert.equal(job.redelivered, true);
    await client.send(
      attempt === 1 ? amqp.nack(1, job.delivery) : amqp.reject(1, job.delivery, attempt === 3),
    );
    assert.equal(
      (await client.get("jobs")).name,
      "get-empty",
      "the backoff of the channel applies",
    );
    await house.time.pass(60_000);
  }
  assert.equal((await client.get("jobs")).name, "get-empty");
  assert.equal(depth(house), 0);
  const deadLetters = house.rows(
    "SELECT CAST(payload AS TEXT) AS payload FROM records WHERE channel = 'jobs__dlq'",
  );
  assert.deepEqual(deadLetters, [{ payload: "job 1" }], "dead letters of the channel apply");
});

Deno.test("with requeue_counts_attempt: false only a rejection without requeue counts an attempt", async () => {
  await using house = await AmqpHouse.open({
    channels: JOBS,
    amqp: "requeue_counts_attempt: false",
  });
  await put(house, 1);
  using client = await house.client();
  for (let i = 0; i < 5; i++) {
    const job = await client.get("jobs");
    assert.deepEqual([text(job), job.redelivered], ["job 1", i > 0]);
    await client.send(amqp.reject(1, job.delivery, true));
    await client.call(amqp.qos(1, 0), "qos-ok");
    await tick(house);
  }
  await client.send(amqp.reject(1, (await client.get("jobs")).delivery, false));
  await client.call(amqp.qos(1, 0), "qos-ok");
  await house.time.pass(60_000);
  assert.equal((await client.get("jobs")).redelivered, true);
});

Deno.test("a job whose visibility timeout passes is somebody else's, and the late ack does nothing", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  await put(house, 1);
  using client = await house.client();
  const job = await client.get("jobs");
  await house.time.pass(30_000);
  using other = await house.client();
  const again = await other.get("jobs");
  assert.deepEqual([text(again), again.redelivered], ["job 1", true]);
  await client.send(amqp.ack(1, job.delivery));
  await client.declare("jobs", { passive: true });
  assert.equal(depth(house), 1);
  await other.send(amqp.ack(1, again.delivery));
  await other.declare("jobs", { passive: true });
  assert.equal(depth(house), 0);
});

Deno.test("a connection that dies gives its jobs back as redelivered", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  await put(house, 3);
  const client = await consuming(house, 0);
  await tick(house);
  await client.deliveries(3);
  client.cut();
  await house.connections(0);
  using other = await house.client();
  const back = [await other.get("jobs"), await other.get("jobs"), await other.get("jobs")];
  assert.deepEqual(back.map(text), ["job 1", "job 2", "job 3"]);
  assert.ok(back.every(({ redelivered }) => redelivered));
});

Deno.test("no-ack consumers resolve a job by being sent it", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  await put(house, 2);
  using client = await house.client();
  await client.call(amqp.consume(1, "jobs", { noAck: true }), "consume-ok");
  await tick(house);
  assert.deepEqual((await client.deliveries(2)).map(text), ["job 1", "job 2"]);
  await until("both resolved", () => depth(house) === 0);
});

Deno.test("the default exchange enqueues where the filter names one topic, else 403 says why", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  using client = await house.client();
  await client.call(amqp.confirmSelect(1), "select-ok");
  await client.send(amqp.publish(1, "", "one", "a job", { mandatory: true }));
  assert.equal((await client.expect("ack")).delivery, 1);
  const job = await client.get("one");
  assert.deepEqual([text(job), job.key], ["a job", "plant.one"]);
  assert.equal(house.rows("SELECT topic FROM queue_items")[0].topic, "plant/one");
  await client.send(amqp.publish(1, "amq.topic", "plant.jobs.x", "through the topic"));
  assert.equal((await client.expect("ack")).delivery, 2);
  assert.equal(text(await client.get("jobs")), "through the topic");
  await client.send(amqp.publish(1, "", "jobs", "which topic?"));
  assert.match(
    (await client.expectChannelClose(403)).text,
    /more topics than one \(plant\/jobs\/#\)/,
  );
});

Deno.test("D14.31 an AMQP close costs no job an attempt", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS.replace("3}", "1}") });
  await put(house, 1);
  for (let round = 0; round < 5; round++) {
    const client = await consuming(house, 0);
    await client.deliveries(1);
    await client.close();
    await house.connections(0);
  }
  assert.equal(depth(house), 1);
});

for (const way of ["basic.consume", "basic.get"]) {
  Deno.test(`D14.31 only the job that crashes a worker on ${way} uses up its attempts`, async () => {
    await using house = await AmqpHouse.open({ channels: JOBS.replace("3}", "1}") });
    await put(house, 3);
    const queue = house.house.broker.routes.channel("jobs");
    const done: string[] = [];
    for (let crashes = 0; depth(house) > 0; crashes++) {
      assert.ok(crashes < 5, "the job goes on crashing its workers");
      const client = way === "basic.get" ? await house.client() : await consuming(house, 0);
      const held: Received[] = [];
      while (depth(house) > 0) {
        if (way === "basic.get") {
          for (let job; (job = await client.get("jobs")).name === "get-ok";) held.push(job);
        } else {
          await until("a job", () => queue.inFlight > 0 && queue.dispatching === undefined);
          held.push(...await client.deliveries(queue.inFlight));
        }
        if (held.some((job) => text(job) === "job 2")) break;
        const left = depth(house) - held.length;
        done.push(...held.map(text));
        for (const job of held.splice(0)) await client.send(amqp.ack(1, job.delivery));
        await until("the acknowledgements", () => depth(house) === left);
      }
      await client.cut();
      await house.connections(0);
      await queue.settled();
    }
    assert.deepEqual([done, queue.moves.moved], [["job 1", "job 3"], 1]);
  });
}

Deno.test("the properties and typed headers of an AMQP job survive a restart", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  using client = await house.client();
  const headers = { retries: 3, nested: { a: true } };
  const properties = { headers, priority: 4, messageId: "order-7", expiration: "61500" };
  await client.call(amqp.confirmSelect(1), "select-ok");
  await client.send(amqp.publish(1, "", "one", "x", { properties }));
  await client.expect("ack");
  await using after = await house.killed();
  using other = await after.client();
  const came = Buffer.from((await other.get("one")).properties);
  const parts = [amqp.table(headers).subarray(4), amqp.short("order-7"), amqp.short("61500")];
  for (const part of parts) assert.ok(came.includes(Buffer.from(part)));
  assert.ok(!came.includes("saguin-amqp-properties"));
});

Deno.test("D14.34 a transaction that acknowledges a timed-out job fails and publishes nothing", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  await put(house, 1);
  using client = await house.client();
  await client.declare("results");
  await client.send(amqp.method(1, 90, 10));
  await client.next();
  const job = await client.get("jobs");
  await client.send(amqp.ack(1, job.delivery), amqp.publish(1, "", "results", "done"));
  await client.call(amqp.qos(1, 0), "qos-ok");
  await house.time.pass(30_000);
  await client.send(amqp.method(1, 90, 20));
  await client.expectChannelClose(406);
  using other = await house.client();
  assert.deepEqual([await other.drain("results"), await other.drain("jobs")], [[], ["job 1"]]);
});

Deno.test("D14.30 progress in one queue keeps the connection's prefetched jobs of another", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  await put(house, 2);
  using client = await consuming(house, 2);
  const first = await client.deliveries(2);
  await client.send(amqp.publish(1, "", "one", "waiting"));
  await client.call(amqp.consume(1, "one", { tag: "d" }), "consume-ok");
  await client.deliveries(1);
  const one = house.house.broker.routes.channel("one");
  for (let tag = 1; tag <= first.length; tag++) {
    await house.time.pass(20_000);
    await client.send(amqp.ack(1, tag));
    await until("the job to be done", () => depth(house) === first.length - tag);
  }
  await house.time.pass(29_000);
  assert.equal(one.statistics.delivered, 1);
  await house.time.pass(1_000);
  await until("the forgotten job to be sent again", () => one.statistics.delivered === 2);
});

Deno.test("A58 a job from before a crash is marked redelivered, and a new job is not", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  await put(house, 1);
  using client = await house.client();
  assert.equal((await client.get("jobs")).redelivered, false);
  await using after = await house.killed();
  await put(after, 1);
  using other = await after.client();
  const jobs = [await other.get("jobs"), await other.get("jobs")];
  assert.deepEqual(jobs.map((job) => job.redelivered), [true, false]);
});

Deno.test("A58 after a clean stop, the job that an MQTT worker has had is redelivered, and the next is not", async () => {
  await using house = await AmqpHouse.open({ channels: JOBS });
  await put(house, 2);
  using taker = await worker(house, "taker");
  await taker.expect("publish");
  await house.restart();
  using client = await house.client();
  const jobs = [await client.get("jobs"), await client.get("jobs")];
  assert.deepEqual(jobs.map((job) => job.redelivered), [true, false]);
});
