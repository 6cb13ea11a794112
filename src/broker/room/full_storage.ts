/**
 * Decides who gives up room when the sessions' provider reaches its `max_bytes`. Storage itself deletes
 * nothing there, and refuses what does not fit.
 */
import type { StorageRoom } from "./storage_room.ts";

/**
 * Storage counts as full this far below the size at which it refuses publishes. Its measured size lags
 * behind, and only publishes wait for a deletion.
 */
const MARGIN = { share: 1 / 16, mostBytes: 8 * 1024 * 1024 };

/** So much is freed beyond the need, so that not every publish waits for a deletion. */
const STEP_BYTES = 64 * 1024;

/** Messages that wait for somebody who is away, and that would otherwise stop all others for ever. */
export interface SpareData {
  /** The part of the storage that it keeps in any case. */
  readonly share: number;
  /** The room that it takes in storage. `Provider.footprint` estimates that. */
  heldBytes(): number;
  /**
   * Drops about so much of its oldest data, and reports the loss. Publishes wait for the returned
   * promise, which must not reject. Returns undefined if nothing can be dropped now.
   */
  free(bytes: number): Promise<void> | undefined;
}

export class FullStorage {
  readonly #holders = new Set<SpareData>();
  #isDue = false;
  #isFreeing = false;

  /** @param dropExpired deletes what nobody will miss, and answers like `SpareData.free` */
  constructor(
    private readonly storage: StorageRoom,
    private readonly dropExpired: () => Promise<void> | undefined,
  ) {
    if (storage.maxBytes !== undefined) storage.onSubmit((bytes) => this.#beforeWrite(bytes));
  }

  /** Returns a function that removes the holder. */
  add(holder: SpareData): () => void {
    this.#holders.add(holder);
    return () => void this.#holders.delete(holder);
  }

  /** The bytes that would be given up if storage were full. */
  get spareBytes(): number {
    return this.#holders.values().reduce((sum, each) => sum + Math.max(0, this.#surplus(each)), 0);
  }

  /** Makes room if storage is full. Writes call it, and a start must. */
  review(): void {
    const { provider } = this.storage;
    if (provider.publishAfter === undefined) return this.#freeAtOnce(0);
    const deletion = this.#isFreeing ? undefined : this.#free(0);
    if (deletion === undefined) return;
    this.#isFreeing = true;
    provider.publishAfter(deletion.then(() => this.#freeMore()));
  }

  #beforeWrite(bytes: number): void {
    // A write to memory cannot wait for a deletion, and need not.
    if (this.storage.provider.publishAfter === undefined) return this.#freeAtOnce(bytes);
    if (this.#isDue) return;
    this.#isDue = true;
    // The provider is in the middle of a write. This still runs before its batch is sent.
    queueMicrotask(() => {
      this.#isDue = false;
      this.review();
    });
  }

  #freeAtOnce(nextWriteBytes: number): void {
    if (this.#isFreeing) return;
    this.#isFreeing = true;
    try {
      for (let held = this.#held; this.#free(nextWriteBytes) && this.#held < held;) {
        held = this.#held;
      }
    } finally {
      this.#isFreeing = false;
    }
  }

  /** Deleted rows need not free whole pages, and further publishes may have come meanwhile. */
  async #freeMore(): Promise<void> {
    try {
      for (let held = Infinity; this.#held < held;) {
        held = this.#held;
        await this.#free(0);
      }
    } finally {
      this.#isFreeing = false;
    }
  }

  #free(nextWriteBytes: number): Promise<void> | undefined {
    const { storage, storage: { maxBytes } } = this;
    if (maxBytes === undefined) return undefined;
    storage.changed();
    const margin = Math.min(MARGIN.share * maxBytes, MARGIN.mostBytes);
    const lacking = storage.beyond(1) + margin + nextWriteBytes;
    if (lacking <= 0) return undefined;
    let deletion = this.dropExpired();
    const surpluses = [...this.#holders].map((holder) => ({ holder, most: this.#surplus(holder) }));
    for (const { holder, most } of surpluses.sort((a, b) => b.most - a.most)) {
      if (most > 0) deletion ??= holder.free(Math.min(most, lacking + STEP_BYTES));
    }
    return deletion;
  }

  #surplus(holder: SpareData): number {
    return holder.heldBytes() - holder.share * (this.storage.maxBytes ?? Infinity);
  }

  get #held(): number {
    return this.#holders.values().reduce((sum, holder) => sum + holder.heldBytes(), 0);
  }
}
