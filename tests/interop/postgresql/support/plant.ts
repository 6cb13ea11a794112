/** Brokers with a channel, a queue, an AMQP queue and a table, and clients that know what they were promised. */
import assert from "node:assert/strict";
import * as amqp from "../../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../../amqp/support/client.ts";
import { cutOff, Publisher } from "../../../crash/publisher.ts";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
} from "../../../support/broker_process.ts";
import { ask } from "../../../support/http.ts";
import { freePort } from "../../../support/ports.ts";
import { until } from "../../../support/wait.ts";
import type { PostgresServer } from "./server.ts";
import { findingsIn } from "./subject.ts";

export type Member = BrokerProcess & { readonly amqp: number; readonly operations: number };

/** What `/health` says; undefined while nothing listens. */
export async function health(
  { operations: port }: { operations: number },
): Promise<string | undefined> {
  try {
    const { status, body } = await ask({ hostname: "127.0.0.1", port }, "/health");
    return `${status} ${JSON.parse(body).status}`;
  } catch (error) {
    if (!cutOff(error)) throw error;
  }
}

export function serving(broker: Member): Promise<unknown> {
  return until("the broker to serve", async () => await health(broker) === "200 ok", 60_000);
}

/**
 * Returns when it stands by, or serves.
 * @param more further top-level keys of the configuration
 */
export async function member(
  config: BrokerOptions,
  command?: readonly string[],
  more = "",
): Promise<Member> {
  const ports = { amqp: freePort(), operations: freePort() };
  const listeners = Object.entries(ports).map(([name, port]) =>
    `${name}: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`
  );
  const broker = await BrokerProcess.start(
    (place) =>
      configurationText(place, {
        broker: [
          "standby: true",
          "session: {ack_commit_interval: 50ms, will_grace: 1s}",
          ...listeners,
        ].join("\n"),
        channels: "crash: {type: append}\njobs: {type: queue}",
        ingest: "routes: [{filter: crash/#, table: readings}]",
        ...config,
      }).replace("providers:", "$&\n      ram: {type: memory, snapshot_dir: none}")
        // The page has a port of its own here, and the first release with PostgreSQL lacks this key.
        .replace("  start_link: false\n", "") + more,
    undefined,
    command && (() => command),
    async () => await health(ports) !== undefined,
  );
  return Object.assign(broker, ports);
}

class JobPublisher extends Publisher {
  override readonly topic = "jobs/new";
}

class AmqpPublisher extends Publisher {
  #stopped = false;

  override async run(port: number, window: number): Promise<void> {
    this.first = this.acknowledged = this.sent;
    this.#stopped = false;
    using client = await AmqpClient.connected(port);
    await client.call(amqp.queueDeclare(1, "kept", { durable: true }), "queue.declare-ok");
    await client.call(amqp.confirmSelect(1), "select-ok");
    const next = () =>
      amqp.publish(1, "", "kept", this.payload(this.sent++), { properties: amqp.PERSISTENT });
    try {
      while (!this.#stopped) {
        await client.send(...Array.from({ length: window }, next));
        while (this.acknowledged < this.sent) {
          const { name, delivery } = await client.next(20_000);
          // A broker that stops closes the connection.
          if (name === "close") return;
          assert.equal(name, "ack");
          this.acknowledged = this.first + delivery;
        }
      }
    } catch (error) {
      // Any other error is that of a connection whose broker was killed.
      if (error instanceof assert.AssertionError) throw error;
    }
  }

  override stop(): void {
    this.#stopped = true;
  }
}

const PLACES = [
  [0, "SELECT encode(payload, 'escape') FROM records WHERE channel = 'crash' ORDER BY \"offset\""],
  [0, "SELECT doc ->> 'payload' FROM readings ORDER BY _id"],
  [1, "SELECT encode(payload, 'escape') FROM queue_items ORDER BY \"offset\""],
  [2, "SELECT encode(body, 'escape') FROM amqp_msg ORDER BY seq"],
] as const;

export class Load {
  readonly #publishers = [new Publisher(0), new JobPublisher(1), new AmqpPublisher(2)];
  readonly #promised: number[][] = [[], [], []];
  #running: Promise<unknown> = Promise.resolve();

  async begin(broker: { port: number; amqp: number }, window: number): Promise<void> {
    this.#running = Promise.all(
      this.#publishers.map((each) =>
        each.run(each instanceof AmqpPublisher ? broker.amqp : broker.port, window)
      ),
    );
    await this.flowing();
  }

  /** Until each publisher has an acknowledgement of something that it has not sent yet. */
  async flowing(): Promise<void> {
    const sent = this.#publishers.map((each) => each.sent);
    const flows = until(
      "acknowledgements",
      () => this.#publishers.every((each, i) => each.acknowledged > sent[i]),
    );
    await Promise.race([flows, this.#running.then(() => flows)]);
  }

  async end(): Promise<void> {
    for (const each of this.#publishers) each.stop();
    await this.#running;
    for (const { number, first, acknowledged } of this.#publishers) {
      for (let i = first; i < acknowledged; i++) this.#promised[number].push(i);
    }
  }

  /** Everything acknowledged is there, once and in order. @return the number in each record */
  async check(server: PostgresServer, schema: string): Promise<number[]> {
    const all: number[][] = [];
    for (const [publisher, select] of PLACES) {
      const stored = (await server.sql(schema, select)).map(([text]) =>
        Publisher.read(text).sequence
      );
      assert.ok(
        stored.every((number, i) => i === 0 || number > stored[i - 1]),
        `twice or out of order: ${select}`,
      );
      assert.deepEqual(
        [...new Set(this.#promised[publisher]).difference(new Set(stored))],
        [],
        `missing: ${select}`,
      );
      all.push(stored);
    }
    assert.deepEqual(all[1], all[0], "a record and its row are one transaction");
    assert.deepEqual(await findingsIn(server, schema), []);
    console.log(
      `acknowledged records, jobs and AMQP messages: ${
        this.#promised.map(({ length }) => length).join(", ")
      }`,
    );
    return all[0];
  }
}
