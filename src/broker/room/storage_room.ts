import { type AppendStore, type Provider, usedBytes } from "../../storage/contract.ts";

/** Measures the room in the sessions' provider, and frees that of dropped messages. */
export class StorageRoom {
  #used: number | undefined;
  #stopped = false;

  constructor(
    readonly provider: Provider,
    private readonly maxBytes: number | undefined,
    readonly log: {
      readonly store: AppendStore;
      readonly undeletedBytes: number;
      flush(): Promise<void>;
    },
  ) {}

  /** Returns the bytes that are used beyond this part of `max_bytes`, which are negative below it. */
  beyond(share: number): number {
    if (this.#stopped) return -Infinity;
    if (this.#used === undefined) {
      const statistics = this.provider.statistics();
      this.#used = usedBytes(statistics) + statistics.waitingBytes;
    }
    return this.#used - share * (this.maxBytes ?? Infinity);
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

  /** Calls `review` after publishes have been submitted, if anybody has called `beyond` before. */
  watch(review: () => void, makeRoomFor: (bytes: number) => void): void {
    this.provider.onSubmit = (bytes) => {
      // A write to memory cannot wait for a deletion.
      if (this.provider.kind === "memory") makeRoomFor(bytes);
      if (this.#used === undefined) return;
      this.changed();
      // The provider is in the middle of a write, and the review may delete messages.
      queueMicrotask(review);
    };
  }

  stop(): void {
    this.#stopped = true;
  }
}
