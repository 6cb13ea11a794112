/**
 * Keeps the records that readers of stored logs have read ahead. Readers of the same records share
 * one page, and one limit bounds the pages of all readers together.
 */
import { memory } from "../platform/memory/account.ts";
import type { AppendStore } from "../storage/contract.ts";
import { type Offset, ownedMessage, recordSize, type StoredRecord } from "../storage/record.ts";

/** The limit for all pages together, in bytes. */
export const READ_AHEAD_BYTES = 32 * 1024 * 1024;

/** A reader may always read this number of bytes at once, however many readers there are. */
const SMALLEST_READ_BYTES = 16 * 1024;

/** The estimated size of a record's objects in memory, in bytes. */
const RECORD_OBJECT_BYTES = 256;

/** A payload of this size or more is never copied, because the store shares it between readers. */
const UNCOPIED_BYTES = 32 * 1024;

/**
 * A page with one record is not dropped during this time after it was read. Its reader is about to
 * send the record, and would only have to read it again.
 */
const SINGLE_RECORD_MS = 1_000;

const NONE: readonly StoredRecord[] = [];

/** The records of one read, which one or more readers use. */
export class ReadPage {
  /** The records that match the read's filters. The list is empty after the page was dropped. */
  records = NONE;
  /**
   * The end of the range that the page covers, exclusive. The page has every matching record from
   * `from` to this offset. The value is 0 after the page was dropped.
   */
  end: Offset = 0;
  /** The oldest stored offset, if retention has deleted the record at `from`. */
  floor: Offset | undefined;
  /** True if the page was dropped to make room. Its readers must read again. */
  dropped = false;
  bytes = 0;
  readers = 0;
  readAt = 0;
  /** The running read. It is undefined when the read has finished. */
  reading: Promise<void> | undefined;

  constructor(readonly store: AppendStore, readonly key: string, readonly from: Offset) {}
}

/** What a reader asks of a store. */
export interface PageRequest {
  readonly store: AppendStore;
  readonly from: Offset;
  /** The topic filters, or undefined for every record. */
  readonly filters: readonly string[] | undefined;
  readonly records: number;
  readonly bytes: number;
}

export class ReadAhead {
  /** The estimated size of all pages, in bytes. */
  bytes = 0;
  /** The bytes that the running reads may return. */
  #expected = 0;
  /** The pages that are being read or used, oldest first. */
  readonly #pages = new Set<ReadPage>();
  /** The pages that further readers may join, by store and by filters. */
  readonly #shared = new WeakMap<AppendStore, Map<string, Set<ReadPage>>>();

  constructor(private readonly limit = READ_AHEAD_BYTES) {}

  /**
   * Returns a page that covers the offset `request.from`. The page is read only if no other reader
   * has it. The caller must pass the page to `release` when it has finished with the page.
   * @throws StorageFailure
   */
  async take(request: PageRequest): Promise<ReadPage> {
    const key = request.filters?.join("\0") ?? "+#";
    const page = this.#find(request, key) ?? this.#begin(request, key);
    page.readers++;
    await page.reading;
    return page;
  }

  release(page: ReadPage): void {
    if (--page.readers === 0) this.#drop(page);
  }

  /** Drops the pages of a store whose records have changed. */
  forget(store: AppendStore): void {
    for (const page of this.#pages) if (page.store === store) this.#drop(page);
  }

  /** Drops every page that can be spared, oldest first, until at most `bytes` are left. */
  shrink(bytes: number): void {
    if (this.bytes <= bytes) return;
    const young = performance.now() - SINGLE_RECORD_MS;
    for (const page of this.#pages) {
      if (page.reading !== undefined || page.records.length === 1 && page.readAt > young) continue;
      this.#drop(page);
      if (this.bytes <= bytes) return;
    }
  }

  /** Yields the pages that are being read or used. */
  pages(): Iterable<ReadPage> {
    return this.#pages;
  }

  #find({ store, from }: PageRequest, key: string): ReadPage | undefined {
    if (from < store.floor()) return undefined;
    for (const page of this.#shared.get(store)?.get(key) ?? []) {
      if (page.reading === undefined ? page.from <= from && from < page.end : page.from === from) {
        return page;
      }
    }
  }

  #begin(request: PageRequest, key: string): ReadPage {
    const { store, from } = request;
    const page = new ReadPage(store, key, from);
    const share = Math.min(this.limit / (this.#pages.size + 1), (this.limit - this.#expected) / 2);
    const bytes = Math.min(request.bytes, Math.max(SMALLEST_READ_BYTES, memory.short ? 0 : share));
    const records = Math.min(request.records, Math.ceil(bytes / RECORD_OBJECT_BYTES));
    this.#pages.add(page);
    // A read at the end of the log finds nothing, which may be wrong for a reader that comes later.
    if (from < store.next()) {
      const byKey = this.#shared.getOrInsertComputed(store, () => new Map());
      byKey.getOrInsertComputed(key, () => new Set()).add(page);
    }
    this.#expected += bytes;
    page.reading = this.#read(page, { ...request, records, bytes: Math.floor(bytes) }).then(() => {
      this.#expected -= bytes;
      // The new page still counts as being read here, so only older pages make room for it.
      this.shrink(this.limit);
      page.reading = undefined;
    }, (error) => {
      this.#expected -= bytes;
      this.#drop(page);
      throw error;
    });
    return page;
  }

  async #read(
    page: ReadPage,
    { store, from, filters, records, bytes }: PageRequest,
  ): Promise<void> {
    const next = store.next();
    const read =
      await (filters === undefined
        ? store.readFrom(from, records, bytes)
        : store.readMatching(from, filters, records, bytes));
    if (page.dropped) return;
    if (read.belowFloor) return void (page.floor = read.floor);
    const last = read.records.at(-1)?.offset;
    page.end = "next" in read ? read.next as Offset : last === undefined ? next : last + 1;
    // The payloads of a page share one buffer, which a record in flight would keep after the page
    // was dropped. So each record gets its own payload when pages may have to be dropped.
    page.records = this.bytes > this.limit / 2 ? read.records.map(withOwnPayload) : read.records;
    for (const { message } of read.records) page.bytes += recordSize(message) + RECORD_OBJECT_BYTES;
    page.readAt = performance.now();
    this.bytes += page.bytes;
    memory.grew(page.bytes);
  }

  #drop(page: ReadPage): void {
    if (!this.#pages.delete(page)) return;
    this.bytes -= page.bytes;
    page.dropped = true;
    page.records = NONE;
    page.end = 0;
    const byKey = this.#shared.get(page.store);
    const pages = byKey?.get(page.key);
    if (pages?.delete(page) && pages.size === 0) byKey!.delete(page.key);
  }
}

function withOwnPayload(record: StoredRecord): StoredRecord {
  const { offset, message } = record;
  return message.payload.length < UNCOPIED_BYTES
    ? { offset, message: ownedMessage(message) }
    : record;
}

/** The pages of all readers in the process. */
export const readAhead = new ReadAhead();

memory.add({
  name: "read_ahead",
  measure(report) {
    for (const { bytes, store } of readAhead.pages()) report(bytes, "channel", store.channel);
  },
  drop: () => readAhead.shrink(0),
});
