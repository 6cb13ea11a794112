const LEAST_MS = 5_000;

/** Failures that are further apart have nothing to do with each other. */
const LONGEST_GAP_MS = 15 * 60_000;

/**
 * Joins failures that keep coming into one lasting problem. It ends when twice the gap between them
 * has passed, so a single burst is soon over. Times are monotonic.
 */
export class Recurrence {
  #failedAt = -Infinity;
  #endsAt = -Infinity;

  failed(now: number): void {
    const gapMs = now - this.#failedAt;
    this.#failedAt = now;
    const lastsMs = LEAST_MS + (gapMs > LONGEST_GAP_MS ? 0 : 2 * gapMs);
    this.#endsAt = Math.max(this.#endsAt, now + lastsMs);
  }

  lasts(now: number): boolean {
    return now < this.#endsAt;
  }
}
