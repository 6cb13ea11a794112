import type { Restamp } from "../columns/stamp_columns.ts";
import type {
  FailureKind,
  GroupImage,
  Hold,
  InFlight,
  Position,
  ScanFilter,
  SessionPage,
  SessionRecord,
  SessionRoom,
  SubscriptionChange,
  WindowChange,
} from "../../contract.ts";
import type { Wanted } from "../../index/selector.ts";
import type { TopicRange } from "../../index/topic_ranges.ts";
import type { RemovalCutoffs } from "../../index/value_summary.ts";
import type { Offset } from "../../record.ts";
import type { Nanoseconds } from "../../../platform/time/clock.ts";
import type { AmqpRead, AmqpWrite } from "./amqp_messages.ts";
import type { TableRead, TableWrite } from "./ingest_messages.ts";
import type { Unclaimed } from "../start/unclaimed.ts";
import type { Pack, RecordPack } from "./packing.ts";
import type { DeletionTime } from "../../notes/deleted_times.ts";

/**
 * The requests that the storage code sends to its database connections, and their replies. A
 * connection sends exactly one reply per request, in request order, so requests need no ids.
 */

/**
 * Each write also has the numeric fields `tag` and `extra`. For an MQTT message, `tag` is the index
 * of the target message store, and `extra` is the packet id of a QoS 2 publish.
 */
export const RowKind = {
  Append: 0,
  Set: 1,
  Retain: 2,
  Enqueue: 3,
  Hold: 4,
  AmqpCopy: 5,
  AmqpDrop: 6,
  Ingest: 7,
  Release: 8,
} as const;

/** Added to the `RowKind` of the first write of each publish in a batch. */
export const FIRST_OF_ENTRY = 16;

/** The field `extra` of a `Set` row that holds a `CommitNote`. Such rows end their batch. */
export const NOTE_OF_BATCH = 2;

/** Such a note says that the whole batch is stored, so a batch that is split must leave it out. */
export function isNoteOfBatch(row: { readonly kind: number; readonly extra: number }): boolean {
  return (row.kind & ~FIRST_OF_ENTRY) === RowKind.Set && row.extra === NOTE_OF_BATCH;
}

export interface PackedPublishes {
  readonly ask: "publish";
  readonly pack: Pack;
  /**
   * True if all recent publishes came from one client.
   *
   * The main thread may then block until the database replies, which is faster than getting the
   * reply through the event loop. Blocking is unlikely to delay another publish, because no other
   * client is publishing.
   */
  readonly lone?: boolean;
}

/** If `yields` is true, the database may skip the remaining writes when publishes are waiting. */
export interface WriteGroup {
  readonly ask: "write";
  readonly writes: readonly Write[];
  readonly yields: boolean;
}

interface TimedDeletion {
  /** True if the deletion's commit also keeps the times of its records. */
  readonly keepsTimes?: boolean;
  readonly areHandled?: boolean;
  /** The queue sets it for such a deletion when it hands it to the writer. */
  readonly noted?: DeletionTime | undefined;
}

export function isNotedDeletion(
  write: Write,
): write is Extract<Write, TimedDeletion> & { readonly noted: DeletionTime } {
  return "noted" in write && write.noted !== undefined;
}

export type Write =
  | { readonly op: "savePosition"; readonly store: number; readonly position: Position }
  | {
    readonly op: "rewriteValue";
    readonly store: number;
    readonly topic: string;
    readonly payload: Uint8Array;
  }
  | { readonly op: "dropPosition"; readonly store: number; readonly reader: string }
  | {
    readonly op: "abandonHold";
    readonly store: number;
    readonly clientId: string;
    readonly packetId: number;
  }
  | {
    readonly op: "recordAttempt";
    readonly store: number;
    readonly offset: Offset;
    readonly attempts: number;
    readonly at: Nanoseconds;
  }
  | { readonly op: "removeJob"; readonly store: number; readonly offset: Offset }
  | { readonly op: "finishJobs"; readonly store: number; readonly offsets: readonly Offset[] }
  | {
    readonly op: "deadLetter";
    readonly store: number;
    readonly offset: Offset;
    /** In this pack, `tag` is the index of the dead-letter channel. */
    readonly deadLetter: Pack;
  }
  | TimedDeletion & {
    readonly op: "trimRecords";
    readonly store: number;
    readonly before: Nanoseconds;
    readonly maxBytes: number | undefined;
    readonly below?: Offset;
  }
  | TimedDeletion & {
    readonly op: "removeRecords";
    readonly store: number;
    readonly offsets: readonly Offset[];
  }
  | {
    readonly op: "removeValues";
    readonly store: number;
    readonly values: readonly { readonly topic: string; readonly offset: Offset }[];
  }
  | {
    readonly op: "beginSession";
    readonly room?: SessionRoom;
    readonly record: SessionRecord;
    readonly cursor: Offset;
    readonly groups: readonly GroupImage[];
    readonly end?: readonly string[];
    /** True if no group is deleted but those in `end`. Only SQLite is asked for that. */
    readonly endsOnlyThose?: boolean;
    readonly now: Nanoseconds;
  }
  | {
    readonly op: "saveSession";
    readonly room?: SessionRoom;
    readonly record: SessionRecord;
    readonly found: readonly GroupImage[];
    readonly end: readonly string[];
  }
  | {
    readonly op: "endSession";
    readonly clientId: string;
    readonly end: readonly string[];
    readonly returned: readonly { readonly group: string; readonly offset: Offset }[];
  }
  | { readonly op: "resubscribe"; readonly change: SubscriptionChange }
  | { readonly op: "changeWindow"; readonly change: WindowChange; readonly now: Nanoseconds }
  | {
    readonly op: "loadSessions";
    readonly page?: SessionPage;
    readonly now: Nanoseconds;
    /**
     * True if loading the sessions is being retried because the disk was full. PostgreSQL then
     * skips an update that needs disk space: storing `now` as the disconnect time of sessions that
     * were still connected.
     */
    readonly diskFull?: true;
  }
  | {
    readonly op: "dropPositions";
    readonly rows: readonly ChannelPosition[];
  }
  | { readonly op: "dropHolds"; readonly rows: readonly StoredHold[] }
  | { readonly op: "dropStores"; readonly channels: readonly string[] }
  /** Its value is false if it has done only a part, and must be repeated. */
  | { readonly op: "dropTable"; readonly table: string; readonly rollups: readonly string[] }
  | { readonly op: "probe"; readonly bytes: number }
  | { readonly op: "amqp"; readonly write: AmqpWrite }
  | Restamp
  | TableWrite
  | { readonly op: "eraseRecords"; readonly store: number; readonly offsets: readonly Offset[] }
  | { readonly op: "hasIngestedBefore"; readonly table: number; readonly before: number }
  | {
    readonly op: "trimIngested";
    readonly table: number;
    readonly before: number;
    readonly after?: number;
    readonly from?: number;
  };

export interface ChannelPosition extends Position {
  readonly channel: string;
}

export interface StoredHold extends Omit<Hold, "message"> {
  readonly channel: string;
}

/** A read runs on a read connection, or on the write connection if `read_connections` is 0. */
export type Read =
  | {
    readonly op: "window";
    readonly store: number;
    readonly from: Offset;
    readonly max: number;
    readonly maxBytes: number;
  }
  | {
    readonly op: "firstAtOrAfter";
    readonly store: number;
    readonly time: Nanoseconds;
    readonly from: Offset;
  }
  /** Reads the records at the given offsets with their payloads, however large. */
  | { readonly op: "records"; readonly store: number; readonly offsets: readonly Offset[] }
  | { readonly op: "matching"; readonly store: number; readonly reads: readonly Wanted[] }
  | { readonly op: "position"; readonly store: number; readonly reader: string }
  | { readonly op: "lowestPositions"; readonly store: number; readonly max: number }
  | {
    readonly op: "hold";
    readonly store: number;
    readonly clientId: string;
    readonly packetId: number;
  }
  | { readonly op: "deletedTimes"; readonly store: number }
  | { readonly op: "oldest"; readonly store: number }
  | { readonly op: "value"; readonly store: number; readonly topic: string }
  | {
    /**
     * The answer is one flat list as JSON, which costs far less than rows do. It has five items for each
     * value: its place in `topics`, offset, timestamp as text, payload's length, and expiry or -1.
     */
    readonly op: "stamps";
    readonly store: number;
    readonly topics: readonly string[];
    readonly onlySound: boolean;
  }
  | {
    readonly op: "valueSets";
    readonly store: number;
    readonly filters: readonly ScanFilter[];
    readonly maxBytes: number;
  }
  | ValueScanStep & {
    readonly op: "values";
    readonly filter: string;
    readonly from: Offset;
    readonly deletions: boolean;
    readonly toErase?: boolean;
    readonly max: number;
    readonly maxBytes: number;
  }
  | {
    /** Lists the topics that have a stored value and match none of the filters in `outside`. */
    readonly op: "topics";
    readonly store: number;
    readonly outside: readonly string[];
    /** The last topic of the previous request, or an empty string in the first request. */
    readonly after: string;
    readonly max: number;
  }
  | { readonly op: "dueValues" } & ValueScanStep & RemovalCutoffs
  | {
    /**
     * Asks which parts of the topic range `range` may contain messages that match the criteria
     * `sought`. Send this request to the database's write connection. The answer comes from an
     * index that the read connections do not have.
     */
    readonly op: "valueRanges";
    readonly store: number;
    readonly range: TopicRange;
    readonly sought: Sought;
  }
  | {
    readonly op: "jobs";
    readonly store: number;
    readonly from: Offset;
    readonly max: number;
    readonly maxBytes: number;
  }
  | {
    readonly op: "overdueJobs";
    readonly store: number;
    readonly before: Nanoseconds;
    readonly spentAttempts: number;
    readonly from: Offset;
    readonly end: Offset;
    readonly max: number;
  }
  | {
    readonly op: "jobSummary";
    readonly store: number;
    readonly from: Offset;
    readonly end: Offset;
  }
  | { readonly op: "worstJobs"; readonly store: number; readonly max: number }
  | { readonly op: "sessionPositions"; readonly after: readonly [channel: string, reader: string] }
  | {
    readonly op: "holds";
    readonly after: readonly [channel: string, clientId: string, packetId: number];
  }
  /** SQLite does not need this request, because its replies to writes report the file size. */
  | { readonly op: "bytesOnDisk" }
  | { readonly op: "tableNames" }
  | { readonly op: "amqp"; readonly read: AmqpRead }
  | TableRead;

export interface ReadRequest {
  readonly ask: "read";
  readonly read: Read;
}

export type WindowAnswer = { readonly floor: Offset; readonly records?: RecordPack };

export interface MatchingAnswer {
  readonly floor: Offset;
  /** The records are concatenated in the order of the reads. */
  readonly records: RecordPack;
  /**
   * For each read, `counts` has the number of records found, and `nexts` has the offset at which to
   * continue.
   */
  readonly counts: readonly number[];
  readonly nexts: readonly Offset[];
}

/**
 * If `found` is true, `offset` is the offset of the first message at or after the time. Otherwise
 * it is where the search stopped and can continue.
 */
export type TimeAnswer = { readonly offset: Offset; readonly found: boolean };

/**
 * The step reads the ranges of topic names in `ranges`, in order. It stops early if a range has
 * more than `rows` messages.
 */
export interface ValueScanStep {
  readonly store: number;
  readonly ranges: readonly TopicRange[];
  readonly rows: number;
}

export type Sought = { readonly filter: string; readonly from: Offset } | RemovalCutoffs;

export interface RangesAnswer {
  readonly ranges: readonly TopicRange[];
  readonly rest: TopicRange | undefined;
}

export interface ValuesAnswer {
  readonly records: RecordPack;
  /** The ranges of topic names that a scan has not read yet. */
  readonly left: readonly TopicRange[];
}

/** `counts` has the number of records found for each filter. */
export interface ValueSetsAnswer {
  readonly records: RecordPack;
  readonly counts: readonly number[];
}

export interface DueAnswer extends Pick<ValuesAnswer, "left"> {
  readonly values: { topic: string; offset: Offset; timestamp: Nanoseconds }[];
}

export interface TopicsAnswer {
  readonly topics: readonly string[];
  /** Undefined if the scan has reached the end. */
  readonly after: string | undefined;
}

export interface JobsAnswer {
  readonly records: RecordPack;
  readonly attempts: readonly number[];
  readonly firstDelivered: readonly Nanoseconds[];
  readonly lastDelivered: readonly Nanoseconds[];
}

/** A request to checkpoint the whole write-ahead log and restart it from the beginning. */
export interface ResetLog {
  readonly ask: "resetLog";
}

export type WriteRequest = PackedPublishes | WriteGroup | ResetLog;

export interface Link<Request> {
  /**
   * Sends a request, and calls `answered` with the reply. If the connection ends before the reply
   * arrives, `answered` gets the error as its second argument instead.
   */
  ask<WorkerReply>(
    request: Request,
    transfer: Transferable[],
    answered: (answer: WorkerReply, death: Error | undefined) => void,
  ): void;
}

export interface Failure {
  readonly kind: FailureKind;
  readonly text: string;
  /**
   * True if the broker's own code rejected the write, for example because of a size limit. The
   * database itself is working.
   */
  readonly decided?: true;
  readonly unstorable?: true;
  readonly unavailable?: true;
  /** If the file is damaged, the text without its advice. */
  readonly damage?: string;
  /**
   * True if the write failed because another database user has locked an ingest table. A retry may
   * succeed.
   */
  readonly locked?: true;
  /**
   * True if the write failed because the disk has no space. It is absent if the write only reached
   * the configured limit `max_bytes`.
   */
  readonly diskFull?: true;
  /** Only SQLite sets these three, for `DiskError`, `DiskReadOnly` and `LockTimeout`. */
  readonly diskError?: true;
  readonly readOnly?: true;
  readonly lockTimeout?: true;
}

/**
 * The new counters of the channels that a transaction changed. Each channel has five numbers: its
 * index, its next offset, its lowest stored offset, its size in bytes and its number of entries.
 */
export type StoreCounters = readonly number[];
export const COUNTERS = 5;

export interface OpenedContents {
  /** In request order. */
  readonly counters: StoreCounters;
  /** One list for each channel, by channel index. */
  readonly positions: readonly (readonly (readonly [reader: string, offset: Offset])[])[];
  readonly unclaimed: readonly Unclaimed[];
  /** The number of positions whose `filterProgress` was garbled or past the end. */
  readonly repairedProgress: number;
}

/** The sizes of the database file and its write-ahead log. Only some replies include them. */
export interface Sizes {
  readonly pages: number;
  /** New data uses these pages first. */
  readonly freePages: number;
  /** The number of frames in the write-ahead log, including those already checkpointed. */
  readonly logFrames: number;
}

export interface PublishAnswer {
  /**
   * The offset assigned to each write of the batch, or 0 for a write that adds no message to a
   * channel. It is absent if the transaction failed.
   */
  readonly offsets?: Float64Array;
  readonly counters: StoreCounters;
  readonly failure?: Failure;
  /**
   * The error of each publish that failed, keyed by the index of the publish's first row in the
   * batch. The other publishes may have been stored. This field is set only if the batch was split
   * into several transactions.
   */
  readonly failures?: ReadonlyMap<number, Failure>;
  /** The index of the ingest table whose lock made the whole batch fail. */
  readonly lockedTable?: number;
  readonly sizes?: Sizes;
}

export type OperationOutcome = { readonly value: unknown } | { readonly failure: Failure };

export interface WriteAnswer {
  /**
   * The results of the writes that ran, in order. If the transaction ended early, the remaining
   * writes have no result.
   */
  readonly outcomes: readonly OperationOutcome[];
  readonly counters: StoreCounters;
  readonly sizes?: Sizes;
}

export type WorkerReply = OperationOutcome;

export interface LoadedSessions {
  readonly sessions: {
    readonly record: SessionRecord;
    readonly cursor: Offset;
    readonly inFlight: InFlight[];
  }[];
  readonly groups: GroupImage[];
}

export type AddedStores = Pick<OpenedContents, "counters" | "positions">;
