import type { LatestStore, Scan } from "../../storage/contract.ts";
import { type Offset, recordSize, type StoredRecord } from "../../storage/record.ts";
import { SubscriptionTree } from "../../topics/tree.ts";

/**
 * The maximum number of values in one page of a scan. `PAGE_BYTES` is the target size of a page. A
 * scan holds only one page in memory.
 */
const PAGE_VALUES = 64;
const PAGE_BYTES = 256 * 1024;
/**
 * The number of values in the first page, which is read before the average size of a value is
 * known.
 */
const FIRST_PAGE_VALUES = 8;

/** An offset higher than every real one. It means that no value is pending. */
export const NOTHING: Offset = Infinity;

export interface ScanFilter {
  readonly filter: string;
  /** The lowest offset to deliver. Values with lower offsets are skipped. */
  readonly from: Offset;
  /** True if stored deletions are delivered too. */
  readonly deletions: boolean;
}

/**
 * The offset range of the deletions that a session must receive as changes, even if its
 * subscription did not ask for deletions in the initial state.
 */
export interface OwedDeletions {
  readonly from: Offset;
  /** The end of the range, exclusive. */
  readonly below: Offset;
}

/** The reason why a scan reads values from the store. */
export type ScanKind =
  /** A SUBSCRIBE asked for the current state. */
  | "state"
  /** The session has reconnected. */
  | "resume"
  /**
   * More changes were pending than a view keeps in memory, so they are read back from the store.
   */
  | "changes";

/**
 * Iterates over the stored values that match a session's filters, one filter after another and one
 * page at a time. A topic that matches several filters is returned only once.
 */
export class LatestScan {
  /** The filters that have not been scanned completely, including the current one. */
  readonly #left = new Map<string, ScanFilter>();
  readonly #order = this.#left.values();
  #current: ScanFilter | undefined;
  #storeScan: Scan | undefined;
  #page: readonly StoredRecord[] = [];
  #pageAt = 0;
  #pageValues = FIRST_PAGE_VALUES;
  /**
   * The filters that have been scanned completely. Values that match them were already returned.
   */
  #walkedFilters: SubscriptionTree<ScanFilter, ScanFilter> | undefined;
  #begun = false;
  /** True while a page is being read from the store. */
  reading = false;

  /** If `owedDeletions` is given, stored deletions outside that offset range are skipped. */
  constructor(
    readonly kind: ScanKind,
    private readonly store: LatestStore,
    filters: readonly ScanFilter[],
    readonly owedDeletions: OwedDeletions | undefined,
  ) {
    for (const filter of filters) this.#left.set(filter.filter, filter);
  }

  /** True once the scan has started to read from the store. */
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

  /**
   * Returns the lowest offset that the scan may still return. Only the remaining filters for which
   * `counts` returns true are considered.
   */
  lowest(counts: (filter: string) => boolean): Offset {
    let lowest = NOTHING;
    for (const { filter, from } of this.#left.values()) {
      if (from < lowest && counts(filter)) lowest = from;
    }
    return lowest;
  }

  /** Adds a filter to the scan. If the scan already has that filter, it restarts it. */
  add(added: ScanFilter): void {
    this.drop(added.filter);
    this.#left.set(added.filter, added);
  }

  /** Removes a filter from the scan, skipping its remaining values. */
  drop(filter: string): void {
    if (this.#left.delete(filter) && this.#current?.filter === filter) this.#endStoreScan();
  }

  #endStoreScan(): void {
    this.#current = undefined;
    this.#storeScan = undefined;
    this.#page = [];
    this.#pageAt = 0;
  }

  /**
   * The next value of the current page. Undefined if another page must be read or the scan is
   * complete.
   */
  get value(): StoredRecord | undefined {
    while (this.#pageAt < this.#page.length) {
      const record = this.#page[this.#pageAt];
      if (this.#wants(record)) return record;
      this.#pageAt++;
    }
    return undefined;
  }

  /** Advances past the current `value`. */
  step(): void {
    this.#pageAt++;
  }

  #wants(record: StoredRecord): boolean {
    const { offset, message } = record;
    const deletion = message.payload.byteLength === 0;
    const { owedDeletions } = this;
    if (deletion && owedDeletions !== undefined) {
      if (offset < owedDeletions.from || offset >= owedDeletions.below) return false;
    }
    let served = false;
    this.#walkedFilters?.match(message.topic, (walked) => {
      served ||= offset >= walked.from && (!deletion || walked.deletions);
    });
    return !served;
  }

  /**
   * Reads the next page for the current filter, or finds that the filter is finished. Call it when
   * `filter` is defined and `value` is undefined. Rejects if the store cannot be read, and the next
   * call then tries again.
   */
  async read(): Promise<void> {
    const current = this.#current!;
    const scan = this.#storeScan ??= this.store.scan(
      current.filter,
      current.from,
      current.deletions,
    );
    this.#begun = true;
    this.reading = true;
    try {
      const page = await scan.next(this.#pageValues);
      if (this.#storeScan !== scan) return;
      if (page.length === 0) this.#walked(current);
      else this.#open(page);
    } finally {
      this.reading = false;
    }
  }

  #open(page: readonly StoredRecord[]): void {
    this.#page = page;
    this.#pageAt = 0;
    let bytes = 0;
    for (const { message } of page) bytes += recordSize(message);
    const mean = bytes / page.length;
    this.#pageValues = Math.max(1, Math.min(PAGE_VALUES, Math.floor(PAGE_BYTES / mean)));
  }

  #walked(current: ScanFilter): void {
    this.#left.delete(current.filter);
    (this.#walkedFilters ??= new SubscriptionTree()).add(current.filter, current, current);
    this.#endStoreScan();
  }
}
