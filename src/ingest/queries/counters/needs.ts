/** Says whether readings from outside a query's range could change a counter's use within it. */
import type { DoubleFall } from "./double_falls.ts";
import type { IncreaseFigure } from "./kinds.ts";
import { CAUTIOUS_WILD_FACTOR, highestHeld, LONGEST_OUTLIER, risesOn } from "./outliers.ts";
import { type CounterReading, hasFallen, isTop, MOST_STEPS } from "./readings.ts";
import { mayBeNight, ZeroRuns } from "./zero_runs.ts";

/** `evidence` is what a counter does on the days around. `movement` is any other value than its only one. */
export type CounterNeed = "evidence" | "movement";

/** This many falls show how high the counter usually gets. */
const ENOUGH_TOPS = 4;

/** A counter's readings, divided by whether they are believed. */
export interface CheckedReadings {
  readonly plausible: readonly CounterReading[];
  readonly misread: readonly CounterReading[];
  readonly storms: ReadonlySet<CounterReading>;
  readonly falls: readonly DoubleFall[];
}

export function needOf(
  readings: readonly CounterReading[],
  { plausible, falls }: CheckedReadings,
  figure: IncreaseFigure,
  isInRange: (reading: CounterReading) => boolean,
): CounterNeed | undefined {
  const step = largestSureStep(readings);
  const [first] = readings;
  // Only the zeros after it tell whether a counter began in a dropout.
  const mayHaveBegunInDropout = figure !== "increase_resetting" && first?.zeros > 0 &&
    isInRange(first) && first.value > 2 * step;
  const tops = [...readings.keys()].filter((i) => isTop(readings, i));
  if (tops.length === 0) return mayHaveBegunInDropout ? "evidence" : undefined;
  const forZeros = figure === "increase" ? needForZeros(plausible, isInRange) : undefined;
  if (forZeros !== undefined) return forZeros;
  const mayBeOneRestart = falls.some(({ between, isSettled }) =>
    !isSettled && between.some(isInRange)
  );
  // A storm is wild beside the drizzle of the day before, but not beside the rain of some weeks.
  const most = CAUTIOUS_WILD_FACTOR * highestHeld(readings);
  const mayBeStorm = readings.some((reading, i) =>
    reading.value > most && isInRange(reading) && risesOn(readings, i)
  );
  const lackingContext = tops.length < ENOUGH_TOPS ? tops : tops.filter((i) => !readings[i + 1]);
  const mayBeWild = lackingContext.some((i) => isInRange(readings[i]) && leaps(readings, i, step));
  return mayHaveBegunInDropout || mayBeOneRestart || mayBeStorm || mayBeWild
    ? "evidence"
    : undefined;
}

function needForZeros(
  readings: readonly CounterReading[],
  isInRange: (reading: CounterReading) => boolean,
): CounterNeed | undefined {
  const hasOpenRun = readings.some((after, i) =>
    i > 0 && isInRange(after) && mayBeNight(readings[i - 1], after) &&
    !hasFallen(readings[i - 1].value, after.value)
  );
  if (!hasOpenRun) return undefined;
  const runs = new ZeroRuns(readings);
  return runs.neverMoves ? "movement" : runs.isSettled ? undefined : "evidence";
}

/** Returns the largest rise to a reading that is too far from any fall to be an outlier. */
function largestSureStep(readings: readonly CounterReading[]): number {
  let largest = 0;
  let nextTop = Infinity;
  for (let i = readings.length - 1; i > 0; i--) {
    if (isTop(readings, i)) nextTop = i;
    if (readings[i].zeros > 0 || nextTop - i < LONGEST_OUTLIER) continue;
    largest = Math.max(largest, readings[i].value - readings[i - 1].value);
  }
  return largest;
}

/** Returns true for a sudden top that its neighbours cannot judge, since they are zeros or a restart. */
function leaps(readings: readonly CounterReading[], top: number, step: number): boolean {
  const { value, isBeforeZeros } = readings[top];
  let start = top;
  while (readings[start].zeros === 0 && readings[start - 1]?.value === value) start--;
  if (top - start >= LONGEST_OUTLIER) return false;
  const { zeros } = readings[start];
  const base = zeros > 0 ? 0 : readings[start - 1]?.value ?? value;
  const isJudged = zeros === 0 && !isBeforeZeros && readings[top + 1].value >= base;
  return !isJudged && value - base > MOST_STEPS * step;
}
