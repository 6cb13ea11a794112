import { StorageClosed } from "../../../storage/contract.ts";
import type { Offset } from "../../../storage/record.ts";
import type { AppendChannel } from "../append/channel.ts";

const SEARCH_RECORDS = 256;
const SEARCH_BYTES = 256 * 1024;

/**
 * An `append` channel that may have records of topics which a more specific channel holds now. Usually
 * the two have always been configured together, and there is none. So it is searched only when a reader
 * of both is behind in it, and what a search finds serves all readers.
 */
export class EarlierLog {
  /** The highest offset at which such a record is known. */
  #last: Offset = 0;
  /** There is no such record from this offset on. */
  #clearFrom: Offset;
  #isSearching = false;

  /**
   * @param filters match the topics that the other channel has taken
   * @param searched is called when more is known, with the error if a search has failed
   */
  constructor(
    readonly channel: AppendChannel,
    private readonly filters: readonly string[],
    private readonly searched: (error?: unknown) => void,
  ) {
    this.#clearFrom = channel.store.next();
  }

  /** True once the whole log is known to have no such record. */
  get isClear(): boolean {
    return this.#clearFrom <= this.channel.store.floor();
  }

  get isSearching(): boolean {
    return this.#isSearching;
  }

  /** Returns true if there is such a record from `offset` on, and also until that is known. */
  mayHaveFrom(offset: Offset): boolean {
    offset = Math.max(offset, this.channel.store.floor());
    if (offset >= this.#clearFrom) return false;
    if (offset > this.#last && !this.#isSearching) void this.#search(offset);
    return true;
  }

  async #search(start: Offset): Promise<void> {
    const { store } = this.channel;
    let failure: unknown;
    this.#isSearching = true;
    try {
      for (let from = start; from < this.#clearFrom && this.#last < start;) {
        const page = await store.readMatching(from, this.filters, SEARCH_RECORDS, SEARCH_BYTES);
        from = page.belowFloor ? page.floor : page.next;
        if (!page.belowFloor) this.#last = page.records.at(-1)?.offset ?? this.#last;
      }
      if (this.#last < start) this.#clearFrom = start;
    } catch (error) {
      // Any record may be one of them, so the readers wait for all.
      this.#last = this.#clearFrom;
      if (!(error instanceof StorageClosed)) failure = error;
    }
    this.#isSearching = false;
    this.searched(failure);
  }
}
