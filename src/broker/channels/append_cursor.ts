import { type AppendStore, StorageFailure } from "../../storage/contract.ts";
import { ERASED_TOPIC } from "../../storage/erased.ts";
import { matchesAny } from "../../storage/index/selector.ts";
import type { Offset, StoredRecord } from "../../storage/record.ts";
import type { Tail } from "../tail.ts";

/**
 * The maximum number of records in one storage read for a reader that is behind. `READ_BYTES`
 * limits their total size.
 */
const READ_RECORDS = 256;
const READ_BYTES = 1024 * 1024;

const NONE: readonly StoredRecord[] = [];

/** The members of an append channel that an `AppendCursor` uses. */
export interface ReadChannel {
  readonly store: AppendStore;
  readonly tail: Tail;
  /** The offset after the newest record that has been reported to the readers. */
  readonly end: Offset;
}

/**
 * Iterates in order over the records of an append channel that match a set of filters, for a
 * session, a bridge rule or a consumer group. Other records are skipped without being loaded. The
 * cursor does not track acknowledgements and stores no position.
 *
 * A reader gets the next record with `peek` and then moves past it. If `peek` returns nothing and
 * the cursor is `behind`, the reader awaits `fetch`. Otherwise it waits for the channel to report a
 * new record.
 */
export class AppendCursor {
  #at: Offset;
  /** The records from the last read. They are the ones below `#batchEnd` that match the filters. */
  #batch = NONE;
  #batchAt = 0;
  #batchEnd: Offset = 0;
  /** Increases whenever the result of a read in progress must be discarded. */
  #epoch = 0;

  /**
   * @param filters returns the filters, or undefined to read every record; the reader must call
   *   `drop` when they change
   * @param passed is called when retention has deleted the unread records from `position` up to
   *   `floor`
   */
  constructor(
    private readonly channel: ReadChannel,
    start: Offset,
    private readonly filters: () => readonly string[] | undefined,
    private readonly passed: (position: Offset, floor: Offset) => void,
  ) {
    this.#at = start;
  }

  /** The lowest offset that has been neither consumed nor skipped. */
  get at(): Offset {
    return this.#at;
  }

  get behind(): boolean {
    return this.#at < this.channel.end;
  }

  /** Returns the next matching record if it is in memory, and moves the cursor to its offset. */
  peek(): StoredRecord | undefined {
    for (; this.#batchAt < this.#batch.length; this.#batchAt++) {
      const record = this.#batch[this.#batchAt];
      if (record.offset < this.#at) continue;
      this.#at = record.offset;
      if (record.message.topic !== ERASED_TOPIC) return record;
      this.#at++;
    }
    this.#batch = NONE;
    this.#at = Math.max(this.#at, Math.min(this.#batchEnd, this.channel.end));
    for (;; this.#at++) {
      const record = this.channel.tail.at(this.#at);
      if (record === undefined) return undefined;
      const filters = this.filters();
      if (filters === undefined || matchesAny(filters, record.message.topic)) return record;
    }
  }

  moveTo(offset: Offset): void {
    if (offset < this.#at) this.drop();
    this.#at = offset;
  }

  /** Discards the buffered records and the result of any read in progress. */
  drop(): void {
    this.#batch = NONE;
    this.#batchEnd = 0;
    this.#epoch++;
  }

  /**
   * If retention has deleted records that the cursor had not read, reports the loss and moves the
   * cursor to `floor`.
   */
  stepToFloor(floor: Offset): void {
    const position = this.#at;
    if (floor <= position) return;
    this.#at = floor;
    this.passed(position, floor);
  }

  /**
   * Reads the next batch of records from the store. `peek` may still return nothing afterwards. If
   * retention has deleted unread records, it reports the loss and moves to the floor.
   *
   * @throws StorageFailure; the next call tries again
   */
  async fetch(records = READ_RECORDS): Promise<void> {
    const { store, end } = this.channel;
    const [from, epoch, filters] = [this.#at, this.#epoch, this.filters()];
    const read =
      await (filters === undefined
        ? store.readFrom(from, records, READ_BYTES)
        : store.readMatching(from, filters, records, READ_BYTES));
    if (this.#at !== from || this.#epoch !== epoch) return;
    if (read.belowFloor) return this.stepToFloor(read.floor);
    this.#batch = read.records;
    this.#batchAt = 0;
    this.#batchEnd = "next" in read ? read.next as Offset : from;
    if (read.records.length > 0 || this.#batchEnd > from || from >= end) return;
    // Fail here, or a damaged range without records would be read in an endless loop.
    throw new StorageFailure("failed", "a channel read came back empty below its next offset");
  }
}
