import {
  type Message,
  type Offset,
  ownedMessage,
  recordSize,
  type StoredRecord,
} from "../storage/record.ts";
import { Fifo } from "../platform/fifo.ts";

/** Records and bytes a channel keeps in hand for consumers that are nearly caught up. */
export const TAIL_RECORDS = 256;
const TAIL_BYTES = 1024 * 1024;

/**
 * The newest records of a channel, contiguous, so that a consumer waiting only for its window does not
 * read a disk. Empty while nobody consumes: a channel without readers pays nothing.
 */
export class Tail {
  readonly #records = new Fifo<StoredRecord>();
  readonly #sizes = new Fifo<number>();
  #bytes = 0;

  /**
   * Appends the record just committed and returns it with a payload of its own. A gap (nobody listened
   * meanwhile) starts the tail afresh.
   */
  push(offset: Offset, message: Message): StoredRecord {
    const record = { offset, message: ownedMessage(message) };
    if (offset - 1 !== this.#records.last()?.offset) this.clear();
    const size = recordSize(record.message);
    this.#records.push(record);
    this.#sizes.push(size);
    this.#bytes += size;
    while (this.#records.length > TAIL_RECORDS || this.#bytes > TAIL_BYTES) {
      this.#records.shift();
      this.#bytes -= this.#sizes.shift()!;
    }
    return record;
  }

  /** The record at `offset` if it is in hand. */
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
