/** The gap is this much longer than the receiver seems to need, and shrinks with each success. */
const MARGIN = 1.25;
const EASING = 0.98;
const FORGOTTEN_MS = 600_000;

/**
 * Keeps a gap between requests after a 429, because some receivers ban a sender that draws many.
 * The time lost to a 429 is spread over the requests accepted since the one before, so a generous
 * limit costs little speed. Times are in ms on the monotonic clock.
 */
export class Slowdown {
  #gapMs = 0;
  #accepted = 0;
  #limitedSince: number | undefined;
  #endsAt = -Infinity;

  constructor(private readonly longestMs: number) {}

  lasts(now: number): boolean {
    return this.#limitedSince !== undefined || now < this.#endsAt;
  }

  limited(now: number): void {
    this.#limitedSince ??= now;
  }

  /** Returns how long the next request must wait. */
  accepted(now: number): number {
    this.#gapMs = now < this.#endsAt ? this.#gapMs * EASING : 0;
    if (this.#limitedSince !== undefined) {
      const lostMs = Math.min(this.longestMs, now - this.#limitedSince);
      const neededMs = this.#gapMs + lostMs / Math.max(1, this.#accepted);
      this.#gapMs = Math.min(this.longestMs, MARGIN * neededMs);
      this.#endsAt = now + FORGOTTEN_MS;
      this.#limitedSince = undefined;
      this.#accepted = 0;
    }
    this.#accepted++;
    return Math.floor(this.#gapMs);
  }
}
