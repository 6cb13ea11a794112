import { memory } from "../../../platform/memory/account.ts";
import type { PublishEntry } from "../../contract.ts";

/**
 * At this size, which is about 3,500 small rows, the entries are committed early. They share one
 * transaction, for which the next acknowledgement may have to wait.
 */
const MOST_BYTES = 4 * 1024 * 1024;

/** The publishes that nobody waits for, and that start no commit of their own. */
export class DeferredEntries {
  #entries: PublishEntry[] = [];
  #bytes = 0;
  #lastSettled: Promise<void> | undefined;

  /** Resolves when the entries that were taken so far are stored or have failed. */
  get settled(): Promise<void> {
    return this.#lastSettled ?? Promise.resolve();
  }

  /** Returns false if the entries may wait no longer. */
  add(entry: PublishEntry): boolean {
    this.#entries.push(entry);
    this.#bytes += entry.bytes;
    return this.#bytes < MOST_BYTES && !memory.short;
  }

  get isEmpty(): boolean {
    return this.#entries.length === 0;
  }

  take(): PublishEntry[] {
    const { promise, resolve } = Promise.withResolvers<void>();
    const earlier = this.#lastSettled;
    this.#lastSettled = promise;
    this.#bytes = 0;
    // The entries of a locked table settle late, so the last one says nothing about the others.
    let left = this.#entries.length;
    return this.#entries.splice(0).map((entry) => ({
      ...entry,
      settled(failure) {
        if (--left === 0) resolve(earlier);
        entry.settled(failure);
      },
    }));
  }
}
