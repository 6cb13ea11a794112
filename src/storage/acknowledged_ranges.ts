import type { Offset } from "./record.ts";

/**
 * What a reader has acknowledged above its position, as the lengths of stretches from the position on:
 * open, acknowledged, open, acknowledged. `[1, 3]` at offset 7 says that 8, 9 and 10 are done.
 */
export type AcknowledgedRanges = readonly number[];

/** Acknowledged stretches that are stored with one position; records of later ones may come again. */
export const MOST_STRETCHES = 4_096;

/** The offset after the last acknowledged stretch. */
export function rangesEnd(
  position: Offset,
  acknowledgedRanges: AcknowledgedRanges | undefined,
): Offset {
  return acknowledgedRanges?.reduce((end, length) => end + length, position) ?? position;
}

/** The value of a database column. */
export function rangesText(acknowledgedRanges: AcknowledgedRanges | undefined): string | null {
  return acknowledgedRanges === undefined || acknowledgedRanges.length === 0
    ? null
    : acknowledgedRanges.join(" ");
}

/** The field of a position or a session, which is absent when there is nothing to say. */
export function rangesField(
  acknowledgedRanges: AcknowledgedRanges | undefined,
): { readonly acknowledgedRanges?: AcknowledgedRanges } {
  return acknowledgedRanges === undefined || acknowledgedRanges.length === 0
    ? {}
    : { acknowledgedRanges };
}

/** The field, from a column. A damaged value counts as none: records come again, and none is lost. */
export function readRanges(text: unknown): { readonly acknowledgedRanges?: AcknowledgedRanges } {
  const lengths = typeof text === "string" ? text.split(" ").map(Number) : [];
  return areValidRanges(lengths) ? rangesField(lengths) : {};
}

export function areValidRanges(lengths: readonly number[]): boolean {
  return lengths.length % 2 === 0 &&
    lengths.every((each) => Number.isSafeInteger(each) && each > 0);
}
