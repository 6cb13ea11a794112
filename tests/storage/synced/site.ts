/** A broker on a card that keeps only what was flushed, and that flushes only when it is asked to. */
import assert from "node:assert/strict";
import { basename } from "node:path";
import { SqliteProvider } from "../../../src/storage/sqlite/provider.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { openDatabase } from "../../support/database.ts";
import type { ConnectOptions } from "../../support/mqtt_bytes.ts";
import { freePort, returnPorts } from "../../support/ports.ts";
import { HOUR, InProcessServer } from "../../support/server.ts";
import { sleep } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

export interface SiteOptions {
  /** Absent, the file leaves the key out. */
  readonly acknowledge?: "committed" | "synced";
  /** True puts the channels into a provider of their own. */
  readonly apart?: boolean;
  readonly listen?: string;
  /** Further channels. */
  readonly channels?: string;
  /** Further top-level keys of the configuration. */
  readonly more?: string;
}

export const DURABLE = { cleanStart: false, properties: { sessionExpiry: 3_600 } };

function copyOf(path: string): Uint8Array {
  using database = openDatabase(path, { readOnly: true });
  return database.serialize();
}

class Card {
  /** What a power cut leaves of each database, by its path. */
  readonly kept = new Map<string, Uint8Array>();
  flushes = 0;
  flushMs = 5;
  failing = false;
  #stall: PromiseWithResolvers<void> | undefined;

  stall(): void {
    this.#stall = Promise.withResolvers();
  }

  resume(): void {
    this.#stall?.resolve();
    this.#stall = undefined;
  }

  /** A flush covers what was committed when it began. The pause lets an early answer get ahead of it. */
  async flush(path: string): Promise<void> {
    this.flushes++;
    if (this.failing) throw new Error("Input/output error");
    const committed = copyOf(path);
    await sleep(this.flushMs);
    await this.#stall?.promise;
    this.kept.set(path, committed);
  }
}

export class CardSite implements AsyncDisposable {
  readonly card = new Card();
  readonly server: InProcessServer;
  readonly httpPort = freePort();
  readonly amqpPort = freePort();
  readonly #clients = new DisposableStack();

  private constructor(private readonly options: SiteOptions) {
    const { acknowledge, apart, listen, channels = "", more } = options;
    const { card } = this;
    const storage = apart ? "other" : "store";
    this.server = new InProcessServer({
      acknowledge,
      listen,
      more,
      providerKeys: "read_connections: 0",
      otherProviders: ({ directory }) =>
        `other: {type: sqlite, file_path: ${directory}/other.db` +
        (acknowledge === undefined ? "}" : `, acknowledge: ${acknowledge}}`),
      broker: "session: {store_after: 1s}\n" +
        `http: {listen: {tcp: {address: 127.0.0.1:${this.httpPort}}}}\n` +
        `amqp: {listen: {tcp: {address: 127.0.0.1:${this.amqpPort}}}}`,
      channels: `log: {type: append, storage: ${storage}, start: tail}\n` +
        `jobs: {type: queue, storage: ${storage}}\n${channels}`,
      ingest: "routes: [{filter: meter/#, table: readings, columns: {n: INTEGER}}]",
      sqlite: class extends SqliteProvider {
        constructor(given) {
          const openLog = () => ({ syncData: () => card.flush(given.filePath), close() {} });
          super({ ...given, flushIntervalMs: HOUR, openLog });
        }
      },
    });
  }

  /** @param files the databases to start on, by the paths that they had */
  static async start(
    options: SiteOptions = {},
    files = new Map<string, Uint8Array>(),
  ): Promise<CardSite> {
    const site = new CardSite(options);
    for (const [path, bytes] of files) {
      Deno.writeFileSync(`${site.server.place.directory}/${basename(path)}`, bytes);
    }
    await site.server.start();
    return site;
  }

  get broker() {
    return this.server.broker;
  }

  async flush(): Promise<void> {
    for (const provider of this.broker.providers.values()) await provider.flush!();
  }

  /** Starts another broker on what is flushed at this moment. */
  afterPowerCut(): Promise<CardSite> {
    return CardSite.start(this.options, new Map(this.card.kept));
  }

  /** Starts another broker on what is committed at this moment. */
  afterKill(): Promise<CardSite> {
    const paths = [...this.card.kept.keys()];
    return CardSite.start(this.options, new Map(paths.map((path) => [path, copyOf(path)])));
  }

  /** Sends a CONNECT, and returns the client with its CONNACK. */
  async connect(clientId: string, options: ConnectOptions = DURABLE) {
    const client = this.#clients.use(await WireClient.open(this.server.port, options.level));
    await client.connect({ clientId, ...options });
    return { client, ...await client.expect("connack") };
  }

  /** Returns a connected client that has subscribed to `filter`, if there is one. */
  async client(clientId: string, filter?: string, qos = 1, options: ConnectOptions = DURABLE) {
    const { client, reasonCode } = await this.connect(clientId, options);
    assert.equal(reasonCode, 0);
    if (filter !== undefined) assert.ok(await subscribes(client, filter, qos));
    return client;
  }

  async amqp(): Promise<AmqpClient> {
    return this.#clients.use(await AmqpClient.connected(this.amqpPort));
  }

  /** Publishes at `qos`, and waits for the last answer. */
  async publish(topic: string, payload: string, qos = 1): Promise<void> {
    const client = await this.client("", undefined, 0, {});
    await client.publish({ topic, payload, qos });
    if (qos === 1) return void await client.expectPuback(1);
    await client.expectPubrec(1);
    await client.pubrel(1);
    await client.expectPubcomp(1);
  }

  /** Resumes a session, and returns what it gets ahead of a new message on `topic`. */
  async backlog(clientId: string, topic: string): Promise<string[]> {
    await this.publish(topic, "end");
    const { client, sessionPresent } = await this.connect(clientId);
    assert.ok(sessionPresent, "the session is gone");
    return await readToEnd(client);
  }

  filtersOf(clientId: string): string[] {
    return [...this.broker.sessions.get(clientId)!.subscriptions.keys()];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.card.failing = false;
    this.card.resume();
    this.#clients.dispose();
    await this.server[Symbol.asyncDispose]();
    returnPorts(this.server.port, this.server.operationsPort, this.httpPort, this.amqpPort);
  }
}

export async function subscribes(client: WireClient, filter: string, qos = 1): Promise<boolean> {
  await client.subscribe({ subscriptions: [{ filter, qos }] });
  return (await client.expect("suback")).reasonCodes[0] < 0x80;
}

/** Acknowledges the QoS 1 messages up to the payload `end`, and lists the packets before it. */
export async function readToEnd(client: WireClient): Promise<string[]> {
  const got: string[] = [];
  for (;;) {
    const packet = await client.next();
    if (packet.type !== "publish") {
      got.push(packet.type);
      continue;
    }
    const payload = new TextDecoder().decode(packet.payload);
    if (packet.qos === 1) await client.puback(packet.packetId);
    if (payload === "end") return got;
    got.push(payload);
  }
}

/** One kind of answer that promises stored state. */
export interface Answer {
  readonly name: string;
  /** True if it is also tried with the channels in a provider of their own. */
  readonly ofChannel?: boolean;
  /** True if the answer also comes after a failed flush. */
  readonly isNeverRefused?: boolean;
  /** Makes the state from which the client asks. */
  prepare(site: CardSite): Promise<Exchange>;
}

interface Exchange {
  /** Resolves to true when the answer arrives, or to false if the broker refuses. */
  ask(): Promise<boolean>;
  /** Fails unless a later broker has what the answer promised. */
  kept(after: CardSite): Promise<void>;
  /** Fails unless the broker, and one that follows it, are as they were before a refusal. */
  undone?(after: CardSite): Promise<void>;
}
