/** Scenes in which what is stored grows. */
import assert from "node:assert/strict";
import { AmqpClient } from "../../tests/amqp/support/client.ts";
import { left, published, subscribed } from "../../tests/support/clients.ts";
import { freePort } from "../../tests/support/ports.ts";
import { request } from "../../tests/support/requests.ts";
import { sleep } from "../../tests/support/wait.ts";
import { WireClient } from "../../tests/support/wire.ts";
import { amqpListener, fill, fillQueue, kept, receive, work } from "../support/traffic.ts";
import { cost, costOfEach, type Measure, type Scene, stopAndStart } from "./scene.ts";

/** Records or values that a reader finds, spread evenly among those of others. */
const OWN = 20;

/** Its deadline makes the broker sweep every second. */
const BRIEF = "brief: {type: append, retention_period: 10s}";

function isOwn(i: number, from: number, to: number): boolean {
  return (i - from) % ((to - from) / OWN) === 0;
}

async function read(port: number, filter: string, count: number): Promise<void> {
  using client = await WireClient.connected(port);
  await subscribed(client, filter, 0);
  await receive(client, count);
}

const idleSecond: Measure = (broker) => cost(broker, 1.1, () => sleep(1100));

export const records: Scene = {
  name: "records",
  sizes: [10_000, 100_000, 1_000_000],
  shortSizes: [2_000, 60_000],
  providers: ["sqlite", "memory"],
  config: () => ({ channels: "log: {type: append}" }),
  grow: ({ port }, from, to) =>
    fill(port, from, to, (i) => `log/${isOwn(i, from, to) ? `own${to}` : i % 1000}/reading`),
  rows: {
    "a new reader of its 20": (broker, size) =>
      costOfEach(broker, 10, () => read(broker.port, `log/own${size}/#`, OWN)),
    async "a seek by time"(broker) {
      using client = await kept(broker.port, "seeker");
      return await costOfEach(broker, 20, async () => {
        assert.equal(
          (await request(client, "$saguin/consumer/log/seek", new Date().toISOString())).code,
          0,
        );
      });
    },
    "a record, replaying a tenth": (broker, size) =>
      cost(broker, size / 10, () => read(broker.port, "log/#", size / 10)),
    "a publish": (broker) =>
      cost(broker, 200, () => fill(broker.port, 0, 200, (i) => `log/${i}/reading`)),
    "a record, at a stop and start": stopAndStart,
  },
};

export const values: Scene = {
  name: "values",
  sizes: [2_000, 20_000, 200_000],
  shortSizes: [1_000, 30_000],
  providers: ["sqlite", "memory"],
  config: () => ({ channels: `cfg: {type: latest, retention_period: 1d}\n${BRIEF}` }),
  async grow({ port }, from, to) {
    const rest = (i: number) => `${i}/${isOwn(i, from, to) ? `own${to}` : i % 10}`;
    await fill(port, from, to, (i) => `cfg/${rest(i)}`);
    await fill(port, from, to, (i) => `kept/${rest(i)}`, { retain: true });
  },
  rows: {
    "SUBSCRIBE a/+/b to 20, latest": (broker, size) =>
      costOfEach(broker, 10, () => read(broker.port, `cfg/+/own${size}`, OWN)),
    "the same, retained": (broker, size) =>
      costOfEach(broker, 10, () => read(broker.port, `kept/+/own${size}`, OWN)),
    async "a return to one change"(broker) {
      using writer = await WireClient.connected(broker.port);
      const first = await kept(broker.port, "returning", true);
      await subscribed(first, "cfg/#", 1, { retainHandling: 2 });
      await left(first);
      return await costOfEach(broker, 10, async (i) => {
        await published(writer, `cfg/last/${i}`, "changed");
        const reader = await kept(broker.port, "returning");
        await receive(reader, 1);
        await left(reader);
      });
    },
    "a second of idle sweeps": idleSecond,
  },
};

export const jobs: Scene = {
  name: "jobs",
  sizes: [2_000, 20_000, 200_000],
  shortSizes: [1_000, 30_000],
  providers: ["sqlite", "memory"],
  config: () => ({ channels: `jobs: {type: queue, job_expires_after: 1d}\n${BRIEF}` }),
  grow: ({ port }, from, to) => fill(port, from, to, (i) => `jobs/${i}`),
  rows: {
    "a job, queued and done": (broker) =>
      cost(broker, 100, async () => {
        await fill(broker.port, 0, 100, (i) => `jobs/${i}`);
        using worker = await WireClient.connected(broker.port);
        await subscribed(worker, "$saguin/queue/jobs");
        await work(worker, 100);
      }),
    "a second of idle sweeps": idleSecond,
  },
};

let amqpPort = 0;

export const messages: Scene = {
  name: "messages",
  sizes: [2_000, 20_000, 200_000],
  shortSizes: [500, 15_000],
  providers: ["sqlite"],
  config: () => ({ broker: amqpListener(amqpPort = freePort()) }),
  async grow(_, from, to) {
    using client = await AmqpClient.connected(amqpPort);
    await client.declare("orders", { durable: true });
    await fillQueue(client, "orders", to - from);
  },
  rows: {
    async "an AMQP publish and get"(broker) {
      using client = await AmqpClient.connected(amqpPort);
      return await cost(broker, 100, async () => {
        await fillQueue(client, "orders", 100);
        for (let i = 0; i < 100; i++) {
          assert.equal((await client.get("orders", true)).name, "get-ok");
        }
      });
    },
  },
};

export const channels: Scene = {
  name: "channels",
  sizes: [100, 1_000, 10_000],
  shortSizes: [100, 1_000],
  providers: ["memory"],
  config: () => ({}),
  async grow(broker, from, to, configure) {
    await broker.stop();
    configure({
      channels: Array.from({ length: to }, (_, i) => `c${i}: {type: append}`).join("\n"),
    });
    await broker.startAgain();
    await fill(broker.port, from, to, (i) => `c${i}/x`);
  },
  rows: { "a channel, at a stop and start": stopAndStart },
};
