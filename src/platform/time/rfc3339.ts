import type { Nanoseconds } from "./clock.ts";

/** Temporal also takes other forms of ISO 8601, and would turn a leap second into the one before. */
const MOMENT = /^\d{4}-\d\d-\d\dT\d\d:\d\d:[0-5]\d(\.\d+)?(Z|[+-]\d\d:[0-5]\d)$/i;

/**
 * Parses an RFC 3339 timestamp, or returns undefined if it is invalid. Digits beyond nanoseconds
 * are dropped.
 */
export function parseRfc3339(text: string): Nanoseconds | undefined {
  if (!MOMENT.test(text)) return undefined;
  try {
    return Temporal.Instant.from(text.replace(/(?<=\.\d{9})\d+/, "")).epochNanoseconds;
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}
