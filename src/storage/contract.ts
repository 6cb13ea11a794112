/**
 * What the broker asks of a storage provider, and nothing about how it is kept.
 * Three implementations: `memory/`, `sqlite/` and `postgresql/`; one conformance script drives them all.
 *
 * The rule of every call that keeps something: when it has answered, the thing is kept as well as the
 * provider promises. Counters (`next`, `floor`, `bytes`, `depth`) are fields on the event loop: they
 * neither wait nor fail, start from what is stored, and move only in the turn that handles a commit's
 * reply.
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

/** Why a store could not keep or read: `full` becomes `0x97`, `failed` becomes `0x83`. */
export type FailureKind = "full" | "failed";

/** The one exception of this module. */
export class StorageFailure extends Error {
  constructor(readonly kind: FailureKind, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.name = "StorageFailure";
  }
}

/** The provider may be another broker's now, or is not as this one left it: no client may be served any more. */
export class OwnershipLost extends StorageFailure {}

/** The file system or the database server has no space left. No configured bound was reached. */
export class DiskFull extends StorageFailure {
  constructor(message: string, options?: { cause?: unknown }) {
    super("full", message, options);
  }
}

/** Whether a write met a configured `max_bytes`. No other failure permits dropping a message. */
export function isAtBound(error: unknown): boolean {
  return error instanceof StorageFailure && error.kind === "full" && !(error instanceof DiskFull);
}

/** The provider can never hold this text or key. It takes other writes as before. */
export class Unstorable extends StorageFailure {}

/** Whether the storage itself is at fault: it has failed, or its disk is full. */
export function isOutage(failure: StorageFailure): boolean {
  return !isAtBound(failure) && !(failure instanceof Unstorable);
}

/** A read that starts below the floor: not an empty answer. */
export interface BelowFloor {
  readonly belowFloor: true;
  readonly floor: Offset;
}

/** A stretch of records in ascending offset order, with the floor of the same snapshot. */
export interface RecordPage {
  readonly belowFloor: false;
  readonly floor: Offset;
  readonly records: readonly StoredRecord[];
}

/** The records that some filters take of a stretch. */
export interface Selection extends RecordPage {
  /** Where the stretch ends, and the next read begins. */
  readonly next: Offset;
}

// ---------------------------------------------------------------------------- the publish path

/**
 * One row of a publish entry. `offset` is 0 until the entry is settled without a failure, then the
 * offset the record took (0 stays for rows that take none).
 *
 * - `append`: a record at the log's next offset
 * - `set`: a current value, replacing the topic's; an empty payload stores a deletion with its own
 *   offset if the topic has a value, and nothing otherwise
 * - `retain`: as `set` for the retained store; an empty payload removes the row outright
 * - `enqueue`: a job
 * - `hold`: a QoS 2 publish from PUBREC to PUBREL, without an offset
 * - `amqp-copy`, `amqp-drop`: what the publish changes in AMQP queues (`amqp.ts`), without an offset
 * - `ingest`: a row of a table of its own (`ingest.ts`), without an offset
 */
export type PublishRow = RecordRow | ReleaseRow | ExtensionRow;

/**
 * Drops a hold, as the first row of the entry that publishes it. The entry fails where nothing is held.
 * Its publisher was promised room, so it may use the reserve, and it waits for no commit interval.
 */
export interface ReleaseRow {
  readonly kind: "release";
  readonly store: HoldStore;
  readonly clientId: string;
  readonly packetId: number;
  offset: Offset;
}

/** Rows of tables outside the eleven; they count against no channel and take no offset. */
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
 * What one publish writes into one provider: all of its rows or none, in one transaction. Entries
 * submitted while a commit runs share the next one.
 */
export interface PublishEntry {
  readonly rows: readonly PublishRow[];
  /** Bytes of the entry (`recordSize` summed), for the provider's bound on what is waiting. */
  readonly bytes: number;
  /**
   * Sessions that its settlement has work with, about; undefined for few. More than can be served at once
   * are served in several turns.
   */
  readonly reach?: number;
  /**
   * Called once: without a failure after the commit, with one if nothing of this entry was kept.
   * Entries of one provider are settled in commit order, all of one commit in one turn unless they reach
   * very many. The memory provider calls it before `submit` returns.
   */
  settled(failure: StorageFailure | undefined): void;
}

// ------------------------------------------------------------------------------------ the stores

/** A durable reader's cursor in one append channel: `mqtt:<client id>`, `bridge:<rule>` or `group:<name>`. */
export interface Position {
  readonly reader: string;
  /** Lowest offset not acknowledged. */
  readonly offset: Offset;
  readonly acknowledgedRanges?: AcknowledgedRanges;
  /** Session expiry in seconds, after the cap; 0 for a bridge. */
  readonly expiry: number;
  readonly lastSeen: Nanoseconds;
}

/** The name under which a session's positions are stored. */
export function sessionReader(clientId: string): string {
  return "mqtt:" + clientId;
}

/** An inbound QoS 2 publish that was answered PUBREC and not yet released. */
export interface Hold {
  readonly clientId: string;
  readonly packetId: number;
  readonly heldAt: Nanoseconds;
  readonly message: Message;
}

/** The held publishes of one store; every store has them. */
export interface HoldStore {
  /** What is held, read without releasing it; undefined when nothing is. */
  held(clientId: string, packetId: number): Promise<Message | undefined>;
  /** Drops a hold. False when there was none: the other side of the race won. */
  abandonHold(clientId: string, packetId: number, priority: Priority): Promise<boolean>;
}

export interface RecordStore extends HoldStore {
  /** The channel's name, or a reserved one (`$saguin/broadcast`, `$saguin/retained`). */
  readonly channel: string;
  /** The offset the next record takes. */
  next(): Offset;
  /** The lowest offset that can still be read; 1 means nothing was ever removed. */
  floor(): Offset;
}

export interface Removed {
  readonly removed: number;
  /** Bytes given back. */
  readonly freed: number;
}

export interface AppendStore extends RecordStore {
  readonly kind: "append";
  /** Sum of `recordSize` over what is held. */
  bytes(): number;
  /** `undefined` removes the bound; a record that would pass it is refused `full` alone. */
  setMaxBytes(bytes: number | undefined): void;
  /**
   * Up to `max` records and about `maxBytes` (always one if there is one) from `offset` on, inclusive.
   * At `next()` the window is empty.
   */
  readFrom(offset: Offset, max: number, maxBytes: number): Promise<RecordPage | BelowFloor>;
  /**
   * As `readFrom`, of the records that one of `filters` matches (at most `MOST_FILTERS`). The others are
   * stepped over by an index. The work of one call is bounded: it may find nothing before the end.
   */
  readMatching(
    offset: Offset,
    filters: readonly string[],
    max: number,
    maxBytes: number,
  ): Promise<Selection | BelowFloor>;
  /** Lowest offset from `from` on whose time is at or after `time`. Times need not rise with offsets. */
  firstAtOrAfter(
    time: Nanoseconds,
    from?: Offset,
  ): Promise<{ readonly offset: Offset; readonly found: boolean }>;
  /** Removes from the oldest: older than `before` (0n: none) or over `maxBytes`, floor moved with it. */
  trim(before: Nanoseconds, maxBytes: number | undefined): Promise<Removed>;
  /** Removes these offsets, wherever they stand; the floor becomes the lowest kept. */
  removeMany(offsets: readonly Offset[]): Promise<Removed>;
  /** For the broadcast log: `listener` is told which records a full provider has removed for room. */
  onEviction(listener: (offsets: readonly Offset[]) => void): void;
  /** Empties these records in one transaction, as `erased.ts` says. The floor stays. */
  erase(offsets: readonly Offset[]): Promise<void>;
  /** Lowest stored position of a reader, which `GROUP_START` is not; 0 when there is none. */
  lowestPosition(): Offset;
  /** Readers with a stored position. */
  positionCount(): number;
  /** The same readers with their offsets, without a read. */
  readers(): Iterable<readonly [reader: string, offset: Offset]>;
  /** The stored positions, lowest offset first, then by reader: at most `max`. */
  lowestPositions(max: number): Promise<readonly Position[]>;
  position(reader: string): Promise<Position | undefined>;
  savePosition(position: Position, priority: Priority): Promise<void>;
  /** True when there was one. */
  dropPosition(reader: string, priority: Priority): Promise<boolean>;
}

/** Pages through the values of a latest store. Values set meanwhile may or may not appear. */
export interface Scan {
  /** The next values, ascending by topic in the store's own order; empty at the end. */
  next(max: number): Promise<readonly StoredRecord[]>;
}

/** Pages through topics; as `Scan`, without what is kept under them. */
export interface TopicScan {
  /** The next topics; empty at the end. */
  next(max: number): Promise<readonly string[]>;
}

export interface LatestStore extends RecordStore {
  readonly kind: "latest";
  /** Topics with a value or a stored deletion. */
  size(): number;
  /** The value, a stored deletion (empty payload) included. */
  get(topic: string): Promise<StoredRecord | undefined>;
  /**
   * Values whose topic `filter` matches, at or above `from`; stored deletions only when asked for.
   */
  scan(filter: string, from: Offset, deletions: boolean): Scan;
  /** Topics with a value, stored deletions aside, that none of the filters matches. */
  topics(outside: readonly string[]): TopicScan;
  /** Removes values older than `valuesBefore`, deletions older than `deletionsBefore` (0n: none). */
  trim(valuesBefore: Nanoseconds, deletionsBefore: Nanoseconds): Promise<Removed>;
  /** Removes the values whose Message Expiry Interval has run out. */
  removeExpired(now: Nanoseconds): Promise<Removed>;
  /** Removes these values if they still carry the offset given. */
  removeMany(values: readonly { topic: string; offset: Offset }[]): Promise<Removed>;
}

export type Backoff =
  | { readonly kind: "none" }
  | { readonly kind: "linear" | "exponential"; readonly baseMs: number };

/** A job handed to a worker: the volatile half of a queue record. */
export interface Lease {
  readonly offset: Offset;
  /** Compared for equality only; every return to available makes the old one dead. */
  readonly epoch: number;
}

export interface Offer extends Lease {
  readonly message: Message;
  /** Which delivery this is, from 1. */
  readonly attempt: number;
}

/** A job as it is stored, with its history, for a dead letter. */
export interface Job extends StoredRecord {
  readonly attempts: number;
  /** 0n: never handed over. */
  readonly firstDelivered: Nanoseconds;
  readonly lastDelivered: Nanoseconds;
}

/** A job as an operator sees it, without its payload. */
export interface JobSketch {
  readonly offset: Offset;
  readonly topic: string;
  /** Its receipt time. */
  readonly storedAt: Nanoseconds;
  /** Deliveries that were counted. */
  readonly attempts: number;
  /** 0n: never handed over. */
  readonly lastDelivered: Nanoseconds;
}

/**
 * ```
 * available --offer--> delivering --lease--> leased --resolve--> gone
 *     ^                    |                   |
 *     +---- release -------+-------------------+
 * ```
 * `lease` counts the attempt (the worker's PUBACK); an answer before it counts it too.
 * Deadlines and gaps run on the monotonic clock and are not stored: after a restart every job is
 * available at once.
 */
export interface QueueStore extends RecordStore {
  readonly kind: "queue";
  bytes(): number;
  /** Unresolved jobs, those out with a worker included. */
  depth(): number;
  setMaxBytes(bytes: number | undefined): void;
  setBackoff(backoff: Backoff): void;
  setMaxAttempts(attempts: number): void;
  /**
   * The lowest job that is available now (monotonic ms), marked as out from this turn on; undefined
   * when there is none. Spent jobs are never offered: `spent` lists them.
   */
  offer(now: number): Promise<Offer | undefined>;
  /** Counts the attempt. Returns false if the lease is no longer current. */
  lease(lease: Lease, at: Nanoseconds): Promise<boolean>;
  /** Deletes the job. False: the lease is no longer current, or its write is under way. */
  resolve(lease: Lease): Promise<boolean>;
  /**
   * Back to available. `spend` counts the attempt first if this delivery has not counted yet (a
   * `return`). The backoff gap runs from `gapFrom` (monotonic ms).
   * `spent` means no attempt is left: the job stays out until `deadLetter` or `putBack`.
   */
  release(
    lease: Lease,
    options: { readonly spend: boolean; readonly at: Nanoseconds; readonly gapFrom: number },
  ): Promise<"available" | "spent" | "stale">;
  /**
   * Unresolved jobs, most attempts first, then lowest offset: at most `max`. Looks at every job and
   * reads no payload; nothing is offered by it.
   */
  worst(max: number): Promise<readonly JobSketch[]>;
  /** Jobs from `from` on, whoever holds them: at most `max` and about `maxBytes`, always one if there is one. */
  read(from: Offset, max: number, maxBytes: number): Promise<readonly Job[]>;
  /** Deletes a job without a dead letter. False: it is out with a worker. */
  discard(offset: Offset): Promise<boolean>;
  /** The stored job of a current lease. */
  job(lease: Lease): Promise<Job | undefined>;
  /** Jobs not out with a worker: receipt time before `before`, or with no attempt left. At most `max`. */
  overdue(before: Nanoseconds, max: number): Promise<readonly Job[]>;
  /**
   * Moves a job to its dead-letter channel as `deadLetter`, both halves or neither, into the reserve.
   * Undefined when the job is gone or out with a worker under another lease.
   */
  deadLetter(
    offset: Offset,
    lease: Lease | undefined,
    deadLetter: Message,
    into: AppendStore,
  ): Promise<StoredRecord | undefined>;
}

// -------------------------------------------------------------------------------------- providers

/** The reserved `channel` values. */
export const BROADCAST_LOG = "$saguin/broadcast";
export const RETAINED = "$saguin/retained";

export type StoreKind = "append" | "latest" | "queue";

/** One store a provider is opened with: a channel, a dead-letter channel, the log, the retained store. */
export interface StoreSpec {
  readonly channel: string;
  readonly kind: StoreKind;
}

/** What closed a publish transaction. */
export type ClosedBy = "records" | "interval" | "commit" | "unbatched";

/** What only a database has. */
export interface FileStatistics {
  /** Publish transactions since the start by what closed them, and the publish entries in them. */
  readonly publishCommits: Readonly<Record<ClosedBy, number>>;
  readonly publishRecords: number;
  /** Most entries that one publish transaction takes; 0 where each has its own. */
  readonly publishMost: number;
  /** Milliseconds for which the oldest transaction that is not on the disk has waited; 0 for none. */
  readonly unflushedMs: number;
  /** The latest flush failed. */
  readonly flushFailing: boolean;
  /** Worker threads of the provider. */
  readonly workers: number;
}

export interface ProviderStatistics {
  /** Bytes charged (memory) or of the file (sqlite). */
  readonly bytes: number;
  /** For a memory provider: `bytes` plus the estimated overhead of its message objects. */
  readonly estimatedMemory?: number;
  /** Calls that failed since the start: transactions, reads and flushes; not a provider at its bound. */
  readonly errors: number;
  /** Undefined for a memory provider. */
  readonly file: FileStatistics | undefined;
  /** Publish entries submitted and not yet settled, and their bytes. */
  readonly waitingEntries: number;
  readonly waitingBytes: number;
  /** Transactions committed since the start, and the publish entries in them. */
  readonly commits: number;
  readonly entries: number;
}

/** A named place where channels are kept. One object per configured provider in use. */
export interface Provider {
  readonly name: string;
  readonly kind: "memory" | "sqlite" | "postgresql";
  /** Before `open`: waits until no other broker holds the provider. @throws when `stop` is aborted */
  standBy?(stop: AbortSignal): Promise<void>;
  /** The lease has run out, so another broker may have taken over. */
  readonly unconfirmed?: boolean;
  /** The broker is stopping: a database that does not answer is not waited for without end. */
  stopWaiting?(): void;
  /**
   * Takes the lock, opens or creates what is stored, loads the counters of `stores`.
   * @throws StorageFailure with one sentence naming what and where; nothing is then held or created
   *   that was not there
   */
  open(stores: readonly StoreSpec[]): Promise<void>;
  /** The stores of `open`, by channel name: always the same object. */
  append(channel: string): AppendStore;
  latest(channel: string): LatestStore;
  queue(channel: string): QueueStore;
  /** The session store; asked for only of the session provider. */
  sessions(): SessionStore;
  /** The durable half of AMQP; asked for only of a database provider that was made with it. */
  amqp(): AmqpStore;
  /** The ingest tables; asked for only of a database provider that was made with them. */
  ingest(): IngestStore;
  /** Queues a publish entry. Never throws; the entry hears the outcome. */
  submit(entry: PublishEntry): void;
  /** Only where entries wait for `publish_commit_interval`: commits what waits now. */
  readonly hurry?: () => void;
  /**
   * True while the entries waiting are under the provider's bound; past it, connections with a
   * publish waiting on this provider are not read.
   */
  readonly accepting: boolean;
  /** Runs once when `accepting` turns true again. */
  onceAccepting(resume: () => void): void;
  /**
   * Drops the positions of ended sessions: those `held` denies and whose expiry passed.
   * An expiry counts as `maxExpiry` seconds at most.
   */
  sweepPositions(
    held: (clientId: string) => boolean,
    now: Nanoseconds,
    maxExpiry?: number,
  ): Promise<number>;
  /**
   * The holds found at the start, whether or not their channel is configured; those `keep` refuses, and
   * those of channels not configured, are deleted and counted abandoned.
   */
  recoverHolds(
    keep: (channel: string, hold: Omit<Hold, "message">) => boolean,
  ): Promise<{
    readonly kept: readonly (Omit<Hold, "message"> & { readonly channel: string })[];
    readonly abandoned: number;
  }>;
  /**
   * The wall clock has stepped. Once this has answered, the provider judges and keeps this run's stamps as
   * `putRight` gives them. Whoever reads a stamp still puts it right.
   */
  restamp(step: ClockStep): Promise<void>;
  statistics(): ProviderStatistics;
  /** Settles what is queued, checkpoints or snapshots, releases the lock last. */
  close(): Promise<void>;
  /** Ends a start that is refused after `open`: no snapshot is written over the one it read. */
  abandon(): Promise<void>;
}
