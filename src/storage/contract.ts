/**
 * The interface between the broker and its storage backends, called providers. It is implemented in
 * `memory/`, `sqlite/` and `postgresql/`, which all pass the same conformance tests.
 *
 * A settled publish is as durable as the provider is configured to make it. So is any other completed
 * write, unless the provider has `flushes`.
 *
 * Each store caches its next offset, floor, size and record count in memory, so reading them never
 * waits or fails. They are loaded when the provider opens, and are updated only after a commit.
 */
import type { ClockStep } from "../platform/time/stepping_clock.ts";
import type { Nanoseconds } from "../platform/time/clock.ts";
import type { AmqpRow, AmqpStore } from "./contract/amqp.ts";
import type { GarbledStates } from "./contract/garbled_state.ts";
import type { IngestRow, IngestStore, IngestTable } from "./contract/ingest.ts";
import type { SessionStore } from "./contract/sessions.ts";
import type { NoteMark } from "./contract/commit_note.ts";
import type { Flushes } from "./contract/flushes.ts";
import type { Priority } from "./contract/priority.ts";
import type { BorrowedMessage, Message, Offset, StoredRecord } from "./record.ts";
import type { AcknowledgedRanges } from "./sessions/acknowledged_ranges.ts";
import type { AnyStore, StoredChannelSummary } from "./opening/unconfigured.ts";
import type { Log } from "../platform/log/log.ts";

export type * from "./contract/commit_note.ts";
export type * from "./contract/sessions.ts";
export type * from "./contract/transfer.ts";
export type { Flushes, Priority };

/**
 * Why a read or write failed. MQTT clients get reason code `0x97` (Quota exceeded) for `full` and
 * `0x83` (Implementation specific error) for `failed`.
 */
export type FailureKind = "full" | "failed";

export class StorageFailure extends Error {
  constructor(readonly kind: FailureKind, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.name = "StorageFailure";
  }
}

/**
 * Another broker may have taken over the storage, or its data has changed unexpectedly. The broker
 * must stop serving clients.
 */
export class OwnershipLost extends StorageFailure {}

/** The broker is stopping. A read that meets this was for a client that is gone, and is no error. */
export class StorageClosed extends StorageFailure {}

/** Another broker is using the storage. */
export class StorageHeld extends StorageFailure {}

/** The file system or database server has no space left. It is not used for a configured limit. */
export class DiskFull extends StorageFailure {
  constructor(message: string, options?: { cause?: unknown }) {
    super("full", message, options);
  }
}

/** One channel is at its own `max_bytes`. Its provider may still have room for other writes. */
export class ChannelFull extends StorageFailure {
  constructor(message: string) {
    super("full", message);
  }
}

/**
 * Returns true if a write failed at the configured `max_bytes`. This is the only storage error that
 * allows the broker to drop a message.
 */
export function isAtBound(error: unknown): boolean {
  return error instanceof StorageFailure && error.kind === "full" && !(error instanceof DiskFull);
}

/** Resolves to undefined if the write succeeds. The provider logs and counts a failure. */
export async function failureOfWrite(write: Promise<unknown>): Promise<StorageFailure | undefined> {
  try {
    await write;
    return undefined;
  } catch (error) {
    if (error instanceof StorageFailure) return error;
    throw error;
  }
}

/** The database can never accept this write, because of a text or key. Other writes still work. */
export class Unstorable extends StorageFailure {}

/** Returns true if a failure means that the storage is broken or its disk is full. */
export function isOutage(failure: StorageFailure): boolean {
  return !isAtBound(failure) && !(failure instanceof Unstorable);
}

/**
 * The read started at a deleted offset. Unlike an empty page, this says that records were missed.
 */
export interface BelowFloor {
  readonly belowFloor: true;
  readonly floor: Offset;
}

/** The records are in ascending offset order. They and `floor` come from one consistent read. */
export interface RecordPage {
  readonly belowFloor: false;
  readonly floor: Offset;
  readonly records: readonly StoredRecord[];
}

export interface Selection extends RecordPage {
  /** The offset at which the next read must start. */
  readonly next: Offset;
}

/**
 * One write to storage. A publish consists of one or more.
 *
 * The commit sets the `offset` of `append`, `set`, `retain` and `enqueue`. For the other kinds it
 * stays 0. With an empty payload, `set` replaces an existing value with a deletion marker, which
 * also gets an offset, and `retain` removes the value and leaves no marker.
 */
export type PublishRow = RecordRow | ReleaseRow | ExtensionRow;

/**
 * Deletes a hold when its PUBREL arrives. It must be the first row, and the others store the
 * message. If the hold is not found, none of them has any effect.
 *
 * The broker has already accepted the message with PUBREC, so the transaction may use the reserve
 * of full storage. It is also committed without a batching delay.
 */
export interface ReleaseRow {
  readonly kind: "release";
  readonly store: HoldStore;
  readonly clientId: string;
  readonly packetId: number;
  offset: Offset;
}

/** Such a row gets no offset and is not subject to a channel's size limit. */
export type ExtensionRow = AmqpRow | IngestRow;

export type RecordRow =
  | {
    readonly kind: "append";
    readonly store: AppendStore;
    readonly message: BorrowedMessage;
    offset: Offset;
  }
  | {
    readonly kind: "set";
    readonly store: LatestStore;
    readonly message: BorrowedMessage;
    /** True in an entry's first row if a full database may use its reserved space for the entry. */
    readonly usesReserve?: boolean;
    offset: Offset;
  }
  | {
    readonly kind: "retain";
    readonly store: LatestStore;
    readonly message: BorrowedMessage;
    offset: Offset;
  }
  | {
    readonly kind: "enqueue";
    readonly store: QueueStore;
    readonly message: BorrowedMessage;
    offset: Offset;
  }
  | {
    readonly kind: "hold";
    readonly store: HoldStore;
    readonly hold: Hold<BorrowedMessage>;
    offset: Offset;
  };

/** All writes that one publish makes to one provider. They are stored atomically. */
export interface PublishEntry {
  readonly rows: readonly PublishRow[];
  /** The total size of the messages. It limits the bytes that wait for a commit. */
  readonly bytes: number;
  /**
   * An estimate of how many sessions will receive the message. It can be omitted if there are few.
   * It limits how many publishes are completed in one turn, so that a large fan-out does not block
   * the event loop.
   */
  readonly reach?: number;
  /**
   * True if nobody waits for the entry. A database then keeps it in memory, in its place in the
   * order, until its next other write, `commitDeferred` or a bound. It must own its payloads.
   */
  readonly deferred?: true;
  /**
   * A database stores the notes of these marks in the entry's commit. An entry with marks and without
   * rows only has its notes written. It fills no batch, and counts as no publish.
   */
  readonly marks?: readonly NoteMark[] | undefined;
  /**
   * Called exactly once. `failure` is undefined if the publish was committed. Otherwise nothing was
   * stored.
   *
   * The calls are made in commit order. Those for one commit are made in the same event-loop turn,
   * unless the publishes have very many subscribers. A memory provider calls synchronously.
   */
  settled(failure: StorageFailure | undefined): void;
}

/** The reader is named `mqtt:<client id>`, `bridge:<rule>` or `group:<name>`. */
export interface Position {
  readonly reader: string;
  /** The lowest offset that the reader has not acknowledged. */
  readonly offset: Offset;
  readonly acknowledgedRanges?: AcknowledgedRanges;
  /** The Session Expiry Interval in seconds, capped at the configured maximum. 0 for a bridge. */
  readonly expiry: number;
  readonly lastSeen: Nanoseconds;
}

export function sessionReader(clientId: string): string {
  return "mqtt:" + clientId;
}

export interface Hold<M extends BorrowedMessage = Message> {
  readonly clientId: string;
  readonly packetId: number;
  readonly heldAt: Nanoseconds;
  readonly message: M;
}

export interface HoldStore {
  /** Returns undefined if there is no such hold. The hold is not deleted. */
  held(clientId: string, packetId: number): Promise<Message | undefined>;
  /** Deletes a hold without delivering it. Returns false if there is none. */
  abandonHold(clientId: string, packetId: number, priority: Priority): Promise<boolean>;
}

export interface RecordStore extends HoldStore {
  /** The broker's internal stores have reserved names, such as `$saguin/retained`. */
  readonly channel: string;
  /** The offset that the next record will get. */
  next(): Offset;
  /** The floor is 1 until records are removed. */
  floor(): Offset;
}

export interface Removed {
  readonly removed: number;
  /** In bytes. */
  readonly freed: number;
}

/** Says how late the deleted records of a log were, in Unix ms. Each is 0 if there are no such records. */
export interface DeletedTimes {
  /** Their latest timestamp or time of death, each capped at the time of its deletion. */
  readonly latest: number;
  /** Records whose times were not kept, as by an older release, were deleted by this time. */
  readonly unknown: number;
}

export interface AppendStore extends RecordStore {
  readonly kind: "append";
  /** The size of all stored records, as counted against the size limit. */
  bytes(): number;
  /**
   * Undefined removes the limit. A publish that would exceed it fails with `full`. Other publishes
   * in the same transaction are not affected.
   */
  setMaxBytes(bytes: number | undefined): void;
  /**
   * Reads up to `max` records and about `maxBytes` bytes, starting at `offset`. It returns at least
   * one record if there is one. Reading at `next()` returns an empty page.
   */
  readFrom(offset: Offset, max: number, maxBytes: number): Promise<RecordPage | BelowFloor>;
  /**
   * Reads a page of the records that match any of the topic filters, starting at `offset`. Each
   * call searches only a limited part of the log, so a page can be empty although more matches
   * follow. Pass at most `MOST_FILTERS` filters.
   * @param toErase only offsets and topics are needed, also of messages that fail their checksum
   */
  readMatching(
    offset: Offset,
    filters: readonly string[],
    max: number,
    maxBytes: number,
    toErase?: boolean,
  ): Promise<Selection | BelowFloor>;
  /**
   * Finds the first record whose timestamp is at or after `time`. The search runs in offset order,
   * starting at the offset `from`. Note that a later record can have an earlier timestamp.
   */
  firstAtOrAfter(
    time: Nanoseconds,
    from?: Offset,
  ): Promise<{ readonly offset: Offset; readonly found: boolean }>;
  /** Returns undefined if the last deletion has not kept its times. */
  deletedTimes(): Promise<DeletedTimes | undefined>;
  /**
   * Deletes the oldest records to enforce the retention limits. Records are deleted while they are
   * older than `before`, or while the store is larger than `maxBytes`. A `before` of 0n means no
   * age limit. Records from the offset `below` on are kept in any case.
   */
  trim(before: Nanoseconds, maxBytes: number | undefined, below?: Offset): Promise<Removed>;
  /**
   * The lowest remaining offset becomes the floor. Only the logs that `ownGapsOf` names may be left
   * with a gap, since in any other it counts as damage.
   */
  removeMany(offsets: readonly Offset[]): Promise<Removed>;
  /**
   * `listener` gets the offsets of messages that were deleted to make space in full storage. Only
   * the broadcast log loses messages in this way.
   */
  onEviction(listener: (offsets: readonly Offset[]) => void): void;
  /** Replaces the messages with empty placeholders in one transaction, so the log has no gaps. */
  erase(offsets: readonly Offset[]): Promise<void>;
  /** Returns 0 if no position is stored. `group:$start` is ignored. */
  lowestPosition(): Offset;
  positionCount(): number;
  /** Answers without reading the database. */
  hasPosition(reader: string): boolean;
  /** Returns every reader with its stored offset, without reading the database. */
  readers(): Iterable<readonly [reader: string, offset: Offset]>;
  /** Returns up to `max` stored positions, ordered by offset and then by reader name. */
  lowestPositions(max: number): Promise<readonly Position[]>;
  position(reader: string): Promise<Position | undefined>;
  savePosition(position: Position, priority: Priority): Promise<void>;
  /** Returns true if the position existed. */
  dropPosition(reader: string, priority: Priority): Promise<boolean>;
}

export interface PulledBackPosition {
  readonly channel: string;
  readonly reader: string;
  readonly position: Offset;
  readonly end: Offset;
}

/** Values that are set during the scan may or may not appear. */
export interface Scan {
  /**
   * Returns the values in the store's own topic order. An empty page marks the end. `maxBytes`
   * limits the payload bytes that a database reads, but the first value is always included.
   */
  next(max: number, maxBytes?: number): Promise<readonly StoredRecord[]>;
}

export interface ScanFilter {
  readonly filter: string;
  /** The lowest offset that the scan returns. */
  readonly from: Offset;
  /** True if the scan also returns deletion markers. */
  readonly deletions: boolean;
}

export interface TopicScan {
  /** An empty page marks the end. */
  next(max: number): Promise<readonly string[]>;
}

/** Returns true if a value stays although its timestamp is old enough for its removal. */
export type Spares = (offset: Offset, timestamp: Nanoseconds, topic: string) => boolean;

/**
 * Retained messages that wait as deferred entries. The store's reads return them at once, with
 * provisional offsets that are above all real ones, and that `removeMany` does not know.
 */
export interface DeferredValues {
  /** Replaces the topic's waiting value. The payload must not be empty. */
  set(message: Message, lost: (failure: StorageFailure) => void): void;
  /** Returns a test for the matching values that wait now, which still holds after their commit. */
  snapshot(filters: readonly string[]): (record: StoredRecord) => boolean;
  /** Resolves when the values that wait now are stored or have failed. */
  commit(): Promise<void>;
}

export interface LatestStore extends RecordStore {
  readonly kind: "latest";
  /** Only databases have it. */
  readonly deferred?: DeferredValues;
  /** The number of stored topics, including those with a deletion marker. */
  size(): number;
  /**
   * If the value was deleted, the result may be a deletion marker: a record with an empty payload.
   */
  get(topic: string): Promise<StoredRecord | undefined>;
  /**
   * Replaces only the payload of an existing value, in the batch of the positions that are saved at
   * the priority `answering`. The value must have no id and no headers, like a note. Only databases
   * have this method.
   */
  rewrite?(topic: string, payload: Uint8Array): Promise<void>;
  /** False if no value matches, as far as a database can tell without a read. */
  mayMatch?(filter: string): boolean;
  /**
   * Skips offsets below `from`. Deletion markers are included only if `deletions` is true.
   * @param toErase as in `AppendStore.readMatching`
   */
  scan(filter: string, from: Offset, deletions: boolean, toErase?: boolean): Scan;
  /**
   * Returns one list of values for each filter, from one consistent view of the store. The result
   * ends before a list that would exceed `maxBytes` or the provider's own limits for a request.
   *
   * Only databases have this method, because there each request is a round trip.
   */
  readTogether?(filters: readonly ScanFilter[], maxBytes: number): Promise<StoredRecord[][]>;
  /** Lists the topics that match no filter in `outside`. Those with a deleted value are skipped. */
  topics(outside: readonly string[]): TopicScan;
  /** Removes values and deletion markers that are older than these times. 0n removes nothing. */
  trim(valuesBefore: Nanoseconds, deletionsBefore: Nanoseconds, spares?: Spares): Promise<Removed>;
  /** Removes the values whose Message Expiry Interval has run out. */
  removeExpired(now: Nanoseconds): Promise<Removed>;
  /** A value is removed only if it still has the given offset, so a newer one is kept. */
  removeMany(values: readonly { topic: string; offset: Offset }[]): Promise<Removed>;
}

export type Backoff =
  | { readonly kind: "none" }
  | { readonly kind: "linear" | "exponential"; readonly baseMs: number };

/** Identifies one delivery of a job to a worker. Leases are kept in memory only. */
export interface Lease {
  readonly offset: Offset;
  /**
   * A requeued job gets a new number, so a late reply to the earlier delivery can be recognized.
   * Compare these numbers only for equality.
   */
  readonly epoch: number;
}

export interface Offer extends Lease {
  readonly message: Message;
  /** Starts at 1. */
  readonly attempt: number;
  /**
   * True if the job was delivered before, and its last worker left without acknowledging or
   * rejecting it.
   */
  readonly redelivered?: boolean;
}

export interface Job extends StoredRecord {
  readonly attempts: number;
  /** 0n if the job was never delivered. */
  readonly firstDelivered: Nanoseconds;
  readonly lastDelivered: Nanoseconds;
}

export interface JobSketch {
  readonly offset: Offset;
  readonly topic: string;
  /** The time when the broker received the job. */
  readonly storedAt: Nanoseconds;
  readonly attempts: number;
  /** 0n if the job was never delivered. */
  readonly lastDelivered: Nanoseconds;
}

/**
 * Gives each job to one worker at a time. Each arrow is the method that changes the state.
 *
 * ```
 * available --offer--> delivering --lease--> leased --resolve--> deleted
 *     ^                    |                   |
 *     +---- release -------+-------------------+
 * ```
 *
 * A delivery counts as an attempt when the worker's PUBACK or reply arrives, whichever is first.
 * Deadlines and retry delays use the monotonic clock and are not stored, so every job is available
 * immediately after a restart.
 */
export interface QueueStore extends RecordStore {
  readonly kind: "queue";
  bytes(): number;
  /** The number of jobs, including those that a worker is processing. */
  depth(): number;
  /** Estimates the memory of the jobs that are prefetched, leased or waiting for a retry. */
  memoryBytes(): number;
  setMaxBytes(bytes: number | undefined): void;
  setBackoff(backoff: Backoff): void;
  setMaxAttempts(attempts: number): void;
  /**
   * Marks the available job with the lowest offset as being delivered. Returns undefined if no job
   * is available at `now` (monotonic ms). A job that has used all its attempts is never chosen.
   */
  offer(now: number): Promise<Offer | undefined>;
  /** Returns undefined if the next job is not in memory. `offer` may then still find one. */
  offerBuffered(now: number): Offer | undefined;
  /** Returns the monotonic time at which the next retry delay ends, or Infinity if no job waits. */
  nextRetryAt(): number;
  /** `listener` is called whenever a job returns to the queue. */
  onAvailable(listener: () => void): void;
  /** Hands over a job that has just been committed, so that `offer` need not read it. */
  readonly stored: (offset: Offset, message: BorrowedMessage) => void;
  /** Counts an attempt when a worker has received the job. Returns false if the lease has ended. */
  lease(lease: Lease, at: Nanoseconds): Promise<boolean>;
  /**
   * Deletes a completed job. Returns false if the lease has ended, or if the job already waits to
   * be dead-lettered.
   */
  resolve(lease: Lease): Promise<boolean>;
  /**
   * Requeues a job, which becomes available again after its retry delay. Returns `stale` if the
   * lease had already ended. Returns `spent` if the job has no attempts left. It then stays
   * unavailable until it is dead-lettered or discarded.
   *
   * @param options.spend true to count this delivery as an attempt, if it was not counted yet
   * @param options.gapFrom the start of the retry delay, in monotonic milliseconds
   * @param options.redelivered true to mark the job's next offer as redelivered
   */
  release(
    lease: Lease,
    options: {
      readonly spend: boolean;
      readonly at: Nanoseconds;
      readonly gapFrom: number;
      readonly redelivered?: boolean;
    },
  ): Promise<"available" | "spent" | "stale">;
  /**
   * Returns up to `max` jobs with the most delivery attempts. Jobs with equal attempts are ordered
   * by offset. It examines every job in the queue, but reads no payloads and changes no state.
   */
  worst(max: number): Promise<readonly JobSketch[]>;
  /**
   * Reads up to `max` jobs and about `maxBytes` bytes, starting at offset `from`. Jobs that workers
   * are processing are included. It returns at least one job if there is one.
   */
  read(from: Offset, max: number, maxBytes: number): Promise<readonly Job[]>;
  /**
   * Deletes a job without creating a dead letter. Returns false if the job does not exist or a
   * worker is processing it.
   */
  discard(offset: Offset): Promise<boolean>;
  /** Returns undefined if the lease has ended. */
  job(lease: Lease): Promise<Job | undefined>;
  /**
   * Returns up to `max` jobs that were received before `before` or have no attempts left. They must
   * be removed from the queue. Jobs that a worker is processing are skipped.
   */
  overdue(before: Nanoseconds, max: number): Promise<readonly Job[]>;
  /**
   * Atomically moves a job to `into`, and may use the reserve of full storage. `lease` is needed if
   * a worker is processing the job. Returns the stored dead letter, or undefined if the job no
   * longer exists or has another lease.
   */
  deadLetter(
    offset: Offset,
    lease: Lease | undefined,
    deadLetter: Message,
    into: AppendStore,
  ): Promise<StoredRecord | undefined>;
}

/** The names of internal stores. */
export const BROADCAST_LOG = "$saguin/broadcast";
export const RETAINED = "$saguin/retained";

export type StoreKind = "append" | "latest" | "queue";

export interface StoreSpec {
  readonly channel: string;
  readonly kind: StoreKind;
}

/**
 * Why a group of publishes was committed: it was full (`records`), the commit interval ended, the
 * database had finished the previous commit, or batching is off.
 */
export type ClosedBy = "records" | "interval" | "commit" | "unbatched";

export interface FileStatistics {
  /** The commits of publishes since the start. `publishRecords` counts their publishes. */
  readonly publishCommits: Readonly<Record<ClosedBy, number>>;
  readonly publishRecords: number;
  /** The maximum number of publishes in one transaction, or 0 if batching is off. */
  readonly publishMost: number;
  /** The age of the oldest commit that is not yet flushed to disk, or 0 if all are flushed. */
  readonly unflushedMs: number;
  /** True if the most recent flush to disk failed. */
  readonly flushFailing: boolean;
  /** The number of worker threads. */
  readonly workers: number;
}

export interface ProviderStatistics {
  /**
   * The size of the database, or for a memory provider the size that counts against `max_bytes`.
   */
  readonly bytes: number;
  /** The unused part of `bytes`. A SQLite file does not shrink when data is deleted. */
  readonly freeBytes?: number;
  /** The bytes of the data and of its message objects. Only a memory provider sets it. */
  readonly estimatedMemory?: number;
  /**
   * The number of transactions, reads and flushes that have failed since startup. Writes refused
   * because of `max_bytes` are not counted.
   */
  readonly errors: number;
  /** Only SQLite keeps checksums of messages. */
  readonly failedChecksums?: FailedChecksums;
  /** Undefined for a memory provider. */
  readonly file: FileStatistics | undefined;
  /** The publishes that were submitted and still wait for their result. */
  readonly waitingEntries: number;
  readonly waitingBytes: number;
  /** The transactions committed since the start. `entries` counts their publishes. */
  readonly commits: number;
  readonly entries: number;
}

/** The stored messages that have failed their checksum since the start. */
export interface FailedChecksums {
  readonly count: number;
  /** Also rises when such a message is read again. */
  readonly reads: number;
  /** Says where the last few are stored. */
  readonly newest: readonly string[];
  /** The same places without topics and client ids. */
  readonly newestUnnamed: readonly string[];
}

export interface Provider {
  readonly name: string;
  readonly kind: "memory" | "sqlite" | "postgresql";
  /** The log to which the provider reports, also for those who judge what it has stored. */
  readonly log: Log;
  /**
   * Waits until no other broker is using this storage. Call it before opening the storage.
   * @param stores the stores that will be opened, so that they can be checked during the wait
   * @throws if `stop` is aborted
   */
  standBy?(stop: AbortSignal, stores: readonly StoreSpec[]): Promise<void>;
  /**
   * Waits until the previous broker's lease on the database has expired, and then takes it. A
   * broker that is not a standby calls this before `open`.
   * @throws if another broker is running, or if `stop` is aborted
   */
  awaitLease?(stop: AbortSignal): Promise<void>;
  /** True if this broker has not renewed its lease in time, so another may have taken over. */
  readonly unconfirmed?: boolean;
  /** True from a write that a full disk or a fault has refused until the next commit. */
  readonly failing?: boolean;
  /** True once SQLite has reported damage in the open file. */
  readonly damaged?: boolean;
  /** The positions that lay past the end of their channel when it was opened. */
  readonly pulledBack?: readonly PulledBackPosition[];
  readonly garbled: GarbledStates;
  /** Takes the news of damage, also from a connection that is not the provider's. */
  foundDamage?(error: string): void;
  /** Rises when the provider as a whole refuses a write, also at its `max_bytes`. */
  readonly refusedWrites: number;
  /** True while the database has left a write unanswered for too long. */
  readonly stalled?: boolean;
  /** Why this broker may never write to the database again, as after a takeover. */
  readonly lost?: string | undefined;
  /** The progress of writing snapshots at shutdown. It is undefined at other times. */
  readonly saving?: { readonly written: number; readonly stores: number } | undefined;
  /** The stores that have data in the database but were not passed to `open`. */
  readonly unopened?: readonly string[];
  /**
   * Returns the stored channels that were not passed to `open`, also the empty ones.
   * @throws StorageFailure
   */
  unconfigured(): Promise<readonly StoredChannelSummary[]>;
  /**
   * Lets `work` change the stores of such a channel. It must add no stores.
   * @param work returns false if it has changed nothing
   * @throws StorageFailure
   */
  changeChannel(
    channel: StoredChannelSummary,
    work: (stores: readonly AnyStore[]) => Promise<boolean>,
  ): Promise<void>;
  /**
   * Deletes such a channel with its index and positions, so that its name is free for any type. A
   * kill can leave it with fewer entries.
   * @throws StorageFailure
   */
  dropChannel(channel: StoredChannelSummary): Promise<void>;
  /** The broker is stopping, so the provider must not wait forever for an unresponsive database. */
  stopWaiting?(): void;
  /**
   * Locks the storage against other brokers, opens or creates its data, and loads the offsets and
   * sizes of `stores`.
   * @throws StorageFailure with one sentence that names the problem and its location. In that case
   *   the lock is not held and no new files remain.
   */
  open(stores: readonly StoreSpec[]): Promise<void>;
  /**
   * Each store keeps any data that it already has. Stores that are already open are skipped.
   * @throws StorageFailure, for example if a store already exists with another type. In that case
   *   no store is added.
   */
  addStores(stores: readonly StoreSpec[]): Promise<void>;
  /**
   * Creates each table if needed, and appends it to `ingest().tables`. A table that is open keeps
   * its place, and may only have grown (`growsInto`). A memory provider does not have this method.
   * @throws StorageFailure if a table cannot be created. In that case none is appended.
   */
  addTables?(tables: readonly IngestTable[]): Promise<void>;
  /**
   * Returns the names of the database's tables, views and indexes, whoever made them.
   * @throws StorageFailure
   */
  tableNames?(): Promise<string[]>;
  /** The store must have been opened. Every call for one channel returns the same object. */
  append(channel: string): AppendStore;
  latest(channel: string): LatestStore;
  queue(channel: string): QueueStore;
  /** Call it only on the provider that is configured for sessions. */
  sessions(): SessionStore;
  /** Call it only on a database that was created with AMQP tables. */
  amqp(): AmqpStore;
  /** Call it only on a database that was configured with ingest tables. */
  ingest(): IngestStore;
  /** Never throws. Success or failure is passed to `entry.settled`. */
  submit(entry: PublishEntry): void;
  /**
   * Commits the waiting publishes now, without waiting for the end of `publish_commit_interval`. It
   * is undefined if this storage has no such interval.
   */
  readonly hurry?: () => void;
  /**
   * Resolves when the deferred entries that were submitted so far are stored or have failed. A
   * memory provider does not have this method.
   */
  commitDeferred?(): Promise<void>;
  /**
   * Resolves once every completed write is on the disk, whatever `acknowledge` says. Only SQLite has
   * this method. PostgreSQL flushes at each commit, unless `acknowledge` is `committed`.
   * @throws StorageFailure
   */
  flush?(): Promise<void>;
  readonly flushes?: Flushes | undefined;
  /**
   * False while too many publishes wait to be written. The broker then stops reading from the
   * connections that publish to this provider.
   */
  readonly accepting: boolean;
  /** Calls `resume` once, as soon as the provider accepts publishes again. */
  onceAccepting(resume: () => void): void;
  /**
   * Leaves named numbers for the next start, and for no later one. Only databases keep stop marks.
   * @throws StorageFailure. Some of the marks may be stored then.
   */
  writeStopMarks?(marks: ReadonlyMap<string, number>): Promise<void>;
  /** Call it before `sweepPositions`. */
  readStopMarks?(): Promise<ReadonlyMap<string, number>>;
  /**
   * Deletes the stored read positions of expired sessions, and returns how many it deleted. It also
   * deletes the stop marks, so that no power cut brings them back.
   * @param held returns true if a session still exists. Its positions are then kept.
   * @param maxExpiry the upper limit for each session's expiry interval, in seconds
   */
  sweepPositions(
    held: (clientId: string) => boolean,
    now: Nanoseconds,
    maxExpiry?: number,
  ): Promise<number>;
  /**
   * Loads the holds that were stored when the broker stopped. A hold is abandoned if `keep` returns
   * false for it, or if its store is no longer configured.
   */
  recoverHolds(
    keep: (channel: string, hold: Omit<Hold, "message">) => boolean,
  ): Promise<{
    readonly kept: readonly (Omit<Hold, "message"> & { readonly channel: string })[];
    readonly abandoned: number;
  }>;
  /**
   * Corrects the timestamps written since the broker started, after the system clock has jumped. A
   * timestamp from before the jump that is passed in later is corrected before it is written or
   * compared. Reads may still return old timestamps, so pass each of them to `adjustForClockStep`.
   * @param tablesReady the rows of ingest tables are not moved before this resolves
   */
  restamp(step: ClockStep, tablesReady?: Promise<unknown>): Promise<void>;
  statistics(): ProviderStatistics;
  /** Reports the estimated memory of each channel. Only a memory provider has this method. */
  measureMemory?(report: (bytes: number, channel: string) => void): void;
  /**
   * Makes `close` save this store before all others, and none of them if that fails. Only a memory
   * provider has this method, because its stores are not saved in one transaction.
   */
  saveFirst?(store: string): void;
  /** Finishes the queued writes, writes a checkpoint or the snapshots, then releases the lock. */
  close(): Promise<void>;
  /** Closes the provider after a failed start. Unlike `close`, it overwrites no snapshot. */
  abandon(): Promise<void>;
}
