import { Serial } from "../../platform/async/serial.ts";
import type { Clock, Nanoseconds } from "../../platform/time/clock.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import {
  alertsShareOf,
  type AppendStore,
  BROADCAST_LOG,
  type Hold,
  type LatestStore,
  type Provider,
  type ProviderStatistics,
  type PublishEntry,
  type QueueStore,
  type RecordRow,
  type ReleaseRow,
  type SessionStore,
  StorageFailure,
  type StoreSpec,
  type WriteWatcher,
} from "../contract.ts";
import { emptyStore } from "../paging/emptying.ts";
import { GarbledStates } from "../contract/garbled_state.ts";
import { recordSize } from "../record.ts";
import { QueueLeases } from "../jobs/leases.ts";
import { readerEnded } from "../sessions/readers.ts";
import { ProviderLock } from "../opening/lock.ts";
import { LOCK_FILE } from "../snapshot/files/file_names.ts";
import { type SnapshotSettings, SnapshotStore } from "../snapshot/snapshot_store.ts";
import {
  removeSnapshot,
  rewriteSnapshot,
  unconfiguredSnapshots,
} from "../snapshot/unconfigured_files.ts";
import type { AnyStore, StoredChannelSummary } from "../opening/unconfigured.ts";
import { MemoryAppendStore } from "./stores/append_store.ts";
import { ByteCount } from "./stores/byte_count.ts";
import { MemoryJobRows } from "./stores/job_rows.ts";
import { MemoryLatestStore } from "./stores/latest_store.ts";
import type { MemoryStore } from "./stores/memory_store.ts";
import { MemorySessionStore } from "./stores/session_store.ts";
import type { ChannelSnapshot, ProviderState } from "./state.ts";
import { DELETED_TIMES } from "../notes/deleted_times.ts";
import { MemoryDeletedTimes } from "./stores/deleted_times.ts";

interface MemoryProviderOptions {
  readonly name: string;
  /** Undefined means no limit. */
  readonly maxBytes: number | undefined;
  /**
   * The part of `maxBytes` that new publishes cannot use, so that the broker can finish processing
   * accepted messages when storage is full. It fits one message of the maximum size.
   */
  readonly reserveBytes: number;
  readonly clock: Clock;
  readonly log: Log;
  /** If this is undefined, all data is lost when the process ends. */
  readonly snapshots?: SnapshotSettings;
}

/**
 * A storage provider that keeps everything in memory, so writes complete synchronously. If
 * snapshots are configured, it saves its data at a graceful shutdown and loads it at startup. A
 * crash loses everything since the last snapshot.
 */
export class MemoryProvider implements Provider {
  readonly kind = "memory";
  refusedWrites = 0;
  writeWatcher: WriteWatcher | undefined;
  roomKeeper: WriteWatcher | undefined;
  readonly name: string;
  readonly log: Log;
  readonly accepting = true;
  readonly garbled = new GarbledStates();
  saving: { written: number; readonly stores: number } | undefined;

  #count: ByteCount;
  #appends = new Map<string, MemoryAppendStore>();
  #latests = new Map<string, MemoryLatestStore>();
  #queues = new Map<string, QueueLeases<MemoryJobRows>>();
  #sessions: MemorySessionStore;
  readonly #deletedTimes: MemoryDeletedTimes;
  #entries = 0;
  #configured: readonly StoreSpec[] = [];
  #snapshots: SnapshotStore | undefined;
  /** The holds dropped while loading the snapshots. The count is reported once and then reset. */
  #abandonedHolds = 0;
  #savedFirst: string | undefined;
  readonly #additions = new Serial();

  constructor(private readonly options: MemoryProviderOptions) {
    this.name = options.name;
    this.log = options.log;
    this.#deletedTimes = new MemoryDeletedTimes(options.clock);
    const { maxBytes, reserveBytes } = options;
    this.#count = new ByteCount(maxBytes, reserveBytes);
    this.#sessions = new MemorySessionStore(
      this.#count,
      options.clock,
      () => this.#appends.get(BROADCAST_LOG)?.next() ?? 0,
    );
  }

  get rolledBack(): boolean {
    return this.#snapshots?.rolledBack === true;
  }

  /** Waits for the lock, because the previous broker may still be writing its snapshots. */
  async standBy(stop: AbortSignal): Promise<void> {
    const folder = this.options.snapshots?.directory.path;
    if (folder === undefined) return;
    (await ProviderLock.whenFree(`${folder}/${LOCK_FILE}`, this.name, stop)).abandon();
  }

  #create(stores: readonly StoreSpec[]): void {
    for (const { channel, kind } of stores) {
      switch (kind) {
        case "append":
          this.#appends.set(
            channel,
            new MemoryAppendStore(channel, this.#count, this.#deletedTimes),
          );
          break;
        case "latest":
          this.#latests.set(channel, new MemoryLatestStore(channel, this.#count));
          break;
        case "queue": {
          const rows = new MemoryJobRows(channel, this.#count);
          this.#queues.set(channel, new QueueLeases(rows));
          break;
        }
      }
    }
  }

  async open(stores: readonly StoreSpec[]): Promise<void> {
    this.#create(stores);
    this.#configured = stores;
    const { snapshots, clock, log } = this.options;
    if (snapshots !== undefined) {
      const snapshotStore = new SnapshotStore(this.name, snapshots, clock, log);
      const saved = [...stores, { channel: DELETED_TIMES.store, kind: "latest" } as const];
      const loaded = await snapshotStore.open(saved, (state) => this.#restore(state));
      this.#sessions.restore(loaded.sessions, loaded.groups);
      this.#abandonedHolds = loaded.abandonedHolds;
      this.#snapshots = snapshotStore;
    }
    this.#sayBound();
  }

  addStores(stores: readonly StoreSpec[]): Promise<void> {
    return this.#additions.run(() => this.#addStores(stores));
  }

  async #addStores(stores: readonly StoreSpec[]): Promise<void> {
    const byKind = this.#byKind;
    const added = stores.filter(({ channel, kind }) => !byKind[kind].has(channel));
    for (const { channel } of added) {
      if (!Object.values(byKind).some((open) => open.has(channel))) continue;
      const says = `storage provider "${this.name}": channel "${channel}" has another type`;
      throw new StorageFailure("failed", says);
    }
    // An empty store would replace its snapshot at the stop, so load the snapshots first.
    const loaded = await this.#snapshots?.loadMore(added) ?? [];
    this.#create(added);
    // No session knows these QoS 2 publishes, because their channel was absent at the start.
    for (const state of loaded) this.#restore({ ...state, holds: [] });
  }

  unconfigured(): Promise<readonly StoredChannelSummary[]> {
    return this.#withFiles(({ directory }) => unconfiguredSnapshots(directory, this.#configured))
      .then((found) => found ?? []);
  }

  /** The channel is loaded apart from the others, so that it takes nothing of `max_bytes`. */
  async changeChannel(
    { name, stores }: StoredChannelSummary,
    work: (stores: readonly AnyStore[]) => Promise<boolean>,
  ): Promise<void> {
    // A reload that failed may have opened it, and the stop would then write it back.
    const open = this.#openAmong(stores);
    if (open.length > 0) await work(open);
    await this.#withFiles(({ directory, revision }) =>
      rewriteSnapshot(directory, name, revision, async (channels) => {
        const apart = new MemoryProvider({ ...this.options, maxBytes: undefined });
        apart.#create(stores);
        for (const channel of channels) apart.#restore(channel);
        return await work(apart.#openAmong(stores)) ? apart.copy().channels : undefined;
      })
    );
  }

  async dropChannel({ name, stores }: StoredChannelSummary): Promise<void> {
    for (const store of this.#openAmong(stores)) {
      await emptyStore(store);
      this.#byKind[store.kind].delete(store.channel);
    }
    for (const { channel } of stores) this.#deletedTimes.drop(channel);
    await this.#withFiles(({ directory, revision }) => removeSnapshot(directory, name, revision));
  }

  get #byKind() {
    return { append: this.#appends, latest: this.#latests, queue: this.#queues };
  }

  #openAmong(stores: readonly StoreSpec[]): AnyStore[] {
    return stores.flatMap(({ channel, kind }) => this.#byKind[kind].get(channel) ?? []);
  }

  /** Loading removes temporary files, so no store is added meanwhile. */
  #withFiles<T>(work: (snapshots: SnapshotSettings) => Promise<T>): Promise<T | undefined> {
    const { snapshots } = this.options;
    return this.#additions.run(async () => {
      try {
        if (snapshots === undefined) return undefined;
        if (this.#snapshots === undefined) throw new Error("it is closed");
        return await work(snapshots);
      } catch (cause) {
        const says = `storage provider "${this.name}": ${errorText(cause)}`;
        throw new StorageFailure("failed", says, { cause });
      }
    });
  }

  #restore(state: ChannelSnapshot): void {
    const { name, kind } = state;
    if (name === DELETED_TIMES.store) this.#deletedTimes.restore(state);
    else if (kind === "append") this.#appends.get(name)?.restore(state);
    else if (kind === "latest") this.#latests.get(name)?.restore(state);
    else this.#queues.get(name)?.rows.restore(state);
  }

  #sayBound(): void {
    const { maxBytes, reserveBytes, log } = this.options;
    if (maxBytes === undefined) return;
    const { used } = this.#count;
    const fields = {
      provider: this.name,
      publishes_stop_at: maxBytes - reserveBytes,
      reserve: reserveBytes,
      bytes: used,
    };
    log.info("a memory provider is bounded", fields);
    if (used <= maxBytes - reserveBytes) return;
    log.warn(
      "the loaded snapshots fill a memory provider's max_bytes; publishes are refused until there is room",
      {
        ...fields,
        session_bytes: this.#sessions.bytes(),
      },
    );
  }

  append(channel: string): AppendStore {
    return opened(this.#appends.get(channel), channel, this.name);
  }

  latest(channel: string): LatestStore {
    return opened(this.#latests.get(channel), channel, this.name);
  }

  queue(channel: string): QueueStore {
    return opened(this.#queues.get(channel), channel, this.name);
  }

  sessions(): SessionStore {
    return this.#sessions;
  }

  /** Always throws, because durable AMQP queues would be lost in a crash. */
  amqp(): never {
    throw new TypeError(`provider ${this.name} is a memory provider, which has no AMQP tables`);
  }

  /** Never called, because the configuration check rejects ingest tables in memory. */
  ingest(): never {
    throw new TypeError(`provider ${this.name} is a memory provider, which has no ingest tables`);
  }

  onSubmit: ((bytes: number) => void) | undefined;

  /** Stores a publish synchronously, and calls `entry.settled` before returning. */
  submit(entry: PublishEntry): void {
    this.onSubmit?.(entry.bytes);
    this.writeWatcher?.submitted(entry.bytes);
    this.roomKeeper?.submitted(entry.bytes, entry.rows);
    // This provider has no AMQP or ingest store, so rows of those kinds never arrive here.
    const release = entry.rows[0]?.kind === "release" ? entry.rows[0] : undefined;
    const rows = (release === undefined ? entry.rows : entry.rows.slice(1)) as readonly RecordRow[];
    const failure = this.#refusal(rows, release);
    if (failure === undefined) {
      if (release !== undefined) {
        this.#storeOf(release).dropHold(release.clientId, release.packetId);
      }
      for (const row of rows) this.#apply(row);
      this.#entries++;
    }
    try {
      entry.settled(failure);
    } catch (error) {
      this.options.log.error(
        "an acknowledgement or a delivery may be missing after an internal error; please report this bug",
        {
          provider: this.name,
          error: errorText(error),
        },
      );
    }
  }

  /**
   * Reserves memory for a publish, or returns why it cannot be stored. The size calculation assumes
   * that `rows` replaces a topic's stored message at most once.
   */
  #refusal(
    rows: readonly RecordRow[],
    release: ReleaseRow | undefined,
  ): StorageFailure | undefined {
    const freed = release === undefined
      ? 0
      : this.#storeOf(release).heldBytes(release.clientId, release.packetId);
    if (freed === undefined) return new StorageFailure("failed", "what is released is not held");
    let growth = 0;
    let pending = 0;
    for (let i = 0; i < rows.length; i++) {
      const row = rows[i];
      pending = pendingIn(rows, i, pending);
      if (row.kind === "hold") {
        const { clientId, packetId, message } = row.hold;
        const store = this.#storeOf(row);
        if (store.heldBytes(clientId, packetId) !== undefined) {
          return new StorageFailure("failed", `packet ${packetId} of ${clientId} is held already`);
        }
        // A held publish does not count against its channel, but a full channel rejects it.
        const bytes = recordSize(message);
        const refusal = store.refusal(bytes, pending);
        if (refusal !== undefined) return refusal;
        growth += bytes;
        continue;
      }
      const store = this.#storeOf(row);
      const { message } = row;
      if (row.kind === "retain" && message.payload.byteLength === 0) {
        growth -= this.#latestOf(row).sizeOf(message.topic);
        continue;
      }
      const bytes = recordSize(message);
      const refusal = store.refusal(bytes, pending);
      if (refusal !== undefined) return refusal;
      growth += store.growth(message, bytes);
    }
    if (this.#count.charge(growth, freed, this.#reserveFor(rows[0]))) return undefined;
    this.refusedWrites++;
    this.writeWatcher?.refusedForRoom("limit");
    this.roomKeeper?.refusedForRoom("limit");
    return new StorageFailure("full", `storage provider ${this.name} is full`);
  }

  #reserveFor(first: RecordRow | undefined): number {
    const { reserveBytes } = this.options;
    if (first?.kind === "set" && first.usesReserve) return reserveBytes;
    return first?.kind === "retain" && first.usesAlertsShare ? alertsShareOf(reserveBytes) : 0;
  }

  #apply(row: RecordRow): void {
    if (row.kind === "hold") {
      this.#storeOf(row).putHold(row.hold);
      return;
    }
    const { message } = row;
    if (row.kind === "retain" && message.payload.byteLength === 0) {
      this.#latestOf(row).erase(message.topic);
      return;
    }
    row.offset = this.#storeOf(row).put(message, recordSize(message))?.offset ?? 0;
  }

  #storeOf(row: RecordRow | ReleaseRow): MemoryStore {
    return (row.store instanceof QueueLeases
      ? row.store.rows
      : row.store) as unknown as MemoryStore;
  }

  #latestOf(row: RecordRow): MemoryLatestStore {
    return row.store as unknown as MemoryLatestStore;
  }

  onceAccepting(resume: () => void): void {
    queueMicrotask(resume);
  }

  footprint(bytes: number): number {
    return bytes;
  }

  async sweepPositions(
    held: (clientId: string) => boolean,
    now: Nanoseconds,
    maxExpiry = Infinity,
  ): Promise<number> {
    let dropped = 0;
    for (const store of this.#appends.values()) {
      dropped += store.sweepPositions((position) => readerEnded(position, held, now, maxExpiry));
    }
    // Only a broker's start comes here, and a command that opens the snapshots must leave the mark.
    if (this.#sessions.bytes() > 0) await this.#snapshots?.markInUse();
    return dropped;
  }

  recoverHolds(
    keep: (channel: string, hold: Omit<Hold, "message">) => boolean,
  ): Promise<{
    readonly kept: readonly (Omit<Hold, "message"> & { readonly channel: string })[];
    readonly abandoned: number;
  }> {
    const kept: (Omit<Hold, "message"> & { readonly channel: string })[] = [];
    let abandoned = this.#abandonedHolds;
    this.#abandonedHolds = 0;
    for (const store of this.#stores()) {
      const { channel } = store;
      for (const { clientId, packetId, heldAt } of store.holds()) {
        const hold = { clientId, packetId, heldAt };
        if (keep(channel, hold)) kept.push({ ...hold, channel });
        else if (store.dropHold(clientId, packetId)) abandoned++;
      }
    }
    return Promise.resolve({ kept, abandoned });
  }

  *#stores(): Generator<MemoryStore> {
    yield* this.#appends.values();
    yield* this.#latests.values();
    for (const queue of this.#queues.values()) yield queue.rows;
  }

  /** Returns a consistent copy of all stores and sessions. */
  copy(): ProviderState {
    const channels = [];
    for (const store of this.#stores()) channels.push(store.copy());
    channels.push(...this.#deletedTimes.copy());
    return { channels, ...this.#sessions.copy() };
  }

  /**
   * Rebuilds the indexes after the clock has jumped. Packed records are corrected in place. Any other
   * message keeps its old timestamp, which is corrected when it is compared or written to a snapshot.
   */
  restamp(): Promise<void> {
    for (const store of [...this.#appends.values(), ...this.#latests.values()]) store.restamp();
    for (const queue of this.#queues.values()) queue.rows.ages.restamp();
    return Promise.resolve();
  }

  measureMemory(report: (bytes: number, channel: string) => void): void {
    const { used, estimatedMemory } = this.#count;
    // The overhead of objects is known only in total, so each channel gets its share.
    const factor = used === 0 ? 1 : estimatedMemory / used;
    for (const stores of [this.#appends, this.#latests, this.#queues]) {
      for (const [channel, store] of stores) report(Math.round(store.bytes() * factor), channel);
    }
  }

  statistics(): ProviderStatistics {
    return {
      bytes: this.#count.used,
      estimatedMemory: this.#count.estimatedMemory,
      errors: 0,
      file: undefined,
      waitingEntries: 0,
      waitingBytes: 0,
      commits: this.#entries,
      entries: this.#entries,
    };
  }

  saveFirst(store: string): void {
    this.#savedFirst = store;
  }

  /** Writes any snapshots, and throws a StorageFailure if one could not be written. */
  async close(): Promise<void> {
    const snapshotStore = this.#snapshots;
    this.#snapshots = undefined;
    if (snapshotStore === undefined) return;
    const state = { ...this.copy(), savedFirst: this.#savedFirst };
    const saving = this.saving = { written: 0, stores: state.channels.length };
    try {
      await snapshotStore.close(state, ({ channels }) => saving.written += channels.length);
    } finally {
      this.saving = undefined;
    }
  }

  abandon(): Promise<void> {
    this.#snapshots?.abandon();
    this.#snapshots = undefined;
    return Promise.resolve();
  }
}

/**
 * Returns the bytes of the earlier rows for the same store, which are not stored yet.
 * @param before the result for the previous row, which saves adding up a long batch again
 */
function pendingIn(rows: readonly RecordRow[], at: number, before: number): number {
  const goesOn = at > 0 && rows[at - 1].store === rows[at].store;
  let bytes = goesOn ? before : 0;
  for (let i = goesOn ? at - 1 : 0; i < at; i++) {
    const row = rows[i];
    if (row.kind !== "hold" && row.store === rows[at].store) bytes += recordSize(row.message);
  }
  return bytes;
}

function opened<T>(store: T | undefined, channel: string, provider: string): T {
  if (store === undefined) throw new Error(`${channel} was not opened in provider ${provider}`);
  return store;
}
