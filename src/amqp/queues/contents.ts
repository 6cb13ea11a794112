import type { AmqpStore } from "../../storage/amqp.ts";
import type { AmqpMessage } from "../message.ts";
import type { QueueEntry } from "./entry.ts";

/** Messages of all queues together that are kept in memory though they are stored. */
const RESIDENT_BYTES = 64 * 1024 * 1024;

/** The same for one queue: more than a consumer takes between two reads of the store. */
const RESIDENT_BYTES_PER_QUEUE = 4 * 1024 * 1024;

/** What the objects around a content take, about. */
const OBJECT_BYTES = 256;

/** Messages and bytes of bodies that are read, or moved, at once. */
const BATCH_MESSAGES = 256;
const BATCH_BYTES = 512 * 1024;

/** Bytes of messages in memory, all queues together. */
export interface Residence {
  bytes: number;
}

/** Whether a batch of so many messages, with so many bytes, is a batch still. One message always is. */
export function fitsBatch(messages: number, bytes: number): boolean {
  return messages === 1 || messages <= BATCH_MESSAGES && bytes <= BATCH_BYTES;
}

/** Which messages of one queue are in memory, and the way to those that the store alone has. */
export class Contents {
  #bytes = 0;
  /** Of the messages that memory alone has. */
  unstoredBytes = 0;

  constructor(
    private readonly queue: number,
    private readonly host: { readonly store: AmqpStore; readonly residence: Residence },
  ) {}

  keep(entry: QueueEntry, message: AmqpMessage): void {
    entry.message = message;
    this.#count(entry, 1);
  }

  release(entry: QueueEntry): void {
    if (entry.message === undefined) return;
    this.#count(entry, -1);
    entry.message = undefined;
  }

  #count({ message, durable }: QueueEntry, sign: 1 | -1): void {
    const bytes = sign * (message!.content.length + OBJECT_BYTES);
    this.#bytes += bytes;
    this.host.residence.bytes += bytes;
    if (!durable) this.unstoredBytes += bytes;
  }

  /** Whether it had better be read again when its turn comes. */
  isSpare({ durable }: QueueEntry): boolean {
    return durable &&
      (this.#bytes > RESIDENT_BYTES_PER_QUEUE || this.host.residence.bytes > RESIDENT_BYTES);
  }

  /** Reads those that are not in memory; answers the ones whose row is missing. @throws StorageFailure */
  async load(entries: readonly QueueEntry[]): Promise<QueueEntry[]> {
    const wanted = new Map<number, QueueEntry>();
    for (const entry of entries) if (entry.message === undefined) wanted.set(entry.seq, entry);
    if (wanted.size === 0) return [];
    for (const found of await this.host.store.read(this.queue, [...wanted.keys()])) {
      const { seq, exchange, routingKey, content, propertyBytes } = found;
      const entry = wanted.get(seq)!;
      wanted.delete(seq);
      if (entry.state === "gone" || entry.message !== undefined) continue;
      this.keep(entry, { exchange, routingKey, content, propertyBytes });
    }
    return [...wanted.values()];
  }
}
