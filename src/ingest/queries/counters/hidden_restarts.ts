/**
 * Guesses where wild values have taken the place of a night's zeros, in a counter of unknown kind
 * that is read seldom. Leaving them out would otherwise join two days into one.
 */
import { type CounterReading, hasFallen } from "./readings.ts";
import { ZeroRuns } from "./zero_runs.ts";

export function withHiddenRestarts(
  readings: readonly CounterReading[],
  misread: readonly CounterReading[],
): readonly CounterReading[] {
  const outliers = new Map(
    misread.filter(({ isExtreme }) => !isExtreme).map(({ place, value }) => [place, value]),
  );
  if (outliers.size === 0) return readings;
  let runs: ZeroRuns | undefined;
  return readings.map((after, i) => {
    const before = readings[i - 1];
    const isInDoubt = before !== undefined && !hasFallen(before.value, after.value) &&
      fallsBetween(before, after, outliers);
    return isInDoubt && (runs ??= new ZeroRuns(readings)).isRestartBehindWildValues(before, after)
      ? { ...after, isAfterHiddenRestart: true }
      : after;
  });
}

/** Returns true if the outliers between two readings make a fall that is more than one failed read. */
function fallsBetween(
  before: CounterReading,
  after: CounterReading,
  outliers: ReadonlyMap<number, number>,
): boolean {
  const outlier = outliers.get(after.place - 1);
  if (outlier === undefined) return false;
  const count = after.place - before.place - 1;
  return hasFallen(outlier, after.value) || outlier < 0 && (count > 1 || after.zeros > 1);
}
