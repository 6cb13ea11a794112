/** Compares retention limits, and puts them into words. */
import type { LimitName, RetentionLimits } from "../../broker/deletions/applied_limits.ts";
import { YIELD_AFTER_MS } from "../../config/unwritten_period.ts";
import { writeDuration, writeSize } from "../../config/values/units.ts";
import { counted } from "../../platform/text/counted.ts";
import type { LimitedData } from "./limited_data.ts";

const UNITS: Record<string, string> = { s: "second", m: "minute", h: "hour", d: "day" };

export function namesOf(limits: RetentionLimits): LimitName[] {
  return Object.keys(limits) as LimitName[];
}

/** Returns the limits that keep less in `wanted` than in `earlier`. */
export function narrowed(wanted: RetentionLimits, earlier: RetentionLimits): LimitName[] {
  // Whatever may yield now, such a period would have deleted in any case.
  const wasShort = (earlier.retentionPeriodMs ?? Infinity) <= YIELD_AFTER_MS;
  return namesOf(wanted).filter((name) =>
    (wanted[name] ?? Infinity) < (earlier[name] ?? Infinity) && !(wasShort && isYield(name))
  );
}

/** Such a limit deletes only while room is needed. */
export function isYield(name: LimitName): boolean {
  return name === "yieldAfterMs" || name === "yieldAboveBytes";
}

/** Returns the age of the youngest data that a limit can delete. It is not for `retentionBytes`. */
export function ageLimitOf(limits: RetentionLimits, name: LimitName): number {
  return isYield(name) ? YIELD_AFTER_MS : limits[name]!;
}

/** Returns `wanted` with some of its limits taken from `earlier`. */
export function widened(
  wanted: RetentionLimits,
  names: readonly LimitName[],
  earlier: RetentionLimits = {},
): RetentionLimits {
  return { ...wanted, ...Object.fromEntries(names.map((name) => [name, earlier[name]])) };
}

/** Returns the key that sets the period of the data. */
export function periodKeyOf({ place }: LimitedData): string {
  if (place?.kind === "buffer") return "keep";
  return place?.kind === "dead_letters" ? "dlq_retention_period" : "retention_period";
}

/** It spells the unit out, because whoever wrote `6m` may have meant months. */
export function lossInWords(data: LimitedData, limit: LimitName): string {
  const value = ageLimitOf(data.wanted, limit);
  const things = data.things(limit);
  if (limit === "retentionBytes") return `the oldest ${things} beyond ${writeSize(value)}`;
  const period = writeDuration(value)
    .replace(/^(\d+)([smhd])$/, (_all, count, unit) => counted(Number(count), UNITS[unit]));
  return `the ${things} that are older than ${period}` +
    (isYield(limit) ? ", as far as their room is needed" : "");
}
