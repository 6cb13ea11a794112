/**
 * Finds the values that an averaging logger writes on a daily counter's way down, as in 4998, 624.75, 0.
 * A counter of single draws has the same shape, so the restarts of the days around decide.
 */
import { continues, type CounterReading, isTop } from "./readings.ts";
import { DAY_MS, HABIT, hasTimeOfDay, HOUR_MS } from "./zero_runs.ts";

/** Hourly readings may be some seconds late. */
const LONGEST_FALL_MS = HOUR_MS + 30_000;

/** An hour's average keeps at least one second's share. Anything less is the new day's first use. */
const LEAST_SHARE = 1 / 3_600;

/** A fall is judged by this many on each side, no further away than a query of one day reads. */
const NEIGHBOURS = 7;
const FURTHEST_MS = 13 * DAY_MS;

/** Over this share of them must fit one time of day. A counter that seldom climbs needs more. */
const SHARE = 0.5;
const CAUTIOUS_SHARE = 0.75;

/** A counter that has climbed for this long is no single draw, and may be switched off before its restart. */
const SHORTEST_DAY_MS = 6 * HOUR_MS;

/** A counter that is back where it was within this time has only dropped out. */
const LONGEST_DROPOUT_MS = 3 * HOUR_MS;

interface CounterFall {
  readonly top: CounterReading;
  readonly at: number;
  /** The time from the first reading after the previous fall to the top. */
  readonly ranMs: number;
  /** True if the counter rose several times on that way, while a single draw is there at once. */
  readonly hasClimbed: boolean;
  /** The readings between this fall and others that followed at once. */
  readonly between: CounterReading[];
  after: CounterReading | undefined;
}

export interface DoubleFall {
  readonly between: readonly CounterReading[];
  readonly isOneRestart: boolean;
  /** True if readings from further away would not change the verdict. */
  readonly isSettled: boolean;
}

export function doubleFalls(readings: readonly CounterReading[]): DoubleFall[] {
  return fallsIn(readings).flatMap((fall, i, falls) => {
    const { between } = fall;
    if (between.length === 0) return [];
    const around = (back: number, ahead: number) =>
      falls.slice(Math.max(0, i - back), i + ahead + 1)
        .filter(({ at }) => Math.abs(at - fall.at) <= FURTHEST_MS);
    // Most counters are known from the nearest falls, which saves a query from reading weeks.
    const isRegular = hasClimbedAllDay(fall) &&
      around(1, 1).some((other) =>
        hasClimbedAllDay(other) &&
        Math.abs(Math.abs(other.at - fall.at) - DAY_MS) <= LONGEST_FALL_MS
      );
    const near = around(HABIT, HABIT);
    const areDraws = near.length >= HABIT && near.every(({ ranMs }) => ranMs <= HOUR_MS);
    return {
      between,
      isOneRestart: isRegular || !areDraws && isDailyRestart(fall, around(NEIGHBOURS, NEIGHBOURS)),
      isSettled: isRegular || areDraws || i > NEIGHBOURS && i + NEIGHBOURS + 1 < falls.length,
    };
  });
}

function fallsIn(readings: readonly CounterReading[]): CounterFall[] {
  const falls: CounterFall[] = [];
  let start = 0;
  let rises = 0;
  readings.forEach((top, i) => {
    if (i > start && top.value > readings[i - 1].value) rises++;
    if (!isTop(readings, i)) return;
    const first = readings[start];
    const after = readings.at(i + 1);
    const at = top.zerosAt ?? after?.since ?? top.at;
    const last = falls.at(-1);
    const goesOnFalling = last !== undefined && at - last.at <= LONGEST_FALL_MS &&
      last.at - last.top.at < DAY_MS / 2 && top.value <= Math.min(first.value, last.top.value) &&
      first.value >= LEAST_SHARE * last.top.value;
    if (goesOnFalling) {
      for (const reading of readings.slice(start, i + 1)) last.between.push(reading);
      last.after = after;
    } else {
      const hasClimbed = rises >= HABIT;
      falls.push({ top, at, ranMs: top.at - first.at, hasClimbed, between: [], after });
    }
    start = i + 1;
    rises = 0;
  });
  return falls;
}

/** Returns true if the counter has a habit of falling at this time, and most of its restarts fit it. */
function isDailyRestart(fall: CounterFall, around: readonly CounterFall[]): boolean {
  if (daysAtTimeOf(fall, around) < HABIT || !around.some(endsADay)) return false;
  const fits = (other: CounterFall) =>
    other.ranMs > HOUR_MS && (isDownAtTimeOf(other, fall) || isDownAtTimeOf(fall, other));
  const restarts = around.filter((other) => fits(other) || !isDropout(other));
  const mayBeDraws = around.filter(({ hasClimbed }) => hasClimbed).length <= around.length / 2;
  return daysOf(fall, around.filter(fits)) >
    restarts.length * (mayBeDraws ? CAUTIOUS_SHARE : SHARE);
}

function hasClimbedAllDay({ hasClimbed, ranMs }: CounterFall): boolean {
  return hasClimbed && ranMs >= SHORTEST_DAY_MS;
}

/** A timer's draws come daily too, but they are soon over, or the last one stays until the next. */
function endsADay({ top, ranMs, hasClimbed, between }: CounterFall): boolean {
  if (hasClimbed) return ranMs >= SHORTEST_DAY_MS / 2;
  return ranMs >= SHORTEST_DAY_MS && (between.at(-1) ?? top).isBeforeZeros;
}

function isDownAtTimeOf(fall: CounterFall, other: CounterFall): boolean {
  const { at, after } = fall;
  const until = hasClimbedAllDay(fall) ? after?.at ?? at + DAY_MS / 2 : at;
  return hasTimeOfDay(at, until, other.at);
}

function isDropout({ top, after }: CounterFall): boolean {
  return after !== undefined && after.at - top.at <= LONGEST_DROPOUT_MS &&
    continues(top.value, after.value);
}

/** Counts the days on which the counter had run for over an hour, and fell at the time of `fall`. */
function daysAtTimeOf(fall: CounterFall, around: readonly CounterFall[]): number {
  return daysOf(
    fall,
    around.filter(({ at, ranMs }) => ranMs > HOUR_MS && hasTimeOfDay(at, at, fall.at)),
  );
}

function daysOf(fall: CounterFall, others: readonly CounterFall[]): number {
  return new Set(others.map(({ at }) => Math.round((at - fall.at) / DAY_MS))).size;
}
