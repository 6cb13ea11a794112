/**
 * Checks the guesses about a counter of unknown kind against the two simple rules. Where those agree,
 * their use counts, unless the counter has given strong evidence against it.
 */
import { type CounterReading, type CounterStep, MOST_JUMPED_STEPS } from "./readings.ts";
import { simpleUses } from "./simple_rules.ts";
import { DAY_MS, HABIT, HOUR_MS, PLENTY, ZeroRuns } from "./zero_runs.ts";

/**
 * An outlier is certain if it lies this many times the counter's largest step above the reading before
 * it. The fewer days have shown that step, the less it says: the first ones may all have been dull.
 */
const REACH_BY_DAYS = [
  { fewestDays: PLENTY, factor: 2 },
  { fewestDays: HABIT, factor: 100 },
  { fewestDays: 0, factor: 1_000 },
];

/** @param steps one for each of the readings */
export function withoutThinGuesses(
  readings: readonly CounterReading[],
  steps: readonly CounterStep[],
): CounterStep[] {
  const simple = simpleUses(readings);
  let evidence: Evidence | undefined;
  /** The last reading that was not skipped. */
  let before: CounterReading | undefined;
  let isAfterCountedOutlier = false;
  return steps.map((step, i) => {
    const { reading, use, isSkipped = false } = step;
    const uses = simple[i];
    const isOverruled = uses !== undefined && uses.bySteps !== use &&
      (uses.byFalls === uses.bySteps
        ? !(evidence ??= new Evidence(steps)).isStrong(before, step, uses.bySteps)
        // This step began before the outlier, so a part of it would count twice.
        : isAfterCountedOutlier && !isSkipped);
    if (!isSkipped) before = reading;
    isAfterCountedOutlier = isSkipped && (isAfterCountedOutlier || isOverruled);
    return isOverruled ? { reading, use: uses.bySteps, guess: "unclear" } : step;
  });
}

/** What the whole counter has shown, if its steps are taken as they were guessed. */
class Evidence {
  readonly #runs: ZeroRuns;
  /** The most that the counter can be expected to use from one reading to the next. */
  readonly #reach: number;
  /**
   * The most that it can be expected to show after a restart. A boiler's first reading dwarfs its
   * other steps, so there is a limit only for a counter that hardly ever goes down, and a tight one
   * only if it has also run through a night.
   */
  readonly #reachFromZero: number;

  constructor(steps: readonly CounterStep[]) {
    const kept = steps.filter(({ isSkipped }) => !isSkipped).map(({ reading }) => reading);
    this.#runs = new ZeroRuns(kept);
    const largest = largestUsesOfDays(steps);
    const days = largest.length;
    // A long history has a few days with a wild value that was not found, or the end of a long dropout.
    const step = largest.at(-1 - Math.floor(days / PLENTY)) ?? 0;
    const { factor } = REACH_BY_DAYS.find(({ fewestDays }) => days >= fewestDays)!;
    this.#reach = factor * step;
    const falls = kept.filter(({ value }, i) => i > 0 && value < kept[i - 1].value).length;
    const mayBeTotal = days >= HABIT && PLENTY * falls <= days;
    if (!mayBeTotal) this.#reachFromZero = Infinity;
    else this.#reachFromZero = runsThroughANight(kept) ? step : MOST_JUMPED_STEPS * step;
  }

  /** Returns true if the counter has shown that a step is right, and the `agreed` use is not. */
  isStrong(before: CounterReading | undefined, step: CounterStep, agreed: number): boolean {
    const { reading, use, isSkipped } = step;
    if (isSkipped && agreed > this.#reach) return true;
    if (use > agreed) return before !== undefined && this.#runs.hasNightBetween(before, reading);
    // Only a rise from an error code, such as -1, is larger than the reading itself.
    if (agreed > reading.value) return reading.value > 0;
    const isRestart = agreed === reading.value;
    return isRestart && (agreed > this.#reachFromZero ||
      before !== undefined && this.#runs.areOfOneDay(before, reading));
  }
}

/** Returns the largest step of each day that has any use, in ascending order. */
function largestUsesOfDays(steps: readonly CounterStep[]): Float64Array {
  const days = Map.groupBy(
    steps.filter(({ use }) => use > 0),
    ({ reading }) => Math.floor(reading.at / DAY_MS),
  );
  return Float64Array.from(
    days.values(),
    (own) => own.reduce((most, { use }) => Math.max(most, use), 0),
  ).sort();
}

/** Returns true if a counter was read at least hourly for over a day, without a zero or a fall. */
function runsThroughANight(readings: readonly CounterReading[]): boolean {
  let start = 0;
  return readings.some(({ at, value, zeros }, i) => {
    const before = readings[i - 1];
    const goesOn = i > 0 && zeros === 0 && value >= before.value && at - before.at <= HOUR_MS;
    if (!goesOn) start = at;
    return at - start > DAY_MS + HOUR_MS;
  });
}
