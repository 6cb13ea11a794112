/** Chooses which minima and maxima of a rollup's buckets count as readings. */
import type { IncreaseFigure } from "./kinds.ts";
import { type CounterReading, hasFallen, without } from "./readings.ts";

export function trustedReadings(
  readings: readonly CounterReading[],
  figure: IncreaseFigure,
): readonly CounterReading[] {
  if (figure === "increase_resetting") {
    return readings.map((reading, i) => ({
      ...reading,
      zeros: reading.zeros + (reading.isAfterHiddenZero ? 1 : 0),
      isBeforeZeros: reading.isBeforeZeros || !!readings[i + 1]?.isAfterHiddenZero,
    }));
  }
  // A daily rollup has nothing else of a counter that reads zero at night.
  const extremes = readings.filter(({ isExtreme }) => isExtreme).length;
  if (extremes === 0 || extremes > readings.length / 2) return readings;
  // Otherwise an extreme may be a wild value, unless it lies between its neighbours.
  return without(readings, ({ value, isExtreme }, i) => {
    const before = readings[i - 1]?.value ?? value;
    const after = readings[i + 1]?.value;
    const isRising = before <= value &&
      (after === undefined ? value <= 2 * before : value <= after);
    return isExtreme && !isRising;
  });
}

/** Yields each reading that goes on where the counter was, after a zero that only a minimum shows. */
export function* hiddenDropouts(readings: readonly CounterReading[]): Generator<CounterReading> {
  let before: CounterReading | undefined;
  let hasHiddenZero = false;
  let hasZeros = false;
  for (const reading of readings) {
    hasHiddenZero ||= reading.isAfterHiddenZero;
    hasZeros ||= reading.zeros > 0;
    if (reading.isExtreme) continue;
    if (hasHiddenZero && !hasZeros && before && !hasFallen(before.value, reading.value)) {
      yield reading;
    }
    before = reading;
    hasHiddenZero = hasZeros = false;
  }
}
