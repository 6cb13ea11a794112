import type { LatestStore, Scan, ScanFilter } from "../../storage/contract.ts";
import { type Message, type Offset, recordSize, type StoredRecord } from "../../storage/record.ts";
import { SubscriptionTree } from "../../topics/tree.ts";
import { readerMemory } from "../reader_memory.ts";
import { Erasures } from "../erasures.ts";

/** A scan holds only one page in memory. */
const PAGE_VALUES = 64;
const PAGE_BYTES = 256 * 1024;
/** Later pages are sized from the average size of the values. */
const FIRST_PAGE_VALUES = 8;
const FILTERS_PER_READ = 256;

/** A special offset that means "nothing is left to deliver". */
export const NOTHING: Offset = Infinity;

export interface ValueFilter extends ScanFilter {
  /** The session may have missed the deletions from this offset on, so it gets them without asking. */
  readonly owedFrom?: Offset | undefined;
}

function storeFilter({ filter, from, deletions, owedFrom = NOTHING }: ValueFilter): ScanFilter {
  return { filter, from, deletions: deletions || owedFrom !== NOTHING };
}

function takesDeletion({ deletions, owedFrom = NOTHING }: ValueFilter, offset: Offset): boolean {
  return deletions || offset >= owedFrom;
}

export type ScanKind =
  /** The scan reads the current value of each matching topic for a new subscription. */
  | "state"
  /** The scan reads the values that a reconnected client has not received yet. */
  | "resume"
  /**
   * Catches up a slow subscriber. New messages did not fit in the subscriber's in-memory queue, so
   * they are read from storage instead.
   */
  | "changes";

/**
 * Iterates over the stored topic values, such as retained messages, that match a session's topic
 * filters. The scan reads one filter after another, one page at a time. A topic that matches
 * several filters is returned only once.
 */
export class LatestScan {
  /** The filters that have not been scanned completely, including the current one. */
  readonly #left = new Map<string, ValueFilter>();
  readonly #order = this.#left.values();
  #current: ValueFilter | undefined;
  #storeScan: Scan | undefined;
  #page: readonly StoredRecord[] = [];
  #pageAt = 0;
  #pageValues = FIRST_PAGE_VALUES;
  /** Values that match these filters were already returned. */
  readonly #walkedFilters: ValueFilter[] = [];
  /** Built from `#walkedFilters` on first use, to avoid returning a topic twice. */
  #walkedTree: SubscriptionTree<ValueFilter, ValueFilter> | undefined;
  #stepped = false;
  #begun = false;
  /**
   * The values that were read in advance are all used before storage is read again. This keeps a
   * newer value from coming before an older one.
   */
  readonly #ahead = new Map<ValueFilter, readonly StoredRecord[]>();
  #pageIsLast = false;
  /**
   * Counts down the reads that must fetch only one filter. A read of several filters returns
   * nothing if the first filter alone has too many values.
   */
  #singleReads = 0;
  #backoff = 1;
  /**
   * Counts the scan's buffered bytes against a memory limit that all scans share. Undefined until
   * the first read.
   */
  #holds: ((bytes: number) => void) | undefined;
  readonly #erasures: Erasures;
  reading = false;

  constructor(
    readonly kind: ScanKind,
    private readonly store: LatestStore,
    filters: readonly ValueFilter[],
  ) {
    this.#erasures = Erasures.from(store);
    for (const filter of filters) this.#left.set(filter.filter, filter);
  }

  get begun(): boolean {
    return this.#begun;
  }

  /** The filter to read next, or undefined if the scan is complete. */
  get filter(): string | undefined {
    if (this.#current === undefined && this.#left.size > 0) {
      this.#current = this.#order.next().value;
    }
    return this.#current?.filter;
  }

  /** Returns true if one of these filters, or by default any, is not scanned completely. */
  hasLeft(filters?: readonly string[]): boolean {
    return filters?.some((filter) => this.#left.has(filter)) ?? this.#left.size > 0;
  }

  /** Returns the lowest offset that this scan still has to read, or `NOTHING` if there is none. */
  lowest(counts: (filter: string) => boolean): Offset {
    let lowest = NOTHING;
    for (const { filter, from } of this.#left.values()) {
      if (from < lowest && counts(filter)) lowest = from;
    }
    return lowest;
  }

  /** Returns the lowest offset of a deletion that this filter, or by default any, still owes. */
  owedFrom(filter?: string): Offset {
    if (filter !== undefined) return this.#left.get(filter)?.owedFrom ?? NOTHING;
    return this.#left.values().reduce(
      (low, { owedFrom = NOTHING }) => Math.min(low, owedFrom),
      NOTHING,
    );
  }

  /** If the scan already has that filter, it starts that again, and keeps the deletions that it owes. */
  add(added: ValueFilter): void {
    const owedFrom = Math.min(added.owedFrom ?? NOTHING, this.owedFrom(added.filter));
    this.drop(added.filter);
    this.#left.set(added.filter, { ...added, owedFrom });
  }

  drop(filter: string): void {
    if (this.#left.delete(filter) && this.#current?.filter === filter) this.#endStoreScan();
  }

  #endStoreScan(): void {
    this.#current = undefined;
    this.#storeScan = undefined;
    this.#page = [];
    this.#pageAt = 0;
    this.#pageIsLast = false;
    this.#stepped = false;
    if (this.#ahead.size === 0) this.#holds?.(0);
  }

  /**
   * Frees the values that were read in advance, and the current page too, unless the scan has
   * already moved past a value of the current topic filter. Do not call this method during a read.
   */
  shrink(): void {
    this.#walkedTree = undefined;
    this.#ahead.clear();
    if (this.#stepped) return;
    const current = this.#current;
    this.#endStoreScan();
    this.#current = current;
  }

  /** Undefined if another page must be read or the scan is complete. */
  get value(): StoredRecord | undefined {
    while (this.#pageAt < this.#page.length) {
      const record = this.#page[this.#pageAt];
      if (this.#wants(record)) return record;
      this.#pageAt++;
    }
    return undefined;
  }

  /** Yields the values that are in memory and have not been passed. It reads nothing. */
  *upcoming(): Generator<Message> {
    for (let at = this.#pageAt; at < this.#page.length; at++) yield this.#page[at].message;
    for (const page of this.#ahead.values()) for (const { message } of page) yield message;
  }

  step(): void {
    this.#stepped = true;
    this.#pageAt++;
  }

  #wants(record: StoredRecord): boolean {
    const { offset, message } = record;
    if (this.#erasures.hasValue(message, offset)) return false;
    const deletion = message.payload.byteLength === 0;
    if (deletion && !takesDeletion(this.#current!, offset)) return false;
    if (this.#walkedFilters.length === 0) return true;
    if (this.#walkedTree === undefined) {
      this.#walkedTree = new SubscriptionTree();
      for (const walked of this.#walkedFilters) this.#walkedTree.add(walked.filter, walked, walked);
    }
    let served = false;
    this.#walkedTree.match(message.topic, (walked) => {
      served ||= offset >= walked.from && (!deletion || takesDeletion(walked, offset));
    });
    return !served;
  }

  /**
   * Call it only when the previous page is used up and a filter remains. If the read fails, the
   * promise rejects and the next call tries again.
   */
  async read(): Promise<void> {
    const current = this.#current!;
    if (this.#pageIsLast) return this.#walked(current);
    if (this.#openAhead(current)) return;
    this.#begun = true;
    this.reading = true;
    const most = readerMemory.allowance(PAGE_BYTES);
    // The read counts in advance, because many scans may begin before the first one has its page.
    (this.#holds ??= readerMemory.meter(this))(most);
    try {
      if (this.#readsTogether()) return await this.#readTogether(most);
      const { filter, from, deletions } = storeFilter(current);
      const scan = this.#storeScan ??= this.store.scan(filter, from, deletions);
      const page = await scan.next(this.#pageValues, most);
      if (this.#storeScan !== scan) return;
      if (page.length === 0) this.#walked(current);
      else this.#open(page);
    } finally {
      this.reading = false;
    }
  }

  #readsTogether(): boolean {
    if (this.store.readTogether === undefined || this.#storeScan !== undefined) return false;
    return this.#left.size > 1 && this.#singleReads-- <= 0;
  }

  async #readTogether(maxBytes: number): Promise<void> {
    const filters = [...this.#left.values().take(FILTERS_PER_READ)];
    const sets = await this.store.readTogether!(filters.map(storeFilter), maxBytes);
    sets.forEach((values, i) => this.#ahead.set(filters[i], values));
    this.#holds!(sets.flat().reduce((sum, { message }) => sum + recordSize(message), 0));
    this.#singleReads = sets.length === 0 ? this.#backoff : 0;
    this.#backoff = sets.length === 0 ? 2 * this.#backoff : 1;
  }

  /** Returns false if nothing was read in advance for `current`. */
  #openAhead(current: ValueFilter): boolean {
    const values = this.#ahead.get(current);
    if (values === undefined) {
      // Any values that are left belong to filters that were dropped.
      this.#ahead.clear();
      return false;
    }
    this.#ahead.delete(current);
    this.#page = values;
    this.#pageAt = 0;
    this.#pageIsLast = true;
    return true;
  }

  #open(page: readonly StoredRecord[]): void {
    this.#page = page;
    this.#pageAt = 0;
    let bytes = 0;
    for (const { message } of page) bytes += recordSize(message);
    this.#holds!(Math.min(bytes, PAGE_BYTES));
    const mean = bytes / page.length;
    this.#pageValues = Math.max(1, Math.min(PAGE_VALUES, Math.floor(PAGE_BYTES / mean)));
  }

  #walked(current: ValueFilter): void {
    this.#left.delete(current.filter);
    this.#walkedFilters.push(current);
    this.#walkedTree?.add(current.filter, current, current);
    this.#endStoreScan();
  }
}
