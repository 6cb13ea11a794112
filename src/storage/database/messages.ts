import type { Restamp } from "./stamp_columns.ts";
import type {
  FailureKind,
  GroupImage,
  Hold,
  InFlight,
  Position,
  SessionRecord,
  SubscriptionChange,
  WindowChange,
} from "../contract.ts";
import type { Wanted } from "../index/selector.ts";
import type { TopicRange } from "../index/topic_ranges.ts";
import type { RemovalCutoffs } from "../index/value_summary.ts";
import type { Offset } from "../record.ts";
import type { Nanoseconds } from "../../platform/clock.ts";
import type { AmqpRead, AmqpWrite } from "./amqp_messages.ts";
import type { TableRead, TableWrite } from "./ingest_messages.ts";
import type { Unclaimed } from "./unclaimed.ts";
import type { Pack, RecordPack } from "./packing.ts";

/**
 * The requests and replies between a provider's stores and its database connections. A connection
 * sends exactly one reply per request, in request order, so requests need no ids.
 */

/**
 * The values for the `kind` of a packed publish row. In channel rows, `tag` is the store index and
 * `extra` is a packet id.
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

/** A flag that is combined with a `RowKind` to mark the first row of a publish entry. */
export const FIRST_OF_ENTRY = 16;

/** A request to write a batch of publish entries in one transaction. */
export interface PackedPublishes {
  readonly ask: "publish";
  readonly pack: Pack;
  /**
   * True if all recent publishes came from one client, so no other publishes are expected during
   * this commit.
   */
  readonly lone?: boolean;
}

/**
 * A request to run several writes in one transaction, each with its own result. If `yields` is
 * true, the writer may stop early when publishes are waiting.
 */
export interface WriteGroup {
  readonly ask: "write";
  readonly writes: readonly Write[];
  readonly yields: boolean;
}

export type Write =
  | { readonly op: "savePosition"; readonly store: number; readonly position: Position }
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
  | {
    readonly op: "deadLetter";
    readonly store: number;
    readonly offset: Offset;
    /**
     * The dead letter as a pack of one row. Its `tag` is the index of the dead-letter channel, and
     * `size` is its record size.
     */
    readonly deadLetter: Pack;
  }
  | {
    readonly op: "trimRecords";
    readonly store: number;
    readonly before: Nanoseconds;
    readonly maxBytes: number | undefined;
  }
  | { readonly op: "removeRecords"; readonly store: number; readonly offsets: readonly Offset[] }
  | {
    readonly op: "removeValues";
    readonly store: number;
    readonly values: readonly { readonly topic: string; readonly offset: Offset }[];
  }
  | {
    readonly op: "beginSession";
    readonly record: SessionRecord;
    readonly cursor: Offset;
    readonly groups: readonly GroupImage[];
    readonly now: Nanoseconds;
  }
  | {
    readonly op: "saveSession";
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
  | { readonly op: "loadSessions"; readonly now: Nanoseconds }
  | {
    readonly op: "dropPositions";
    readonly rows: readonly ChannelPosition[];
  }
  | { readonly op: "dropHolds"; readonly rows: readonly StoredHold[] }
  | { readonly op: "amqp"; readonly write: AmqpWrite }
  | Restamp
  | TableWrite
  | { readonly op: "eraseRecords"; readonly store: number; readonly offsets: readonly Offset[] }
  | {
    readonly op: "trimIngested";
    readonly table: number;
    readonly before: number;
    readonly after?: number;
  };

export interface ChannelPosition extends Position {
  readonly channel: string;
}

export interface StoredHold extends Omit<Hold, "message"> {
  readonly channel: string;
}

/** A read operation. It runs on a read worker, or on the writer if `read_connections` is 0. */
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
  | { readonly op: "matching"; readonly store: number; readonly reads: readonly Wanted[] }
  | { readonly op: "position"; readonly store: number; readonly reader: string }
  | { readonly op: "lowestPositions"; readonly store: number; readonly max: number }
  | {
    readonly op: "hold";
    readonly store: number;
    readonly clientId: string;
    readonly packetId: number;
  }
  | { readonly op: "oldest"; readonly store: number }
  | { readonly op: "value"; readonly store: number; readonly topic: string }
  | ValueScanStep & {
    readonly op: "values";
    readonly filter: string;
    readonly from: Offset;
    readonly deletions: boolean;
    readonly max: number;
  }
  | {
    /** Lists the topics that have a value and match none of the filters in `outside`. */
    readonly op: "topics";
    readonly store: number;
    readonly outside: readonly string[];
    /** The last topic examined, or an empty string in the first request. */
    readonly after: string;
    readonly max: number;
  }
  | { readonly op: "dueValues" } & ValueScanStep & RemovalCutoffs
  | {
    /** Finds the topic ranges that may hold the wanted values. Only the writer can answer this. */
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
  /** Used only with a database server. SQLite reports its file size with each commit. */
  | { readonly op: "bytesOnDisk" }
  | { readonly op: "amqp"; readonly read: AmqpRead }
  | TableRead;

export interface ReadRequest {
  readonly ask: "read";
  readonly read: Read;
}

export type WindowAnswer = { readonly floor: Offset; readonly records?: RecordPack };

export interface MatchingAnswer {
  readonly floor: Offset;
  /** The records found by the reads that were answered, concatenated in request order. */
  readonly records: RecordPack;
  /**
   * The number of records for each answered read. `nexts` has the offset at which each read
   * continues.
   */
  readonly counts: readonly number[];
  readonly nexts: readonly Offset[];
}

/**
 * The result of a search by time. If `found` is false, `offset` is where the search must continue.
 */
export type TimeAnswer = { readonly offset: Offset; readonly found: boolean };

/**
 * One step of a scan over a latest store. The step stops in the first range that has more than
 * `rows` values.
 */
export interface ValueScanStep {
  readonly store: number;
  readonly ranges: readonly TopicRange[];
  readonly rows: number;
}

/**
 * The values that a scan of a latest store looks for: those that match a filter, or those due for
 * removal.
 */
export type Sought = { readonly filter: string; readonly from: Offset } | RemovalCutoffs;

export interface RangesAnswer {
  readonly ranges: readonly TopicRange[];
  readonly rest: TopicRange | undefined;
}

export interface ValuesAnswer {
  readonly records: RecordPack;
  /** The topic ranges that this step did not reach. */
  readonly left: readonly TopicRange[];
}

export interface DueAnswer extends Pick<ValuesAnswer, "left"> {
  readonly values: { readonly topic: string; readonly offset: Offset }[];
}

export interface TopicsAnswer {
  readonly topics: readonly string[];
  /** The last topic examined, or undefined if the scan has reached the end. */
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

/** A connection to the database, in a worker thread or over a socket. */
export interface Link<Request> {
  /**
   * Sends a request and calls `answered` as soon as the reply arrives. If the connection ends
   * first, `answered` is called with the error in `death` and no reply.
   */
  ask<WorkerReply>(
    request: Request,
    transfer: Transferable[],
    answered: (answer: WorkerReply, death: Error | undefined) => void,
  ): void;
}

// ------------------------------------------------------------------------------------- answers

export interface Failure {
  readonly kind: FailureKind;
  readonly text: string;
  /** True if the write was rejected by its own checks. The database itself is working. */
  readonly decided?: true;
  readonly unstorable?: true;
  /** Set with the kind `full` if the disk has no space, as opposed to `max_bytes` being reached. */
  readonly diskFull?: true;
}

/**
 * The new counter values of the stores that a transaction changed. Each store has five numbers: its
 * index, `next`, `floor`, `bytes` and `depth`.
 */
export type StoreCounters = readonly number[];
export const COUNTERS = 5;

/** The state that a provider loads from its database when it opens. */
export interface OpenedContents {
  /** The counters of each requested store, in request order. */
  readonly counters: StoreCounters;
  /** The reader positions of each append store, by store index. */
  readonly positions: readonly (readonly (readonly [reader: string, offset: Offset])[])[];
  readonly unclaimed: readonly Unclaimed[];
}

/** The sizes of the database file and its write-ahead log. Only some replies include them. */
export interface Sizes {
  readonly pages: number;
  /** The number of frames in the write-ahead log, including those already checkpointed. */
  readonly logFrames: number;
}

/** The part of a reply that lists the broadcast log messages evicted to make space. */
export interface Eviction {
  /** The offsets of the messages that were removed. It is absent when none were. */
  readonly evicted?: readonly Offset[];
}

export interface PublishAnswer extends Eviction {
  /**
   * The offset of each row, or 0 for a row that gets none. It is absent if the transaction failed.
   */
  readonly offsets?: Float64Array;
  readonly counters: StoreCounters;
  readonly failure?: Failure;
  /**
   * The failures of individual entries, keyed by the index of their first row. It is set when the
   * batch was run one entry at a time.
   */
  readonly failures?: ReadonlyMap<number, Failure>;
  readonly sizes?: Sizes;
}

export type OperationOutcome = { readonly value: unknown } | { readonly failure: Failure };

export interface WriteAnswer extends Eviction {
  /**
   * The results of the writes that ran, in order. If the transaction ended early, the remaining
   * writes have no result.
   */
  readonly outcomes: readonly OperationOutcome[];
  readonly counters: StoreCounters;
  readonly sizes?: Sizes;
}

/** The reply to a read or to a `resetLog` request. */
export type WorkerReply = OperationOutcome;

/** The result of the `loadSessions` write, in the form that `SessionStore.load` returns. */
export interface LoadedSessions {
  readonly sessions: {
    readonly record: SessionRecord;
    readonly cursor: Offset;
    readonly inFlight: InFlight[];
  }[];
  readonly groups: GroupImage[];
}
