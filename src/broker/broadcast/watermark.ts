import type { Offset } from "../../storage/record.ts";

/**
 * When more writes than this finish ahead of an earlier one, the broker stops waiting for it, so
 * that memory use stays bounded.
 */
export const EARLY_REPORTS = 4_096;

/**
 * Tracks the lowest offset whose write has not finished yet. Writes can finish out of order. For
 * example, a publish that goes to several storage providers must wait for the slowest one.
 */
export class Watermark {
  #next: Offset;
  readonly #early = new Set<Offset>();

  constructor(next: Offset) {
    this.#next = next;
  }

  get next(): Offset {
    return this.#next;
  }

  has(offset: Offset): boolean {
    return offset < this.#next || this.#early.has(offset);
  }

  /** @param flushedEnd an offset from here on waits for a flush, and is never given up */
  report(offset: Offset, flushedEnd = Infinity): void {
    if (offset === this.#next && this.#early.size === 0) {
      this.#next++;
      return;
    }
    if (offset < this.#next) return;
    this.#early.add(offset);
    // Skip an offset that is never reported, so that it cannot block the watermark or grow the set
    // forever.
    if (this.#early.size > EARLY_REPORTS && this.#next < flushedEnd) {
      this.#next = this.#early.values().reduce(
        (lowest, each) => Math.min(lowest, each),
        flushedEnd,
      );
    }
    while (this.#early.delete(this.#next)) this.#next++;
  }
}
