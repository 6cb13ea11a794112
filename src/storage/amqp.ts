/**
 * The storage interface for durable AMQP state: exchanges, queues, bindings, and persistent
 * messages in durable queues. The provider only stores rows. Ordering, expiry and routing are done
 * by the AMQP listener. Memory providers do not implement this interface.
 */
import type { Nanoseconds } from "../platform/clock.ts";

/** A message in one durable queue. */
export interface AmqpCopy extends StoredAmqpMessage {
  /**
   * The queue's id. If the queue no longer exists, this copy is skipped and the rest of the publish
   * is stored.
   */
  readonly queue: number;
  /** The message's effective priority in this queue, from 0 to 255. */
  readonly priority: number;
  /**
   * The time to live in milliseconds, counted from `enqueuedAt`. Undefined if the message never
   * expires.
   */
  readonly ttlMs: number | undefined;
  /** The time when the message was enqueued, or `0n` if it never expires. */
  readonly enqueuedAt: Nanoseconds;
}

/** Adds a message to an AMQP queue, in the same transaction as the other rows of the publish. */
export interface AmqpCopyRow extends AmqpCopy {
  readonly kind: "amqp-copy";
  /** Always 0, because AMQP rows get no offset. */
  offset: number;
}

/** Removes a message from an AMQP queue, atomically with the publishes of the same `tx.commit`. */
export interface AmqpDropRow extends AmqpPosition {
  readonly kind: "amqp-drop";
  /** Always 0, because AMQP rows get no offset. */
  offset: number;
}

export type AmqpRow = AmqpCopyRow | AmqpDropRow;

export interface StoredExchange {
  readonly name: string;
  readonly type: string;
  readonly autoDelete: boolean;
  readonly internal: boolean;
  /** The arguments as an encoded AMQP field table. All `args` fields use this encoding. */
  readonly args: Uint8Array;
  /**
   * The user who declared the exchange. Like `boundBy` and a queue's `declaredBy`, it is null in
   * rows written by version 1 of the tables.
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

/** A stored binding. All fields except `boundBy` together form its key. */
export interface StoredBinding {
  readonly exchange: string;
  /** The id of a queue, or the name of an exchange. */
  readonly destination: number | string;
  readonly routingKey: string;
  readonly args: Uint8Array;
  readonly boundBy: string | null;
}

export interface StoredAmqpObjects {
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
 * Message metadata for recovery at startup. Each message has seven numbers: queue id, sequence
 * number, body size in bytes, priority, `ttlMs` or -1, `enqueuedAt` in milliseconds, and the number
 * of returned deliveries.
 */
export type StoredMessageIndex = Float64Array;
export const INDEX_NUMBERS = 7;

export interface AmqpPosition {
  readonly queue: number;
  readonly seq: number;
}

export interface StoredAmqpMessage {
  /** The sequence number. It increases in routing order and is never reused. */
  readonly seq: number;
  readonly exchange: string;
  readonly routingKey: string;
  /**
   * The encoded property flags and properties, followed by the body. The store does not interpret
   * them.
   */
  readonly content: Uint8Array;
  /** The index in `content` at which the body begins. */
  readonly propertyBytes: number;
}

/**
 * A change to the exchanges, queues or bindings. Each change is committed before the client gets
 * its reply.
 */
export type AmqpChange =
  | { readonly change: "declare-exchange"; readonly exchange: StoredExchange }
  /** Also deletes the bindings from and to the exchange. */
  | { readonly change: "delete-exchange"; readonly name: string }
  /**
   * Stores a queue. An existing row with the same name but another id remains from a failed delete
   * and is removed. A row with the same id gets the new `declaredBy`.
   */
  | { readonly change: "declare-queue"; readonly queue: Omit<StoredAmqpQueue, "dropped"> }
  /** Also deletes the queue's bindings and its remaining messages. */
  | { readonly change: "delete-queue"; readonly id: number }
  /** Stores a binding. If it exists already, only `boundBy` is updated. */
  | { readonly change: "bind"; readonly binding: StoredBinding }
  | { readonly change: "unbind"; readonly binding: StoredBinding };

/** An atomic batch of outcomes for stored messages. Messages that no longer exist are ignored. */
export interface AmqpSettlement {
  /**
   * Parallel arrays: `queues[i]` and `seqs[i]` identify a message, and `fates[i]` is its outcome.
   */
  readonly queues: readonly number[];
  readonly seqs: readonly number[];
  readonly fates: readonly Fate[];
  /**
   * The dead letters made from these messages. They are written last, because the removals free
   * space for them.
   */
  readonly copies: readonly AmqpCopy[];
}

/**
 * The outcome for a stored message: `REMOVED`, `DROPPED` or a positive number. A positive number
 * keeps the message and sets its count of returned deliveries.
 */
export type Fate = number;
export const REMOVED: Fate = 0;
/** Removes the message and increments its queue's `dropped` counter. */
export const DROPPED: Fate = -1;

/**
 * The maximum number of messages that one write removes. It limits the delay for other writes in
 * the same transaction.
 */
export const MESSAGES_PER_REMOVAL = 1000;

/** Stores durable AMQP state. Every method rejects with a StorageFailure if it fails. */
export interface AmqpStore {
  /** Loads all exchanges, queues and bindings. Call it once, after `open`. */
  load(): Promise<StoredAmqpObjects>;
  /**
   * Returns the metadata of up to `max` messages after `after`, ordered by queue id and then by
   * sequence number.
   */
  index(after: AmqpPosition, max: number): Promise<StoredMessageIndex>;
  change(change: AmqpChange): Promise<void>;
  /**
   * Stores the outcomes of up to `MESSAGES_PER_REMOVAL` messages. It may use reserved space.
   * @param awaited true if a reply to a client waits for this write
   */
  settle(settlement: AmqpSettlement, awaited: boolean): Promise<void>;
  /**
   * Deletes up to `MESSAGES_PER_REMOVAL` messages of a deleted queue. Returns true if more may
   * remain.
   */
  clear(queue: number): Promise<boolean>;
  /**
   * Reads messages of a queue by sequence number, in any order. Messages that do not exist are
   * omitted.
   */
  read(queue: number, seqs: readonly number[]): Promise<readonly StoredAmqpMessage[]>;
  /**
   * Tests whether publishes can be stored again, by writing and deleting `bytes` bytes without
   * using reserved space. Rejects if they cannot.
   */
  probe(bytes: number): Promise<void>;
}
