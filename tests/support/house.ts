/**
 * A broker in the test's own process: the real core, the real stores, a real TCP listener, and a clock that
 * a test moves by hand. For rules of time, for stores that fail, and for what only counters tell; the
 * executable itself is driven by `broker_process.ts`.
 *
 * ```ts
 * await using house = await House.open({ provider: "sqlite", channels: "log:\n  type: append" });
 * using client = await house.client({ clientId: "a" });
 * await house.time.pass(60_000);
 * ```
 */
import type { Amqp } from "../../src/amqp/amqp.ts";
import type { Broker } from "../../src/broker/broker.ts";
import { Counters } from "../../src/broker/diagnostics/counters.ts";
import type { IngestService } from "../../src/server/services/ingest.ts";
import { makeProviders } from "../../src/server/providers.ts";
import { MemoryProvider } from "../../src/storage/memory/provider.ts";
import { SqliteProvider } from "../../src/storage/sqlite/provider.ts";
import type { Configuration } from "../../src/config/configuration.ts";
import { Admission } from "../../src/listeners/admission.ts";
import { MqttListener } from "../../src/mqtt/listeners/listener.ts";
import { systemClock } from "../../src/platform/time/clock.ts";
import { randomIds } from "../../src/platform/ids.ts";
import { HeapTimers } from "../../src/platform/time/timers.ts";
import { BROADCAST_LOG, type Provider, RETAINED } from "../../src/storage/contract.ts";
import { ManualTime, RecordingLog } from "../broker/rig.ts";
import { assemble, loadOptions } from "./assembly.ts";
import type { BrokerOptions } from "./broker_process.ts";
import { Faults } from "./faults.ts";
import type { ConnectOptions } from "./mqtt_bytes.ts";
import { storageThread } from "./storage_threads.ts";
import { passStoreAfter } from "./store_after.ts";
import { StoreActivity } from "./store_activity.ts";
import { testFolder } from "./test_folder.ts";
import { until } from "./wait.ts";
import { WireClient } from "./wire.ts";
import { openDatabase } from "./database.ts";

type ProviderKind = "memory" | "sqlite";

/** Parts of a configuration, and whether a memory provider keeps snapshots over a graceful stop. */
export interface HouseOptions extends BrokerOptions {
  readonly snapshots?: boolean;
}

export class House implements AsyncDisposable {
  readonly time = new ManualTime();
  readonly log = new RecordingLog();
  readonly counters = new Counters();
  readonly faults = new Faults();
  broker!: Broker;
  configuration!: Configuration;
  /** Undefined where none is configured. */
  ingest: IngestService | undefined;
  /** Undefined where none is configured; its listener and its end are `AmqpHouse`'s. */
  amqp: Amqp | undefined;
  providers!: ReadonlyMap<string, Provider>;
  #listener!: MqttListener;
  #storageTimers!: HeapTimers;
  #activity!: StoreActivity;
  #stopPassing!: () => void;
  #open = false;
  readonly #database: string;

  private constructor(private config: HouseOptions, private readonly directory: string) {
    // Workers cost more than what these tests read; the executable's tests have them.
    if (
      config.provider !== "memory" && config.providerKeys?.includes("read_connections") !== true
    ) {
      this.config = {
        ...config,
        providerKeys: `read_connections: 0\n${config.providerKeys ?? ""}`,
      };
    }
    this.#database = `${directory}/broker.db`;
  }

  /** Opens a broker on fresh files. What `config` leaves out is the least that loads. */
  static async open(config: HouseOptions = {}): Promise<House> {
    const house = new House(config, testFolder());
    await house.#start();
    return house;
  }

  async #start(): Promise<void> {
    const { snapshots, ...config } = this.config;
    const snapshotDir = snapshots === true ? `${this.directory}/snapshots` : undefined;
    if (snapshotDir !== undefined) Deno.mkdirSync(snapshotDir, { recursive: true });
    this.configuration = loadOptions(
      { ...config, snapshotDir },
      { directory: this.directory, port: 0, database: this.#database },
    );
    this.#storageTimers = new HeapTimers(systemClock, (error) => {
      throw error;
    });
    // Storage runs on real time, but stores the moments of the test.
    const clock = { monotonic: systemClock.monotonic, wall: () => this.time.wall() };
    this.providers = makeProviders(this.configuration, {
      clock,
      timers: this.#storageTimers,
      log: this.log,
      revision: "0".repeat(40),
      spawn: storageThread,
      types: { memory: MemoryProvider, sqlite: SqliteProvider },
      onFatal: (error) => {
        throw error;
      },
    });
    const { time, log, counters } = this;
    const outside = { clock: time, timers: time, log, ids: randomIds(), counters };
    const { broker, ingest, amqp, rules } = await assemble(
      this.configuration,
      this.providers,
      outside,
    );
    Object.assign(this, { broker, ingest, amqp });
    this.#stopPassing = passStoreAfter(broker, time, config);
    this.#watch();
    const [listener] = this.configuration.mqtt.listeners;
    if (listener.kind === "unix") throw new Error("a house has one tcp or ws listener");
    this.#listener = new MqttListener(listener);
    this.#listener.socket.bind();
    this.#listener.serve(broker, rules, new Admission(this.configuration.limits.maxConnections));
    this.#open = true;
  }

  #watch(): void {
    const { channels, session, retained } = this.configuration;
    this.#activity = new StoreActivity();
    for (const [name, provider] of this.providers) {
      const stores: [string, object][] = channels.filter(({ storage }) => storage === name)
        .map((channel) => [channel.name, storeOf(provider, channel.name, channel.type)]);
      if (session.storage === name) stores.push(["log", provider.append(BROADCAST_LOG)]);
      if (retained.storage === name) stores.push(["retained", provider.latest(RETAINED)]);
      // A call that a test holds back with a fault has not reached its store, so it is not counted.
      for (const [, store] of stores) this.#activity.watchStore(store);
      if (session.storage === name) this.#activity.watchStore(provider.sessions());
      this.#activity.watchPublishes(provider);
      this.faults.watch(provider, stores, session.storage === name);
    }
  }

  /** The file of a SQLite provider. */
  get database(): string {
    return this.#database;
  }

  /** Replaces what the next start is configured with. */
  configure(config: BrokerOptions): void {
    this.config = config;
  }

  get port(): number {
    return Number(this.#listener.socket.address.split(":").pop());
  }

  /** A connection that was admitted. */
  client(options: ConnectOptions = {}): Promise<WireClient> {
    return WireClient.connected(this.port, options);
  }

  /** A connection and what its CONNACK said. */
  async connect(options: ConnectOptions = {}): Promise<{ client: WireClient; present: boolean }> {
    const client = await WireClient.open(this.port, options.level ?? 5);
    await client.connect(options);
    const { sessionPresent } = await client.expectConnack();
    return { client, present: sessionPresent };
  }

  /** Waits until the broker noticed that the client's connection is gone. */
  async away(clientId: string): Promise<void> {
    await until(`${clientId} to be away`, () => {
      return this.broker.sessions.get(clientId)?.link === undefined;
    });
    await this.settled();
  }

  /** Waits until no read or write of a store is under way. */
  async settled(): Promise<void> {
    const providers = [...this.providers.values()];
    const areWritten = () =>
      this.faults.underWay === 0 && this.#activity.idle &&
      providers.every((provider) => provider.statistics().waitingEntries === 0);
    await until("the writes to settle", areWritten);
    // A step of QoS 2 goes on only after its flush, and may then write again.
    await Promise.allSettled(providers.map(({ flushes }) => flushes?.all()));
    await until("the writes to settle", areWritten);
    await new Promise((resolve) => setTimeout(resolve, 0));
  }

  /** Other parts of the configuration, from the next start on. */
  change(config: HouseOptions): void {
    this.config = { ...this.config, ...config };
  }

  /** A graceful stop; the files stay. */
  async stop(): Promise<void> {
    if (!this.#open) return;
    this.#open = false;
    this.#stopPassing();
    this.#activity.close();
    this.faults.clear();
    this.#listener.stopAccepting();
    this.ingest?.stop();
    await this.broker.stopSessions();
    await this.#listener.drain(500);
    await this.broker.close(undefined, () => this.amqp?.markUndelivered());
    this.#storageTimers.stop();
    this.time.stop();
  }

  /** A graceful stop and another start on the same files; the clock goes on from where it was. */
  async restart(downtimeMs = 0): Promise<void> {
    await this.stop();
    await this.time.leap(downtimeMs);
    await this.#start();
  }

  /**
   * The end of a process that nobody asked to stop, and another start: memory is gone, locks are free.
   * Memory providers only; `killed` is for a database.
   */
  async crash(): Promise<void> {
    this.#open = false;
    this.#stopPassing();
    this.#activity.close();
    this.#listener.stopAccepting();
    for (const provider of this.providers.values()) await provider.abandon();
    this.#storageTimers.stop();
    this.time.stop();
    await this.#start();
  }

  /**
   * The broker that starts on what is committed at this instant, as after a `kill -9`, `downtimeMs`
   * later. This one goes on, and is not seen by that one. SQLite only.
   */
  killed(downtimeMs = 0): Promise<House> {
    return this.#onCopy("WAL", downtimeMs);
  }

  /** Like `killed`, on a backup of this instant. */
  restored(): Promise<House> {
    return this.#onCopy("DELETE", 0);
  }

  async #onCopy(journalMode: string, downtimeMs: number): Promise<House> {
    const directory = testFolder();
    const database = openDatabase(this.#database, { readOnly: true });
    database.exec(`VACUUM INTO '${directory}/broker.db'`);
    database.close();
    const copy = openDatabase(`${directory}/broker.db`);
    copy.exec(`PRAGMA journal_mode=${journalMode}`);
    copy.close();
    const house = new House(this.config, directory);
    house.time.begin(this.time.monotonic() + downtimeMs);
    await house.#start();
    return house;
  }

  /** Messages in the broadcast log, as the broker counts who is owed them. */
  logLength(): number {
    return this.broker.logLength;
  }

  /** Rows of the database as an operator would see them. SQLite only. */
  rows(sql: string, ...values: (string | number)[]): Record<string, unknown>[] {
    using database = openDatabase(this.#database, { readOnly: true });
    return database.prepare(sql).all(...values).map((row) => ({ ...row }));
  }

  /** Log lines of a level that say `msg`. */
  lines(msg: string) {
    return this.log.lines.filter((line) => line.msg === msg);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    await Deno.remove(this.directory, { recursive: true });
  }
}

function storeOf(provider: Provider, channel: string, kind: "append" | "latest" | "queue"): object {
  return provider[kind](channel);
}

export type Rule = (house: House, provider: ProviderKind) => Promise<void>;

const BOTH: readonly ProviderKind[] = ["memory", "sqlite"];

/** Declares the same test over both providers, each on a broker of its own; the name says which. */
export function overBoth(name: string, config: HouseOptions, test: Rule, providers = BOTH): void {
  for (const provider of providers) {
    Deno.test(`${name} (${provider})`, async () => {
      const acknowledge = provider === "memory" ? undefined : config.acknowledge;
      await using house = await House.open({ ...config, provider, acknowledge });
      await test(house, provider);
    });
  }
}

/** Returns `overBoth` for the tests of a file that have the same configuration and providers. */
export function testsWith(config: HouseOptions, providers = BOTH) {
  return (name: string, test: Rule): void => overBoth(name, config, test, providers);
}

/**
 * Declares rules that share one broker, over each provider. They run one after another, so each takes
 * client ids and topics of its own.
 */
export function rules(
  title: string,
  config: HouseOptions,
  tests: Readonly<Record<string, Rule>>,
  providers = BOTH,
): void {
  for (const provider of providers) {
    Deno.test(`${title} (${provider})`, async (context) => {
      await using house = await House.open({ ...config, provider });
      for (const [name, test] of Object.entries(tests)) {
        // What the broker does after an answer may outlast the step.
        await context.step({
          name,
          fn: () =>
            test(house, provider).catch((error) => {
              // A fault that stayed would let all later rules time out.
              house.faults.clear();
              throw error;
            }),
          sanitizeOps: false,
          sanitizeResources: false,
        });
      }
    });
  }
}

/** Payload of a packet as text. */
export function text({ payload }: { readonly payload: Uint8Array }): string {
  return new TextDecoder().decode(payload);
}

/** The values of one User Property, in order. */
export function property(
  packet: {
    readonly properties: { readonly userProperties?: readonly (readonly [string, string])[] };
  },
  name: string,
): string[] {
  return (packet.properties.userProperties ?? []).filter(([each]) => each === name)
    .map(([, value]) => value);
}
