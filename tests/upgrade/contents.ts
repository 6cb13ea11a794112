/** Something of everything that a broker keeps: how an earlier release is given it, and how it is found again. */
import assert from "node:assert/strict";
import { amqpListener, fill, receive } from "../../bench/support/traffic.ts";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { type BrokerProcess, configurationText, type Place } from "../support/broker_process.ts";
import {
  left,
  nothingBeforeMarker,
  published,
  subscribed,
  taken,
  takenAll,
} from "../support/clients.ts";
import type { ConnectOptions } from "../support/mqtt_bytes.ts";
import { freePort } from "../support/ports.ts";
import { sleep, until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { Services } from "./services.ts";
import { openDatabase } from "../support/database.ts";

/** A database after a stop, one with the log that a SIGKILL left, and the snapshots of a memory provider. */
export const KINDS = ["stopped", "killed", "snapshots"] as const;
export type Kind = typeof KINDS[number];

/** Each release's SQLite schema, and its folder in fixtures/stored. */
export const RELEASES = [
  { commit: "9b16071", schema: 20, folder: "schema-20" },
  { commit: "6d4f713", schema: 21, folder: "schema-21" },
  { commit: "f744dc1f", schema: 22, folder: "schema-22" },
  { commit: "3d60cf96", schema: 22, folder: "schema-22-3d60cf96" },
  { commit: "169433f4", schema: 22, folder: "schema-22-169433f4" },
  { commit: "0ae012c6", schema: 22, folder: "schema-22-0ae012c6" },
  { commit: "391b364c", schema: 22, folder: "schema-22-391b364c" },
  { commit: "1c7a1f63", schema: 22, folder: "schema-22-1c7a1f63" },
  { commit: "b0ecd1d1", schema: 22, folder: "schema-22-b0ecd1d1" },
  { commit: "fd7531d2", schema: 22, folder: "schema-22-fd7531d2" },
  { commit: "72071b89", schema: 22, folder: "schema-22-72071b89" },
] as const;

export interface ContentsOptions {
  /** The SQLite schema of the release. Releases from 21 on also store a consumer group and a rollup. */
  readonly schema?: number;
  readonly records?: number;
  /** Keeps everything in PostgreSQL. `column` returns the first column of a statement's answer. */
  readonly postgresql?: { readonly url: string; column(sql: string): Promise<unknown[]> };
}

const ROLLED_UP_ROUTE = `  - filter: meter/#
    table: meters
    columns: {n: INTEGER}
    rollups: [{table: meters_daily, every: 1d, values: [n]}]`;

/** Seconds: nothing in a fixture runs out while it lies in the repository. */
export const CENTURY = 3_153_600_000;

const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

export class Contents {
  readonly #amqpPort = freePort();

  readonly records: number;
  readonly #hasGroupAndRollup: boolean;
  readonly #services: Services | undefined;

  constructor(private readonly kind: Kind, private readonly options: ContentsOptions = {}) {
    this.records = options.records ?? 2_100;
    this.#hasGroupAndRollup = (options.schema ?? 20) >= 21;
    if ((options.schema ?? 20) >= 22) {
      this.#services = new Services(kind === "snapshots" ? undefined : this.#amqpPort, CENTURY);
    }
  }

  readonly configuration = (place: Place, providerKeys?: string): string => {
    const tables = this.kind !== "snapshots";
    const services = this.#services;
    return configurationText(place, {
      provider: tables ? "sqlite" : "memory",
      url: this.options.postgresql?.url,
      snapshotDir: place.directory,
      providerKeys,
      limits: `max_session_expiry: ${CENTURY}s\nmax_message_size: 16KiB`,
      mqtt: services && "allow_anonymous: true",
      broker: [
        `qos2: {expires_after: ${CENTURY}s}`,
        tables ? amqpListener(this.#amqpPort) : "",
        services?.blocks(place),
      ].join("\n"),
      channels: "log: {type: append}\nstate: {type: latest}\njobs: {type: queue}" +
        (services ? "\nevents: {type: append}" : ""),
      // A name that a later schema might have wanted for itself.
      ingest: tables
        ? `routes:\n  - plant/#:subscriptions\n${this.#hasGroupAndRollup ? ROLLED_UP_ROUTE : ""}`
        : undefined,
    }) + (services?.bridges() ?? "");
  };

  /** Stores everything, and ends the broker in the way of its kind. */
  async store(broker: BrokerProcess): Promise<void> {
    const { port } = broker;
    using writer = await WireClient.connected(port);
    using reader = await session(port, "reader", false);
    await reader.subscribe({
      subscriptions: [{ filter: "log/7/#", qos: 1 }],
      properties: { subscriptionIdentifiers: [9] },
    });
    await reader.expectSuback(1, [1]);
    await published(writer, "log/7/read", "before");
    await taken(reader, "log/7/read");
    await left(reader);
    await fill(port, 0, this.records, (i) => `log/${i % 100}/${i}`);

    if (this.#hasGroupAndRollup) {
      using consumer = await session(port, "consumer", false);
      await subscribed(consumer, "$share/team/log/7/read");
      await taken(consumer, "log/7/read", "before");
      await left(consumer);
    }
    using member = await session(port, "member", false);
    await subscribed(member, "$share/desk/orders");
    await left(member);
    await published(writer, "orders", "for the group");
    using listener = await session(port, "listener", false);
    await subscribed(listener, 'news/"ü"/+');
    await published(writer, 'news/"ü"/1', "in flight");
    await listener.expectPublish();
    using holder = await session(port, "holder", false, {
      topic: "wills",
      payload: "gone",
      qos: 1,
      properties: { willDelay: CENTURY },
    });
    await holder.publish({ topic: "state/held", payload: "once", qos: 2, packetId: 5 });
    await holder.expectPubrec(5);
    await published(writer, "state/door", "open", { properties: { contentType: "text/plain" } });
    await published(writer, "lamp", "on", { retain: true });
    await published(writer, "jobs/1", "tried");
    using worker = await WireClient.connected(port);
    await subscribed(worker, "$saguin/queue/jobs");
    await taken(worker, "jobs/1");
    await this.#services?.store(port);

    if (this.kind !== "snapshots") {
      using client = await AmqpClient.connected(this.#amqpPort);
      await client.declare("plant", { durable: true });
      await client.call(amqp.queueBind(1, "plant", "amq.topic", "plant.#"), "bind-ok");
      await published(writer, "plant/a", '{"n":1}');
      if (this.#hasGroupAndRollup) {
        await published(writer, "meter/a", '{"n":40}');
        await until("the rollup", async () => (await this.#rolledUp(broker)) === 40);
      }
    }
    // Acknowledgements are written a moment after they came, and nothing tells a client when.
    await sleep(1_000);
    if (this.kind === "killed") await broker.kill();
    else assert.equal((await broker.stop()).code, 0);
  }

  /** Fails unless all of it is there, and works on. */
  async find(broker: BrokerProcess): Promise<void> {
    const { port } = broker;
    await this.#services?.find(port);
    using reader = await session(port, "reader", true);
    let next = 7;
    await receive(reader, this.records / 100, ({ topic, properties }) => {
      assert.deepEqual([topic, properties.subscriptionIdentifiers], [`log/7/${next}`, [9]]);
      next += 100;
    });
    using client = await WireClient.connected(port);
    await nothingBeforeMarker(reader, client, "log/7/marker");
    await subscribed(client, "log/#", 0);
    await client.expectPublish("log/7/read", "before");
    next = 0;
    await receive(client, this.records + 1, ({ topic }) => {
      assert.equal(topic, next < this.records ? `log/${next % 100}/${next++}` : "log/7/marker");
    });

    if (this.#hasGroupAndRollup) {
      await client.unsubscribe({ filters: ["log/#"] });
      await client.expectUnsuback(1);
      using consumer = await session(port, "consumer", true);
      await nothingBeforeMarker(consumer, client, "log/7/read");
    }
    using member = await session(port, "member", true);
    await taken(member, "orders", "for the group");
    using listener = await session(port, "listener", true);
    await taken(listener, 'news/"ü"/1', "in flight");
    using holder = await session(port, "holder", true);
    await holder.pubrel(5);
    await holder.expectPubcomp(5);
    await subscribed(client, "state/#");
    const values = (await takenAll(client, 2)).map((
      each,
    ) => [text(each.payload), each.properties.contentType]);
    assert.deepEqual(values.sort(), [["once", undefined], ["open", "text/plain"]]);
    await subscribed(client, "lamp");
    await taken(client, "lamp", "on");
    await subscribed(client, "$saguin/queue/jobs");
    const job = await taken(client, "jobs/1", "tried");
    assert.equal(new Map(job.properties.userProperties).get("saguin-attempt"), "2");

    if (this.kind === "snapshots") return;
    await published(client, "plant/b", '{"n":2}');
    using consumer = await AmqpClient.connected(this.#amqpPort);
    assert.deepEqual(await consumer.drain("plant"), ['{"n":1}', '{"n":2}']);
    assert.deepEqual(await this.#column(broker, "SELECT _topic FROM subscriptions ORDER BY _id"), [
      "plant/a",
      "plant/b",
    ]);
    if (!this.#hasGroupAndRollup) return;
    await published(client, "meter/a", '{"n":2}');
    await until("the rollup to go on", async () => (await this.#rolledUp(broker)) === 42);
  }

  async #rolledUp(broker: BrokerProcess): Promise<number> {
    return Number((await this.#column(broker, "SELECT sum(n_sum) FROM meters_daily"))[0]);
  }

  async #column({ database }: BrokerProcess, sql: string): Promise<unknown[]> {
    return await this.options.postgresql?.column(sql) ?? query(database, sql);
  }
}

export async function session(
  port: number,
  clientId: string,
  present: boolean,
  will?: ConnectOptions["will"],
): Promise<WireClient> {
  const client = await WireClient.open(port);
  await client.connect({
    clientId,
    cleanStart: false,
    keepAlive: 0,
    will,
    properties: { sessionExpiry: CENTURY },
  });
  assert.equal((await client.expectConnack()).sessionPresent, present, clientId);
  return client;
}

/** The first column of what a statement answers. */
export function query(path: string, sql: string): unknown[] {
  const database = openDatabase(path);
  try {
    return database.prepare(sql).all().map((row) => Object.values(row)[0]);
  } finally {
    database.close();
  }
}
