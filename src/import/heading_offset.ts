/** Finds the UTC offset that a logger writes into the heading of its times. */
import { zoneOfOffset } from "../platform/time/buckets.ts";

/** `Etc/GMT+2` has the other sign. `UTC+5.5`, `UTC+1/+2` and `UTC - 10 min` are not cut to fit. */
const AFTER_NAME =
  /(?<!Etc\/)(?:UTC|GMT) ?[-+−–] ?\d+(?::\d\d)?(?!\d|[.,:/][-+]?\d| ?(?:min|sec|[ms]\b))/;
const ALONE = /(?<=(?:^|[^\d\s]) |[([])[-+−]\d\d:\d\d(?![\d:/])/;
const OFFSET = new RegExp(`${AFTER_NAME.source}|${ALONE.source}`, "gi");

/** Returns the zone `+02:00` for `Date Time, GMT+02:00`, or undefined unless there is one offset. */
export function offsetIn(heading: string): string | undefined {
  const zones = heading.match(OFFSET)?.map(zoneOfOffset);
  return zones?.every((zone) => zone === zones[0]) ? zones[0] : undefined;
}

/** Returns true if `cell` is the same heading but for its offset. */
export function differInOffset(cell: string, heading: string): boolean {
  return offsetIn(cell) !== undefined && cell.replace(OFFSET, "") === heading.replace(OFFSET, "");
}
