import { memory } from "../../platform/memory/account.ts";
import { type AmqpMessage, WORTH_SHARING_BYTES } from "../message.ts";

/** The size of the in-memory cache of stored messages for all queues together, in bytes. */
const RESIDENT_BYTES = 64 * 1024 * 1024;

/**
 * The memory limit for read-ahead, which loads messages from storage before consumers need them.
 * The message cache and the reads in progress count towards the limit. Above the limit, queues read
 * only small batches.
 */
const READ_AHEAD_UP_TO_BYTES = RESIDENT_BYTES + 16 * 1024 * 1024;

/** The estimated memory overhead of one message in one queue, in bytes. */
export const OBJECT_BYTES = 256;

/**
 * Tracks the total size of the messages that all queues hold in memory. A large body that several
 * queues share is counted once.
 */
export class Residence {
  /** The total size of the messages in memory. */
  bytes = 0;
  /** The total size of the messages that exist only in memory. It is included in `bytes`. */
  unstoredBytes = 0;
  /** The size of the messages that are being read from storage. */
  readingBytes = 0;
  /**
   * Counts the stored messages that use each shared buffer. Messages with the same large body share
   * one buffer in memory.
   */
  readonly #storedUsers = new Map<ArrayBufferLike, number>();
  readonly #unstoredUsers = new Map<ArrayBufferLike, number>();

  /**
   * Whether the message cache is too large or the broker is short of memory. While this is true,
   * stored messages are removed from memory and read again when a consumer needs them.
   */
  get full(): boolean {
    return this.bytes > RESIDENT_BYTES || memory.short;
  }

  /**
   * Whether a queue may load a full batch of messages from storage before its consumers need them.
   */
  get mayReadAhead(): boolean {
    const cached = this.bytes - this.unstoredBytes + this.readingBytes;
    return cached < READ_AHEAD_UP_TO_BYTES && !memory.short;
  }

  /**
   * Updates the memory totals when a queue adds a message to memory (`sign` is 1) or removes one
   * (`sign` is -1).
   */
  count({ content, body }: AmqpMessage, stored: boolean, sign: 1 | -1): void {
    let bytes = OBJECT_BYTES + this.#changeOf(content, stored, sign);
    if (body !== undefined) bytes += this.#changeOf(body, stored, sign);
    this.bytes += sign * bytes;
    if (!stored) this.unstoredBytes += sign * bytes;
  }

  /**
   * Adds (`sign` is 1) or removes (`sign` is -1) one message's reference to the buffer `bytes`.
   * Returns the number of bytes of memory that this adds or frees. A large shared buffer counts
   * only once.
   */
  #changeOf(bytes: Uint8Array, stored: boolean, sign: 1 | -1): number {
    if (bytes.length < WORTH_SHARING_BYTES) return bytes.length;
    const { buffer } = bytes;
    const users = stored ? this.#storedUsers : this.#unstoredUsers;
    const before = users.get(buffer) ?? 0;
    if (before + sign === 0) users.delete(buffer);
    else users.set(buffer, before + sign);
    return before === 0 || before + sign === 0 ? buffer.byteLength : 0;
  }

  /**
   * Returns how many bytes of a message's memory are charged to one queue. A body that several
   * queues share is divided equally among them.
   */
  partOf({ content, body }: AmqpMessage, stored: boolean): number {
    const users = stored ? this.#storedUsers : this.#unstoredUsers;
    const part = (bytes: Uint8Array) =>
      bytes.length < WORTH_SHARING_BYTES
        ? bytes.length
        : bytes.buffer.byteLength / (users.get(bytes.buffer) ?? 1);
    return OBJECT_BYTES + part(content) + (body === undefined ? 0 : part(body));
  }
}
