/** The rule of `increase` in release 0.4.0, frozen, so that tests can show that no later one is worse. */

/** A counter that falls to this share of its value, or lower, has restarted or was misread. */
const RESTART_SHARE = 0.9;

/** A counter is not expected to move by this many of its steps at once. */
const MOST_STEPS = 10;

/** A counter that lately jumped by this share of its value may do so from zero, up to more steps. */
const [JUMP_SHARE, MOST_JUMPED_STEPS] = [0.25, 100];

/** After a dropout, a counter is between these shares of its former value. */
const [LEAST_RESUMED, MOST_RESUMED] = [0.99, 1.25];

interface CounterReading {
  readonly at: number;
  readonly value: number;
  /** The number of zeros between a positive reading and this one. */
  zeros: number;
  readonly isPeak: boolean;
}

export function hasFallen(from: number, to: number): boolean {
  return to < from && to <= RESTART_SHARE * from;
}

function continues(from: number, to: number): boolean {
  return to >= LEAST_RESUMED * from && to <= MOST_RESUMED * from;
}

/**
 * Takes the readings of one counter in the order of their times. A fall of under a tenth counts
 * nothing, and a larger one is a restart from zero. Outliers and dropouts are skipped.
 */
export class Rises {
  #base: number | undefined;
  /** The last uses above zero, newest first, apart from those during dropouts. */
  #steps = [0, 0, 0, 0, 0];
  #recentUses = [0, 0];
  #zeros = 0;
  /** The readings may begin in a dropout. Their first rise from zero waits for the next zeros. */
  #opening: CounterReading | undefined;
  /** A reading waits here until the two after it are known. */
  readonly #waiting: CounterReading[] = [];

  /**
   * @param count gets each use at the millisecond before its reading, so that a reading on a
   *   boundary closes the bucket before it
   */
  constructor(private readonly count: (at: number, use: number) => void) {}

  /** @param isPeak true for the maximum of a rollup's bucket that begins and ends with zero */
  add(at: number, value: number, isPeak = false): void {
    if (value === 0 && (this.#waiting.at(-1)?.value ?? 0) > 0) {
      this.#zeros++;
      return;
    }
    this.#waiting.push({ at, value, zeros: this.#zeros, isPeak });
    this.#zeros = 0;
    if (this.#waiting.length > 2) this.#countOldest();
  }

  end(): void {
    while (this.#waiting.length > 0) this.#countOldest();
    this.#settleOpening(false);
  }

  #countOldest(): void {
    const reading = this.#waiting.shift()!;
    const { at, value, zeros } = reading;
    let base = this.#base ?? value;
    if (reading.isPeak) return this.#countPeak(base, reading);
    if (this.#isOutlier(base, reading)) return;
    const isDropout = zeros === 1
      ? !hasFallen(base, value)
      : zeros > 1 && this.#resumes(base, value);
    if (zeros > 1) this.#settleOpening(isDropout);
    if (zeros > 0 && !isDropout) base = this.#base = 0;
    const next = this.#waiting.at(0);
    const isBack = next !== undefined && !hasFallen(base, next.zeros > 0 ? 0 : next.value);
    if (hasFallen(base, value) && isBack) return;
    const use = hasFallen(base, value) ? value : value - base;
    this.#base = value;
    this.#recentUses = [this.#recentUses[1], use];
    if (use <= 0) return;
    if (base === 0 && zeros === 0 && this.#step === 0) this.#opening = reading;
    else this.count(at - 1, use);
    if (!isDropout) this.#steps = [use, ...this.#steps.slice(0, -1)];
  }

  get #step(): number {
    return this.#steps[0];
  }

  /** Counts the first rise, unless it was most of the total of a meter that has now dropped out. */
  #settleOpening(isDropout: boolean): void {
    if (this.#opening === undefined) return;
    const { at, value } = this.#opening;
    const wasTotal = isDropout && continues(value, this.#base!) &&
      value >= MOST_JUMPED_STEPS * this.#step;
    if (!wasTotal) this.count(at - 1, value);
    this.#opening = undefined;
  }

  /** A peak may be a wild value, so it counts only as one of a slowly rising series. */
  #countPeak(base: number, { at, value, zeros }: CounterReading): void {
    const [next = value, later = next] = this.#waiting.map((each) => each.value);
    if (value <= next && continues(base, value)) {
      if (value > base) this.count(at - 1, value - base);
      this.#base = value;
    } else if (value <= next && next < later && continues(value, later)) this.#base = value;
    else if (value < base && next < base) this.#base = 0;
    if (this.#waiting.length > 0) this.#waiting[0].zeros += zeros;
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
    const mayJump = Math.max(...this.#steps) > JUMP_SHARE * value && value !== base;
    return continues(base, value) && value >= (mayJump ? MOST_JUMPED_STEPS : MOST_STEPS) * step;
  }
}
