/**
 * The interfaces through which the operations listener reads AMQP, bridges and queues without
 * importing their code.
 */
import type { CounterTable, CounterValues } from "../broker/counter_table.ts";

/** A job, a dead letter or a message of an AMQP queue. */
export interface WaitingMessage {
  readonly id: number;
  readonly topic: string;
  /** The state of a job, or the reason why a message became a dead letter. */
  readonly state: string;
  /**
   * The worker that holds the job, or the AMQP queue that dead-lettered the message. Otherwise
   * empty.
   */
  readonly by: string;
  readonly attempts: number;
  /**
   * The Unix time in milliseconds at which the job was published or the message was dead-lettered.
   */
  readonly atMs: number | undefined;
  readonly payload: Uint8Array;
  properties(): object;
}

/**
 * Acts on the message with the id `only`, or on all messages, and reports progress through `done`.
 * Returns a reason if some messages were skipped.
 */
export type QueueAction = (
  only: number | undefined,
  done: (count: number) => void,
) => Promise<string | void>;

export interface Messages {
  readonly total: number;
  /**
   * Yields the messages in batches, in delivery order. The caller stops reading after `most`
   * messages.
   */
  batches(only: number | undefined, most: number): AsyncIterable<readonly WaitingMessage[]>;
  readonly purge: QueueAction;
}

export type Retriable = Messages & { readonly retry: QueueAction };

export interface AmqpQueueRow {
  readonly queue: string;
  readonly stored: boolean;
  readonly ready: number;
  readonly unacked: number;
  readonly consumers: number;
  readonly dropped: number;
  /**
   * The number of messages that the queue did not get since the start, because it was full or a
   * binding was suspended.
   */
  readonly missed: number;
}

/** A binding that routes nothing because its user lacks the permission. */
export interface SuspendedBindingRow {
  /** A key that identifies this row in the list. */
  readonly id: string;
  readonly exchange: string;
  readonly destination: string;
  readonly destination_type: "queue" | "exchange";
  readonly routing_key: string;
}

export interface AmqpView {
  readonly counters: {
    readonly connections: number;
    readonly channels: number;
    readonly published: number;
    copy(): CounterValues;
  };
  readonly counterTable: CounterTable;
  /** Returns the reason why publishers are blocked, or undefined if they are not. */
  alarm(): string | undefined;
  queues(): Iterable<AmqpQueueRow>;
  suspendedBindings(): Iterable<SuspendedBindingRow>;
  /**
   * Returns true for a delay queue (one with a message TTL and a dead-letter exchange), which is
   * expected to have no consumer.
   */
  delays(queue: string): boolean;
  connections(): Iterable<object>;
  disconnect(connection: string): boolean;
  messages(queue: string): Retriable | undefined;
}

export interface BridgeRow {
  readonly name: string;
  readonly state: string;
  readonly connected: boolean;
  readonly reason: string | null;
  readonly lag_records: number;
  readonly unsent: Readonly<Record<string, number>>;
  readonly unstored: Readonly<Record<string, number>>;
  readonly rules: readonly { readonly reader: string | null }[];
}
