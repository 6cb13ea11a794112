/** After a 429 that came in spite of the gap, the gap is this much longer than seems to be needed. */
const MARGIN = 1.25;
/** A gap that has drawn no 429 is shortened to this share. */
const EASING = 0.9;

/**
 * Gaps end this long after the last 429. Only a request at full pace can show that a limit is gone,
 * so a lasting limit costs one 429 in this time, and a lifted one less than half a minute.
 */
const SPACED_MS = 24_000;
const LONGEST_GAP_MS = 20_000;

/** For this long after a 429, the receiver counts as one that has a limit. */
const FORGOTTEN_MS = 600_000;

/**
 * Keeps a gap between requests after a 429, because some receivers ban a sender that draws many.
 * Times are in ms on the monotonic clock.
 *
 * ```
 * full pace --429--> refused --accepted--> spaced --SPACED_MS after the last 429--> full pace
 *                       ^--------429---------+
 * ```
 *
 * The gap is remembered at full pace, so that a lasting limit need not be measured again.
 */
export class Slowdown {
  readonly #longestMs: number;
  #gapMs = 0;
  /** The number of accepted requests since the last 429. */
  #accepted = 0;
  #limitedAt = -Infinity;
  /** Set from a 429 until the next accepted request. */
  #refusal: {
    readonly since: number;
    /** False if the gap was not tried, or has proved too short. */
    readonly gapHasHeld: boolean;
  } | undefined;

  constructor(longestMs: number) {
    this.#longestMs = Math.min(longestMs, LONGEST_GAP_MS);
  }

  lasts(now: number): boolean {
    return this.#refusal !== undefined || now - this.#limitedAt < FORGOTTEN_MS;
  }

  /** Returns how long the next request must wait, unless the receiver has said so itself. */
  limited(now: number): number {
    if (this.#refusal === undefined) {
      const sinceMs = now - this.#limitedAt;
      if (sinceMs >= FORGOTTEN_MS) this.#gapMs = 0;
      const gapHasHeld = this.#gapMs > 0 && sinceMs >= SPACED_MS;
      // The receiver has taken this many requests since it last had none to spare.
      const takenMs = MARGIN * sinceMs / Math.max(1, this.#accepted);
      if (gapHasHeld) this.#gapMs = Math.min(EASING * this.#gapMs, takenMs);
      this.#refusal = { since: now, gapHasHeld };
    } else if (this.#refusal.gapHasHeld) {
      this.#refusal = { ...this.#refusal, gapHasHeld: false };
    }
    this.#limitedAt = now;
    return Math.floor(this.#gapMs);
  }

  /** Returns how long the next request must wait. */
  accepted(now: number): number {
    if (this.#refusal !== undefined) {
      const { since, gapHasHeld } = this.#refusal;
      // The lost time is spread over the accepted requests, so a generous limit costs little speed.
      const lostMs = Math.max(0, now - since - this.#gapMs);
      const neededMs = this.#gapMs + lostMs / Math.max(1, this.#accepted);
      if (!gapHasHeld) this.#gapMs = Math.min(this.#longestMs, MARGIN * neededMs);
      this.#refusal = undefined;
      this.#accepted = 0;
    }
    this.#accepted++;
    return Math.ceil(Math.max(0, Math.min(this.#gapMs, this.#limitedAt + SPACED_MS - now)));
  }
}
