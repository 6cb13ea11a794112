/** The executable with every kind of destination, and with storage that a test fills and empties. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { ScriptedPeer } from "../../bridge/peers.ts";
import { rule, to } from "../../bridge/sites.ts";
import { askAt } from "../../http/gateway.ts";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
  type Place,
} from "../../support/broker_process.ts";
import { left, subscribed } from "../../support/clients.ts";
import { Metrics } from "../../support/metrics.ts";
import { type ConnectOptions, encodeConnect, packet, text } from "../../support/mqtt_bytes.ts";
import { freePort } from "../../support/ports.ts";
import { ProcessRig } from "../../support/process_rig.ts";
import type { SmallDisk } from "../../support/small_disk.ts";
import { until } from "../../support/wait.ts";
import { type Received, WireClient } from "../../support/wire.ts";

export type Version = "3.1" | "3.1.1" | "5";

export interface Storage {
  readonly options: BrokerOptions;
  /** If it is set, the disk is full, and the provider has no `max_bytes`. */
  readonly disk?: SmallDisk;
  readonly command?: string[];
  readonly bridges?: object;
}

export const EXCHANGE_TYPES = ["direct", "fanout", "topic", "headers"];

const CHANNELS = `
events: {type: append, start: tail}
state: {type: latest}
jobs: {type: queue}
printing: {type: queue, filter: printing}
work: {type: queue, done_on: puback}`;

export class FullSite extends ProcessRig {
  readonly peer = new ScriptedPeer();
  readonly #ports = { amqp: freePort(), http: freePort(), operations: this.operationsPort };
  #clients = new DisposableStack();

  private constructor(readonly storage: Storage) {
    super();
  }

  static async start(storage: Storage): Promise<FullSite> {
    const site = new FullSite(storage);
    const words = storage.disk?.command() ?? storage.command;
    const command = words && (() => words);
    site.broker = await BrokerProcess.start((place) => site.#text(place), undefined, command);
    await site.broker.line(/the broker is running/);
    await site.#declare();
    return site;
  }

  #text(place: Place): string {
    const { disk, options, bridges } = this.storage;
    const listeners = Object.entries(this.#ports).map(([name, port]) =>
      `${name}: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`
    );
    const rules = [rule("in", "state/bridged/#"), rule("out", "up/#", { keep: "1MiB" })];
    return configurationText(disk ? { ...place, database: `${disk.path}/broker.db` } : place, {
      limits: "max_message_size: 256KiB\nmax_client_id_length: 512",
      broker: [...listeners, "session: {will_grace: 1s}"].join("\n"),
      channels: CHANNELS,
      ingest: "routes: [{filter: meter/#, table: meter}]",
      ...options,
    }) + `bridges: ${JSON.stringify({ up: to(this.peer, rules), ...bridges })}\n`;
  }

  async #declare(): Promise<void> {
    const client = await this.amqp();
    const bind = (queue: string, exchange: string, key: string) =>
      client.call(amqp.queueBind(1, queue, exchange, key), "bind-ok");
    for (const queue of ["ballast", "orders"]) {
      await client.declare(queue, { durable: true });
      await bind(queue, "amq.topic", `${queue}.#`);
    }
    for (const type of EXCHANGE_TYPES) {
      const declare = amqp.exchangeDeclare(1, type, type, { durable: true });
      await client.call(declare, "exchange.declare-ok");
      await bind("orders", type, "orders");
    }
    await client.call(amqp.exchangeBind(1, "fanout", "direct", "onward"), "exchange.bind-ok");
    await client.call(amqp.exchangeBind(1, "fanout", "amq.topic", "onward"), "exchange.bind-ok");
    await client.call(
      amqp.exchangeBind(1, "amq.topic", "topic", "orders.back"),
      "exchange.bind-ok",
    );
    const { client: away } = await this.mqtt("5", { clientId: "away", cleanStart: false });
    await subscribed(away, "away/#");
    await subscribed(away, "$share/g/group/#");
    await left(away);
  }

  /** Sends a CONNECT. Without a clean start, it asks for a session that outlives the connection. */
  async mqtt(
    version: Version,
    options: ConnectOptions = {},
  ): Promise<{ client: WireClient; connack: Received<"connack"> }> {
    const level = version === "5" ? 5 : 4;
    const client = this.#clients.use(await WireClient.open(this.port, level));
    const properties = { sessionExpiry: options.cleanStart === false ? 3_600 : 0 };
    const connect = encodeConnect({ clientId: "visitor", level, properties, ...options });
    // MQTT 3.1 differs in the protocol's name and level, which come before the flags.
    const flagsAt = connect.indexOf("M".charCodeAt(0), 3) + 5;
    await client.send(
      version === "3.1" ? packet(0x10, text("MQIsdp"), [3], connect.subarray(flagsAt)) : connect,
    );
    return { client, connack: await client.expect("connack") };
  }

  async amqp(options = {}): Promise<AmqpClient> {
    return this.#clients.use(await AmqpClient.connected(this.#ports.amqp, options));
  }

  async post(topic: string, body: string, qos: number): Promise<number> {
    const target = `/v1/topics/${topic}?qos=${qos}${
      topic.startsWith("status") ? "&retain=true" : ""
    }`;
    return (await askAt(this.#ports.http, "POST", target, { body })).status;
  }

  /** The messages that sessions and groups lost in full storage. Ask once, because scrapes are cached. */
  async dropped(): Promise<number> {
    const metrics = Metrics.parse(
      (await askAt(this.#ports.operations, "GET", "/metrics", {})).body,
    );
    return ["saguin_session_deliveries_dropped_total", "saguin_shares_dropped_total"]
      .reduce((sum, name) => sum + metrics.sum(name, { cause: "storage_full" }), 0);
  }

  async problem(kind: string): Promise<string | undefined> {
    const { json } = await askAt(
      this.#ports.operations,
      "GET",
      "/v1/operations/overview/status",
      {},
    );
    return json.problems.find((each: { kind: string }) => each.kind === kind)?.text;
  }

  async get(topic: string): Promise<number> {
    return (await askAt(this.#ports.http, "GET", `/v1/topics/${topic}`, {})).status;
  }

  get database(): string {
    return this.broker.database;
  }

  get lines(): readonly string[] {
    return this.broker.lines;
  }

  /** Fills an AMQP queue until storage takes not even one byte. */
  async fill(): Promise<void> {
    const { client } = await this.mqtt("5", { clientId: "ballast" });
    this.storage.disk?.fillOnce();
    for (const bytes of [200_000, 30_000, 4_000, 500, 1]) {
      for (let code = 0; code === 0;) {
        await client.publish({ topic: "ballast", payload: "x".repeat(bytes), qos: 1, packetId: 1 });
        code = (await client.expect("puback")).reasonCode;
        assert.ok(code === 0 || code === 0x97, `the ballast got ${code}`);
      }
    }
    await left(client);
  }

  /** Resolves when AMQP publishers are no longer blocked. */
  async makeRoom(): Promise<void> {
    this.storage.disk?.empty();
    using client = await AmqpClient.connected(this.#ports.amqp, { properties: {} });
    await client.call(amqp.queuePurge(1, "ballast"), "purge-ok");
    await client.call(amqp.confirmSelect(1), "select-ok");
    await client.call(amqp.publish(1, "", "nowhere", ""), "ack");
    const ballast = "x".repeat(100_000);
    await until("room", async () => await this.post("ballast", ballast, 1) === 200);
  }

  async killAndStart(): Promise<void> {
    await this.broker.restart("kill", { awaited: /the broker is running/ });
    this.#clients.dispose();
    this.#clients = new DisposableStack();
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    this.#clients.dispose();
    this.peer[Symbol.dispose]();
    await super[Symbol.asyncDispose]();
  }
}
