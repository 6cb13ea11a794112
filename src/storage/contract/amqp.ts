/**
 * The storage interface for durable AMQP state: exchanges, queues, bindings, and persistent
 * messages in durable queues. The database only stores rows. The broker's AMQP code does the
 * ordering, expiry and routing. In-memory storage does not implement this interface.
 */
import type { Nanoseconds } from "../../platform/time/clock.ts";

/**
 * A message as it is stored in one durable queue. A message that is routed to several queues has
 * one copy for each.
 *
 * Copies with the same `bodyId` share one stored body. When they are written together, only the
 * last copy has the body in its `content`. The others have only their properties. If the body is
 * already stored, no copy includes it.
 */
export interface AmqpCopy extends Omit<StoredAmqpMessage, "body"> {
  /**
   * If the queue has been deleted, the write is skipped. Writes of the same message to other queues
   * still succeed.
   */
  readonly queue: number;
  /** The effective priority in this queue, from 0 to 255. */
  readonly priority: number;
  /** Counted from `enqueuedAt`. Undefined if the message never expires. */
  readonly ttlMs: number | undefined;
  /** Needed only for expiry, so it is `0n` for a message without a time to live. */
  readonly enqueuedAt: Nanoseconds;
}

/** Committed in one transaction with all other writes of the same publish. */
export interface AmqpCopyRow extends AmqpCopy {
  readonly kind: "amqp-copy";
  /** Always 0, because AMQP queues have no offsets. */
  offset: number;
}

/** Removes a message from an AMQP queue, atomically with the publishes of the same `tx.commit`. */
export interface AmqpDropRow extends AmqpPosition {
  readonly kind: "amqp-drop";
  /** Always 0, because AMQP queues have no offsets. */
  offset: number;
}

export type AmqpRow = AmqpCopyRow | AmqpDropRow;

/**
 * The prefix of the stored names of queues and exchanges that are not in the default virtual host.
 * No client can declare such a name, because `amq.` is reserved.
 */
export const VHOST_PREFIX = "amq.vhost/";

export interface StoredExchange {
  readonly name: string;
  readonly type: string;
  readonly autoDelete: boolean;
  readonly internal: boolean;
  /** An encoded AMQP field table, like all `args` fields. */
  readonly args: Uint8Array;
  /**
   * Null if stored under version 1 of the AMQP schema, which recorded no users. The same applies to
   * queues and bindings.
   */
  readonly declaredBy: string | null;
}

export interface StoredAmqpQueue {
  readonly id: number;
  readonly name: string;
  readonly autoDelete: boolean;
  readonly args: Uint8Array;
  readonly declaredBy: string | null;
  /** The number of messages dropped because of the queue's size limit since it was declared. */
  readonly dropped: number;
}

/** A binding is identified by all its fields except `boundBy`. */
export interface StoredBinding {
  readonly exchange: string;
  /** A queue id or an exchange name. */
  readonly destination: number | string;
  readonly routingKey: string;
  readonly args: Uint8Array;
  readonly boundBy: string | null;
}

/**
 * A virtual host, a policy, a user or a permission. The store does not interpret `kind` and
 * `value`.
 */
export interface StoredDefinition {
  /** An empty string for the default virtual host, and always for a user. */
  readonly vhost: string;
  readonly kind: string;
  readonly name: string;
  /** JSON text. */
  readonly value: string;
}

export interface StoredAmqpObjects {
  readonly definitions: readonly StoredDefinition[];
  readonly exchanges: readonly StoredExchange[];
  readonly queues: readonly StoredAmqpQueue[];
  readonly bindings: readonly StoredBinding[];
  /** The highest message sequence number in use, or 0 if there is none. */
  readonly lastSeq: number;
  /**
   * The number of messages that were deleted while loading because their queue no longer exists.
   */
  readonly orphans: number;
}

/**
 * The metadata of stored AMQP messages, used to rebuild the queues at startup. Each message has
 * seven numbers, in this order:
 *
 * - the queue id
 * - the sequence number
 * - the body size in bytes
 * - the priority
 * - the time to live in milliseconds, or -1
 * - the enqueue time in milliseconds
 * - how often the message was requeued
 */
export type StoredMessageIndex = Float64Array;
export const INDEX_NUMBERS = 7;

export interface AmqpPosition {
  readonly queue: number;
  readonly seq: number;
}

export interface StoredAmqpMessage {
  /** Increases in the order in which messages are routed, and is never reused. */
  readonly seq: number;
  readonly exchange: string;
  readonly routingKey: string;
  /**
   * The encoded property flags and properties, followed by the body. The store does not interpret
   * them.
   */
  readonly content: Uint8Array;
  /** The length of the flags and properties at the start of `content`. */
  readonly propertyBytes: number;
  /**
   * The sequence number of the first of the messages that share this body. Undefined if the message
   * has a body of its own.
   */
  readonly bodyId?: number;
  /** Set if the body is stored once for several queues. `content` then has only the properties. */
  readonly body?: Uint8Array;
}

/** Each change is committed before the client gets its reply. */
export type AmqpChange =
  | { readonly change: "declare-exchange"; readonly exchange: StoredExchange }
  /** Also deletes the bindings from and to the exchange. */
  | { readonly change: "delete-exchange"; readonly name: string }
  /**
   * If a queue with this id is already stored, only the name of the declaring user is updated. A
   * stored queue with the same name but another id is removed. It is left over from a deletion that
   * failed.
   */
  | { readonly change: "declare-queue"; readonly queue: Omit<StoredAmqpQueue, "dropped"> }
  /** Also deletes the queue's bindings and its remaining messages. */
  | { readonly change: "delete-queue"; readonly id: number }
  /** If the binding exists already, only the name of the user who created it is updated. */
  | { readonly change: "bind"; readonly binding: StoredBinding }
  | { readonly change: "unbind"; readonly binding: StoredBinding }
  /** Replaces any definition with the same virtual host, kind and name. */
  | { readonly change: "define"; readonly definition: StoredDefinition }
  | { readonly change: "undefine"; readonly definition: Omit<StoredDefinition, "value"> }
  /** Deletes the definitions. The queues and exchanges must already have been deleted. */
  | { readonly change: "delete-vhost"; readonly vhost: string };

/**
 * A batch of updates to stored AMQP messages, written in one transaction. Messages that no longer
 * exist are ignored.
 */
export interface AmqpSettlement {
  /** The lists `queues`, `seqs` and `fates` are parallel: each has one item per message. */
  readonly queues: readonly number[];
  readonly seqs: readonly number[];
  readonly fates: readonly Fate[];
  /**
   * The dead letters to store for the messages that this batch deletes. If a dead letter shares the
   * body of a deleted message, that body stays stored.
   */
  readonly copies: readonly AmqpCopy[];
}

/**
 * Says whether a stored AMQP message is deleted or kept:
 *
 * - 0 (`REMOVED`) or -1 (`DROPPED`): the message is deleted.
 * - A positive number: the message is kept, and has been requeued that many times.
 */
export type Fate = number;
export const REMOVED: Fate = 0;
/** The queue was full. The message is deleted, and counts in the queue's `dropped`. */
export const DROPPED: Fate = -1;

/** The limit keeps a large removal from delaying other writes in the same transaction. */
export const MESSAGES_PER_REMOVAL = 1000;

/** Every method rejects with a StorageFailure if it fails. */
export interface AmqpStore {
  /** Call it once, after the database has been opened. */
  load(): Promise<StoredAmqpObjects>;
  /**
   * Returns the metadata of up to `max` messages after `after`, ordered by queue id and then by
   * sequence number.
   */
  index(after: AmqpPosition, max: number): Promise<StoredMessageIndex>;
  change(change: AmqpChange): Promise<void>;
  /**
   * Takes up to `MESSAGES_PER_REMOVAL` messages, and may use the reserve of a full database.
   * @param awaited true if a client is waiting for this write, which gives it a higher priority
   */
  settle(settlement: AmqpSettlement, awaited: boolean): Promise<void>;
  /** Waits until the completed calls of `change` or of `settle` are on the disk, as `Flushes` does. */
  flushed(of: "changes" | "settlements"): Promise<void> | undefined;
  /**
   * Deletes up to `MESSAGES_PER_REMOVAL` messages of a deleted queue. Returns true if more may
   * remain.
   */
  clear(queue: number): Promise<boolean>;
  /**
   * Reads messages of a queue by sequence number, in any order. Messages that do not exist are
   * omitted. All readers of a shared body get the same bytes in memory.
   */
  read(queue: number, seqs: readonly number[]): Promise<readonly StoredAmqpMessage[]>;
  /**
   * Writes `bytes` bytes and deletes them, to test whether a full database has space for publishes
   * again. Like a publish, the test may not use the reserve.
   */
  probe(bytes: number): Promise<void>;
}
