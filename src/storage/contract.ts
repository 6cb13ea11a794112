/**
 * The interface between the broker and its storage providers. There are three implementations:
 * `memory/`, `sqlite/` and `postgresql/`. The same conformance tests run against all of them.
 *
 * A provider contains one store for each channel. A store is a log (`AppendStore`), a map from
 * topic to current value (`LatestStore`) or a work queue (`QueueStore`). Each stored message is a
 * record with an offset. The floor of a store is the lowest offset that can still be read.
 *
 * When a write has completed, its data is as durable as the provider promises. The counters
 * (`next`, `floor`, `bytes`, `depth`) are cached on the event loop, so reading them never waits or
 * fails. They are loaded when the provider opens, and change only when a commit's reply is handled.
 */
import type { ClockStep } from "../platform/stepping_clock.ts";
import type { Nanoseconds } from "../platform/clock.ts";
import type { AmqpRow, AmqpStore } from "./amqp.ts";
import type { IngestRow, IngestStore } from "./ingest.ts";
import type { SessionStore } from "./contract/sessions.ts";
import type { Priority } from "./contract/priority.ts";
import type { Message, Offset, StoredRecord } from "./record.ts";
import type { AcknowledgedRanges } from "./acknowledged_ranges.ts";

export type * from "./contract/sessions.ts";
export type * from "./contract/transfer.ts";
export type { Priority };

// ---------------------------------------------------------------------------------------- failures

/**
 * Why a read or write failed. MQTT clients get reason code `0x97` (Quota exceeded) for `full` and
 * `0x83` (Implementation specific error) for `failed`.
 */
export type FailureKind = "full" | "failed";

/** The base class of all errors that a storage provider reports. */
export class StorageFailure extends Error {
  constructor(readonly kind: FailureKind, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.name = "StorageFailure";
  }
}

/**
 * Another broker may have taken over the provider, or its data has changed unexpectedly. This
 * broker must stop serving clients.
 */
export class OwnershipLost extends StorageFailure {}

/** The file system or the database server has no space left. No configured limit was reached. */
export class DiskFull extends StorageFailure {
  constructor(message: string, options?: { cause?: unknown }) {
    super("full", message, options);
  }
}

/**
 * Returns true if a write failed because it reached a configured `max_bytes`. Only this failure
 * allows the broker to drop a message.
 */
export function isAtBound(error: unknown): boolean {
  return error instanceof StorageFailure && error.kind === "full" && !(error instanceof DiskFull);
}

/** The write contains a text or key that this provider can never store. Other writes still work. */
export class Unstorable extends StorageFailure {}

/** Returns true if the storage itself has failed or its disk is full. */
export function isOutage(failure: StorageFailure): boolean {
  return !isAtBound(failure) && !(failure instanceof Unstorable);
}

/**
 * The result of a read whose start offset has already been removed. It differs from an empty page:
 * the reader has missed records.
 */
export interface BelowFloor {
  readonly belowFloor: true;
  readonly floor: Offset;
}

/**
 * A page of records in ascending offset order. `floor` was read in the same snapshot of the store.
 */
export interface RecordPage {
  readonly belowFloor: false;
  readonly floor: Offset;
  readonly records: readonly StoredRecord[];
}

/** A page of the records that match a set of topic filters. */
export interface Selection extends RecordPage {
  /** The offset at which the next read must start. */
  readonly next: Offset;
}

// ---------------------------------------------------------------------------- the publish path

/**
 * One write within a `PublishEntry`. `offset` starts as 0. When the entry succeeds, it is set to
 * the offset of the stored record. It stays 0 for rows that get no offset.
 *
 * - `append` adds a record to the end of a log.
 * - `set` replaces the current value of a topic. An empty payload stores a deletion marker with its
 *   own offset, or nothing if the topic has no value.
 * - `retain` is like `set`, for the retained store. An empty payload removes the value without a
 *   marker.
 * - `enqueue` adds a job to a queue.
 * - `hold` stores a QoS 2 publish from PUBREC until PUBREL. It gets no offset.
 * - `release` deletes a held QoS 2 publish. It gets no offset.
 * - `amqp-copy` and `amqp-drop` add and remove messages of AMQP queues (`amqp.ts`). They get no
 *   offset.
 * - `ingest` adds a row to an ingest table (`ingest.ts`). It gets no offset.
 */
export type PublishRow = RecordRow | ReleaseRow | ExtensionRow;

/**
 * Deletes a held QoS 2 publish on PUBREL. It must be the first row of the entry that stores the
 * message for delivery. The entry fails if the publish is not held. The PUBREC promised that the
 * message would be stored, so the entry may use reserved space and does not wait for the commit
 * interval.
 */
export interface ReleaseRow {
  readonly kind: "release";
  readonly store: HoldStore;
  readonly clientId: string;
  readonly packetId: number;
  offset: Offset;
}

/**
 * Rows for the AMQP and ingest tables. They get no offset and do not count against a channel's
 * limit.
 */
export type ExtensionRow = AmqpRow | IngestRow;

export type RecordRow =
  | {
    readonly kind: "append";
    readonly store: AppendStore;
    readonly message: Message;
    offset: Offset;
  }
  | { readonly kind: "set"; readonly store: LatestStore; readonly message: Message; offset: Offset }
  | {
    readonly kind: "retain";
    readonly store: LatestStore;
    readonly message: Message;
    offset: Offset;
  }
  | {
    readonly kind: "enqueue";
    readonly store: QueueStore;
    readonly message: Message;
    offset: Offset;
  }
  | { readonly kind: "hold"; readonly store: HoldStore; readonly hold: Hold; offset: Offset };

/**
 * Everything that one publish writes to one provider. Its rows are stored atomically. Entries that
 * are submitted during a commit are batched into the next transaction.
 */
export interface PublishEntry {
  readonly rows: readonly PublishRow[];
  /**
   * The sum of `recordSize` over the rows. The provider uses it to limit the bytes that wait for a
   * commit.
   */
  readonly bytes: number;
  /**
   * The approximate number of sessions that `settled` delivers to, or undefined if there are few.
   * The provider uses it to spread large fan-outs over several event-loop turns.
   */
  readonly reach?: number;
  /**
   * Called exactly once: with undefined after the commit, or with the failure if nothing was
   * stored. A provider settles entries in commit order. It settles all entries of a commit in one
   * event-loop turn, unless their total `reach` is very large. The memory provider calls this
   * before `submit` returns.
   */
  settled(failure: StorageFailure | undefined): void;
}

// ------------------------------------------------------------------------------------ the stores

/**
 * The stored read position of a consumer in one append channel. `reader` is `mqtt:<client id>`,
 * `bridge:<rule>` or `group:<name>`.
 */
export interface Position {
  readonly reader: string;
  /** The lowest offset that the reader has not acknowledged. */
  readonly offset: Offset;
  readonly acknowledgedRanges?: AcknowledgedRanges;
  /** The session expiry in seconds, capped at the configured maximum. It is 0 for a bridge. */
  readonly expiry: number;
  readonly lastSeen: Nanoseconds;
}

/** Returns the reader name under which a session's positions are stored. */
export function sessionReader(clientId: string): string {
  return "mqtt:" + clientId;
}

/** An inbound QoS 2 publish that was answered with PUBREC and waits for PUBREL. */
export interface Hold {
  readonly clientId: string;
  readonly packetId: number;
  readonly heldAt: Nanoseconds;
  readonly message: Message;
}

/** Access to the QoS 2 publishes that wait for PUBREL. Every store implements it. */
export interface HoldStore {
  /** Returns a held message without deleting it, or undefined if there is none. */
  held(clientId: string, packetId: number): Promise<Message | undefined>;
  /**
   * Deletes a held publish without delivering it. Returns false if it was already released or
   * deleted.
   */
  abandonHold(clientId: string, packetId: number, priority: Priority): Promise<boolean>;
}

export interface RecordStore extends HoldStore {
  /** The channel name, or a reserved name such as `$saguin/broadcast` or `$saguin/retained`. */
  readonly channel: string;
  /** Returns the offset that the next record will get. */
  next(): Offset;
  /** Returns the lowest offset that can still be read. It is 1 until records are removed. */
  floor(): Offset;
}

export interface Removed {
  readonly removed: number;
  /** The number of bytes freed. */
  readonly freed: number;
}

export interface AppendStore extends RecordStore {
  readonly kind: "append";
  /** Returns the sum of `recordSize` over all stored records. */
  bytes(): number;
  /**
   * Sets the channel's size limit, or removes it if `bytes` is undefined. A publish that would
   * exceed the limit fails with `full`. Other publishes in the same transaction are not affected.
   */
  setMaxBytes(bytes: number | undefined): void;
  /**
   * Reads up to `max` records and about `maxBytes` bytes, starting at `offset`. It returns at least
   * one record if there is one. Reading at `next()` returns an empty page.
   */
  readFrom(offset: Offset, max: number, maxBytes: number): Promise<RecordPage | BelowFloor>;
  /**
   * Like `readFrom`, but returns only records that match one of `filters` (at most `MOST_FILTERS`).
   * An index is used to skip the other records. The work per call is limited, so an empty page does
   * not mean that the end was reached.
   */
  readMatching(
    offset: Offset,
    filters: readonly string[],
    max: number,
    maxBytes: number,
  ): Promise<Selection | BelowFloor>;
  /**
   * Finds the lowest offset, starting at `from`, whose timestamp is at or after `time`. Timestamps
   * do not always increase with offsets.
   */
  firstAtOrAfter(
    time: Nanoseconds,
    from?: Offset,
  ): Promise<{ readonly offset: Offset; readonly found: boolean }>;
  /**
   * Applies retention. Removes the first record for as long as it is older than `before` or the
   * store exceeds `maxBytes`, and raises the floor. A `before` of 0n means no age limit.
   */
  trim(before: Nanoseconds, maxBytes: number | undefined): Promise<Removed>;
  /**
   * Removes the records at these offsets, anywhere in the log. The floor becomes the lowest
   * remaining offset.
   */
  removeMany(offsets: readonly Offset[]): Promise<Removed>;
  /**
   * Sets the callback that receives the offsets which a full provider evicts to make space. Only
   * the broadcast log has evictions.
   */
  onEviction(listener: (offsets: readonly Offset[]) => void): void;
  /**
   * Replaces these records with empty placeholders (see `erased.ts`) in one transaction. The floor
   * does not change.
   */
  erase(offsets: readonly Offset[]): Promise<void>;
  /**
   * Returns the lowest stored reader position, or 0 if there is none. The `GROUP_START` marker is
   * ignored.
   */
  lowestPosition(): Offset;
  /** Returns the number of readers that have a stored position. */
  positionCount(): number;
  /** Returns every reader with its stored offset, without reading the database. */
  readers(): Iterable<readonly [reader: string, offset: Offset]>;
  /** Returns up to `max` stored positions, ordered by offset and then by reader name. */
  lowestPositions(max: number): Promise<readonly Position[]>;
  position(reader: string): Promise<Position | undefined>;
  savePosition(position: Position, priority: Priority): Promise<void>;
  /** Deletes a reader's position. Returns true if it existed. */
  dropPosition(reader: string, priority: Priority): Promise<boolean>;
}

/**
 * Pages through the values of a latest store. Values that are set during the scan may or may not
 * appear.
 */
export interface Scan {
  /**
   * Returns the next page of values, in the store's own topic order. An empty page marks the end.
   */
  next(max: number): Promise<readonly StoredRecord[]>;
}

/** Like `Scan`, but returns only the topic names. */
export interface TopicScan {
  /** Returns the next page of topics. An empty page marks the end. */
  next(max: number): Promise<readonly string[]>;
}

export interface LatestStore extends RecordStore {
  readonly kind: "latest";
  /** Returns the number of topics that have a value or a deletion marker. */
  size(): number;
  /**
   * Returns a topic's current value. A deletion marker is returned as a record with an empty
   * payload.
   */
  get(topic: string): Promise<StoredRecord | undefined>;
  /**
   * Scans the values that match `filter` and have an offset of at least `from`. Deletion markers
   * are included only if `deletions` is true.
   */
  scan(filter: string, from: Offset, deletions: boolean): Scan;
  /**
   * Scans the topics that have a value and match none of the filters in `outside`. Deletion markers
   * are skipped.
   */
  topics(outside: readonly string[]): TopicScan;
  /**
   * Removes values older than `valuesBefore` and deletion markers older than `deletionsBefore`. A
   * cutoff of 0n removes nothing.
   */
  trim(valuesBefore: Nanoseconds, deletionsBefore: Nanoseconds): Promise<Removed>;
  /** Removes the values whose Message Expiry Interval has run out. */
  removeExpired(now: Nanoseconds): Promise<Removed>;
  /**
   * Removes the values of these topics, except those that were replaced and now have a different
   * offset.
   */
  removeMany(values: readonly { topic: string; offset: Offset }[]): Promise<Removed>;
}

export type Backoff =
  | { readonly kind: "none" }
  | { readonly kind: "linear" | "exponential"; readonly baseMs: number };

/** Identifies one delivery of a job to a worker. Leases are kept in memory only. */
export interface Lease {
  readonly offset: Offset;
  /**
   * Distinguishes the deliveries of one job. A lease becomes stale when its job is made available
   * again. Compare epochs for equality only.
   */
  readonly epoch: number;
}

export interface Offer extends Lease {
  readonly message: Message;
  /** The number of this delivery attempt, starting at 1. */
  readonly attempt: number;
}

/** A stored queue message with its delivery history, which is needed to build a dead letter. */
export interface Job extends StoredRecord {
  readonly attempts: number;
  /** The time of the first delivery, or 0n if the job was never delivered. */
  readonly firstDelivered: Nanoseconds;
  readonly lastDelivered: Nanoseconds;
}

/** A summary of a job for operators, without the payload. */
export interface JobSketch {
  readonly offset: Offset;
  readonly topic: string;
  /** The time when the broker received the job. */
  readonly storedAt: Nanoseconds;
  /** The number of deliveries that counted as attempts. */
  readonly attempts: number;
  /** The time of the last delivery, or 0n if the job was never delivered. */
  readonly lastDelivered: Nanoseconds;
}

/**
 * A work queue. Each job moves through these states:
 *
 * ```
 * available --offer--> delivering --lease--> leased --resolve--> gone
 *     ^                    |                   |
 *     +---- release -------+-------------------+
 * ```
 *
 * `lease` counts the attempt when the worker's PUBACK arrives. A worker's reply that arrives before
 * the PUBACK counts it too. Deadlines and retry delays use the monotonic clock and are not stored,
 * so every job is available immediately after a restart.
 */
export interface QueueStore extends RecordStore {
  readonly kind: "queue";
  bytes(): number;
  /** Returns the number of unresolved jobs, including those that a worker is processing. */
  depth(): number;
  setMaxBytes(bytes: number | undefined): void;
  setBackoff(backoff: Backoff): void;
  setMaxAttempts(attempts: number): void;
  /**
   * Takes the available job with the lowest offset and marks it as being delivered. Returns
   * undefined if no job is available at `now` (monotonic ms). Jobs with no attempts left are never
   * offered. `overdue` lists them.
   */
  offer(now: number): Promise<Offer | undefined>;
  /** Counts the attempt. Returns false if the lease is no longer current. */
  lease(lease: Lease, at: Nanoseconds): Promise<boolean>;
  /**
   * Deletes a completed job. Returns false if the lease is stale or the job already waits to be
   * dead-lettered.
   */
  resolve(lease: Lease): Promise<boolean>;
  /**
   * Makes a job available again after its retry delay, which starts at `gapFrom` (monotonic ms). If
   * `spend` is true, this delivery is counted as an attempt unless it was counted already.
   * @return `stale` if the lease is no longer current, or `spent` if no attempts are left. A spent
   *   job stays unavailable until it is dead-lettered or discarded.
   */
  release(
    lease: Lease,
    options: { readonly spend: boolean; readonly at: Nanoseconds; readonly gapFrom: number },
  ): Promise<"available" | "spent" | "stale">;
  /**
   * Returns up to `max` unresolved jobs, ordered by most attempts and then by lowest offset. It
   * examines every job, but reads no payloads and changes no state.
   */
  worst(max: number): Promise<readonly JobSketch[]>;
  /**
   * Reads up to `max` jobs and about `maxBytes` bytes, starting at `from` and including leased
   * jobs. It returns at least one job if there is one.
   */
  read(from: Offset, max: number, maxBytes: number): Promise<readonly Job[]>;
  /**
   * Deletes a job without creating a dead letter. Returns false if the job does not exist or a
   * worker has it.
   */
  discard(offset: Offset): Promise<boolean>;
  /** Returns the job of a lease, or undefined if the lease is stale. */
  job(lease: Lease): Promise<Job | undefined>;
  /**
   * Returns up to `max` jobs that were received before `before` or have no attempts left. Jobs that
   * a worker has are skipped.
   */
  overdue(before: Nanoseconds, max: number): Promise<readonly Job[]>;
  /**
   * Atomically deletes a job and appends `deadLetter` to the channel `into`. It may use reserved
   * space. Returns undefined if the job no longer exists, or if a worker has it under a different
   * lease.
   */
  deadLetter(
    offset: Offset,
    lease: Lease | undefined,
    deadLetter: Message,
    into: AppendStore,
  ): Promise<StoredRecord | undefined>;
}

// -------------------------------------------------------------------------------------- providers

/**
 * The channel names of the broker's own stores. The broadcast log holds messages on ordinary topics
 * until offline or slow sessions have received them. The retained store holds retained messages.
 */
export const BROADCAST_LOG = "$saguin/broadcast";
export const RETAINED = "$saguin/retained";

export type StoreKind = "append" | "latest" | "queue";

/**
 * Describes a store that the provider must open: a channel, a dead-letter channel, the broadcast
 * log or the retained store.
 */
export interface StoreSpec {
  readonly channel: string;
  readonly kind: StoreKind;
}

/**
 * Why a batch of publishes was committed: it was full (`records`), the commit interval ended
 * (`interval`), the writer became free (`commit`), or batching is off (`unbatched`).
 */
export type ClosedBy = "records" | "interval" | "commit" | "unbatched";

/** Statistics that only database providers have. */
export interface FileStatistics {
  /**
   * The number of publish transactions since startup, by the reason for the commit.
   * `publishRecords` is the number of entries that they stored.
   */
  readonly publishCommits: Readonly<Record<ClosedBy, number>>;
  readonly publishRecords: number;
  /** The maximum number of entries in one publish transaction, or 0 if batching is off. */
  readonly publishMost: number;
  /**
   * The age in milliseconds of the oldest commit that is not yet flushed to disk, or 0 if all are
   * flushed.
   */
  readonly unflushedMs: number;
  /** True if the most recent flush to disk failed. */
  readonly flushFailing: boolean;
  /** The number of worker threads that the provider runs. */
  readonly workers: number;
}

export interface ProviderStatistics {
  /** The bytes counted against `max_bytes` for a memory provider, or the size of the database. */
  readonly bytes: number;
  /** For a memory provider: `bytes` plus the estimated overhead of its message objects. */
  readonly estimatedMemory?: number;
  /**
   * The number of transactions, reads and flushes that have failed since startup. Writes refused
   * because of `max_bytes` are not counted.
   */
  readonly errors: number;
  /** The database statistics. Undefined for a memory provider. */
  readonly file: FileStatistics | undefined;
  /**
   * The number of publish entries that are submitted but not yet settled. `waitingBytes` is their
   * size.
   */
  readonly waitingEntries: number;
  readonly waitingBytes: number;
  /**
   * The number of transactions committed since startup. `entries` is the number of publish entries
   * in them.
   */
  readonly commits: number;
  readonly entries: number;
}

/**
 * A named storage backend that holds channels. There is one object for each configured provider
 * that is in use.
 */
export interface Provider {
  readonly name: string;
  readonly kind: "memory" | "sqlite" | "postgresql";
  /**
   * Waits until no other broker is using the provider. Call it before `open`.
   * @throws if `stop` is aborted
   */
  standBy?(stop: AbortSignal): Promise<void>;
  /** True if this broker's ownership lease has expired, so another broker may have taken over. */
  readonly unconfirmed?: boolean;
  /**
   * Called at shutdown, so that the provider does not wait forever for an unresponsive database.
   */
  stopWaiting?(): void;
  /**
   * Locks the provider, opens or creates its data, and loads the counters of `stores`.
   * @throws StorageFailure with one sentence that names the problem and its location. In that case
   *   the lock is not held and no new files remain.
   */
  open(stores: readonly StoreSpec[]): Promise<void>;
  /**
   * `append`, `latest` and `queue` return a store that was listed in `open`. A channel name always
   * gives the same object.
   */
  append(channel: string): AppendStore;
  latest(channel: string): LatestStore;
  queue(channel: string): QueueStore;
  /** Returns the session store. Call it only on the provider that is configured for sessions. */
  sessions(): SessionStore;
  /**
   * Returns the store for durable AMQP state. Call it only on a database provider that was created
   * with AMQP tables.
   */
  amqp(): AmqpStore;
  /** Returns the ingest tables. Call it only on a database provider that was created with them. */
  ingest(): IngestStore;
  /**
   * Queues a publish entry for writing. It never throws: the result is passed to `entry.settled`.
   */
  submit(entry: PublishEntry): void;
  /**
   * Commits the waiting entries now. It is defined only if entries wait for
   * `publish_commit_interval`.
   */
  readonly hurry?: () => void;
  /**
   * False while too many entries wait to be written. The broker then applies backpressure: it stops
   * reading from connections that have a publish waiting on this provider.
   */
  readonly accepting: boolean;
  /** Calls `resume` once, as soon as `accepting` is true again. */
  onceAccepting(resume: () => void): void;
  /**
   * Deletes the positions of expired sessions and returns how many it deleted. Sessions for which
   * `held` returns true are skipped. Each stored expiry is capped at `maxExpiry` seconds.
   */
  sweepPositions(
    held: (clientId: string) => boolean,
    now: Nanoseconds,
    maxExpiry?: number,
  ): Promise<number>;
  /**
   * Loads the QoS 2 publishes that waited for PUBREL when the broker stopped. A publish is deleted
   * and counted as abandoned if `keep` returns false or its channel is no longer configured.
   */
  recoverHolds(
    keep: (channel: string, hold: Omit<Hold, "message">) => boolean,
  ): Promise<{
    readonly kept: readonly (Omit<Hold, "message"> & { readonly channel: string })[];
    readonly abandoned: number;
  }>;
  /**
   * Corrects the timestamps stored during this run after the wall clock has jumped. Once it
   * resolves, the provider stores and compares timestamps as `adjustForClockStep` returns them.
   * Callers must still apply `adjustForClockStep` to the timestamps that they read.
   */
  restamp(step: ClockStep): Promise<void>;
  statistics(): ProviderStatistics;
  /** Finishes the queued writes, writes a checkpoint or snapshots, and then releases the lock. */
  close(): Promise<void>;
  /**
   * Closes the provider when startup fails after `open`. Unlike `close`, it does not overwrite the
   * snapshots.
   */
  abandon(): Promise<void>;
}
