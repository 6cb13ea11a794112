/**
 * A broker in the process of the test, without sockets, threads or waiting: the real core, the real front
 * listener over pipes, the real providers. A storage worker is an object here that does one request a turn, so
 * that a crash can come between the commit and the answer; the clock stands still unless a step moves it.
 */
import { setImmediate } from "node:timers";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { AccessControl } from "../../src/auth/acl/access.ts";
import type { Acl } from "../../src/auth/acl/acl.ts";
import type { Broker } from "../../src/broker/broker.ts";
import { Counters } from "../../src/broker/diagnostics/counters.ts";
import { pumpQueue } from "../../src/broker/session/pump_queue.ts";
import type { Configuration } from "../../src/config/configuration.ts";
import { MqttConnection } from "../../src/mqtt/connection.ts";
import type { MqttConnectionContext } from "../../src/mqtt/handshake.ts";
import type { Provider } from "../../src/storage/contract.ts";
import { MemoryProvider } from "../../src/storage/memory/provider.ts";
import { SqliteProvider } from "../../src/storage/sqlite/provider.ts";
import { ForgetfulDirectory } from "../storage/snapshot/forgetful_directory.ts";
import { assemble, loadOptions } from "../support/assembly.ts";
import { LastLines } from "./last_lines.ts";
import { LifeTime } from "./life_time.ts";
import { Pipe } from "./pipe.ts";
import type { StorageKind } from "./schedule.ts";
import { type Interceptor, TurnWorker } from "./turn_worker.ts";
import { type ClientWire, CONFIGURATION, type TestBroker, type WireEvents } from "./test_broker.ts";
import { dialectsOf } from "../../src/mqtt/peers/dialect.ts";

const REVISION = "0".repeat(40);
/** A schedule that never comes to rest is a fault of its own. */
const MOST_TURNS = 20_000;
/** A start or a stop asks the system for names of files, which takes as long as the machine likes. */
const MOST_START_MS = 30_000;
/** Turns of a start or a stop before this process waits for the machine rather than spins. */
const EAGER_TURNS = 2_000;

/** The ways of `store_after` on which a message is sent before any write. */
export const EARLY_WAYS = ["direct", "stored_late"] as const;
export type Way = typeof EARLY_WAYS[number];

/** Files that need not survive this machine: a memory disk where there is one. */
function parentDirectory(): string {
  try {
    if (Deno.statSync("/dev/shm").isDirectory) return "/dev/shm";
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
  const run = fileURLToPath(new URL("../../run/tests", import.meta.url));
  Deno.mkdirSync(run, { recursive: true });
  return run;
}

const configurations = new Map<StorageKind, Configuration>();

function configurationOf(storage: StorageKind): Configuration {
  let configuration = configurations.get(storage);
  if (configuration === undefined) {
    const place = { directory: "/", port: 1, database: "/model.db" };
    // The spawned broker runs without this key, so the model sees both.
    const broker = "retained: {qos0_commit_interval: 30s}";
    configuration = loadOptions({ provider: storage, broker, ...CONFIGURATION }, place);
    configurations.set(storage, configuration);
  }
  return configuration;
}

function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

export interface InProcessOptions {
  readonly configuration?: Configuration;
  /** With an ACL, a client is the user whom its CONNECT names. */
  readonly acl?: Acl;
  readonly intercept?: Interceptor;
}

/** One life of the broker. */
interface Life {
  readonly time: LifeTime;
  readonly broker: Broker;
  readonly provider: Provider;
  readonly context: MqttConnectionContext;
}

export class InProcessBroker implements TestBroker {
  readonly slackMs = 0;
  readonly deafness = true;
  readonly log = new LastLines();
  /** Those of each life. */
  readonly #counters: Counters[] = [];
  readonly #directory = Deno.makeTempDirSync({ dir: parentDirectory(), prefix: "saguin-model-" });
  readonly #snapshots = new ForgetfulDirectory(this.#directory);
  #configuration: Configuration;
  #acl: Acl | undefined;
  #life!: Life;
  #workers: TurnWorker[] = [];
  #pipes: Pipe[] = [];
  #connections: MqttConnection[] = [];
  #file = 0;
  #ids = 0;
  #fatal: unknown;
  /** A connection that sees the clock jump while it reads yields with a timer of the machine. */
  #hasJumped = false;

  private constructor(
    private readonly storage: StorageKind,
    private readonly options: InProcessOptions,
  ) {
    this.#configuration = options.configuration ?? configurationOf(storage);
    this.#acl = options.acl;
  }

  static async open(
    storage: StorageKind,
    options: InProcessOptions = {},
  ): Promise<InProcessBroker> {
    const testBroker = new InProcessBroker(storage, options);
    await testBroker.#start(0);
    return testBroker;
  }

  get now(): number {
    return this.#life.time.ms;
  }

  /** The core of the present life. */
  get core(): Broker {
    return this.#life.broker;
  }

  /** How many publishes took this way of `store_after`, in all lives. */
  took(way: Way): number {
    return this.#counters.reduce((sum, { storeAfter }) => sum + storeAfter.get(way), 0);
  }

  /** As a reload. Later lives start with it too. */
  reconfigure(configuration: Configuration): void {
    this.#configuration = configuration;
    this.core.reconfigure(configuration, undefined);
  }

  /** As a reload. Later lives start with it too. */
  replaceAcl(acl: Acl): void {
    this.#acl = acl;
    this.core.access.replace(acl);
    void this.core.withdrawals.review();
  }

  #path(): string {
    return `${this.#directory}/${this.#file}.db`;
  }

  #provider(time: LifeTime): Provider {
    const { limits } = this.#configuration;
    const common = {
      name: "store",
      maxBytes: undefined,
      reserveBytes: limits.maxMessageSize + limits.maxHeaderBytes,
      clock: time,
      log: this.log,
    };
    if (this.storage === "memory") {
      return new MemoryProvider({
        ...common,
        snapshots: { directory: this.#snapshots, revision: REVISION },
      });
    }
    return new SqliteProvider({
      ...common,
      filePath: this.#path(),
      acknowledge: "synced",
      publishCommit: { kind: "collecting" },
      readConnections: 0,
      flushIntervalMs: 150,
      timers: time,
      revision: REVISION,
      spawn: (name) => {
        const worker = new TurnWorker(name, this.options.intercept);
        this.#workers.push(worker);
        return worker as unknown as Worker;
      },
      openLog: () => ({ syncData: () => Promise.resolve(), close: () => {} }),
      onFatal: (failure) => this.#fatal = failure,
    });
  }

  async #start(ms: number): Promise<void> {
    const time = new LifeTime(ms);
    const provider = this.#provider(time);
    const outside = {
      clock: time,
      timers: time,
      log: this.log,
      ids: {
        messageId: () => `00000000-0000-7000-8000-${String(++this.#ids).padStart(12, "0")}`,
        token: (bytes: number) => (++this.#ids).toString(16).padStart(2 * bytes, "0"),
      },
      counters: new Counters(),
    };
    this.#counters.push(outside.counters);
    const providers = new Map([["store", provider]]);
    const access = new AccessControl(this.#configuration, this.#acl);
    const { broker, rules } = await this.#drive(
      assemble(this.#configuration, providers, outside, access),
    );
    this.#life = {
      time,
      broker,
      provider,
      context: {
        broker,
        listener: "tcp",
        rules,
        dialectOf: dialectsOf(broker.peers),
        identify: ({ proved, user }) => Promise.resolve({ user: proved ?? user ?? "" }),
      },
    };
  }

  open(events: WireEvents, deaf = false): Promise<ClientWire> {
    const pipe = new Pipe(events, deaf);
    this.#pipes.push(pipe);
    const connection = new MqttConnection(this.#life.context, pipe, {
      address: "127.0.0.1:1",
      proved: undefined,
      opened: () => {},
      closing: () => {},
    });
    this.#connections.push(connection);
    connection.serve(new Set());
    return Promise.resolve({
      send: (bytes) => pipe.send(bytes),
      close: () => pipe.leave(),
    });
  }

  // ------------------------------------------------------------------------------------- turns

  /** One turn of the event loop; false when nothing happened in it. */
  async #turn(): Promise<boolean> {
    // Workers come first: what is asked of them in this turn is done in the next, and answered in the one
    // after, so that a crash may come before the commit as well as after it.
    let worked = false;
    for (const worker of this.#workers) worked = worker.turn() || worked;
    await turn();
    if (this.#hasJumped) await setTimeout(0);
    for (const worker of this.#workers) worked ||= worker.busy;
    worked ||= pumpQueue.due;
    for (const pipe of this.#pipes) {
      worked ||= pipe.moved;
      pipe.moved = false;
    }
    if (this.#fatal !== undefined) throw this.#fatal;
    return worked;
  }

  /** Turns until `promise` has settled. */
  async #drive<T>(promise: Promise<T>): Promise<T> {
    let settled = false;
    promise.then(() => settled = true, () => settled = true);
    const begun = performance.now();
    for (let turns = 0; !settled; turns++) {
      if (performance.now() - begun > MOST_START_MS) {
        throw new Error("the broker hangs in a start or a stop");
      }
      if (turns > EAGER_TURNS) await setTimeout(1);
      await this.#turn();
    }
    return await promise;
  }

  async turns(count: number): Promise<void> {
    for (let i = 0; i < count; i++) await this.#turn();
  }

  async settle(): Promise<void> {
    for (let turns = 0, still = 0; still < 2; turns++) {
      if (turns > MOST_TURNS) throw new Error("the broker does not come to rest");
      still = await this.#turn() ? 0 : still + 1;
      // The clock stands still, so publishes would wait forever for others to share their commit.
      if (still === 1) this.#life.provider.endSharing?.();
    }
    this.#hasJumped = false;
  }

  async pass(ms: number): Promise<void> {
    const { time } = this.#life;
    const end = time.ms + ms;
    await this.settle();
    while (time.fireNext(end)) await this.settle();
    time.ms = end;
  }

  async passStoreAfter(): Promise<void> {
    this.#life.provider.endSharing?.();
    const { waiting } = this.core.publisher.direct;
    if (waiting.bytes > 0) await this.settle();
    if (waiting.bytes > 0) await this.pass(this.#configuration.session.storeAfterMs!);
  }

  /** Moves the clock and fires its timers, but gives the broker no turn to finish what they begin. */
  jump(ms: number): void {
    const { time } = this.#life;
    const end = time.ms + ms;
    while (time.fireNext(end));
    this.#hasJumped = true;
    time.ms = end;
  }

  // ------------------------------------------------------------------------------ death and birth

  async crash(downMs: number): Promise<void> {
    const { time, provider } = this.#life;
    for (const pipe of this.#pipes.splice(0)) pipe.die();
    this.#connections = [];
    time.stop();
    if (this.storage === "sqlite") {
      const from = this.#path();
      this.#file++;
      for (const suffix of ["", "-wal"]) Deno.copyFileSync(from + suffix, this.#path() + suffix);
      // The dead one is buried on its own files, which nobody looks at any more.
      await this.#drive(provider.close());
      for (const suffix of ["", "-wal", "-shm", ".lock"]) removeIfThere(from + suffix);
      this.#workers = [];
    } else await provider.abandon();
    await this.#start(time.ms + downMs);
  }

  async restart(downMs: number): Promise<void> {
    const { time } = this.#life;
    await this.#stop();
    await this.#start(time.ms + downMs);
  }

  async #stop(): Promise<void> {
    const { time, broker } = this.#life;
    await this.#drive(broker.stopSessions());
    await this.#drive(Promise.all(this.#connections.map((connection) => {
      connection.cut();
      return connection.closed;
    })));
    for (const pipe of this.#pipes.splice(0)) pipe.die();
    this.#connections = [];
    if (!await this.#drive(broker.close())) throw new Error("the broker did not close cleanly");
    this.#workers = [];
    time.stop();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { time, provider } = this.#life;
    time.stop();
    for (const pipe of this.#pipes.splice(0)) pipe.leave();
    if (this.storage === "sqlite") await this.#drive(provider.close());
    else await provider.abandon();
    Deno.removeSync(this.#directory, { recursive: true });
  }
}

function removeIfThere(path: string): void {
  try {
    Deno.removeSync(path);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}
