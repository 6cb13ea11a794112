import { type AppendStore, StorageFailure } from "../../storage/contract.ts";
import { ERASED_TOPIC } from "../../storage/erased.ts";
import { matchesAny } from "../../storage/index/selector.ts";
import type { Offset, StoredRecord } from "../../storage/record.ts";
import type { Tail } from "../tail.ts";

/** One read of a reader that is behind: records and bytes. */
const READ_RECORDS = 256;
const READ_BYTES = 1024 * 1024;

const NONE: readonly StoredRecord[] = [];

/** What a cursor needs of an append channel. */
export interface ReadChannel {
  readonly store: AppendStore;
  readonly tail: Tail;
  /** The offset after the newest record that readers were told of. */
  readonly end: Offset;
}

/**
 * Reads the records of an append channel that some filters take, in order, for a session, a bridge rule or
 * a group. It steps over the others without reading them. It knows nothing of acknowledgements, and
 * stores no position.
 *
 * A reader takes what `peek` shows and moves past it. When there is nothing to see and it is `behind`, it
 * awaits `fetch`; otherwise it waits to be told of a record by the channel.
 */
export class AppendCursor {
  #at: Offset;
  /** What the filters take of the offsets below `#batchEnd`. */
  #batch = NONE;
  #batchAt = 0;
  #batchEnd: Offset = 0;
  /** Moves whenever a read that is under way becomes worthless. */
  #epoch = 0;

  /**
   * @param filters undefined for every record; when its answer changes, the reader calls `drop`
   * @param passed reports that retention removed the unread records from `position` up to `floor`
   */
  constructor(
    private readonly channel: ReadChannel,
    start: Offset,
    private readonly filters: () => readonly string[] | undefined,
    private readonly passed: (position: Offset, floor: Offset) => void,
  ) {
    this.#at = start;
  }

  /** The lowest offset that was neither taken nor stepped over. */
  get at(): Offset {
    return this.#at;
  }

  get behind(): boolean {
    return this.#at < this.channel.end;
  }

  /** The next record that the filters take, if it is in memory. The cursor then stands at it. */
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

  /** Forgets what was read, and what is being read. */
  drop(): void {
    this.#batch = NONE;
    this.#batchEnd = 0;
    this.#epoch++;
  }

  /** If retention has passed the cursor, reports the loss and goes on at the floor. */
  stepToFloor(floor: Offset): void {
    const position = this.#at;
    if (floor <= position) return;
    this.#at = floor;
    this.passed(position, floor);
  }

  /**
   * Reads on from where it stands; `peek` may still have nothing to show afterwards. When retention has
   * passed the cursor, it reports the loss and steps to the floor.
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
    // A damaged stretch that holds nothing must not be read over and over.
    throw new StorageFailure("failed", "a channel read came back empty below its next offset");
  }
}
