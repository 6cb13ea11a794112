/** Judges a range of ids or times by its two ends, where the rows within it can no longer be read. */
import type { IngestCondition } from "../../storage/contract/ingest.ts";

/** Whether every number of a range meets some comparisons, a part of it may, or none does. */
export type RangeCoverage = "whole" | "part" | "none";

/**
 * Both ends belong to the range.
 * @param conditions only lower and upper limits, because the ends cannot tell of an equality within
 */
export function coverageOf(
  conditions: readonly IngestCondition[],
  [first, last]: readonly [first: number, last: number],
): RangeCoverage {
  let coverage: RangeCoverage = "whole";
  for (const condition of conditions) {
    const firstMeets = meetsComparison(first, condition);
    const lastMeets = meetsComparison(last, condition);
    if (!firstMeets && !lastMeets) return "none";
    if (!firstMeets || !lastMeets) coverage = "part";
  }
  return coverage;
}

function meetsComparison(number: number, { is, value }: IngestCondition): boolean {
  const limit = Number(value);
  if (number === limit) return is.includes("=");
  return is.includes(number < limit ? "<" : ">");
}
