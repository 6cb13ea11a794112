import type { Offset } from "../record.ts";

/**
 * The messages that a consumer has acknowledged out of order, in run-length encoding. The runs
 * start at the consumer's position, which is its lowest unacknowledged offset. They alternate
 * between unacknowledged and acknowledged offsets. For example, `[1, 3]` at position 7 means that 7
 * is not acknowledged, but 8, 9 and 10 are.
 */
export type AcknowledgedRanges = readonly number[];

/** Further ranges of one consumer are not stored, so their messages may be delivered again. */
export const MOST_STRETCHES = 4_096;

/** The end is exclusive. It is `position` if there are no ranges. */
export function rangesEnd(
  position: Offset,
  acknowledgedRanges: AcknowledgedRanges | undefined,
): Offset {
  return acknowledgedRanges?.reduce((end, length) => end + length, position) ?? position;
}

export function rangesText(acknowledgedRanges: AcknowledgedRanges | undefined): string | null {
  return acknowledgedRanges === undefined || acknowledgedRanges.length === 0
    ? null
    : acknowledgedRanges.join(" ");
}

/** For the spread syntax. It adds no field if there are no ranges. */
export function rangesField(
  acknowledgedRanges: AcknowledgedRanges | undefined,
): { readonly acknowledgedRanges?: AcknowledgedRanges } {
  return acknowledgedRanges === undefined || acknowledgedRanges.length === 0
    ? {}
    : { acknowledgedRanges };
}

/**
 * A damaged value is treated as an empty list, so messages may be delivered again but none is lost.
 */
export function readRanges(text: unknown): { readonly acknowledgedRanges?: AcknowledgedRanges } {
  const lengths = typeof text === "string" ? text.split(" ").map(Number) : [];
  return areValidRanges(lengths) ? rangesField(lengths) : {};
}

export function areValidRanges(lengths: readonly number[]): boolean {
  return lengths.length % 2 === 0 &&
    lengths.every((each) => Number.isSafeInteger(each) && each > 0);
}
