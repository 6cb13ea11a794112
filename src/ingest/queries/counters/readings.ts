/** The readings of one counter, and what can be said of one of them from its neighbours alone. */
import type { CounterGuess } from "./kinds.ts";

/** A counter that falls to this share of its value, or lower, has restarted or was misread. */
const RESTART_SHARE = 0.9;

/** A counter is not expected to move by this many of its steps at once. */
export const MOST_STEPS = 10;

/** A counter that lately jumped by this share of its value may do so from zero, up to more steps. */
const JUMP_SHARE = 0.25;
export const MOST_JUMPED_STEPS = 100;

/** After a dropout, a counter is usually between these shares of its former value. */
const LEAST_RESUMED = 0.99;
const MOST_RESUMED = 1.25;

/** The days of a daily counter that is read seldom may rise a few times in a row by chance. */
const FEWEST_RISES = 5;

/** Zeros are no readings of their own, but belong to the reading after them. */
export interface CounterReading {
  /** The number of readings before this one. */
  readonly place: number;
  at: number;
  readonly value: number;
  /** The number of zeros just before this reading. */
  readonly zeros: number;
  /** The time of the first of those zeros, or else `at`. */
  readonly since: number;
  isBeforeZeros: boolean;
  /** The time of the zero that directly follows this reading. */
  zerosAt: number | undefined;
  /** True for the minimum or maximum of a rollup's bucket, whose time and neighbours are unknown. */
  readonly isExtreme: boolean;
  /** True if the minimum of a rollup's bucket shows a zero between this reading and the one before. */
  readonly isAfterHiddenZero: boolean;
  /** True if wild values just before this reading are taken to have hidden a restart. */
  readonly isAfterHiddenRestart?: boolean;
}

/** The use that a reading shows, and the guess on which that rests. */
export interface CounterStep {
  readonly reading: CounterReading;
  readonly use: number;
  readonly guess?: CounterGuess;
}

export function hasFallen(from: number, to: number): boolean {
  return to < from && to <= RESTART_SHARE * from;
}

/** Returns true for the last reading before a fall. */
export function isTop(readings: readonly CounterReading[], index: number): boolean {
  const { value, isBeforeZeros } = readings[index];
  return isBeforeZeros || hasFallen(value, readings[index + 1]?.value ?? value);
}

export function touchesZeros({ zeros, isBeforeZeros }: CounterReading): boolean {
  return zeros > 0 || isBeforeZeros;
}

export function continues(from: number, to: number): boolean {
  return to >= LEAST_RESUMED * from && to <= MOST_RESUMED * from;
}

/** Returns true if a counter really counts below zero here, where others only send an error code. */
export function risesBelowZero(readings: readonly CounterReading[], index: number): boolean {
  return index > 0 && readings[index].value < 0 &&
    readings[index - 1].value < readings[index].value && readings[index].zeros === 0;
}

/** Returns the largest rise between two readings that have no zeros between them. */
export function largestStep(readings: readonly CounterReading[]): number {
  return readings.reduce(
    (most, { value, zeros }, i) =>
      i > 0 && zeros === 0 ? Math.max(most, value - readings[i - 1].value) : most,
    0,
  );
}

/** Returns true if a counter goes further down to this reading than a power cut takes a total. */
function sinks({ value }: CounterReading, index: number, all: readonly CounterReading[]): boolean {
  return index > 0 && value < LEAST_RESUMED * all[index - 1].value;
}

/** Returns true if a counter rises many times before it first sinks. */
export function climbsLikeTotal(readings: readonly CounterReading[]): boolean {
  let rises = 0;
  for (let i = 1; i < readings.length && !sinks(readings[i], i, readings); i++) {
    if (readings[i].value > readings[i - 1].value && ++rises === FEWEST_RISES) return true;
  }
  return false;
}

/** A fall of under a tenth counts nothing, and a larger one is a restart from zero. */
export function useBetween(from: number, to: number): number {
  return Math.max(0, hasFallen(from, to) ? to : to - from);
}

/**
 * Returns the readings that are not unwanted. The zeros before the others pass to the next one.
 * @param isUnwanted is called once for each reading, in their order
 */
export function without(
  readings: readonly CounterReading[],
  isUnwanted: (reading: CounterReading, index: number) => boolean,
): CounterReading[] {
  const kept: CounterReading[] = [];
  let zeros = 0;
  let since = Infinity;
  readings.forEach((reading, index) => {
    if (!isUnwanted(reading, index)) {
      kept.push(zeros === 0 ? reading : { ...reading, zeros: zeros + reading.zeros, since });
      zeros = 0;
      since = Infinity;
      return;
    }
    // An error code among zeros is as low as they are.
    const isLikeZero = reading.value < 0 && touchesZeros(reading);
    zeros += reading.zeros + (isLikeZero ? 1 : 0);
    if (zeros > 0) since = Math.min(since, reading.since);
    if (reading.isBeforeZeros && kept.length > 0) {
      kept.push({ ...kept.pop()!, isBeforeZeros: true });
    }
  });
  return kept;
}

/** Follows a counter's readings, and knows how it has moved lately. A step is one reading's use. */
export class CounterPace {
  /** The value of the last reading that was followed. */
  base: number | undefined;
  #lastUse = 0;
  #useBefore = 0;
  /** The last steps above zero, newest first, apart from those during dropouts. */
  readonly #steps = [0, 0, 0, 0, 0];

  constructor(private readonly readings: readonly CounterReading[]) {}

  /** The larger of the last two uses, which is 0 for a counter that stands still. */
  get recentUse(): number {
    return Math.max(this.#lastUse, this.#useBefore);
  }

  get lastStep(): number {
    return this.#steps[0];
  }

  follow(index: number): void {
    const { value, zeros, isAfterHiddenRestart } = this.readings[index];
    const isDropout = zeros > 0 && this.base !== undefined &&
      (zeros === 1 ? !hasFallen(this.base, value) : this.resumesAt(index));
    const isFromZero = zeros > 0 && !isDropout || isAfterHiddenRestart;
    const use = useBetween(isFromZero ? 0 : this.base ?? value, value);
    this.base = value;
    this.#useBefore = this.#lastUse;
    this.#lastUse = use;
    if (use === 0 || isDropout || index === 0 && this.#opensWithTotal) return;
    for (let i = this.#steps.length - 1; i > 0; i--) this.#steps[i] = this.#steps[i - 1];
    this.#steps[0] = use;
  }

  /** Readings may begin in a dropout. A first value that dwarfs all steps is then no step itself. */
  get #opensWithTotal(): boolean {
    const { readings } = this;
    const step = largestStep(readings);
    return step > 0 && readings[0].value >= MOST_JUMPED_STEPS * step &&
      (climbsLikeTotal(readings) || readings.length > FEWEST_RISES && !readings.some(sinks));
  }

  /** Returns true if a reading is where the counter was, and too high to be a first step from zero. */
  resumesAt(index: number): boolean {
    const { base = 0 } = this;
    const { value, isExtreme } = this.readings[index];
    // The maxima of buckets that begin and end with zero show no steps.
    if (isExtreme) return value >= base;
    const [next = value, later = next] = this.readings.slice(index + 1, index + 3)
      .map((each) => each.value);
    const step = Math.max(this.lastStep, Math.min(next, later) - value);
    const mayJump = Math.max(...this.#steps) > JUMP_SHARE * value && value !== base;
    return continues(base, value) && value >= (mayJump ? MOST_JUMPED_STEPS : MOST_STEPS) * step;
  }
}
