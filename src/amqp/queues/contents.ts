import type { AmqpStore } from "../../storage/contract/amqp.ts";
import { type AmqpMessage, bodyBytes, WORTH_SHARING_BYTES } from "../message.ts";
import type { QueueEntry } from "./entry.ts";
import { OBJECT_BYTES, type Residence } from "./residence.ts";

/** It is large enough to supply a consumer until the next read from storage. */
const RESIDENT_BYTES_PER_QUEUE = 4 * 1024 * 1024;

/** The most messages in one batch that is read from storage or dead-lettered. */
const BATCH_MESSAGES = 256;
const BATCH_BYTES = 512 * 1024;

/** The limit of one read while memory is short or the limit for read-ahead is reached. */
const SMALL_BATCH_BYTES = 16 * 1024;

/** A batch of one message always fits, whatever its size. */
export function fitsBatch(messages: number, bytes: number): boolean {
  return messages === 1 || messages <= BATCH_MESSAGES && bytes <= BATCH_BYTES;
}

function sizeOf(message: AmqpMessage): number {
  return message.propertyBytes + bodyBytes(message) + OBJECT_BYTES;
}

/** Tracks which messages of one queue are in memory, and loads the others from the store. */
export class Contents {
  #bytes = 0;
  /** The size of the messages that exist only in memory. */
  unstoredBytes = 0;
  /** The entries in memory whose body is large enough to be shared with other queues. */
  #large: Set<QueueEntry> | undefined;

  constructor(
    private readonly queue: number,
    private readonly host: { readonly store: AmqpStore; readonly residence: Residence },
  ) {}

  /** The total size of the messages that are in memory and also in storage. */
  get cachedBytes(): number {
    return this.#bytes - this.unstoredBytes;
  }

  /**
   * A shared body is divided equally among its queues. `stored` selects the messages that are also
   * in storage, or else those that are only in memory.
   */
  ownBytes(stored: boolean): number {
    let bytes = stored ? this.cachedBytes : this.unstoredBytes;
    for (const { message, durable } of this.#large ?? []) {
      if (durable === stored) {
        bytes += this.host.residence.partOf(message!, stored) - sizeOf(message!);
      }
    }
    return bytes;
  }

  dropCached(entries: Iterable<QueueEntry>): void {
    for (const entry of entries) {
      if (this.cachedBytes === 0) return;
      if (entry.durable) this.release(entry);
    }
  }

  keep(entry: QueueEntry, message: AmqpMessage): void {
    entry.message = message;
    this.#count(entry, 1);
  }

  release(entry: QueueEntry): void {
    if (entry.message === undefined) return;
    this.#count(entry, -1);
    entry.message = undefined;
  }

  #count(entry: QueueEntry, sign: 1 | -1): void {
    const { message, durable } = entry;
    if (entry.bytes >= WORTH_SHARING_BYTES) {
      if (sign > 0) (this.#large ??= new Set()).add(entry);
      else this.#large!.delete(entry);
    }
    const bytes = sign * sizeOf(message!);
    this.#bytes += bytes;
    this.host.residence.count(message!, durable, sign);
    if (!durable) this.unstoredBytes += bytes;
  }

  isSpare({ durable }: QueueEntry): boolean {
    return durable &&
      (this.#bytes > RESIDENT_BYTES_PER_QUEUE ||
        this.host.residence.full);
  }

  nextBatch(ready: Iterable<QueueEntry>): QueueEntry[] {
    const most = this.host.residence.mayReadAhead ? Infinity : SMALL_BATCH_BYTES;
    const batch: QueueEntry[] = [];
    let bytes = 0;
    for (const entry of ready) {
      bytes += entry.bytes;
      if (!fitsBatch(batch.length + 1, bytes)) break;
      if (batch.length > 0 && bytes + batch.length * OBJECT_BYTES > most) break;
      batch.push(entry);
    }
    return batch;
  }

  /** Returns the entries whose message was not found in storage. Throws a StorageFailure. */
  async load(entries: readonly QueueEntry[]): Promise<QueueEntry[]> {
    const wanted = new Map<number, QueueEntry>();
    for (const entry of entries) if (entry.message === undefined) wanted.set(entry.seq, entry);
    if (wanted.size === 0) return [];
    const { residence, store } = this.host;
    const bytes = wanted.values().reduce((sum, entry) => sum + entry.bytes + OBJECT_BYTES, 0);
    residence.readingBytes += bytes;
    const read = await store.read(this.queue, [...wanted.keys()]).finally(() =>
      residence.readingBytes -= bytes
    );
    for (const found of read) {
      const { seq, exchange, routingKey, content, propertyBytes, body } = found;
      const entry = wanted.get(seq)!;
      wanted.delete(seq);
      if (entry.state === "gone" || entry.message !== undefined) continue;
      entry.bodyId = found.bodyId;
      this.keep(
        entry,
        body === undefined
          ? { exchange, routingKey, content, propertyBytes }
          : { exchange, routingKey, content, propertyBytes, body },
      );
    }
    return [...wanted.values()];
  }
}
