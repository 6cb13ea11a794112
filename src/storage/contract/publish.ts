/** What a publish submits to a provider. */
import type { BorrowedMessage, Offset } from "../record.ts";
import type { AmqpRow } from "./amqp.ts";
import type { AppendStore } from "./append.ts";
import type { NoteMark } from "./commit_note.ts";
import type { StorageFailure } from "./failures.ts";
import type { IngestRow } from "./ingest.ts";
import type { LatestStore } from "./latest.ts";
import type { QueueStore } from "./queue.ts";
import type { Hold, HoldStore } from "./record_store.ts";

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
    /** True in an entry's first row if a full provider may use its reserved space for the entry. */
    readonly usesReserve?: boolean;
    offset: Offset;
  }
  | {
    readonly kind: "retain";
    readonly store: LatestStore;
    readonly message: BorrowedMessage;
    /** True in an entry's first row if the entry may use the `alertsShareOf` the reserve. */
    readonly usesAlertsShare?: boolean;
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

interface MessageLimits {
  readonly maxMessageSize: number;
  readonly maxHeaderBytes: number;
}

/** Returns the bytes within `max_bytes` that publishes may not use: the room for one largest message. */
export function reserveOf(limits: MessageLimits): number {
  return limits.maxMessageSize + limits.maxHeaderBytes;
}

/** Returns the bytes of a provider at which it refuses publishes. Without `max_bytes` that is Infinity. */
export function roomForPublishes(maxBytes: number | undefined, limits: MessageLimits): number {
  return Math.max(1, (maxBytes || Infinity) - reserveOf(limits));
}

/** What acknowledgements and deletions keep of even the smallest reserve. */
const NEVER_FOR_ALERTS = 32 * 1024;

/** Returns how many bytes of the reserve within `max_bytes` the changes of alerts may use. */
export function alertsShareOf(reserveBytes: number): number {
  return Math.max(0, Math.min(Math.floor(reserveBytes / 2), reserveBytes - NEVER_FOR_ALERTS));
}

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
  /** True if no answer promises the entry, so that it may settle before it is flushed. */
  readonly unpromised?: boolean;
  /** True if the entry may wait for others to share its commit and flush, as it holds nobody up. */
  readonly patient?: boolean;
  /**
   * A database stores the notes of these marks in the entry's commit. An entry with marks and without
   * rows only has its notes written. It fills no batch, and counts as no publish.
   */
  readonly marks?: readonly NoteMark[] | undefined;
  /** Called before `settled` if the entry is stored, has its offsets, and now waits for a flush. */
  readonly committed?: (() => void) | undefined;
  /**
   * Called exactly once. `failure` is undefined if the publish was committed. Otherwise nothing was
   * stored.
   *
   * The calls are made in commit order, but an unpromised entry may overtake those of other stores
   * that wait for a flush. A memory provider calls synchronously.
   */
  settled(failure: StorageFailure | undefined): void;
}
