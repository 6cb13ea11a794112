import type { Offset } from "./record.ts";

/**
 * The messages that a consumer has acknowledged out of order, in run-length encoding. The runs
 * start at the consumer's position, which is its lowest unacknowledged offset. They alternate
 * between unacknowledged and acknowledged offsets. For example, `[1, 3]` at position 7 means that 7
 * is not acknowledged, but 8, 9 and 10 are.
 */
export type AcknowledgedRanges = readonly number[];

/**
 * The maximum number of ranges of out-of-order acknowledgements that are stored for one consumer.
 * Further ranges are not stored, so their messages may be delivered again.
 */
export const MOST_STRETCHES = 4_096;

/**
 * Returns the end (exclusive) of the last range of offsets that a consumer acknowledged out of
 * order. Returns `position` if there are no ranges.
 */
export function rangesEnd(
  position: Offset,
  acknowledgedRanges: AcknowledgedRanges | undefined,
): Offset {
  return acknowledgedRanges?.reduce((end, length) => end + length, position) ?? position;
}

/**
 * Encodes the acknowledged offset ranges as text for a database column. Returns null if there are
 * no ranges.
 */
export function rangesText(acknowledgedRanges: AcknowledgedRanges | undefined): string | null {
  return acknowledgedRanges === undefined || acknowledgedRanges.length === 0
    ? null
    : acknowledgedRanges.join(" ");
}

/**
 * Wraps a consumer's acknowledged offset ranges in an object, for use with the spread syntax. The
 * object is empty if there are no ranges, so spreading it adds no field.
 */
export function rangesField(
  acknowledgedRanges: AcknowledgedRanges | undefined,
): { readonly acknowledgedRanges?: AcknowledgedRanges } {
  return acknowledgedRanges === undefined || acknowledgedRanges.length === 0
    ? {}
    : { acknowledgedRanges };
}

/**
 * Decodes the acknowledged offset ranges from a database column. A damaged value is treated as an
 * empty list, so messages may be delivered again but none is lost.
 */
export function readRanges(text: unknown): { readonly acknowledgedRanges?: AcknowledgedRanges } {
  const lengths = typeof text === "string" ? text.split(" ").map(Number) : [];
  return areValidRanges(lengths) ? rangesField(lengths) : {};
}

export function areValidRanges(lengths: readonly number[]): boolean {
  return lengths.length % 2 === 0 &&
    lengths.every((each) => Number.isSafeInteger(each) && each > 0);
}
