/**
 * A broker in the test's own process with all its services: tables, alerts, bridges, recovery from
 * damage and the operations listener. It runs on SQLite, and on a clock that the test moves. Use
 * `House` for the core alone, and `BrokerProcess` for threads, signals, kills and exit codes.
 *
 * ```ts
 * await using server = await InProcessServer.start({ channels: "log: {type: append}" });
 * await server.publish(["log/a", "1"]);
 * await server.restart();
 * ```
 */
import assert from "node:assert/strict";
import { Broker } from "../../src/broker/broker.ts";
import { Counters } from "../../src/broker/diagnostics/counters.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../src/config/walk.ts";
import { Admission } from "../../src/listeners/admission.ts";
import { randomIds } from "../../src/platform/ids.ts";
import { LogfmtLog } from "../../src/platform/log/log.ts";
import { systemClock } from "../../src/platform/time/clock.ts";
import { HeapTimers } from "../../src/platform/time/timers.ts";
import { coreContext } from "../../src/server/context.ts";
import { loadEarlierImports } from "../../src/server/earlier_imports.ts";
import { loadProviderTypes, makeProviders } from "../../src/server/providers.ts";
import { makeRecoveries } from "../../src/server/recoveries.ts";
import { readReferencedFiles } from "../../src/server/referenced_files.ts";
import { Reloads } from "../../src/server/reload/reloads.ts";
import { Services } from "../../src/server/services/services.ts";
import { Signals } from "../../src/server/signals.ts";
import { findFormerChannels } from "../../src/server/warnings/former_channels.ts";
import type { SqliteProvider } from "../../src/storage/sqlite/provider.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { ManualTime, RecordingLog } from "../broker/rig.ts";
import { type BrokerOptions, configurationText, type Place } from "./broker_process.ts";
import { openDatabase } from "./database.ts";
import { ask, basic } from "./http.ts";
import type { PublishOptions } from "./mqtt_bytes.ts";
import { freePort } from "./ports.ts";
import { spawn } from "./same_thread.ts";
import { passStoreAfter } from "./store_after.ts";
import { testFolder } from "./test_folder.ts";
import { until } from "./wait.ts";
import { WireClient } from "./wire.ts";

export const [SECOND, MINUTE, HOUR, DAY] = [1_000, 60_000, 3_600_000, 86_400_000];

export interface ServerOptions extends BrokerOptions {
  /** Further top-level keys of the configuration. */
  readonly more?: string;
  /** The value of `broker.operations.edits_file`. */
  readonly editsFile?: string;
  /** Takes the place of the class of SQLite providers. */
  readonly sqlite?: typeof SqliteProvider;
  /** Starts the threads of backups. */
  readonly spawn?: typeof spawn;
}

/** A payload that is neither text nor bytes is sent as JSON. */
export type Sent = readonly [topic: string, payload: unknown, more?: Partial<PublishOptions>];

function newPlace(): Place {
  const directory = testFolder();
  return { directory, port: freePort(), database: `${directory}/broker.db` };
}

export class InProcessServer implements AsyncDisposable {
  readonly time = new ManualTime();
  readonly log = new RecordingLog();
  readonly place = newPlace();
  readonly file = `${this.place.directory}/saguin.yaml`;
  readonly operationsPort = freePort();
  broker!: Broker;
  #running: { stop(): Promise<void>; reload(): Promise<boolean> } | undefined;

  /** Writes the configuration, and starts nothing. */
  constructor(private options: ServerOptions = {}) {
    const operators = `operator:${cheapHash("secret")}:everything\n`;
    Deno.writeTextFileSync(`${this.place.directory}/operators`, operators, { mode: 0o600 });
    this.configure({});
  }

  static async start(options: ServerOptions = {}): Promise<InProcessServer> {
    const server = new InProcessServer(options);
    await server.start();
    return server;
  }

  get port(): number {
    return this.place.port;
  }

  /** The time of the broker's wall clock, in Unix milliseconds. */
  get now(): number {
    return Number(this.time.wall() / 1_000_000n);
  }

  /** Replaces parts of the configuration file. */
  configure(change: ServerOptions): void {
    const options = this.options = { ...this.options, ...change };
    const text = configurationText(this.place, {
      ...options,
      broker: `operations: {actions: true, password_file: ${this.place.directory}/operators, ` +
        (options.editsFile ? `edits_file: ${options.editsFile}, ` : "") +
        `listen: {tcp: {address: 127.0.0.1:${this.operationsPort}}}}\n${options.broker ?? ""}`,
    });
    Deno.writeTextFileSync(this.file, text + (options.more ?? ""));
  }

  /** Follows `startBroker`, without what belongs to a process. */
  async start(): Promise<void> {
    const { time, log, options: { sqlite } } = this;
    const readFile = Deno.readFileSync;
    const inForce = loadConfiguration(this.file, { ...DEFAULT_LOAD_OPTIONS, readFile });
    if ("findings" in inForce) throw new Error(inForce.findings);
    const { configuration } = inForce;
    const { credentials } = await readReferencedFiles(inForce, readFile);
    const outside = { clock: time, timers: time, log, ids: randomIds(), counters: new Counters() };
    const lines = new LogfmtLog("test", "error", time, () => {});
    const context = { ...coreContext(configuration, outside), lines };
    const services = await Services.load(
      configuration,
      credentials,
      context,
      this.options.spawn ?? spawn,
    );
    const signals = new Signals(log, () => {});
    services.recoveries = makeRecoveries(configuration, context, services, signals, spawn);
    // Storage runs on real time, but stores the moments of the test.
    const storageTimers = new HeapTimers(systemClock, assert.ifError);
    const release = () => {
      services.close();
      storageTimers.stop();
      time.stop();
    };
    const providers = makeProviders(configuration, {
      clock: { monotonic: systemClock.monotonic, wall: () => time.wall() },
      timers: storageTimers,
      log,
      revision: "0".repeat(40),
      spawn,
      types: { ...await loadProviderTypes(configuration), ...sqlite && { sqlite } },
      recoveries: services.recoveries,
      onFatal: assert.ifError,
    });
    try {
      services.bindForClients();
      services.bindForOperators();
      services.watchCertificates();
      const { access } = services.identities;
      this.broker = await Broker.open(context, configuration, providers, access, async (made) => {
        await loadEarlierImports(made, configuration);
        await services.join(made, providers);
      });
    } catch (error) {
      release();
      throw error;
    }
    await services.prepare();
    await findFormerChannels(this.broker, configuration);
    const admission = new Admission(configuration.limits.maxConnections);
    const room = { isOpen: (name: string) => providers.has(name), hasAmqpQueue: () => false };
    const reloads = new Reloads(inForce, room, services.reloadParts(), log);
    services.serve(admission, reloads, time.monotonic());
    const stopPassing = passStoreAfter(this.broker, time, this.options);
    this.#running = {
      reload: () => reloads.reload(),
      stop: async () => {
        stopPassing();
        // A bridge waits for its last answers in steps of the clock.
        const creeping = services.features.bridges && setInterval(() => time.passAtOnce(1), 5);
        await reloads.stop();
        await services.stop(async (_name, step) => await step());
        clearInterval(creeping);
        await this.broker.close();
        release();
      },
    };
  }

  /** Returns false if nothing was reloaded. */
  reload(change: ServerOptions): Promise<boolean> {
    this.configure(change);
    return this.#running!.reload();
  }

  async stop(): Promise<void> {
    const running = this.#running;
    this.#running = undefined;
    await running?.stop();
  }

  async restart(downtimeMs = 0): Promise<void> {
    await this.stop();
    this.time.passAtOnce(downtimeMs);
    await this.start();
  }

  /** Publishes at QoS 1, and returns when all messages are acknowledged. */
  async publish(...all: readonly Sent[]): Promise<void> {
    using client = await WireClient.connected(this.port, { clientId: "device" });
    for (const [i, [topic, value, more]] of all.entries()) {
      const isEncoded = typeof value === "string" || value instanceof Uint8Array;
      const payload = isEncoded ? value : JSON.stringify(value);
      await client.publish({ topic, payload, qos: 1, packetId: i + 1, ...more });
    }
    for (const _ of all) assert.ok(!((await client.expect("puback")).reasonCode >= 0x80));
    await client.disconnect();
  }

  /** @param path below `/v1/operations/` */
  request(path: string, method = "GET", operator = "operator") {
    const where = { hostname: "127.0.0.1", port: this.operationsPort };
    return ask(where, `/v1/operations/${path}`, basic(operator, "secret"), method);
  }

  /** Returns the JSON of an answer that must have the status 200. */
  async answer(path: string, method = "GET") {
    const { status, body } = await this.request(path, method);
    assert.equal(status, 200, `${path}: ${body}`);
    return JSON.parse(body);
  }

  /** Runs an action, and returns the status of its answer. */
  act(name: string, body: object): Promise<number> {
    return this.status("POST", `/v1/actions/${name}`, body);
  }

  /** Sends JSON to any path of the operations listener, and returns the status of the answer. */
  async status(method: string, path: string, body: object = {}): Promise<number> {
    const answer = await fetch(`http://127.0.0.1:${this.operationsPort}${path}`, {
      method,
      headers: { "content-type": "application/json", ...basic("operator", "secret") },
      body: JSON.stringify(body),
    });
    await answer.body?.cancel();
    return answer.status;
  }

  /** Returns the problems of one kind that the page shows, each as its severity and its text. */
  async problems(kind: string): Promise<string[]> {
    const { problems } = await this.answer("overview/status");
    return problems.filter((each) => each.kind === kind)
      .map(({ severity, text }) => `${severity}: ${text}`);
  }

  /** New and changed rules read their tables in the background, after a reload or a save. */
  async rulesHaveRead(): Promise<void> {
    await until("the rules to read", async () => {
      const { rules } = await this.answer("alerts/status");
      return rules.every(({ devices }) => devices !== null);
    });
  }

  /** Runs a statement as another program would, and returns the first column of its rows. */
  sql(statement: string): unknown[] {
    using database = openDatabase(this.place.database);
    return database.prepare(statement).all().map((row) => Object.values(row)[0]);
  }

  /** Lets time pass until the rollups have counted all rows of their table. */
  async rolledUp(table: string): Promise<void> {
    const behind = `SELECT 1 FROM saguin_rollups WHERE up_to < (SELECT max(_id) FROM ${table})`;
    await until("the rollups", async () => {
      await this.time.pass(2 * SECOND);
      return this.sql(behind).length === 0;
    });
  }

  /** Returns the payloads of the records that an `append` channel has stored. */
  payloads(channel: string): string[] {
    return this.sql(
      `SELECT CAST(payload AS TEXT) FROM records WHERE channel = '${channel}' ORDER BY offset`,
    ) as string[];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    Deno.removeSync(this.place.directory, { recursive: true });
  }
}

/** Returns a function that declares the rules which share a broker. Its work may outlast a rule. */
export function rulesOf(context: Deno.TestContext) {
  return (name: string, fn: () => Promise<void>) =>
    context.step({ name, fn, sanitizeOps: false, sanitizeResources: false });
}
