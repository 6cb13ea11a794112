/**
 * Turns the readings of a counter into use, in these steps. The page uses this file too.
 *
 * 1. `trustedReadings` chooses among the extremes of a rollup's buckets.
 * 2. `withoutOutliers` leaves out what was misread.
 * 3. `doubleFalls` finds the values on the way down to a daily restart, which are left out too.
 * 4. `withHiddenRestarts` finds the restarts whose zeros were among the outliers.
 * 5. `judgeOfZeros` tells restarts from dropouts, by the declared kind or by the evidence.
 * 6. `useBetween` counts the rise to each reading.
 */
import { doubleFalls } from "./counters/double_falls.ts";
import { withHiddenRestarts } from "./counters/hidden_restarts.ts";
import type { CounterGuess, IncreaseFigure } from "./counters/kinds.ts";
import { type CheckedReadings, type CounterNeed, needOf } from "./counters/needs.ts";
import { LONGEST_OUTLIER, withoutOutliers } from "./counters/outliers.ts";
import {
  type CounterReading,
  type CounterStep,
  hasFallen,
  MOST_STEPS,
  risesBelowZero,
  useBetween,
  without,
} from "./counters/readings.ts";
import { hiddenDropouts, trustedReadings } from "./counters/rollup_extremes.ts";
import { ZeroRuns, type ZerosVerdict } from "./counters/zero_runs.ts";

/**
 * No more readings than this are kept, to limit memory. A longer history is judged in parts, each
 * with a margin of its neighbours' readings.
 */
export const MOST_KEPT = 50_000;
const MARGIN = 5_000;

export interface UseListener {
  /** Gets each use at the millisecond before its reading, so one on a boundary closes the bucket before it. */
  count(figure: IncreaseFigure, at: number, use: number): void;
  guess(what: CounterGuess, at: number): void;
}

/** Takes the readings of one counter in the order of their times. */
export class Rises {
  #readings: CounterReading[] = [];
  /** The place of the first reading that no earlier part has counted. */
  #uncounted = 0;
  #zeros = 0;
  #zerosSince = 0;
  #hasHiddenZero = false;
  /** `needs` and `end` share these until another reading comes. */
  #checked: { [figure in IncreaseFigure]?: CheckedReadings } | undefined;

  /** Readings outside the range from `from` to `to` count nothing, and only help to judge. */
  constructor(
    private readonly figures: readonly IncreaseFigure[],
    private readonly listener: UseListener,
    private readonly from = -Infinity,
    private readonly to = Infinity,
  ) {}

  /**
   * Returns true if the reading only prolongs a run of equal ones, and can stand for the one before it.
   * @param isExtreme true for the minimum or maximum of a rollup's bucket
   */
  add(at: number, value: number, isExtreme = false): boolean {
    this.#checked = undefined;
    const last = this.#readings.at(-1);
    if (value === 0 && isExtreme) {
      this.#hasHiddenZero = true;
      return false;
    }
    if (value === 0 && !risesBelowZero(this.#readings, this.#readings.length - 1)) {
      if (this.#zeros === 0) this.#zerosSince = at;
      this.#zeros++;
      if (last !== undefined) {
        last.isBeforeZeros = true;
        last.zerosAt ??= at;
      }
      // The first and the last zero of a run are needed, so only a third can stand for another.
      return this.#zeros > 2;
    }
    const isRepeat = this.#isNeedlessRepeat(value);
    if (isRepeat) last!.at = at;
    else this.#keep(at, value, isExtreme);
    return isRepeat;
  }

  /** Returns what readings from further outside the range could tell. */
  needs(): CounterNeed[] {
    const isInRange = (reading: CounterReading) => this.#isInRange(reading);
    return this.figures.flatMap((figure) =>
      needOf(this.#readings, this.#checkedFor(figure), figure, isInRange) ?? []
    );
  }

  end(): void {
    for (const figure of this.figures) this.#count(figure, Infinity);
  }

  #isInRange({ at }: CounterReading): boolean {
    return at > this.from && at <= this.to;
  }

  /** A value that has lasted longer than an outlier is known, and only its end is of interest. */
  #isNeedlessRepeat(value: number): boolean {
    if (this.#zeros > 0 || this.#hasHiddenZero) return false;
    for (let back = 1; back <= LONGEST_OUTLIER + 1; back++) {
      const reading = this.#readings.at(-back);
      if (reading?.value !== value || reading.zeros > 0 || reading.isAfterHiddenZero) return false;
    }
    return true;
  }

  #keep(at: number, value: number, isExtreme: boolean): void {
    const place = (this.#readings.at(-1)?.place ?? -1) + 1;
    this.#readings.push({
      place,
      at,
      value,
      zeros: this.#zeros,
      since: this.#zeros > 0 ? this.#zerosSince : at,
      isBeforeZeros: false,
      zerosAt: undefined,
      isExtreme,
      isAfterHiddenZero: this.#hasHiddenZero,
    });
    this.#zeros = 0;
    this.#hasHiddenZero = false;
    if (this.#readings.length < MOST_KEPT) return;
    for (const figure of this.figures) this.#count(figure, place - MARGIN);
    this.#uncounted = place - MARGIN;
    this.#readings = this.#readings.slice(-2 * MARGIN);
    this.#checked = undefined;
  }

  /** Counts the readings before the place `end`. */
  #count(figure: IncreaseFigure, end: number): void {
    const { listener } = this;
    const isDue = (reading: CounterReading) =>
      reading.place >= this.#uncounted && reading.place < end && this.#isInRange(reading);
    if (figure === "increase") {
      for (const { at } of hiddenDropouts(this.#readings).filter(isDue)) {
        listener.guess("dropout", at - 1);
      }
    }
    for (const { reading, use, guess } of stepsOf(this.#checkedFor(figure), figure)) {
      if (!isDue(reading)) continue;
      if (guess !== undefined) listener.guess(guess, reading.at - 1);
      if (use > 0) listener.count(figure, reading.at - 1, use);
    }
  }

  #checkedFor(figure: IncreaseFigure): CheckedReadings {
    this.#checked ??= {};
    return this.#checked[figure] ??= check(this.#readings, figure);
  }
}

function check(all: readonly CounterReading[], figure: IncreaseFigure): CheckedReadings {
  const misread: CounterReading[] = [];
  const storms = new Set<CounterReading>();
  const trusted = trustedReadings(all, figure);
  const plausible = withoutOutliers(trusted, figure, (reading) => misread.push(reading), storms);
  return { plausible, misread, storms, falls: doubleFalls(plausible) };
}

/** Returns the steps of the skipped readings, and then those of the others in their order. */
function stepsOf(
  { plausible, misread, storms, falls }: CheckedReadings,
  figure: IncreaseFigure,
): CounterStep[] {
  const steps = misread.map((reading): CounterStep => ({ reading, use: 0, guess: "outlier" }));
  const falling = new Set(falls.flatMap((fall) => fall.isOneRestart ? fall.between : []));
  for (const reading of falling) steps.push({ reading, use: 0, guess: "double fall" });
  const kept = falling.size > 0 ? without(plausible, (each) => falling.has(each)) : plausible;
  const readings = figure === "increase" ? withHiddenRestarts(kept, misread) : kept;
  const judge = judgeOfZeros(readings, figure);
  readings.forEach((reading, i) => {
    const before = readings[i - 1];
    const { isRestart, guess }: ZerosVerdict = reading.zeros > 0
      ? judge(reading, before)
      : reading.isAfterHiddenRestart
      ? { isRestart: true, guess: "restart" }
      : { isRestart: false };
    const base = isRestart ? 0 : (before ?? reading).value;
    // A verdict on zeros rests on the other days, and so on what was left out of them.
    const restsOnFalls = figure === "increase" && reading.zeros > 0 && falling.size > 0;
    const use = useBetween(base, reading.value);
    const other = storms.has(reading) ? "storm" : restsOnFalls ? "double fall" : undefined;
    steps.push({ reading, use, guess: guess ?? other });
  });
  return steps;
}

/** Returns a function that judges the zeros between two readings, or before the first. */
function judgeOfZeros(
  readings: readonly CounterReading[],
  figure: IncreaseFigure,
): (after: CounterReading, before: CounterReading | undefined) => ZerosVerdict {
  switch (figure) {
    case "increase_resetting":
      return () => ({ isRestart: true });
    case "increase_total":
      return ({ value }, before) => ({
        isRestart: before ? hasFallen(before.value, value) : isNewMeter(readings),
      });
    case "increase": {
      let runs: ZeroRuns | undefined;
      return (after) => (runs ??= new ZeroRuns(readings)).verdictOn(after);
    }
  }
}

/** A total that begins with zeros is new if its first value is a step like its next ones. */
function isNewMeter(readings: readonly CounterReading[]): boolean {
  // Nothing has shown yet whether the last readings are outliers.
  return readings.values().take(Math.max(2, readings.length - LONGEST_OUTLIER))
    .map(({ value, zeros, isExtreme }, i) =>
      i > 0 && (zeros === 0 || isExtreme) ? value - readings[i - 1].value : 0
    )
    .filter((step) => step > 0).take(MOST_STEPS).some((step) => 2 * step >= readings[0].value);
}
