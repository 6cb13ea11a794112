/**
 * What the AMQP listener asks of the provider that keeps its durable half: exchanges, queues, bindings, and
 * the copies of persistent messages in durable queues. A provider keeps rows and decides nothing: order,
 * expiry and routing belong to the listener. A memory provider has none of this.
 */
import type { Nanoseconds } from "../platform/clock.ts";

/** A message in one durable queue. */
export interface AmqpCopy extends StoredAmqpMessage {
  /** The queue's number. A queue that is gone by then takes nothing, and the rest is kept. */
  readonly queue: number;
  /** 0 to 255, as it counts in this queue. */
  readonly priority: number;
  /** How long it lives from `enqueuedAt` on; undefined for ever. */
  readonly ttlMs: number | undefined;
  /** `0n` for a message that lives for ever. */
  readonly enqueuedAt: Nanoseconds;
}

/** A copy as a row of a publish, and so in one transaction with the others. */
export interface AmqpCopyRow extends AmqpCopy {
  readonly kind: "amqp-copy";
  /** Stays 0. */
  offset: number;
}

/** A message goes together with a publish: both are parts of one `tx.commit`. */
export interface AmqpDropRow extends AmqpPosition {
  readonly kind: "amqp-drop";
  /** Stays 0. */
  offset: number;
}

export type AmqpRow = AmqpCopyRow | AmqpDropRow;

export interface StoredExchange {
  readonly name: string;
  readonly type: string;
  readonly autoDelete: boolean;
  readonly internal: boolean;
  /** An encoded field table, as are all `args`. */
  readonly args: Uint8Array;
  /** The login; null in rows of the first version of the tables, here and below. */
  readonly declaredBy: string | null;
}

export interface StoredAmqpQueue {
  readonly id: number;
  readonly name: string;
  readonly autoDelete: boolean;
  readonly args: Uint8Array;
  readonly declaredBy: string | null;
  /** Messages its bound has cost since it was declared. */
  readonly dropped: number;
}

/** Identified by everything but `boundBy`. */
export interface StoredBinding {
  readonly exchange: string;
  /** The number of a queue, or the name of an exchange. */
  readonly destination: number | string;
  readonly routingKey: string;
  readonly args: Uint8Array;
  readonly boundBy: string | null;
}

export interface StoredAmqpObjects {
  readonly exchanges: readonly StoredExchange[];
  readonly queues: readonly StoredAmqpQueue[];
  readonly bindings: readonly StoredBinding[];
  /** The highest position in use; 0 when there is none. */
  readonly lastSeq: number;
  /** Messages without a queue, which were deleted. */
  readonly orphans: number;
}

/**
 * Messages as recovery sees them, seven numbers each: queue, position, bytes of the body, priority,
 * `ttlMs` or -1, `enqueuedAt` in milliseconds, deliveries that came back.
 */
export type StoredMessageIndex = Float64Array;
export const INDEX_NUMBERS = 7;

export interface AmqpPosition {
  readonly queue: number;
  readonly seq: number;
}

export interface StoredAmqpMessage {
  /** Its position: ascending in order of routing, never reused. */
  readonly seq: number;
  readonly exchange: string;
  readonly routingKey: string;
  /** Property flags and list, then the body; opaque. */
  readonly content: Uint8Array;
  /** Where the body begins in `content`. */
  readonly propertyBytes: number;
}

/** A change of what was declared; each is a transaction before its reply. */
export type AmqpChange =
  | { readonly change: "declare-exchange"; readonly exchange: StoredExchange }
  /** The bindings from it and to it go with it. */
  | { readonly change: "delete-exchange"; readonly name: string }
  /**
   * A row of that name with another number is left over from a delete that failed, and goes. One with the
   * same number takes the new `declaredBy`.
   */
  | { readonly change: "declare-queue"; readonly queue: Omit<StoredAmqpQueue, "dropped"> }
  /** Its bindings and what is left of its messages go with it. */
  | { readonly change: "delete-queue"; readonly id: number }
  /** A binding that is there takes the new `boundBy`. */
  | { readonly change: "bind"; readonly binding: StoredBinding }
  | { readonly change: "unbind"; readonly binding: StoredBinding };

/** What became of stored messages, all of it or nothing. A message that is gone already is no failure. */
export interface AmqpSettlement {
  /** `queues[i]` and `seqs[i]` name a message, and `fates[i]` says what happens to it. */
  readonly queues: readonly number[];
  readonly seqs: readonly number[];
  readonly fates: readonly Fate[];
  /** The dead letters that they became. Written last, since the removals make room for them. */
  readonly copies: readonly AmqpCopy[];
}

/** `REMOVED`, `DROPPED`, or above 0: it stays, and this many of its deliveries have come back. */
export type Fate = number;
export const REMOVED: Fate = 0;
/** Removed, and counted in `dropped` of its queue. */
export const DROPPED: Fate = -1;

/** Most messages of one removal: what one write may cost the others of its transaction. */
export const MESSAGES_PER_REMOVAL = 1000;

/** All calls reject with StorageFailure. */
export interface AmqpStore {
  /** Everything that was declared. Once, after `open`. */
  load(): Promise<StoredAmqpObjects>;
  /** Stored messages behind `after`, ascending by queue and then by position, at most `max`. */
  index(after: AmqpPosition, max: number): Promise<StoredMessageIndex>;
  change(change: AmqpChange): Promise<void>;
  /** Settles up to `MESSAGES_PER_REMOVAL` messages; may use the reserve. `awaited`: a reply waits. */
  settle(settlement: AmqpSettlement, awaited: boolean): Promise<void>;
  /** Deletes up to `MESSAGES_PER_REMOVAL` messages of a queue that is gone. True: there may be more. */
  clear(queue: number): Promise<boolean>;
  /** Those of these messages of a queue that are there, in any order. */
  read(queue: number, seqs: readonly number[]): Promise<readonly StoredAmqpMessage[]>;
  /** Writes and deletes `bytes` bytes without the reserve: resolves when publishes can be stored again. */
  probe(bytes: number): Promise<void>;
}
