/** Scenarios for AMQP's flag `redelivered` across stops and kills, on SQLite or PostgreSQL. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient, type Received, text } from "../amqp/support/client.ts";
import { type BrokerOptions, BrokerProcess, configurationText } from "../support/broker_process.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { freePort } from "../support/ports.ts";
import { seeded } from "../support/random.ts";

const ARGUMENTS = {
  classic: {},
  ranked: { "x-max-priority": 9 },
  quorum: { "x-queue-type": "quorum", "x-delivery-limit": 1000 },
};
const KINDS = [...Object.keys(ARGUMENTS), "jobs"];
/** A start is costly, so each one serves several queues of each kind. */
const QUEUES = KINDS.flatMap((kind) => [1, 2, 3, 4].map((n) => `${kind}${n}`));
const isChannel = (queue: string) => queue.startsWith("jobs");

export class Shop implements AsyncDisposable {
  broker!: BrokerProcess;
  readonly #port = freePort();

  /** @param disk a `SmallDisk` for the database */
  static async open(options: BrokerOptions = {}, disk?): Promise<Shop> {
    const shop = new Shop();
    const command = disk && (() => disk.command());
    shop.broker = await BrokerProcess.start(shop.text(options, disk), undefined, command);
    using client = await shop.client();
    for (const queue of QUEUES.filter((queue) => !isChannel(queue))) {
      await client.declare(queue, { durable: true, args: ARGUMENTS[queue.slice(0, -1)] });
    }
    return shop;
  }

  text(options: BrokerOptions, disk?) {
    return (place) =>
      configurationText(
        { ...place, ...disk && { database: `${disk.path}/broker.db` } },
        {
          broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${this.#port}"}}}`,
          channels: QUEUES.filter(isChannel)
            .map((name) => `${name}: {type: queue, filter: ${name}, visibility_timeout: 1h}`)
            .join("\n"),
          ...options,
        },
      );
  }

  async client(): Promise<AmqpClient> {
    const client = await AmqpClient.connected(this.#port);
    await client.call(amqp.confirmSelect(1), "select-ok");
    return client;
  }

  /** Adds `count` messages to an AMQP queue, and as many jobs to a `queue` channel. */
  async fill(count = 1, body = "order"): Promise<void> {
    using client = await this.client();
    for (let n = 0; n < count; n++) {
      for (const queue of ["classic1", "jobs1"]) await publish(client, queue, body);
    }
  }

  /** Gets the first of both, acknowledges neither, and returns their flags. */
  async flags(): Promise<boolean[]> {
    using client = await this.client();
    const got = [await client.get("classic1"), await client.get("jobs1")];
    assert.deepEqual(got.map(({ name }) => name), ["get-ok", "get-ok"]);
    return got.map(({ redelivered }) => redelivered);
  }

  async stop(): Promise<void> {
    assert.equal((await this.broker.stop()).code, 0, this.broker.lines.join("\n"));
  }

  async restart(): Promise<void> {
    await this.stop();
    await this.broker.startAgain();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.broker[Symbol.asyncDispose]();
  }
}

function publish(client: AmqpClient, queue: string, body: string, priority = 0) {
  const properties = { deliveryMode: 2, priority };
  const exchange = isChannel(queue) ? "amq.topic" : "";
  return client.call(amqp.publish(1, exchange, queue, body, { properties }), "ack");
}

/** Like Symfony Messenger with `max_retries: 0`, the worker rejects a flagged job without running it. */
export async function runsEveryJobAfterRestart(options: BrokerOptions): Promise<void> {
  await using shop = await Shop.open(options);
  await shop.fill(50);
  await shop.restart();
  using worker = await shop.client();
  for (const queue of ["classic1", "jobs1"]) {
    let ran = 0;
    for (let job; (job = await worker.get(queue)).name === "get-ok";) {
      if (!job.redelivered) ran++;
      const { delivery } = job;
      await worker.send(job.redelivered ? amqp.reject(1, delivery, false) : amqp.ack(1, delivery));
    }
    assert.equal(ran, 50, queue);
  }
}

const step = fc.record({
  queue: fc.constantFrom(...QUEUES),
  does: fc.constantFrom("publish", "publish", "hold", "ack", "prefetch", "recover", "drain"),
  priorities: fc.array(fc.constantFrom(0, 3, 7), { minLength: 1, maxLength: 4 }),
});
const ENDS = ["stop", "stop", "stop", "stop", "kill"];
const history = fc.record({
  ends: fc.shuffledSubarray(ENDS, { minLength: ENDS.length }),
  runs: fc.tuple(...ENDS.map(() => fc.array(step, { minLength: 70, maxLength: 80 }))),
});

/** A message has the flag exactly if it was delivered before, or was stored at a kill. */
export function flagsFollowTheModel(options: () => BrokerOptions): Promise<void> {
  const property = fc.asyncProperty(history, async ({ ends, runs }) => {
    await using shop = await Shop.open(options());
    const flagged = new Map<string, boolean>();
    const had = new Set<string>();
    const judge = (message: Received) => {
      assert.equal(message.redelivered, flagged.get(text(message)), text(message));
      flagged.set(text(message), true);
      had.add(text(message));
    };
    const take = async (client: AmqpClient, queue: string, most: number, acks: boolean) => {
      for (let got; most-- > 0 && (got = await client.get(queue)).name === "get-ok";) {
        judge(got);
        if (acks) await client.send(amqp.ack(1, got.delivery));
      }
    };
    const play = async (client: AmqpClient, { queue, does, priorities }) => {
      if (does === "publish") {
        for (const priority of priorities) {
          const body = `${queue} ${flagged.size}`;
          flagged.set(body, false);
          await publish(client, queue, body, priority);
        }
      } else if (does === "recover") await client.call(amqp.recover(1, true), "recover-ok");
      else if (does === "prefetch") {
        await client.call(amqp.qos(1, 2), "qos-ok");
        const { messages } = await client.declare(queue, { passive: true });
        await client.call(amqp.consume(1, queue, { tag: "c" }), "consume-ok");
        (await client.deliveries(Math.min(2, messages))).forEach(judge);
        await client.call(amqp.cancel(1, "c"), "cancel-ok");
      } else await take(client, queue, does === "drain" ? Infinity : 1, does !== "hold");
    };
    for (const [i, end] of ends.entries()) {
      using client = await shop.client();
      for (const each of runs[i]) await play(client, each);
      if (end === "stop") await Promise.all([shop.stop(), client.expectClose(320)]);
      else {
        await shop.broker.kill();
        for (const body of flagged.keys()) flagged.set(body, true);
      }
      await shop.broker.startAgain();
    }
    using client = await shop.client();
    for (const queue of QUEUES) await take(client, queue, Infinity, true);
    assert.equal(had.size, flagged.size);
  });
  const seed = seeded("redelivered").below(2 ** 31);
  return fc.assert(property, { seed, numRuns: CAMPAIGN, endOnFailure: true });
}

/** An operator may lower `max_bytes` below what is stored. */
export async function marksInOverfullStorage(options: BrokerOptions): Promise<void> {
  await using shop = await Shop.open(options);
  await shop.fill(15, "x".repeat(60_000));
  shop.broker.configure(shop.text({
    ...options,
    limits: "max_message_size: 64KiB",
    providerKeys: `${options.providerKeys ?? ""}\nmax_bytes: 1MiB`,
  }));
  await shop.restart();
  assert.deepEqual(await shop.flags(), [false, false]);
  await shop.stop();
}
