import { memory } from "../../platform/memory/account.ts";
import { type AmqpMessage, WORTH_SHARING_BYTES } from "../message.ts";

/** The size of the in-memory cache of stored messages for all queues together, in bytes. */
const RESIDENT_BYTES = 64 * 1024 * 1024;

/** Queues read whole batches ahead until the cache and the running reads have this size. */
const READ_AHEAD_UP_TO_BYTES = RESIDENT_BYTES + 16 * 1024 * 1024;

/** The estimated memory overhead of one message in one queue, in bytes. */
export const OBJECT_BYTES = 256;

/**
 * Sums the messages that all queues hold in memory. A large body counts once, however many queues
 * hold it.
 */
export class Residence {
  /** The total size of the messages in memory. */
  bytes = 0;
  /** The part of `bytes` that is not in storage. */
  unstoredBytes = 0;
  /** The size of the messages that are being read from storage. */
  readingBytes = 0;
  /** For each buffer with a large body, the number of stored messages that use the buffer. */
  readonly #storedUsers = new Map<ArrayBufferLike, number>();
  readonly #unstoredUsers = new Map<ArrayBufferLike, number>();

  /** Whether stored messages must leave memory until a consumer needs them. */
  get full(): boolean {
    return this.bytes > RESIDENT_BYTES || memory.short;
  }

  /** Whether a queue may read a whole batch ahead of its consumers. */
  get mayReadAhead(): boolean {
    const cached = this.bytes - this.unstoredBytes + this.readingBytes;
    return cached < READ_AHEAD_UP_TO_BYTES && !memory.short;
  }

  /** Counts a message that one queue begins (`sign` 1) or ceases (`sign` -1) to hold. */
  count({ content, body }: AmqpMessage, stored: boolean, sign: 1 | -1): void {
    let bytes = OBJECT_BYTES + this.#changeOf(content, stored, sign);
    if (body !== undefined) bytes += this.#changeOf(body, stored, sign);
    this.bytes += sign * bytes;
    if (!stored) this.unstoredBytes += sign * bytes;
  }

  /** Returns the memory that one more user of `bytes` takes, or that one user fewer frees. */
  #changeOf(bytes: Uint8Array, stored: boolean, sign: 1 | -1): number {
    if (bytes.length < WORTH_SHARING_BYTES) return bytes.length;
    const { buffer } = bytes;
    const users = stored ? this.#storedUsers : this.#unstoredUsers;
    const before = users.get(buffer) ?? 0;
    if (before + sign === 0) users.delete(buffer);
    else users.set(buffer, before + sign);
    return before === 0 || before + sign === 0 ? buffer.byteLength : 0;
  }

  /** Returns one queue's part of a message's memory. Queues that share a body get equal parts. */
  partOf({ content, body }: AmqpMessage, stored: boolean): number {
    const users = stored ? this.#storedUsers : this.#unstoredUsers;
    const part = (bytes: Uint8Array) =>
      bytes.length < WORTH_SHARING_BYTES
        ? bytes.length
        : bytes.buffer.byteLength / (users.get(bytes.buffer) ?? 1);
    return OBJECT_BYTES + part(content) + (body === undefined ? 0 : part(body));
  }
}
