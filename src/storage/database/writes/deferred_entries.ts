import { memory } from "../../../platform/memory/account.ts";
import type { PublishEntry } from "../../contract.ts";

/**
 * At this size, which is about 3,500 small rows, the entries are committed early. They share one
 * transaction, for which the next acknowledgement may have to wait.
 */
const MOST_BYTES = 4 * 1024 * 1024;

/** The publishes that nobody waits for, and that start no commit of their own. */
export class DeferredEntries {
  readonly #entries = new Set<PublishEntry>();
  #bytes = 0;
  #lastSettled: Promise<void> | undefined;

  /** Resolves when the entries that were taken so far are stored or have failed. */
  get settled(): Promise<void> {
    return this.#lastSettled ?? Promise.resolve();
  }

  /** Returns false if the entries may wait no longer. */
  add(entry: PublishEntry): boolean {
    this.#entries.add(entry);
    this.#bytes += entry.bytes;
    return this.#bytes < MOST_BYTES && !memory.short;
  }

  /** Returns false if the entry has been taken. */
  remove(entry: PublishEntry): boolean {
    const removed = this.#entries.delete(entry);
    if (removed) this.#bytes -= entry.bytes;
    return removed;
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  take(): PublishEntry[] {
    const { promise, resolve } = Promise.withResolvers<void>();
    const earlier = this.#lastSettled;
    this.#lastSettled = promise;
    const entries = [...this.#entries];
    this.#entries.clear();
    this.#bytes = 0;
    // The entries of a locked table settle late, so the last one says nothing about the others.
    let left = entries.length;
    return entries.map((entry) => ({
      ...entry,
      settled(failure) {
        if (--left === 0) resolve(earlier);
        entry.settled(failure);
      },
    }));
  }
}
