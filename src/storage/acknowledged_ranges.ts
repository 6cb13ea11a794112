import type { Offset } from "./record.ts";

/**
 * The offsets above its position that a reader has acknowledged, in run-length encoding. The
 * lengths start at the position and alternate between unacknowledged and acknowledged. For example,
 * `[1, 3]` at position 7 means that 8, 9 and 10 are acknowledged.
 */
export type AcknowledgedRanges = readonly number[];

/**
 * The maximum number of acknowledged ranges stored with one position. Records in later ranges may
 * be delivered again.
 */
export const MOST_STRETCHES = 4_096;

/** Returns the offset after the last acknowledged range. */
export function rangesEnd(
  position: Offset,
  acknowledgedRanges: AcknowledgedRanges | undefined,
): Offset {
  return acknowledgedRanges?.reduce((end, length) => end + length, position) ?? position;
}

/** Encodes the ranges for a database column. Returns null if there are none. */
export function rangesText(acknowledgedRanges: AcknowledgedRanges | undefined): string | null {
  return acknowledgedRanges === undefined || acknowledgedRanges.length === 0
    ? null
    : acknowledgedRanges.join(" ");
}

/**
 * Returns an object to spread into a position or session. It omits `acknowledgedRanges` if there
 * are no ranges.
 */
export function rangesField(
  acknowledgedRanges: AcknowledgedRanges | undefined,
): { readonly acknowledgedRanges?: AcknowledgedRanges } {
  return acknowledgedRanges === undefined || acknowledgedRanges.length === 0
    ? {}
    : { acknowledgedRanges };
}

/**
 * Decodes the ranges from a database column. A damaged value is treated as no ranges, so records
 * are delivered again and none is lost.
 */
export function readRanges(text: unknown): { readonly acknowledgedRanges?: AcknowledgedRanges } {
  const lengths = typeof text === "string" ? text.split(" ").map(Number) : [];
  return areValidRanges(lengths) ? rangesField(lengths) : {};
}

export function areValidRanges(lengths: readonly number[]): boolean {
  return lengths.length % 2 === 0 &&
    lengths.every((each) => Number.isSafeInteger(each) && each > 0);
}
