/** Workers that prefetch, take long, hang or crash: those of queue channels and of consumer groups. */
import assert from "node:assert/strict";
import { durable, left, nothingMore, published, taken } from "../../support/clients.ts";
import { gets, member, written } from "../../support/groups.ts";
import { House, overBoth, property, text } from "../../support/house.ts";
import type { Received, WireClient } from "../../support/wire.ts";

type Job = Received<"publish">;

const QUEUES = {
  snapshots: true,
  channels: `
jobs: {type: queue, visibility_timeout: 10s, retry: {max_attempts: 2, backoff: none}}
simple: {type: queue, visibility_timeout: 10s, done_on: puback, retry: {backoff: none}}`,
};

async function askFor(client: WireClient, prefetch: string, code = 1): Promise<void> {
  await client.subscribe({
    subscriptions: [{ filter: "$saguin/queue/jobs", qos: 1 }],
    properties: { userProperties: [["saguin-prefetch", prefetch]] },
  });
  await client.expectSuback(1, [code]);
}

/** Takes and confirms `count` jobs, and checks that no further job follows. */
async function jobsOf(client: WireClient, count: number): Promise<Job[]> {
  const jobs = [];
  while (jobs.length < count) jobs.push(await taken(client));
  await nothingMore(client);
  return jobs;
}

function answer(client: WireClient, { properties }: Job, verdict: string): Promise<void> {
  const { responseTopic, correlationData } = properties;
  return published(client, responseTopic!, verdict, { properties: { correlationData } });
}

function history(job: Job): string {
  return [text(job), ...property(job, "saguin-attempt"), ...property(job, "saguin-redelivered")]
    .join(" ");
}

/** Lets `ms` pass in small steps, as a timer that sets itself again needs it. */
async function pass(house: House, ms: number): Promise<void> {
  for (; ms > 0; ms -= 1_000) await house.time.pass(Math.min(ms, 1_000));
}

overBoth("a worker's prefetch is checked, applied and stored", QUEUES, async (house) => {
  const { client } = await durable(house, "w", { keepAlive: 0 });
  for (const wrong of ["0", "-1", "1.5", "", "65536", "1e2"]) await askFor(client, wrong, 0x83);
  await askFor(client, "3");
  await left(client);
  await written(house, "jobs/x", "a", "b", "c", "d");
  await house.restart();
  using again = (await durable(house, "w", { keepAlive: 0 })).client;
  assert.deepEqual((await jobsOf(again, 3)).map(text), ["a", "b", "c"]);
});

Deno.test("D14.30 progress keeps prefetched jobs, and a forgotten job still times out", async () => {
  await using house = await House.open(QUEUES);
  await written(house, "jobs/x", "a", "b", "c");
  using worker = await house.client({ keepAlive: 0 });
  await askFor(worker, "3");
  const [a, b] = await jobsOf(worker, 3);
  for (const [job, verdict] of [[a, "extend"], [a, "ack"], [b, "ack"]] as const) {
    await pass(house, 9_000);
    await answer(worker, job, verdict);
  }
  await written(house, "jobs/x", "later");
  const [later] = await jobsOf(worker, 1);
  await pass(house, 9_000);
  await answer(worker, later, "ack");
  await nothingMore(worker);
  await pass(house, 1_000);
  assert.equal(history(await taken(worker)), "c 2");
});

Deno.test("D14.30 progress in one queue keeps the prefetched jobs of another", async () => {
  for (const prefetch of [true, false]) {
    await using house = await House.open({
      channels: "jobs: {type: queue}\nother: {type: queue, visibility_timeout: 10s}",
    });
    await written(house, "jobs/x", "a", "b");
    await written(house, "other/x", "c");
    using worker = await house.client({ keepAlive: 0 });
    await askFor(worker, "2");
    const [a, b] = await jobsOf(worker, 2);
    await worker.subscribe({
      subscriptions: [{ filter: "$saguin/queue/other", qos: 1 }],
      properties: prefetch ? { userProperties: [["saguin-prefetch", "2"]] } : {},
    });
    await worker.expectSuback(1, [1]);
    await jobsOf(worker, 1);
    await pass(house, 9_000);
    await answer(worker, a, "ack");
    if (prefetch) {
      await pass(house, 9_000);
      await answer(worker, b, "ack");
      await pass(house, 9_000);
    }
    await nothingMore(worker);
    await pass(house, 1_000);
    assert.equal(history(await taken(worker)), "c 2");
  }
});

Deno.test("with done_on: puback, the PUBACK finishes a job", async () => {
  await using house = await House.open(QUEUES);
  await written(house, "simple/x", "a", "b");
  using hung = await member(house, "hung", "$saguin/queue/simple");
  const first = await hung.expectPublish("simple/x", "a");
  await hung.puback(first.packetId, 0x80);
  const again = [await hung.expectPublish()];
  await pass(house, 10_000);
  await nothingMore(hung);
  using old = await house.client({ level: 4, keepAlive: 0 });
  await old.subscribe({ level: 4, subscriptions: [{ filter: "$saguin/queue/simple/#", qos: 1 }] });
  await old.expectSuback(1, [1]);
  const jobs = await jobsOf(old, 2);
  assert.deepEqual(jobs.map(text).sort(), ["a", "b"]);
  assert.equal(jobs[0].topic, "$saguin/queue/simple/simple/x");
  await hung.puback(again[0].packetId);
  await nothingMore(hung);
  assert.equal(house.broker.routes.channel("simple").store.depth(), 0);
});

const TWO_QUEUES = { channels: "a: {type: queue}\nb: {type: queue}\nempty: {type: queue}" };

overBoth("the queues of one worker take turns in its window", TWO_QUEUES, async (house) => {
  for (const [receiveMaximum, prefetch] of [[1, "1"], [2, "8"]] as const) {
    await written(house, "a/x", ..."12345678");
    await written(house, "b/x", ..."1234");
    using worker = await house.client({ keepAlive: 0, properties: { receiveMaximum } });
    await worker.subscribe({
      subscriptions: ["a", "empty", "b"].map((name) => ({
        filter: `$saguin/queue/${name}`,
        qos: 1,
      })),
      properties: { userProperties: [["saguin-prefetch", prefetch]] },
    });
    await worker.expectSuback(1, [1, 1, 1]);
    // A queue begins to wait for its turn only when it has read its first job.
    for (const name of ["a", "b"]) await house.broker.routes.channel(name).dispatching;
    let order = "";
    while (order.length < 12) {
      const { topic, packetId, properties } = await worker.expectPublish();
      const { responseTopic, correlationData } = properties;
      order += topic[0];
      await worker.puback(packetId);
      await worker.publish({
        topic: responseTopic!,
        payload: "ack",
        properties: { correlationData },
      });
    }
    await nothingMore(worker);
    assert.match(order, /^(a|b){0,4}(abab|baba)/, order);
  }
});

const GROUPS = {
  snapshots: true,
  channels: "log: {type: append}\nraised: {type: append, upgrade_qos: true}\ndead: {type: append}",
  broker: "share: {ack_timeout: 8s, max_attempts: 2, dead_letter_channel: dead}",
};

for (const topic of ["log/x", "plain/x"]) {
  overBoth(`a hung member loses its messages of ${topic}`, GROUPS, async (house) => {
    const filter = `$share/g:ordered/${topic}`;
    using hung = await member(house, "hung", filter, { expiry: 600 });
    await written(house, topic, "1", "2", "3");
    const first = await hung.expectPublish(topic, "1");
    for (const payload of ["2", "3"]) await hung.expectPublish(topic, payload);
    using well = await member(house, "well", filter, { expiry: 600 });
    await pass(house, 7_000);
    await hung.puback(first.packetId);
    await nothingMore(hung);
    await pass(house, 7_000);
    await nothingMore(hung);
    await pass(house, 3_000);
    await hung.expectClose(0x98);
    await gets(well, "2", "3");
    await house.restart();
    for (const name of ["hung", "well"]) {
      using back = (await durable(house, name, { keepAlive: 0 })).client;
      await nothingMore(back);
    }
  });
}

overBoth("only the record that crashes members is dead-lettered", GROUPS, async (house) => {
  await written(house, "log/x", "before", "bad", "after");
  const filter = "$share/g/log/#";
  using first = await member(house, "w", filter);
  for (const payload of ["before", "bad", "after"]) await first.expectPublish("log/x", payload);
  first.close();
  using second = await member(house, "v", filter);
  assert.equal(history(await taken(second)), "before 2");
  assert.equal(history(await second.expectPublish()), "bad 2");
  await nothingMore(second);
  second.close();
  using third = await member(house, "u", filter);
  assert.equal(history(await taken(third)), "after 2");
  using reader = await member(house, "reader", "dead/#");
  const letter = await taken(reader, "dead/log/x", "bad");
  assert.deepEqual(property(letter, "saguin-dlq-group"), [filter]);
  await nothingMore(reader);
  await nothingMore(third);
});

overBoth("upgrade_qos delivers at the QoS of the subscription", GROUPS, async (house) => {
  using writer = await house.client({ keepAlive: 0 });
  for (const topic of ["log/x", "raised/x"]) {
    await published(writer, topic, "low", { qos: 0 });
    await published(writer, topic, "high");
  }
  await pass(house, 2_000);
  const rows = [
    ["raised/#", 1, 1],
    ["raised/#", 2, 2],
    ["raised/#", 0, 0],
    ["log/#", 1, 0],
  ] as const;
  for (const [filter, qos, expected] of rows) {
    for (const prefix of ["", `$share/g${qos}/`]) {
      using reader = await member(house, "", prefix + filter, { qos });
      assert.equal((await reader.expectPublish(undefined, "low")).qos, expected, prefix + filter);
    }
  }
  const hints = house.lines(
    "stored QoS 0 records are sent without acknowledgement; a reader's crash loses them",
  );
  assert.equal(hints.length, 1);
});
