import type { FlushedEnd, Flushes } from "../../contract.ts";
import type { Offset } from "../../record.ts";

/**
 * Knows how far readers may go in a store whose publishes are acknowledged after a flush. A power cut
 * takes the unflushed records away, and their offsets are then given to others. It starts no flush.
 */
export class StoreEnds implements FlushedEnd {
  #flushed: Offset;
  #committed: Offset;
  /** The end that the last awaited flush covers. */
  #awaited: Offset;
  #settled: Offset;
  readonly #flushListeners = new Set<() => void>();
  #advanced: PromiseWithResolvers<void> | undefined;

  constructor(next: Offset, private readonly flushes: Pick<Flushes, "afterNext" | "failing">) {
    this.#flushed =
      this.#committed =
      this.#awaited =
      this.#settled =
        next;
  }

  get end(): Offset {
    return this.#flushed;
  }

  /** No record below it has a publisher that still waits for its flush. */
  get readable(): Offset {
    return Math.max(this.#flushed, this.#settled);
  }

  onceAdvanced(listener: () => void): void {
    this.#flushListeners.add(listener);
  }

  async untilReadable(offset: Offset): Promise<void> {
    while (offset >= this.readable) await (this.#advanced ??= Promise.withResolvers()).promise;
  }

  /** Call it once `flushes` knows of the commit. */
  committed(next: Offset): void {
    if (next <= this.#committed) return;
    this.#committed = next;
    // A disk can fail for days, and each wait takes memory.
    if (!this.flushes.failing || this.#awaited === this.#flushed) this.#awaitFlush();
  }

  #awaitFlush(): void {
    const next = this.#awaited = this.#committed;
    this.flushes.afterNext(() => {
      this.#flushed = Math.max(this.#flushed, next);
      // The publishes of this flush settle first, so that readers find their records in memory.
      for (const listener of this.#flushListeners) queueMicrotask(listener);
      this.#flushListeners.clear();
      this.#wakeReads();
      if (this.#awaited < this.#committed) this.#awaitFlush();
    });
  }

  /** A publish whose flush has failed counts too, or reads would wait for as long as the disk fails. */
  settled(offset: Offset): void {
    this.#settled = Math.max(this.#settled, offset + 1);
    this.#wakeReads();
  }

  #wakeReads(): void {
    this.#advanced?.resolve();
    this.#advanced = undefined;
  }
}
