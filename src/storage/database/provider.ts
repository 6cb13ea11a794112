import { Serial } from "../../platform/async/serial.ts";
import type { Clock, Nanoseconds } from "../../platform/time/clock.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import type { ClockStep } from "../../platform/time/stepping_clock.ts";
import type { Timers } from "../../platform/time/timers.ts";
import type { AmqpStore } from "../contract/amqp.ts";
import {
  type AppendStore,
  BROADCAST_LOG,
  type FileStatistics,
  type Flushes,
  type Hold,
  type LatestStore,
  type Provider,
  type ProviderStatistics,
  type PublishEntry,
  type PulledBackPosition,
  type QueueStore,
  type SessionStore,
  StorageFailure,
  type StoreSpec,
  type WriteWatcher,
} from "../contract.ts";
import { emptyStore } from "../paging/emptying.ts";
import { GarbledStates } from "../contract/garbled_state.ts";
import type { IngestStore, IngestTable } from "../contract/ingest.ts";
import { QueueLeases } from "../jobs/leases.ts";
import {
  type AnyStore,
  channelsOfStores,
  type StoredChannelSummary,
} from "../opening/unconfigured.ts";
import { applyCounters, ChannelState } from "./stores/channel_state.ts";
import type { AddedStores, OpenedContents, StoredHold } from "./requests/messages.ts";
import { Restamping } from "./writes/restamping.ts";
import {
  positionsOfStopNumbers,
  pullBackPositions,
  recoverHolds,
  sweepPositions,
} from "./start/start_sweeps.ts";
import {
  NUMBERS_AT_ONCE,
  STOP_NUMBERS,
  stopNumberOf,
  stopNumberPosition,
} from "./start/stop_numbers.ts";
import { DatabaseAmqp } from "./stores/amqp_store.ts";
import { DatabaseAppend } from "./stores/append.ts";
import { DatabaseJobs } from "./stores/jobs.ts";
import { DatabaseLatest } from "./stores/latest.ts";
import type { StoreDependencies } from "./stores/record_store.ts";
import { DatabaseSessions } from "./stores/session_store.ts";
import { sayUnclaimed, type Unclaimed } from "./start/unclaimed.ts";

export interface OpenDatabase extends StoreDependencies {
  readonly stores: Map<string, AppendStore | LatestStore | QueueStore>;
  /** Reads and writes identify a store by its index in this array. */
  readonly states: ChannelState[];
  readonly restamping: Restamping;
  readonly sessions: SessionStore;
  readonly amqp: AmqpStore | undefined;
  ingest: IngestStore | undefined;
}

export type Measured = Pick<FileStatistics, "unflushedMs" | "flushFailing" | "workers"> & {
  readonly bytes: number;
  readonly freeBytes?: number;
};

function putStores(
  stores: OpenDatabase["stores"],
  deps: StoreDependencies,
  states: readonly ChannelState[],
  found: Pick<OpenedContents, "positions">,
): void {
  states.forEach((state, i) => {
    if (state.kind === "append") {
      const store = new DatabaseAppend(deps, state);
      for (const [reader, offset] of found.positions[i]) store.positions.set(reader, offset);
      stores.set(state.channel, store);
    } else if (state.kind === "latest") stores.set(state.channel, new DatabaseLatest(deps, state));
    else stores.set(state.channel, new QueueLeases(new DatabaseJobs(deps, state)));
  });
}

export function makeStores(
  deps: StoreDependencies,
  states: ChannelState[],
  found: OpenedContents,
  ingest: IngestStore | undefined,
  options: { readonly clock: Clock; readonly timers: Timers; readonly amqp?: boolean },
): OpenDatabase {
  const { writes, reads, flushes } = deps;
  const stores = new Map<string, AppendStore | LatestStore | QueueStore>();
  putStores(stores, deps, states, found);
  const broadcastLog = stores.get(BROADCAST_LOG) as DatabaseAppend | undefined;
  const sessions = new DatabaseSessions(writes, options.clock, broadcastLog, flushes);
  const amqp = options.amqp === true ? new DatabaseAmqp(writes, reads, flushes) : undefined;
  const restamping = new Restamping(
    (write) => writes.write("maintenance", write),
    states,
    ingest?.tables.length ?? 0,
    options.timers,
  );
  return { ...deps, stores, states, restamping, sessions, amqp, ingest };
}

const SAME_OUTAGE_MS = 60_000;

/**
 * The base class of the SQLite and PostgreSQL storage providers. Subclasses supply the connections
 * and SQL statements.
 */
export abstract class DatabaseProvider<Open extends OpenDatabase> implements Provider {
  abstract readonly kind: Provider["kind"];
  protected deps: Open | undefined;
  unopened: readonly string[] = [];
  #unconfigured: readonly StoredChannelSummary[] = [];
  protected failures = 0;
  /** True from a failed transaction until the next successful commit. */
  failing = false;
  #lastFailure = { at: -Infinity, text: "" };
  refusedWrites = 0;
  writeWatcher: WriteWatcher | undefined;
  roomKeeper: WriteWatcher | undefined;
  readonly #additions = new Serial();

  readonly pulledBack: PulledBackPosition[] = [];
  readonly garbled = new GarbledStates();

  constructor(readonly name: string, readonly log: Log, private readonly clock: Clock) {}

  abstract open(stores: readonly StoreSpec[]): Promise<void>;
  abstract close(): Promise<void>;
  abstract abandon(): Promise<void>;
  protected abstract measure(): Measured;
  /**
   * A store that exists in the database is loaded, and a missing store is created. Returns the
   * counters and the consumers' read offsets of these stores only. The result identifies each store
   * by its index in the array `stores`.
   */
  protected abstract loadStores(stores: readonly StoreSpec[]): Promise<AddedStores>;
  /** Returns the store for all ingest tables, old and new. */
  protected abstract loadTables(tables: readonly IngestTable[]): Promise<IngestStore>;
  /** Makes the completed writes durable, whatever `acknowledge` says. It is for the start. */
  protected abstract secureWrites(): Promise<unknown>;

  addStores(specs: readonly StoreSpec[]): Promise<void> {
    return this.#additions.run(() => this.#addStores(specs));
  }

  async #addStores(specs: readonly StoreSpec[]): Promise<void> {
    const open = this.opened();
    const added = specs.filter(({ channel, kind }) => {
      const stored = open.stores.get(channel)?.kind;
      if (stored === undefined || stored === kind) return stored === undefined;
      throw new StorageFailure(
        "failed",
        `storage ${open.place}: channel "${channel}" is stored as type ${stored}, not ${kind}`,
      );
    });
    if (added.length === 0) return;
    const found = await this.loadStores(added);
    const first = open.states.length;
    const states = added.map(({ channel, kind }, i) => new ChannelState(first + i, channel, kind));
    applyCounters(states, found.counters);
    for (const state of states) open.states.push(state);
    putStores(open.stores, open, states, found);
    open.restamping.addLogs(states);
    await this.#pullBack(added.map(({ channel }) => open.stores.get(channel)));
  }

  protected foundUnclaimed(all: readonly Unclaimed[]): void {
    this.unopened = all.filter(({ entries }) => entries > 0).map(({ name }) => name);
    this.#unconfigured = channelsOfStores(
      all.map(({ name, kind, entries }) => ({ channel: name, kind, entries })),
    );
    sayUnclaimed(all, this.name, this.log);
  }

  protected foundGarbledPosition(): void {
    this.garbled.warning.add(
      "a reader is back at its last sound position, and may get messages twice",
    );
  }

  protected repairedProgress(positions: number): void {
    if (positions === 0) return;
    this.log.warn("the stored progress of filters was damaged; readers may get records twice", {
      provider: this.name,
      positions,
    });
    this.foundGarbledPosition();
  }

  unconfigured(): Promise<readonly StoredChannelSummary[]> {
    return Promise.resolve(this.#unconfigured);
  }

  async changeChannel(
    { stores }: StoredChannelSummary,
    work: (stores: readonly AnyStore[]) => Promise<unknown>,
  ): Promise<void> {
    await this.addStores(stores.map(({ channel, kind }) => ({ channel, kind })));
    await work(stores.map(({ channel, kind }) => this.#store(channel, kind)));
  }

  /** The indexes of the dropped stores are not used again. A store of the same name gets a new one. */
  dropChannel(channel: StoredChannelSummary): Promise<void> {
    return this.changeChannel(channel, async (stores) => {
      for (const store of stores) await emptyStore(store);
      const open = this.opened();
      const channels = stores.map((store) => store.channel);
      await open.writes.write("maintenance", { op: "dropStores", channels });
      for (const name of channels) open.stores.delete(name);
    });
  }

  async #pullBack(stores: Iterable<unknown>): Promise<void> {
    for (const position of await pullBackPositions(stores, this.log)) {
      this.pulledBack.push(position);
    }
  }

  async addTables(tables: readonly IngestTable[]): Promise<void> {
    if (tables.length === 0) return;
    const open = this.opened();
    open.ingest = await this.loadTables(tables);
    open.restamping.ingestTables = open.ingest.tables.length;
  }

  hasOpenTable(table: string): boolean {
    return !!this.opened().ingest?.tables.some(({ name }) =>
      name.toLowerCase() === table.toLowerCase()
    );
  }

  dropTable(table: string, rollups: readonly string[]): Promise<boolean> {
    return this.opened().writes.write("maintenance", { op: "dropTable", table, rollups });
  }

  /**
   * Only the first failure of an outage is logged. A full disk still takes small writes, such as an
   * alert's, so a commit ends the outage only if the same failure does not follow soon.
   */
  protected notWritten(text: string): void {
    this.failures++;
    const [last, at] = [this.#lastFailure, this.clock.monotonic()];
    const goesOn = this.failing || text === last.text && at - last.at < SAME_OUTAGE_MS;
    this.#lastFailure = { at, text };
    this.failing = true;
    if (goesOn) return;
    this.log.error("storage cannot be written; what is published to it is refused", {
      provider: this.name,
      error: text,
    });
  }

  protected untold(error: unknown): void {
    this.log.error(
      "an acknowledgement or a delivery may be missing after an internal error; please report this bug",
      {
        provider: this.name,
        error: errorText(error),
      },
    );
  }

  /** The number of transactions and reads that have failed since startup. */
  get errors(): number {
    return this.failures + (this.deps?.reads.failures ?? 0);
  }

  statistics(): ProviderStatistics {
    const { publishCommits, publishRecords, publishMost, waiting, commits, entries } =
      this.opened().writes;
    const { bytes, freeBytes = 0, ...measured } = this.measure();
    return {
      bytes,
      freeBytes,
      errors: this.errors,
      file: { publishCommits: { ...publishCommits }, publishRecords, publishMost, ...measured },
      waitingEntries: waiting.entries,
      waitingBytes: waiting.bytes + this.opened().writes.lockWaits.bytes,
      commits,
      entries,
    };
  }

  append(channel: string): AppendStore {
    return this.#store(channel, "append") as AppendStore;
  }
  latest(channel: string): LatestStore {
    return this.#store(channel, "latest") as LatestStore;
  }
  queue(channel: string): QueueStore {
    return this.#store(channel, "queue") as QueueStore;
  }
  sessions(): SessionStore {
    return this.opened().sessions;
  }

  amqp(): AmqpStore {
    const { amqp } = this.opened();
    if (amqp === undefined) {
      throw new TypeError(`provider "${this.name}" was made without the AMQP tables`);
    }
    return amqp;
  }

  ingest(): IngestStore {
    const { ingest } = this.opened();
    if (ingest === undefined) {
      throw new TypeError(`provider "${this.name}" was made without ingest tables`);
    }
    return ingest;
  }

  #store(channel: string, kind: StoreSpec["kind"]): AppendStore | LatestStore | QueueStore {
    const store = this.opened().stores.get(channel);
    if (store?.kind !== kind) {
      throw new TypeError(
        `provider "${this.name}" was opened without a store ${channel} (${kind})`,
      );
    }
    return store;
  }

  protected opened(): Open {
    if (this.deps === undefined) throw new TypeError(`provider "${this.name}" is not open`);
    return this.deps;
  }

  abstract footprint(bytes: number, records: number): number;

  onSubmit: ((bytes: number) => void) | undefined;

  submit(entry: PublishEntry): void {
    this.onSubmit?.(entry.bytes);
    this.writeWatcher?.submitted(entry.bytes);
    this.roomKeeper?.submitted(entry.bytes, entry.rows);
    this.opened().writes.submit(entry);
  }
  async probe(bytes: number): Promise<void> {
    await this.opened().writes.write("maintenance", { op: "probe", bytes });
    await this.flushes?.all();
  }
  publishAfter(deletion: Promise<void>): void {
    this.opened().writes.publishAfter(deletion);
  }
  commitDeferred(): Promise<void> {
    return this.opened().writes.commitDeferred();
  }
  get flushes(): Flushes | undefined {
    return this.deps?.flushes;
  }
  get accepting(): boolean {
    return this.opened().writes.waiting.accepting;
  }
  onceAccepting(resume: () => void): void {
    this.opened().writes.waiting.onceAccepting(resume);
  }

  tableNames(): Promise<string[]> {
    return this.opened().reads.read({ op: "tableNames" });
  }

  async restamp(step: ClockStep, tablesReady?: Promise<unknown>): Promise<void> {
    const { restamping, stores } = this.opened();
    await restamping.run(step, tablesReady);
    for (const store of stores.values()) {
      if (store instanceof QueueLeases) (store.rows as DatabaseJobs).ages.restamp();
    }
  }

  async writeStopNumbers(numbers: ReadonlyMap<string, number>): Promise<void> {
    await this.addStores([{ channel: STOP_NUMBERS, kind: "append" }]);
    const store = this.append(STOP_NUMBERS);
    const positions = [...numbers].map((named) => stopNumberPosition(...named));
    for (let at = 0; at < positions.length; at += NUMBERS_AT_ONCE) {
      const some = positions.slice(at, at + NUMBERS_AT_ONCE);
      await Promise.all(some.map((position) => store.savePosition(position, "departed")));
    }
  }

  async readStopNumbers(): Promise<ReadonlyMap<string, number>> {
    const positions = await positionsOfStopNumbers(this.opened().reads);
    return new Map(positions.map(stopNumberOf).filter((named) => named !== undefined));
  }

  async sweepPositions(
    held: (clientId: string) => boolean,
    now: Nanoseconds,
    maxExpiry = Infinity,
  ): Promise<number> {
    await this.#pullBack(this.opened().stores.values());
    return await sweepPositions(this.opened(), held, now, maxExpiry, () => this.secureWrites());
  }

  recoverHolds(
    keep: (channel: string, hold: Omit<Hold, "message">) => boolean,
  ): Promise<{ readonly kept: readonly StoredHold[]; readonly abandoned: number }> {
    return recoverHolds(this.opened(), keep);
  }
}
