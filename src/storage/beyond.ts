import type { Offset } from "./record.ts";

/**
 * What a reader has acknowledged above its position, as the lengths of stretches from the position on:
 * open, acknowledged, open, acknowledged. `[1, 3]` at offset 7 says that 8, 9 and 10 are done.
 */
export type Beyond = readonly number[];

/** Acknowledged stretches that are stored with one position; records of later ones may come again. */
export const MOST_STRETCHES = 4_096;

/** The offset after the last acknowledged stretch. */
export function beyondEnd(position: Offset, beyond: Beyond | undefined): Offset {
  return beyond?.reduce((end, length) => end + length, position) ?? position;
}

/** The value of a database column. */
export function beyondText(beyond: Beyond | undefined): string | null {
  return beyond === undefined || beyond.length === 0 ? null : beyond.join(" ");
}

/** The field of a position or a session, which is absent when there is nothing to say. */
export function beyondField(beyond: Beyond | undefined): { readonly beyond?: Beyond } {
  return beyond === undefined || beyond.length === 0 ? {} : { beyond };
}

/** The field, from a column. A damaged value counts as none: records come again, and none is lost. */
export function readBeyond(text: unknown): { readonly beyond?: Beyond } {
  const lengths = typeof text === "string" ? text.split(" ").map(Number) : [];
  return isBeyond(lengths) ? beyondField(lengths) : {};
}

export function isBeyond(lengths: readonly number[]): boolean {
  return lengths.length % 2 === 0 &&
    lengths.every((each) => Number.isSafeInteger(each) && each > 0);
}
