import {
  type BorrowedMessage,
  type Offset,
  ownedMessage,
  recordSize,
  type StoredRecord,
} from "../storage/record.ts";
import { Fifo } from "../platform/collections/fifo.ts";

/** The number of newest messages that a channel caches in memory. */
export const TAIL_RECORDS = 256;
const TAIL_BYTES = 1024 * 1024;

/**
 * An in-memory cache of the newest messages of a channel. A consumer that is only slightly behind
 * then needs no disk read. The cached offsets are consecutive. Nothing is cached while the channel
 * has no consumers.
 */
export class Tail {
  readonly #records = new Fifo<StoredRecord>();
  readonly #sizes = new Fifo<number>();
  #bytes = 0;

  /** A payload in a larger buffer is copied. A gap in the offsets empties the cache first. */
  push(offset: Offset, message: BorrowedMessage, size = recordSize(message)): StoredRecord {
    const record = { offset, message: ownedMessage(message) };
    if (offset - 1 !== this.#records.last()?.offset) this.clear();
    this.#records.push(record);
    this.#sizes.push(size);
    this.#bytes += size;
    while (this.#records.length > TAIL_RECORDS || this.#bytes > TAIL_BYTES) {
      this.#records.shift();
      this.#bytes -= this.#sizes.shift()!;
    }
    return record;
  }

  get bytes(): number {
    return this.#bytes;
  }

  at(offset: Offset): StoredRecord | undefined {
    const place = offset - (this.#records.peek()?.offset ?? Infinity);
    return place < 0 ? undefined : this.#records.at(place);
  }

  clear(): void {
    this.#records.clear();
    this.#sizes.clear();
    this.#bytes = 0;
  }
}
