import { type AppendStore, flushedEnd, StorageFailure } from "../../../storage/contract.ts";
import { ERASED_TOPIC, isLost } from "../../../storage/logs/erased.ts";
import { matchesAny } from "../../../storage/index/selector.ts";
import type { Message, Offset, StoredRecord } from "../../../storage/record.ts";
import { readAhead, type ReadPage } from "../../read_ahead.ts";
import type { Tail } from "../../tail.ts";

const READ_RECORDS = 256;
const READ_BYTES = 1024 * 1024;
/** The number of records in one read of a search for the next record that a reader is owed. */
const SEARCH_RECORDS = 16;

export interface ReadChannel {
  readonly store: AppendStore;
  readonly tail: Tail;
  /** The offset of the newest record that readers may get, plus one. Storage may have later ones. */
  readonly end: Offset;
  /** A bridge's buffer is trimmed only to save space, so what is still in memory may be sent. */
  readonly isBuffer?: true;
  /** A buffer has given up the records below this offset for good, also those that are in memory. */
  readonly yieldedBelow?: Offset;
}

/** A reader is owed nothing before `from`, and from there up to `to` only what these filters match. */
export interface ReadSection {
  /** Undefined to read every record. */
  readonly filters: readonly string[] | undefined;
  readonly from: Offset;
  readonly to: Offset;
}

/** Returns true if retention has deleted the record, so that no copy in memory may be sent. */
export function isTrimmed(channel: ReadChannel, offset: Offset): boolean {
  return offset < trimmedBelow(channel);
}

export function trimmedBelow({ store, isBuffer, yieldedBelow = 0 }: ReadChannel): Offset {
  return isBuffer ? yieldedBelow : store.floor();
}

/**
 * Returns the offset from which a reader that seeks is owed the records. It has had those that it goes
 * back to. One that retention has passed begins like a new reader.
 */
export function owedAfterSeek({ store, end }: ReadChannel, owedFrom: Offset, next: Offset): Offset {
  return next < store.floor() ? end : Math.max(owedFrom, next);
}

/**
 * Reads the records of an append channel in order. Only records that match the given topic filters
 * are loaded. The cursor does not track acknowledgements and stores nothing.
 *
 * To use the cursor:
 * 1. Get the next record with `peek()`, and then move past it with `moveTo()`.
 * 2. If `peek()` returns nothing and the channel has more records, await `fetch()` to load them.
 * 3. At the end of the channel, wait for a new record. With `flushedOnly`, call `awaitsFlush()` first.
 */
export class AppendCursor {
  /** True for a reader that keeps its position elsewhere. */
  flushedOnly = false;
  #at: Offset;
  #page: ReadPage | undefined;
  #pageAt = 0;
  /** No unread record below this offset matches the topic filters. */
  #searchedTo: Offset = 0;
  /** If this changes during a storage read, the result of that read is ignored. */
  #epoch = 0;
  #owedAt: Offset = 0;
  /** The start of the run of lost records that is being passed, and has not been reported yet. */
  #gapStart: Offset | undefined;
  /** The offset after the newest lost record that was passed. Those below it do not count again. */
  #gapEnd: Offset = 0;
  #section: ReadSection | undefined;

  /**
   * @param filters returns the topic filters, or undefined to read every record. Call `drop()` when
   *   the filters change.
   * @param passed called when retention has deleted unread records
   * @param passedGap called for each run of records that were lost to damage. Their topics are not
   *   known, so the filters do not matter.
   * @param sections narrows the filters at an offset. Call `drop()` when it would answer otherwise.
   */
  constructor(
    private readonly channel: ReadChannel,
    start: Offset,
    private readonly filters: () => readonly string[] | undefined,
    private readonly passed: (position: Offset, floor: Offset) => void,
    private readonly passedGap: (start: Offset, end: Offset) => void,
    private readonly sections?: { sectionAt(offset: Offset): ReadSection | undefined },
  ) {
    this.#at = start;
  }

  /** The lowest offset that has been neither consumed nor skipped. */
  get at(): Offset {
    return this.#at;
  }

  get behind(): boolean {
    return this.#at < this.#end;
  }

  get #end(): Offset {
    const { end, store } = this.channel;
    return this.flushedOnly ? Math.min(end, flushedEnd(store)) : end;
  }

  /** Returns true if only a flush keeps the cursor from going on, and then calls `wake` after it. */
  awaitsFlush(wake: () => void): boolean {
    if (this.behind || this.#at >= this.channel.end) return false;
    this.channel.store.flushed?.onceAdvanced(wake);
    return true;
  }

  /** Returns the next matching record if it is in memory, and moves the cursor to its offset. */
  peek(): StoredRecord | undefined {
    const record = this.#findInSections();
    if (record !== undefined || this.#at > this.#gapEnd || !this.behind) this.#reportGap();
    // `fetch` reports the loss. Deleted records of other topics were passed above, and are no loss.
    return record === undefined || isTrimmed(this.channel, record.offset) ? undefined : record;
  }

  /** Moves on to the first section in which the reader may be owed a record. */
  enterSection(): void {
    if (this.#section !== undefined) {
      if (this.#at < this.#section.to) return;
      this.drop();
    }
    this.#section = this.sections?.sectionAt(this.#at);
    this.#at = this.#section?.from ?? this.#at;
  }

  #findInSections(): StoredRecord | undefined {
    for (;;) {
      this.enterSection();
      const record = this.#find();
      if (this.#section === undefined || this.#at < this.#section.to) return record;
      // The search has passed records that the filters of the next section may match.
      this.#at = this.#section.to;
    }
  }

  #filters(): readonly string[] | undefined {
    return this.#section === undefined ? this.filters() : this.#section.filters;
  }

  #find(): StoredRecord | undefined {
    const page = this.#page;
    const end = this.#end;
    if (page !== undefined) {
      for (const { records } = page; this.#pageAt < records.length; this.#pageAt++) {
        const record = records[this.#pageAt];
        if (record.offset < this.#at) continue;
        if (record.offset >= end) return void (this.#at = Math.max(this.#at, end));
        this.#at = record.offset;
        if (record.message.topic !== ERASED_TOPIC) return record;
        if (isLost(record.message)) this.#passLost(record.offset);
        this.#at++;
      }
      this.#searchedTo = page.end;
      this.#leavePage();
    }
    this.#at = Math.max(this.#at, Math.min(this.#searchedTo, end));
    for (; this.#at < end; this.#at++) {
      const record = this.channel.tail.at(this.#at);
      if (record === undefined) return undefined;
      const filters = this.#filters();
      if (filters === undefined || matchesAny(filters, record.message.topic)) return record;
    }
  }

  #passLost(offset: Offset): void {
    if (offset < this.#gapEnd) return;
    if (offset > this.#gapEnd) this.#reportGap();
    this.#gapStart ??= offset;
    this.#gapEnd = offset + 1;
  }

  #reportGap(): void {
    if (this.#gapStart !== undefined) this.passedGap(this.#gapStart, this.#gapEnd);
    this.#gapStart = undefined;
  }

  *upcoming(): Generator<Message> {
    const records = this.#page?.records ?? [];
    for (let at = this.#pageAt; at < records.length; at++) {
      if (records[at].message.topic !== ERASED_TOPIC) yield records[at].message;
    }
    const filters = this.filters();
    for (let at = Math.max(this.#at, this.#page?.end ?? 0);; at++) {
      const message = this.channel.tail.at(at)?.message;
      if (message === undefined) return;
      if (filters === undefined || matchesAny(filters, message.topic)) yield message;
    }
  }

  moveTo(offset: Offset): void {
    if (offset < this.#at) this.drop();
    this.#at = offset;
  }

  /** Discards the buffered records and the result of any read in progress. */
  drop(): void {
    this.#reportGap();
    this.#leavePage();
    this.#searchedTo = this.#owedAt = 0;
    this.#section = undefined;
    this.#epoch++;
  }

  #leavePage(): void {
    if (this.#page !== undefined) readAhead.release(this.#page);
    this.#page = undefined;
  }

  stepToFloor(floor: Offset): void {
    const position = this.#at;
    if (floor <= position) return;
    this.#at = floor;
    this.passed(position, floor);
  }

  /**
   * If the cursor is below `below`, moves it to the next record that its reader is owed, or to the end
   * of the channel. The reader may go on using the cursor meanwhile.
   * @param inUse returns false once the cursor no longer says where its reader stands
   * @param owes decides on a record that matches the topic filters
   * @param dropsExpired is asked about an owed record below `below`, and returns true to pass it
   * @throws StorageFailure
   */
  async skipOthers(
    below: Offset,
    inUse: () => boolean,
    owes: (record: StoredRecord) => boolean = () => true,
    dropsExpired?: (record: StoredRecord) => boolean,
  ): Promise<void> {
    const { store, end } = this.channel;
    if (this.#at >= below) return;
    let fetched = false;
    while (inUse() && this.#at !== this.#owedAt && this.#at >= store.floor() && this.#at < end) {
      const record = this.peek();
      if (record === undefined) {
        if (!this.behind) break;
        fetched = true;
        await this.fetch(this.#gapStart === undefined ? SEARCH_RECORDS : READ_RECORDS);
      } else if (!owes(record) || record.offset < below && dropsExpired?.(record)) this.#at++;
      // A record with an interval is judged again by the next search, since it may have expired by then.
      else if (dropsExpired && record.message.properties.messageExpiry !== undefined) break;
      else this.#owedAt = record.offset;
    }
    // An offline reader would keep the page in memory.
    if (fetched) this.#leavePage();
  }

  /**
   * The loaded batch can be empty. If retention has deleted unread records, the cursor reports the
   * loss and moves to the oldest record that is still stored.
   *
   * @throws StorageFailure if the read fails; the call can then be repeated
   */
  async fetch(records = READ_RECORDS): Promise<void> {
    const { store, end } = this.channel;
    const from = this.#at;
    const epoch = this.#epoch;
    const filters = this.#filters()?.concat(ERASED_TOPIC);
    const page = await readAhead.take({ store, from, filters, records, bytes: READ_BYTES });
    if (this.#at !== from || this.#epoch !== epoch) return readAhead.release(page);
    this.#leavePage();
    this.#page = page;
    this.#pageAt = 0;
    if (page.floor !== undefined) return this.stepToFloor(page.floor);
    if (page.records.length > 0 || page.dropped || from >= end) return;
    if (filters !== undefined && page.end > from) return;
    this.#leavePage();
    // Fail here, or a damaged range without records would be read in an endless loop.
    throw new StorageFailure(
      "failed",
      "records are missing from the channel; run saguin --check-storage",
    );
  }
}
