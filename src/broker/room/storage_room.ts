import type { Provider } from "../../storage/contract.ts";

/** Rows, indexes and the write-ahead log take more of a disk than the messages count. */
const SHARE_OF_FREE_DISK = 1 / 4;

/** From this part of `max_bytes` on, evictions are near. */
const TIGHT_FROM = 3 / 4;

/**
 * Says how much of the sessions' provider may be lent to queues.
 *
 * A provider at `max_bytes` evicts the oldest messages, whoever they are for, and bridges buffer only
 * while it is less than half full. So queues may borrow only as much as is still free below that half.
 * That is a quarter of an otherwise empty provider, and all is returned before anybody else is short.
 */
export class StorageRoom {
  #bytes: number | undefined;
  #used = 0;
  #stopped = false;

  constructor(
    private readonly provider: Provider,
    private readonly maxBytes: number | undefined,
    /** Deletes the dropped messages without the usual delay. */
    readonly free: () => void,
  ) {}

  get bytes(): number {
    return this.#bytes ??= this.#stopped ? Infinity : this.#measure();
  }

  get isTight(): boolean {
    return this.bytes === 0 && this.#used >= TIGHT_FROM * (this.maxBytes ?? Infinity);
  }

  get isMemory(): boolean {
    return this.provider.kind === "memory";
  }

  changed(): void {
    this.#bytes = undefined;
  }

  /** Calls `review` after publishes have been submitted, if anybody has asked for `bytes` before. */
  watch(review: () => void): void {
    if (this.maxBytes === undefined && this.provider.freeDiskBytes === undefined) return;
    this.provider.onSubmit = () => {
      if (this.#bytes === undefined) return;
      this.changed();
      // The provider is in the middle of a write, and the review may delete messages.
      queueMicrotask(review);
    };
  }

  stop(): void {
    this.#stopped = true;
    this.changed();
  }

  #measure(): number {
    const { provider, maxBytes = Infinity } = this;
    const { bytes, freeBytes = 0, waitingBytes } = provider.statistics();
    this.#used = bytes - freeBytes + waitingBytes;
    const belowHalf = maxBytes / 2 - this.#used;
    const onDisk = SHARE_OF_FREE_DISK * ((provider.freeDiskBytes ?? Infinity) + freeBytes);
    return Math.max(0, Math.min(belowHalf, onDisk));
  }
}
