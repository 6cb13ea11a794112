/** The mean over time, for which each reading holds until the next. */

/** A longer pause comes from a wrong clock, so no value holds in it. */
export const LONGEST_HOLD_MS = 400 * 86_400_000;

export interface HeldSpan {
  first_at: number;
  last: number;
  last_at: number;
  /** The mean over the time from `first_at` to `last_at`. */
  held: number;
  /** True if `held` was computed without knowing the order or the times of some readings. */
  isEstimate: boolean;
}

/** Returns the mean of `a` for `aMs` and `b` for `bMs`. Unlike an area, it cannot overflow. */
export function weighted(a: number, aMs: number, b: number, bMs: number): number {
  if (bMs <= 0 || a === b) return a;
  const share = bMs / (aMs + bMs);
  // Rounding must not take the mean beyond the two.
  return Math.max(Math.min(a, b), Math.min(Math.max(a, b), a * (1 - share) + b * share));
}

/** Lengthens `span` by one that does not begin before it. If they overlap, `span` keeps its time. */
export function extend(span: HeldSpan, next: Readonly<HeldSpan>): void {
  const { first_at, last_at } = span;
  const joint = Math.max(last_at, next.first_at);
  const before = weighted(span.held, last_at - first_at, span.last, joint - last_at);
  span.held = weighted(before, joint - first_at, next.held, next.last_at - joint);
  span.isEstimate ||= next.isEstimate || next.first_at < last_at;
  if (next.last_at < last_at) return;
  span.last = next.last;
  span.last_at = next.last_at;
}

/** Beyond this many values, the further columns might not fit in a row of PostgreSQL. */
const MOST_VALUES = 90;

export const WITHOUT_HELD =
  "a rollup cannot get its columns for the mean over time, which stays an estimate";

export function heldColumn(value: string): string {
  return `${value}_held`;
}

/**
 * Returns the values of a rollup that should have a column for their mean over time.
 * @param values all that its table has columns for
 */
export function heldValues(by: readonly string[], values: readonly string[]): string[] {
  const taken = by.map((name) => name.toLowerCase());
  if (values.length > MOST_VALUES) return [];
  return values.filter((value) => !taken.includes(heldColumn(value).toLowerCase()));
}
