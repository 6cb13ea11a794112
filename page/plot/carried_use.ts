// Finds the bars of a counter that hold the use of a time without readings. The first reading after
// such a time brings all that was used in it.
import { type Period, PERIODS, startOf } from "./plot.ts";
import type { TracePoint } from "./traces.ts";

/** A bar is marked for a whole hour or day without readings, also if it is a month's. */
export const gapUnit = (per: Period) => per === "hour" ? "hour" : "day";

/** Returns the rise from the last reading before a bar to the bar's first one. */
function riseInto(bar: TracePoint, before: TracePoint, per: Period): number {
  const { value, first = bar.min, last } = bar;
  if (before.count === 0) return 0;
  if (first >= 0.9 * before.last) return Math.min(value, first - before.last);
  // The first reading has failed, if the counter goes on where it was.
  if (value < last - before.last / 2) return value;
  // What a daily counter had counted before its restart is lost, and in no bar.
  return per === "hour" ? Math.min(value, first) : 0;
}

/** Returns the use of the range's first bar that its own readings do not explain. */
function unexplained(bar: TracePoint, next: TracePoint | undefined, per: Period): number {
  const { at, value, first, last, min, max } = bar;
  // The next bar's first reading may lie on the boundary, and then has closed this one.
  const end = next?.count && next.at === startOf(per, at, 1) ? Math.max(max, next.first!) : max;
  const hasRestarted = first !== min || last !== max || value > end;
  return hasRestarted ? 0 : value - (end - min);
}

/** Returns the use that a bar got with its first reading, unless that is just one more step. */
function carriedInto(bars: readonly TracePoint[], i: number, per: Period): number {
  const { at, value, count, max } = bars[i];
  if (count === 0) return value;
  const carried = i > 0 ? riseInto(bars[i], bars[i - 1], per) : unexplained(bars[0], bars[1], per);
  const next = bars[i + 1];
  // A solar meter may wake up just before a bar ends, so that only the next bar shows its step.
  const stepOfNext = next?.count > 2 && next.at === startOf(per, at, 1)
    ? next.value / next.count
    : 0;
  const step = count > 2 ? (value - carried) / (count - 1) : stepOfNext;
  return carried > 2 * step + 1e-12 * Math.abs(max) ? carried : 0;
}

/** Returns true if the bar's only reading lies on its start, and so belongs to the bar before. */
function hasOnlyItsStart(bars: readonly TracePoint[], i: number): boolean {
  const { count, value, last } = bars[i];
  return count === 1 && value === 0 && bars[i - 1]?.count > 0 && last > bars[i - 1].last;
}

/**
 * Returns true if the bars from `i` on hold only the rise since that bar's first reading. So it is
 * if that reading lies on the bar's start, as those of a meter that is read each month may.
 */
function holdOnlyTheirOwn(bars: readonly TracePoint[], i: number): boolean {
  const use = bars.slice(i).reduce((sum, { value }) => sum + value, 0);
  const { last } = bars.findLast(({ count }) => count > 0)!;
  return Math.abs(last - bars[i].first! - use) <= 1e-9 * Math.abs(last);
}

/** Returns the use of one period after the first bar. The second bar may hold several. */
function usePerPeriod([first, second]: readonly TracePoint[], per: Period): number {
  return second ? second.value / Math.round((second.at - first.at) / PERIODS[per]) : 0;
}

/**
 * Returns the bars whose own figures do not show whether the hour or day before them had readings,
 * and which hold enough use to suspect that it had none. These are the first bar, and months.
 */
export function doubtfulBars(bars: readonly TracePoint[], per: Period): TracePoint[] {
  return bars.filter((bar, i) => {
    if (bar.count === 0 || i > 0 && per !== "month" || holdOnlyTheirOwn(bars, i)) return false;
    const carried = carriedInto(bars, i, per);
    const usual = per === "month" ? (bar.value - carried) / 31 : usePerPeriod(bars, per) / 2;
    return carried > usual && (bar.count > 1 || carried > 3 * usual);
  });
}

export function barsWithCarriedUse(bars: readonly TracePoint[], per: Period): TracePoint[] {
  return bars.filter(({ at, count, followsGap }, i) => {
    const before = bars[i - 1];
    const isAfterGap = followsGap || count === 0 ||
      before !== undefined && (before.at < startOf(per, at, -1) || hasOnlyItsStart(bars, i - 1));
    return isAfterGap && carriedInto(bars, i, per) > 0;
  });
}
