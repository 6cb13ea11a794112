/**
 * The interfaces through which the HTTP API and the web page read the state of AMQP, bridges and
 * queues, without importing their code.
 */
import type { AppendStore } from "../storage/contract.ts";
import type { CounterTable, CounterValues } from "../broker/diagnostics/counter_table.ts";

/** A row in the page's list of an AMQP queue, a `queue` channel or their dead letters. */
export interface WaitingMessage {
  readonly id: number;
  readonly topic: string;
  /** Such as "waiting". For a dead letter, the reason why it was dead-lettered. */
  readonly state: string;
  /**
   * The consumer that is processing the message. For a dead letter, the AMQP queue that it came
   * from. Empty if neither applies.
   */
  readonly by: string;
  readonly attempts: number;
  /** The Unix time of the publish or, for a dead letter, of its dead-lettering. */
  readonly atMs: number | undefined;
  readonly payload: Uint8Array;
  properties(): object;
}

/**
 * An operation on the messages of a queue, such as purge or retry.
 * @param only the id of one message, or undefined for all messages
 * @param done called with the number of messages that were purged or retried
 * @return the reason why some messages were skipped, if any were
 */
export type QueueAction = (
  only: number | undefined,
  done: (count: number) => void,
) => Promise<string | void>;

export interface Messages {
  readonly total: number;
  /**
   * Yields the queue's messages in batches, in delivery order.
   * @param only the id of a single message to yield, or undefined for all
   * @param most the number of messages after which the caller will stop reading
   */
  batches(only: number | undefined, most: number): AsyncIterable<readonly WaitingMessage[]>;
  readonly purge: QueueAction;
}

export type Retriable = Messages & { readonly retry: QueueAction };

interface AmqpQueueRow {
  readonly queue: string;
  readonly stored: boolean;
  readonly ready: number;
  readonly unacked: number;
  readonly consumers: number;
  readonly dropped: number;
  /**
   * The number of messages that were routed to this queue but not added to it, since the broker
   * started. This happens if the queue is full, or if the user who created the binding has lost
   * permission for it.
   */
  readonly missed: number;
}

/**
 * An AMQP binding that currently routes no messages. The user who created it has lost the ACL
 * permissions that the binding needs.
 */
export interface SuspendedBindingRow {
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
  queues(): Iterable<AmqpQueueRow>;
  suspendedBindings(): Iterable<SuspendedBindingRow>;
  /**
   * Returns true for a delay queue (one with a message TTL and a dead-letter exchange), which is
   * expected to have no consumer.
   */
  delays(queue: string): boolean;
  /** The default virtual host is returned as an empty string. */
  splitName(unique: string): [vhost: string, name: string];
  connections(): Iterable<object>;
  disconnect(connection: string): boolean;
  messages(queue: string): Retriable | undefined;
}

export interface SeekableBridge {
  /** The topic filters of the bridge's outbound rules. */
  readonly filters: readonly string[];
  /** One for each outbound rule and each `append` channel that the rule reads. */
  readonly positions: readonly {
    readonly filter: string;
    readonly log: AppendStore;
    /** @throws StorageFailure */
    seek(offset: number): Promise<void>;
  }[];
  /** Makes the bridge resend each topic's current value that the remote broker may be missing. */
  refill(): void;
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

/** The last good scheduled backup of a provider. */
export interface LastBackupRow {
  readonly backup_file: string | null;
  /** Null if there is no backup, or if a wrong clock hides its age. */
  readonly backup_age_seconds: number | null;
  readonly backup_failing: boolean;
}
