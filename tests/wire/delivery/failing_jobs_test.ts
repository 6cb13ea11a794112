/** What a queue without any optional key does with jobs that fail, crash their workers or expire. */
import assert from "node:assert/strict";
import { nothingMore, published, taken } from "../../support/clients.ts";
import { gets, member, written } from "../../support/groups.ts";
import { House, overBoth, property, text } from "../../support/house.ts";
import { InProcessServer, MINUTE, SECOND } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { type Received, WireClient } from "../../support/wire.ts";

type Job = Received<"publish">;

const PLAIN = { snapshots: true, channels: "jobs: {type: queue}\nother: {type: queue}" };

const queueOf = (house: House, name = "jobs") => house.broker.routes.channel(name);
const attempt = (job: Job) => Number(property(job, "saguin-attempt")[0]);

async function workerOn(house: House, prefetch = 1, queues = ["jobs"], clientId?: string) {
  const client = await house.client({ keepAlive: 0, ...clientId && { clientId } });
  await client.subscribe({
    subscriptions: queues.map((name) => ({ filter: `$saguin/queue/${name}`, qos: 1 })),
    properties: { userProperties: [["saguin-prefetch", String(prefetch)]] },
  });
  await client.expectSuback(1, queues.map(() => 1));
  return client;
}

/** Returns the jobs that have been sent so far, when the queues have come to rest. */
async function sentTo(house: House, worker: WireClient): Promise<Job[]> {
  const jobs: Job[] = [];
  const queues = [queueOf(house), queueOf(house, "other")];
  for (let round = 0; round < 2; round++) {
    for (const queue of queues) await queue.settled();
    await until("the queues to rest", () => queues.every(({ dispatching }) => !dispatching));
    await worker.pingreq();
    for (let packet; (packet = await worker.next()).type !== "pingresp";) jobs.push(packet);
  }
  return jobs;
}

function answer(worker: WireClient, { properties }: Job, payload: string) {
  const { responseTopic, correlationData } = properties;
  return worker.publish({ topic: responseTopic!, payload, properties: { correlationData } });
}

async function crash(house: House, worker: WireClient): Promise<void> {
  worker.close();
  for (const queue of [queueOf(house), queueOf(house, "other")]) {
    await until("the jobs to return", () => queue.inFlight === 0);
    await queue.settled();
  }
}

Deno.test("D14.17 the pauses between a job's attempts grow, and outlast a minute", async () => {
  await using house = await House.open(PLAIN);
  await written(house, "jobs/x", "a");
  using worker = await workerOn(house);
  for (const seconds of [5, 10, 20, 40]) {
    await answer(worker, await taken(worker), "return");
    await sentTo(house, worker);
    await house.time.pass(seconds * SECOND - 1);
    await nothingMore(worker);
    await house.time.pass(1);
  }
  assert.equal(attempt(await taken(worker)), 5);
});

Deno.test("D14.17 the default pause stops growing at five minutes", async () => {
  await using house = await House.open({
    channels: "jobs: {type: queue, retry: {max_attempts: 100}}",
  });
  await written(house, "jobs/x", "a");
  using worker = await workerOn(house);
  for (let round = 0; round < 10; round++) {
    await answer(worker, await taken(worker), "return");
    await nothingMore(worker);
    await queueOf(house).settled();
    await house.time.leap(5 * MINUTE);
  }
  assert.equal(attempt(await taken(worker)), 11);
});

const GOOD = Array.from({ length: 11 }, (_, n) => `good ${n}`);

for (
  const [prefetch, confirms, queues] of [
    [1, false, ["jobs"]],
    [8, false, ["jobs"]],
    [8, true, ["jobs"]],
    [1, true, ["jobs", "other"]],
    [3, false, ["jobs", "other"]],
  ] as const
) {
  const how = `prefetch ${prefetch} in ${queues}, PUBACK ${confirms ? "first" : "last"}`;
  overBoth(`D14.31 only the crashing job uses up attempts: ${how}`, PLAIN, async (house) => {
    await written(house, "jobs/x", ...GOOD.toSpliced(2, 0, "poison"));
    if (queues.length > 1) await written(house, "other/x", ...GOOD);
    const good: Job[] = [];
    const poison: number[] = [];
    for (let crashes = 0; queues.some((name) => queueOf(house, name).store.depth()); crashes++) {
      assert.ok(crashes < 12, "the job goes on crashing its workers");
      await house.time.leap(MINUTE);
      using worker = await workerOn(house, prefetch, queues);
      for (let jobs; (jobs = await sentTo(house, worker)).length > 0;) {
        if (confirms) { for (const { packetId } of jobs) await worker.puback(packetId); }
        const found = jobs.find((job) => text(job) === "poison");
        if (found !== undefined) {
          poison.push(attempt(found));
          await sentTo(house, worker);
          break;
        }
        for (const job of jobs) {
          if (!confirms) await worker.puback(job.packetId);
          await answer(worker, job, "ack");
        }
        good.push(...jobs);
        await until("the answers", () => {
          const held = queues.flatMap((name) => [...queueOf(house, name).held]);
          const ids = jobs.map((job) => new TextDecoder().decode(job.properties.correlationData));
          return !held.some(({ deliveryId }) => ids.includes(deliveryId));
        });
      }
      await crash(house, worker);
    }
    assert.deepEqual(good.map(attempt), queues.flatMap(() => GOOD.map(() => 1)));
    assert.deepEqual([...new Set(poison)], [1, 2, 3, 4, 5]);
    using reader = await member(house, "reader", "jobs/__dlq/#");
    await gets(reader, "poison");
  });
}

for (const confirms of [false, true]) {
  const how = `${confirms ? "after" : "before"} the next PUBACK`;
  overBoth(
    `D14.17 a worker that exits after each job, ${how}, loses none`,
    PLAIN,
    async (house) => {
      await written(house, "jobs/x", ...GOOD);
      for (const [n, payload] of GOOD.entries()) {
        using worker = await workerOn(house);
        const job = await taken(worker);
        assert.deepEqual([text(job), attempt(job)], [payload, n === 0 ? 1 : 2]);
        await answer(worker, job, "ack");
        if (n < GOOD.length - 1) await (confirms ? taken(worker) : worker.expectPublish());
        await sentTo(house, worker);
        await crash(house, worker);
      }
      assert.equal(queueOf(house).store.depth(), 0);
    },
  );
}

Deno.test("D14.17 a job that crashes waiting workers pauses from its second loss on, for over a minute", async () => {
  await using house = await House.open(PLAIN);
  let worker = await workerOn(house);
  await written(house, "jobs/x", "a");
  for (const seconds of [0, 10, 20, 40]) {
    await taken(worker);
    await crash(house, worker);
    worker = await workerOn(house);
    if (seconds === 0) continue;
    await house.time.pass(seconds * SECOND - 1);
    await nothingMore(worker);
    await house.time.pass(1);
  }
  assert.equal(attempt(await taken(worker)), 5);
  worker.close();
});

overBoth("D14.31 an attempt that is given back stays so after a restart", PLAIN, async (house) => {
  await written(house, "jobs/x", "a");
  await written(house, "other/x", "b");
  const worker = await workerOn(house, 1, ["jobs", "other"]);
  await taken(worker);
  await taken(worker);
  await until("the attempt", async () => (await queueOf(house).store.worst(1))[0].attempts === 1);
  await crash(house, worker);
  await house.restart();
  const [{ attempts, firstDelivered, lastDelivered }] = await queueOf(house).store.read(0, 1, 1);
  assert.deepEqual([attempts, firstDelivered, lastDelivered], [0, 0n, 0n]);
});

Deno.test("D14.31 a job that was sent into a dead link is excused three times", async () => {
  await using house = await House.open(PLAIN);
  await written(house, "jobs/x", "a");
  const attempts = [];
  using stack = new DisposableStack();
  for (let round = 0; round < 6; round++) {
    const worker = stack.use(await workerOn(house, 1, ["jobs"], "on a bad link"));
    await queueOf(house).settled();
    await house.time.pass(20 * SECOND);
    attempts.push(attempt(await worker.expectPublish()));
  }
  assert.deepEqual(attempts, [1, 1, 1, 1, 2, 3]);
});

async function publishWithExpiry(house: House, expiries: Record<string, number>): Promise<void> {
  using office = await house.client();
  for (const [name, messageExpiry] of Object.entries(expiries)) {
    await published(office, "jobs/x", name, { properties: { messageExpiry } });
  }
}

overBoth(
  "D14.35 an expired job dies without a worker, also after a restart",
  PLAIN,
  async (house) => {
    await publishWithExpiry(house, { lasting: 3_600, first: 2, second: 60 });
    const leaves = (depth: number) =>
      until("the move", () => queueOf(house).store.depth() === depth);
    await house.time.pass(2 * SECOND);
    await leaves(2);
    assert.equal(queueOf(house).moves.expired, 1);
    await house.restart();
    await until("the second move", async () => {
      await house.time.pass(10 * SECOND);
      return queueOf(house).store.depth() === 1;
    });
    using reader = await member(house, "reader", "jobs/__dlq/#");
    await gets(reader, "first", "second");
    using worker = await workerOn(house);
    assert.equal(text(await taken(worker)), "lasting");
  },
);

Deno.test("D14.35 a job with an expiry of 0 reaches only a worker that waits", async () => {
  await using house = await House.open(PLAIN);
  await publishWithExpiry(house, { missed: 0 });
  using worker = await workerOn(house);
  assert.deepEqual(await sentTo(house, worker), []);
  await publishWithExpiry(house, { awaited: 0 });
  assert.equal(text(await taken(worker)), "awaited");
});

Deno.test("D14.35 a retried dead letter does not expire at once again", async () => {
  await using server = await InProcessServer.start({ channels: "jobs: {type: queue}" });
  const queue = server.broker.routes.channel("jobs");
  await server.publish(["jobs/x", "a", { properties: { messageExpiry: 0 } }]);
  await server.time.pass(10 * SECOND);
  await until("the dead letter", () => queue.unresolved.count() === 1);
  await queue.unresolved.retry(undefined, () => {});
  const [{ message }] = await queue.store.read(0, 1, 1);
  assert.equal(message.properties.messageExpiry, undefined);
});

Deno.test("D14.36 new dead letters raise an alert, unless their publisher's expiry made them", async () => {
  await using server = await InProcessServer.start({
    channels: "jobs: {type: queue, job_expires_after: 1m}",
  });
  const die = async (properties = {}) => {
    await server.publish(["jobs/x", "a", { properties }]);
    await until("the dead letter", async () => {
      await server.time.pass(10 * SECOND);
      return server.broker.routes.channel("jobs").store.depth() === 0;
    });
  };
  const alerts = async () =>
    (await server.answer("overview/status")).problems
      .filter(({ kind }) => kind === "dead_letters").map(({ alert_topics }) => alert_topics ?? []);
  const name = "dead_letters/jobs";
  const topic = `$SYS/alerts/broker/${name}`;
  await die({ messageExpiry: 1 });
  await server.restart();
  assert.deepEqual(await alerts(), [[]]);
  {
    using office = await WireClient.connected(server.port, { keepAlive: 0 });
    await office.subscribe({ subscriptions: [{ filter: topic, qos: 0 }] });
    await office.expectSuback(1, [0]);
    await die();
    await server.time.pass(20 * SECOND);
    assert.match(text(await office.expectPublish(topic)), /"firing".*new dead letters/);
  }
  await server.restart(30 * MINUTE);
  assert.deepEqual(await alerts(), [[name]]);
  await server.time.leap(30 * MINUTE);
  assert.deepEqual(await alerts(), [[]]);
  await die();
  assert.deepEqual(await alerts(), [[name]]);
  await server.broker.routes.channel("jobs").unresolved.purge(undefined);
  await server.time.pass(10 * SECOND);
  assert.deepEqual(await alerts(), []);
});
