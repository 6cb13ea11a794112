/** Guesses which readings of a counter were misread. Zeros are judged in `zero_runs.ts`. */
import type { IncreaseFigure } from "./kinds.ts";
import {
  continues,
  CounterPace,
  type CounterReading,
  hasFallen,
  isTop,
  MOST_STEPS,
  risesBelowZero,
  touchesZeros,
  without,
} from "./readings.ts";
import { hasTimeOfDay } from "./zero_runs.ts";

/** A wrong value may be sent again, so up to this many readings in a row can be outliers. */
export const LONGEST_OUTLIER = 3;

/**
 * A reading this many times above what the counter otherwise reaches is wild. A counter gets more
 * room if its kind is unknown, it is read seldom or it goes on rising, since that may be heavy rain.
 */
const WILD_FACTOR = 10;
export const CAUTIOUS_WILD_FACTOR = 100;

/** A resetting counter that falls below this share of its value is as good as back at zero. */
const NEAR_ZERO_SHARE = 0.1;

type OutlierTest = (
  readings: readonly CounterReading[],
  index: number,
  pace: CounterPace,
) => boolean;

const IS_OUTLIER: Record<IncreaseFigure, OutlierTest> = {
  increase: (readings, index, pace) =>
    isSpike(readings, index, pace) ||
    isDip(readings, index, pace) &&
      !(followsWildValue(readings, index) && mayBeRestart(readings, index, pace)),
  increase_resetting: (readings, index, pace) =>
    readings[index].value > pace.base!
      ? !touchesZeros(readings[index]) && isSpike(readings, index, pace)
      : isDip(readings, index, pace) && !mayBeRestart(readings, index, pace),
  increase_total: isExcursion,
};

/** `skip` gets each outlier, and `storms` each reading that is believed only as part of a rise. */
export function withoutOutliers(
  all: readonly CounterReading[],
  figure: IncreaseFigure,
  skip: (outlier: CounterReading) => void,
  storms: Set<CounterReading>,
): CounterReading[] {
  const readings = withoutWildValues(all, figure, skip, storms);
  const pace = new CounterPace(readings);
  return without(readings, (reading, index) => {
    const isOutlier = pace.base !== undefined && IS_OUTLIER[figure](readings, index, pace);
    if (isOutlier) skip(reading);
    else pace.follow(index);
    return isOutlier;
  });
}

/** Judges by the whole counter, since the neighbours say nothing next to a restart. */
function withoutWildValues(
  readings: readonly CounterReading[],
  figure: IncreaseFigure,
  skip: (outlier: CounterReading) => void,
  storms: Set<CounterReading>,
): readonly CounterReading[] {
  const tops = readings.filter(({ value }, i) => value > 0 && isTop(readings, i));
  // A counter that never falls has no wild value, and most never do.
  if (tops.length === 0 && readings.every(({ value }) => value >= 0)) return readings;
  const reach = usualReach(readings, tops);
  const isCautious = figure === "increase" ||
    readings.length <= (LONGEST_OUTLIER + 1) * tops.length;
  const hasErrorCodes = !readings.some((_, index) => risesBelowZero(readings, index));
  const lastTop = readings.findLastIndex((_, index) => isTop(readings, index));
  const opening = figure === "increase_resetting" ? 0 : openingRise(readings);
  let base = 0;
  return without(readings, (reading, index) => {
    const { value, zeros } = reading;
    if (zeros > 0) base = 0;
    // A total that ends near a value has really had it.
    const isResumed = figure === "increase_total" && continues(value, readings.at(-1)!.value);
    // A counter that is at twice its usual height is already in the middle of a rise.
    const mayBeStorm = () =>
      isCautious ||
      !isFullRegister(value) &&
        (base > 2 * reach || risesOn(readings, index)) && !comesBack(readings, index, base);
    const isHigh = reach > 0 && value > WILD_FACTOR * Math.max(reach, base) &&
      index >= opening && index <= lastTop && !isResumed;
    const isWild = value < 0
      ? hasErrorCodes
      : isHigh && (value > CAUTIOUS_WILD_FACTOR * reach || !mayBeStorm());
    if (isHigh && !isWild && !isCautious) storms.add(reading);
    if (isWild) skip(reading);
    else base = value;
    return isWild;
  });
}

/**
 * Returns how many readings at the start go on from each other and rise. A wild value does not count
 * up, so these are true even if the meter was then replaced.
 */
function openingRise(readings: readonly CounterReading[]): number {
  let length = 1;
  while (
    length < readings.length && continues(readings[length - 1].value, readings[length].value)
  ) {
    length++;
  }
  return readings[length - 1].value > readings[0].value ? length : 0;
}

/** Returns true if the counter counts up from a reading. Repeats and error codes may come first. */
export function risesOn(readings: readonly CounterReading[], index: number): boolean {
  const from = readings[index].value;
  for (const { value, zeros } of readings.slice(index + 1, index + 1 + LONGEST_OUTLIER)) {
    if (zeros > 0) return false;
    const isError = value < 0 || value > WILD_FACTOR * from || isFullRegister(value);
    if (value !== from && !isError) return value > from;
  }
  return false;
}

/** A storm stays until the daily restart. After wild values, the counter goes on from `base` before that. */
function comesBack(readings: readonly CounterReading[], index: number, base: number): boolean {
  const topFrom = (i: number, way: number) => {
    while (readings[i] && !isTop(readings, i)) i += way;
    return i;
  };
  const top = topFrom(index, 1);
  const back = readings.at(top + 1);
  if (back?.zeros !== 0 || back.value < base) return false;
  const { at, value } = readings[top];
  const restarts = [topFrom(index - 1, -1), topFrom(top + 1, 1)].filter((i) => i in readings)
    .flatMap((i) => readings[i].zerosAt ?? readings[i + 1]?.at ?? []);
  return value > WILD_FACTOR * back.value && restarts.length > 0 &&
    restarts.every((time) =>
      hasTimeOfDay(time, time, restarts[0]) && !hasTimeOfDay(at, back.at, time)
    );
}

/** Devices report an error with the ends of a 16-bit register, which may be scaled, as in 6553.5. */
function isFullRegister(value: number): boolean {
  return /^(3\.276[78]|6\.553[45])0e/.test(value.toExponential(5));
}

/** Returns the highest value that the counter has held for longer than an outlier lasts. */
export function highestHeld(readings: readonly CounterReading[]): number {
  let held = 0;
  for (let last = LONGEST_OUTLIER; last < readings.length; last++) {
    let least = Infinity;
    for (let i = last - LONGEST_OUTLIER; i <= last; i++) least = Math.min(least, readings[i].value);
    held = Math.max(held, least);
  }
  return held;
}

/** A counter that is read seldom holds no value, so what it reaches before half of its falls counts too. */
function usualReach(readings: readonly CounterReading[], tops: readonly CounterReading[]): number {
  const heights = Float64Array.from(tops, ({ value }) => value).sort();
  return Math.max(highestHeld(readings), heights[Math.floor((tops.length - 1) / 2)] ?? 0);
}

/** A spike is one reading far off, above or below, after which the counter goes on where it was. */
function isSpike(readings: readonly CounterReading[], index: number, pace: CounterPace): boolean {
  const { base = 0, lastStep } = pace;
  const { value, zeros } = readings[index];
  const next = readings.at(index + 1);
  if (next === undefined || base <= 0 || next.value < base) return false;
  const later = readings.at(index + 2) ?? next;
  const step = Math.max(pace.recentUse, next.value - base, later.value - next.value);
  if (Math.abs(value - base) <= MOST_STEPS * step) return false;
  if (zeros > 0 && value < base) return false;
  if (zeros + next.zeros > 0) {
    // Until the counter has shown a step, its whole value may be one, as a kettle's is.
    const mayBeStep = lastStep === 0 && value <= MOST_STEPS * base && hasFallen(value, next.value);
    return !mayBeStep && pace.resumesAt(index + 1);
  }
  const isLeap = value - base > MOST_STEPS * lastStep;
  if (pace.recentUse === 0 && next.value === base && isLeap) return true;
  // A counter that restarts every few readings has such peaks too.
  return !hasFallen(value, next.value) || lastStep < base && isLeap;
}

/** A dip is one reading as low as after a restart, after which the counter is back. */
function isDip(
  readings: readonly CounterReading[],
  index: number,
  { base = 0 }: CounterPace,
): boolean {
  const reading = readings[index];
  const next = readings.at(index + 1);
  return hasFallen(base, reading.value) && !touchesZeros(reading) &&
    next?.place === reading.place + 1 && !hasFallen(base, next.value);
}

/** Two errors in a row are less likely than a restart after one. */
function followsWildValue(readings: readonly CounterReading[], index: number): boolean {
  return readings[index].place > readings[index - 1].place + 1;
}

/** A counter that is read seldom, or uses much at once, is back one reading after its restart. */
function mayBeRestart(
  readings: readonly CounterReading[],
  index: number,
  pace: CounterPace,
): boolean {
  const { base = 0, lastStep } = pace;
  const { value } = readings[index];
  const isFirstStep = value <= Math.max(NEAR_ZERO_SHARE * base, 2 * lastStep);
  return isFirstStep || readings[index + 1].value < base;
}

/** A total does not come back from a restart, so any short way far off and back is an error. */
function isExcursion(
  readings: readonly CounterReading[],
  index: number,
  pace: CounterPace,
): boolean {
  const { base = 0, recentUse } = pace;
  const end = Math.min(index + LONGEST_OUTLIER + 1, readings.length);
  const { value } = readings[index];
  for (let i = index + 1; i < end; i++) {
    const back = readings[i].value;
    if (hasFallen(base, value) && !hasFallen(base, back)) return true;
    if (back < base) continue;
    const far = MOST_STEPS * recentUse;
    if (value < base ? base - value > far : hasFallen(value, back) || value - back > far) {
      return true;
    }
  }
  return false;
}
