import { type AppendStore, type Provider, usedBytes } from "../../storage/contract.ts";

/** Measures the room in the sessions' provider, and frees that of dropped messages. */
export class StorageRoom {
  #used: number | undefined;
  #stopped = false;
  readonly #listeners: ((bytes: number) => void)[] = [];

  constructor(
    readonly provider: Provider,
    /** The size at which publishes are refused. */
    readonly maxBytes: number | undefined,
    readonly log: {
      readonly store: AppendStore;
      readonly owed: number;
      readonly dirty: boolean;
      readonly undeletedBytes: number;
      flush(): Promise<void>;
    },
  ) {}

  /** Returns the bytes that are used beyond this part of `max_bytes`, which are negative below it. */
  beyond(share: number): number {
    if (this.#stopped) return -Infinity;
    if (this.#used === undefined) {
      const statistics = this.provider.statistics();
      const { waitingBytes, waitingEntries } = statistics;
      this.#used = usedBytes(statistics) + this.provider.footprint(waitingBytes, waitingEntries);
    }
    return this.#used - share * (this.maxBytes ?? Infinity);
  }

  /** Estimates the room that the queues of sessions and shared subscriptions take. */
  get queuedBytes(): number {
    return this.provider.footprint(this.log.store.bytes(), this.log.owed);
  }

  get lackingOnDisk(): number {
    return this.#stopped ? 0 : this.provider.diskRoom?.lacking ?? 0;
  }

  /** The bytes of dropped messages that are yet to be deleted. */
  get freeing(): number {
    return this.log.undeletedBytes;
  }

  /** Deletes the dropped messages without the usual delay. */
  free(isAheadOfPublishes = false): void {
    const deletion = this.log.flush();
    if (isAheadOfPublishes) this.provider.publishAfter?.(deletion);
  }

  changed(): void {
    this.#used = undefined;
  }

  /** `listener` runs in the middle of a write, where it may use only a memory provider. */
  onSubmit(listener: (bytes: number) => void): void {
    this.#listeners.push(listener);
    this.provider.sessions().onGrowth = this.provider.onSubmit = (bytes) => {
      for (const each of this.#listeners) each(bytes);
    };
  }

  /** Calls `review` after publishes have been submitted, if anybody has called `beyond` before. */
  watch(review: () => void): void {
    this.onSubmit(() => {
      if (this.#used === undefined) return;
      this.changed();
      // The provider is in the middle of a write, and the review may delete messages.
      queueMicrotask(review);
    });
  }

  stop(): void {
    this.#stopped = true;
  }
}
