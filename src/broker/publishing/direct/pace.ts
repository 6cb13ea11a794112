const SECOND_MS = 1_000;
const MOST_WAITED_MS = SECOND_MS / 10;

/**
 * Keeps subscribers from setting the pace of one connection's publishes. Each time that it has waited
 * for them for more than a tenth of a second within a second, it goes the stored way for a second.
 *
 * A stored publish counts with the time that it would have waited. Otherwise a busy publisher would
 * return to the direct way every second, and lose a tenth of its rate there.
 */
export class PublisherPace {
  /** The connection's publishes that wait for subscribers now. */
  #waiting = 0;
  /** Waits overlap, so each moment up to this one has been counted or was free. */
  #countedUntil = -Infinity;
  #secondBegan = -Infinity;
  #waitedMs = 0;
  #storedUntil = -Infinity;

  mayWait(now: number): boolean {
    if (this.#waiting > 0) this.#countUntil(now, now);
    return now >= this.#storedUntil;
  }

  beganWaiting(now: number): void {
    if (this.#waiting++ === 0) this.#countedUntil = now;
  }

  endedWaiting(now: number): void {
    this.#waiting--;
    this.#countUntil(now, now);
  }

  wouldHaveWaited(now: number, ms: number): void {
    this.#countedUntil = Math.max(this.#countedUntil, now);
    this.#countUntil(now + ms, now);
  }

  goStored(now: number): void {
    this.#storedUntil = now + SECOND_MS;
    this.#beginSecond(now);
  }

  #countUntil(end: number, now: number): void {
    if (end <= this.#countedUntil) return;
    if (now - this.#secondBegan >= SECOND_MS) this.#beginSecond(now);
    this.#waitedMs += end - this.#countedUntil;
    this.#countedUntil = end;
    if (this.#waitedMs > MOST_WAITED_MS) this.goStored(now);
  }

  #beginSecond(now: number): void {
    this.#secondBegan = now;
    this.#waitedMs = 0;
  }
}
