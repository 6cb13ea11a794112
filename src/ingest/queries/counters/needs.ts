/** Says whether readings from outside a query's range could change a counter's use within it. */
import type { IncreaseFigure } from "./kinds.ts";
import { isTop, LONGEST_OUTLIER, withoutOutliers } from "./outliers.ts";
import { type CounterReading, hasFallen, MOST_STEPS } from "./readings.ts";
import { trustedReadings } from "./rollup_extremes.ts";
import { mayBeNight, ZeroRuns } from "./zero_runs.ts";

/** `evidence` is what a counter does on the days around. `movement` is any other value than its only one. */
export type CounterNeed = "evidence" | "movement";

/** This many falls show how high the counter usually gets. */
const ENOUGH_TOPS = 4;

export function needOf(
  readings: readonly CounterReading[],
  figure: IncreaseFigure,
  isInRange: (reading: CounterReading) => boolean,
): CounterNeed | undefined {
  const step = largestSureStep(readings);
  const [first] = readings;
  // Only the zeros after it tell whether a counter began in a dropout.
  const mayHaveBegunInDropout = figure !== "increase_resetting" && first?.zeros > 0 &&
    isInRange(first) && first.value > 2 * step;
  const forZeros = figure === "increase" ? needForZeros(readings, isInRange) : undefined;
  if (forZeros !== undefined) return forZeros;
  const tops = [...readings.keys()].filter((i) => isTop(readings, i));
  const lackingContext = tops.length < ENOUGH_TOPS ? tops : tops.filter((i) => !readings[i + 1]);
  const mayBeWild = lackingContext.some((i) => isInRange(readings[i]) && leaps(readings, i, step));
  return mayHaveBegunInDropout || mayBeWild ? "evidence" : undefined;
}

function needForZeros(
  all: readonly CounterReading[],
  isInRange: (reading: CounterReading) => boolean,
): CounterNeed | undefined {
  if (!all.some((reading) => reading.zeros > 0 && isInRange(reading))) return undefined;
  const readings = withoutOutliers(trustedReadings(all, "increase"), "increase", () => {});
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
