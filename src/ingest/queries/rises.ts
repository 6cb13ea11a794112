/** Turns the readings of a counter into use. The page uses this file too. */

/** A counter that falls to this share of its value, or lower, has restarted or was misread. */
const RESTART_SHARE = 0.9;

/** A counter is not expected to move by this many of its steps at once. */
const MOST_STEPS = 10;

/** After a dropout, a counter is between these shares of its former value. */
const [LEAST_RESUMED, MOST_RESUMED] = [0.99, 1.25];

interface CounterReading {
  readonly at: number;
  readonly value: number;
  /** The number of zeros between a positive reading and this one. */
  readonly zeros: number;
}

export function hasFallen(from: number, to: number): boolean {
  return to < from && to <= RESTART_SHARE * from;
}

/**
 * Takes the readings of one counter in the order of their times. A fall of under a tenth counts
 * nothing, and a larger one is a restart from zero. Outliers and dropouts are skipped.
 */
export class Rises {
  #base: number | undefined;
  /** The last use above zero, apart from that during a dropout. */
  #step = 0;
  #recentUses = [0, 0];
  #zeros = 0;
  /** A reading waits here until the two after it are known. */
  readonly #waiting: CounterReading[] = [];

  /**
   * @param count gets each use at the millisecond before its reading, so that a reading on a
   *   boundary closes the bucket before it
   */
  constructor(private readonly count: (at: number, use: number) => void) {}

  add(at: number, value: number): void {
    if (value === 0 && (this.#waiting.at(-1)?.value ?? 0) > 0) {
      this.#zeros++;
      return;
    }
    this.#waiting.push({ at, value, zeros: this.#zeros });
    this.#zeros = 0;
    if (this.#waiting.length > 2) this.#countOldest();
  }

  end(): void {
    while (this.#waiting.length > 0) this.#countOldest();
  }

  #countOldest(): void {
    const reading = this.#waiting.shift()!;
    const { at, value, zeros } = reading;
    let base = this.#base ?? value;
    if (this.#isOutlier(base, reading)) return;
    const isDropout = zeros === 1
      ? !hasFallen(base, value)
      : zeros > 1 && this.#resumes(base, value);
    if (zeros > 0 && !isDropout) base = this.#base = 0;
    const next = this.#waiting.at(0);
    const isBack = next !== undefined && !hasFallen(base, next.zeros > 0 ? 0 : next.value);
    if (hasFallen(base, value) && isBack) return;
    const use = hasFallen(base, value) ? value : value - base;
    this.#base = value;
    this.#recentUses = [this.#recentUses[1], use];
    if (use <= 0) return;
    if (!isDropout) this.#step = use;
    this.count(at - 1, use);
  }

  /** Returns true if the reading is far off, and the two after it go on from `base`. */
  #isOutlier(base: number, { value, zeros }: CounterReading): boolean {
    const [next, later = next] = this.#waiting;
    if (next === undefined || base <= 0 || next.value < base) return false;
    const step = Math.max(...this.#recentUses, next.value - base, later.value - next.value);
    if (Math.abs(value - base) <= MOST_STEPS * step) return false;
    if (zeros > 0 && value < base) return false;
    if (zeros + next.zeros > 0) return this.#resumes(base, next.value);
    // A counter that restarts every few readings has such peaks too.
    return !hasFallen(value, next.value) ||
      this.#step < base && value - base > MOST_STEPS * this.#step;
  }

  /** Returns true if `value` is where the counter was, and too high to be a first step from zero. */
  #resumes(base: number, value: number): boolean {
    const [next = value, later = next] = this.#waiting.map((each) => each.value);
    const step = Math.max(this.#step, Math.min(next, later) - value);
    return value >= LEAST_RESUMED * base && value <= MOST_RESUMED * base &&
      value >= MOST_STEPS * step;
  }
}
