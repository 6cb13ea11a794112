/**
 * The first year for which the broker lists each time zone's UTC offsets. SQLite knows no time
 * zones, so the broker embeds these lists in its SQL. Time conversion in JavaScript uses the same
 * lists.
 */
export const FIRST_YEAR = 1970;
export const LAST_YEAR = 2100;

export interface ZoneYear {
  /** The UTC offset on 1 January, in seconds. */
  readonly offset: number;
  /**
   * The changes of the UTC offset in this year, such as daylight saving. `from` is the local time
   * of the change, in seconds since 1970. `offset` is the new offset in seconds.
   */
  readonly changes: readonly { readonly from: number; readonly offset: number }[];
}

const known = new Map<string, readonly ZoneYear[]>();

/**
 * Returns a time zone's UTC offsets for each year from `FIRST_YEAR` to `LAST_YEAR`. If a daylight
 * saving change repeats or skips a local time, that time uses the offset from before the change.
 */
export function zoneYears(zone: string): readonly ZoneYear[] {
  const cached = known.get(zone);
  if (cached !== undefined) return cached;
  const first = new Temporal.ZonedDateTime(0n, zone);
  const years: ZoneYear[] = [];
  let offset = first.offsetNanoseconds / 1e9;
  let next = first.getTimeZoneTransition("next");
  for (let year = FIRST_YEAR; year <= LAST_YEAR; year++) {
    const changes: { from: number; offset: number }[] = [];
    years.push({ offset, changes });
    for (; next !== null; next = next.getTimeZoneTransition("next")) {
      const after = next.offsetNanoseconds / 1e9;
      const from = next.epochMilliseconds / 1000 + Math.max(offset, after);
      if (from * 1000 >= Date.UTC(year + 1, 0)) break;
      if (after !== offset) changes.push({ from, offset: after });
      offset = after;
    }
  }
  known.set(zone, years);
  return years;
}

/** Returns the UTC offset, in seconds, of the local time `local` (in seconds since 1970). */
export function offsetOfLocal(zone: string, year: number, local: number): number {
  const index = Math.min(Math.max(year, FIRST_YEAR), LAST_YEAR) - FIRST_YEAR;
  const { offset, changes } = zoneYears(zone)[index];
  return changes.findLast(({ from }) => local >= from)?.offset ?? offset;
}
