/** What this listener is given of parts that it does not import. */
import type { CounterTable, CounterValues } from "../broker/counter_table.ts";

/** A job, a dead letter or a message of an AMQP queue. */
export interface WaitingMessage {
  readonly id: number;
  readonly topic: string;
  /** Where a job is, or why a dead letter is one. */
  readonly state: string;
  /** The worker that holds it, or the AMQP queue that it died in; otherwise empty. */
  readonly by: string;
  readonly attempts: number;
  /** Unix ms at which a job came, or a letter died. */
  readonly atMs: number | undefined;
  readonly payload: Uint8Array;
  properties(): object;
}

/** Acts on one message or on all, tells `done` as it goes, and answers why some were left. */
export type QueueAction = (
  only: number | undefined,
  done: (count: number) => void,
) => Promise<string | void>;

export interface Messages {
  readonly total: number;
  /** In the order of delivery. The caller stops after `most`. */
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
  /** Copies that it did not get since the start, because it was full or a binding was suspended. */
  readonly missed: number;
}

/** A binding that routes nothing because its user lacks the right. */
export interface SuspendedBindingRow {
  /** Tells it from the other rows. */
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
  /** Why publishers are blocked. */
  alarm(): string | undefined;
  queues(): Iterable<AmqpQueueRow>;
  suspendedBindings(): Iterable<SuspendedBindingRow>;
  /** Its messages are meant to wait without a consumer. */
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
