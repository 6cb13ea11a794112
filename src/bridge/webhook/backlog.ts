/** A backlog is judged over minutes, and over tens of minutes for messages that come in rare bursts. */
const PERIODS_MS = [60_000, 600_000];
const SAMPLES_OF_A_PERIOD = 6;

/** The age of the oldest waiting message at which a webhook is behind, and has caught up again. */
const AGE_MS = { behind: 20_000, caughtUp: 5_000 };

/** A full buffer keeps its messages young, so a webhook is also behind this long after a drop. */
const DROPPING_MS = 60_000;

/** A longer time without a delivery is an outage, after which the webhook is catching up. */
const OUTAGE_MS = 60_000;

export interface BacklogSample {
  readonly records: number;
  readonly oldestMs: number;
  /** The number of records that have ever been dropped because they waited. */
  readonly dropped: number;
  /** How long nothing has been delivered, although records waited. */
  readonly stalledMs: number;
}

/**
 * Finds out whether a webhook gets more than it delivers. One burst or outage does not show that.
 *
 * ```
 * keeping up --the backlog grows for two periods--> behind --caught up, or an outage--> keeping up
 * ```
 */
export class BacklogTrend {
  isBehind = false;
  #trends: Growth[] = [];
  #dropped = { count: Infinity, at: -Infinity };

  /** Call it every second, with a monotonic time in ms. */
  take({ records, oldestMs, dropped, stalledMs }: BacklogSample, now: number): void {
    this.#dropped = { count: dropped, at: dropped > this.#dropped.count ? now : this.#dropped.at };
    const ageMs = now - this.#dropped.at < DROPPING_MS ? Infinity : records > 0 ? oldestMs : 0;
    if (ageMs < AGE_MS.caughtUp || stalledMs >= OUTAGE_MS) this.isBehind = false;
    if (ageMs === 0 || stalledMs >= OUTAGE_MS) this.#trends = [];
    const owed = records + dropped;
    if (this.#trends.length === 0) this.#trends = PERIODS_MS.map((ms) => new Growth(ms, owed, now));
    const grows = this.#trends.map((trend) => trend.take(owed, now)).includes(true);
    if (grows && ageMs >= AGE_MS.behind) this.isBehind = true;
  }
}

/** Follows the low points of a figure over three periods, so that its peaks do not count. */
class Growth {
  readonly #lows: number[];
  #low = Infinity;

  constructor(private readonly periodMs: number, first: number, private sampledAt: number) {
    this.#lows = Array(3 * SAMPLES_OF_A_PERIOD).fill(first);
  }

  /** Returns true if the low point has risen from each period to the next, and still rises. */
  take(figure: number, now: number): boolean {
    this.#low = Math.min(this.#low, figure);
    if (now - this.sampledAt < this.periodMs / SAMPLES_OF_A_PERIOD) return false;
    const lows = this.#lows;
    const low = this.#low;
    const isHighest = low > Math.max(...lows);
    lows.shift();
    lows.push(low);
    this.#low = Infinity;
    this.sampledAt = now;
    const [first, second, third] = [0, 1, 2].map((n) =>
      Math.min(...lows.slice(n * SAMPLES_OF_A_PERIOD, (n + 1) * SAMPLES_OF_A_PERIOD))
    );
    return isHighest && first < second && second < third;
  }
}
