/**
 * Helpers that describe the value type of a key in the configuration schema. Minimums and maximums
 * are written as in the configuration file, such as `1s` or `1MiB`.
 */
import { LONGEST_DURATION_MS, readDuration, readSize } from "../values/units.ts";
import type { Kind, KindOf } from "./key.ts";

const UNBOUNDED = Number.MAX_SAFE_INTEGER;

export const text = { of: "text" } as const satisfies Kind;
export const flag = { of: "flag" } as const satisfies Kind;
export const number = { of: "number" } as const satisfies Kind;
export const path = { of: "path" } as const satisfies Kind;
export const file = { of: "path", read: true } as const satisfies Kind;
export const address = { of: "address" } as const satisfies Kind;
export const filter = { of: "filter" } as const satisfies Kind;
export const provider = { of: "provider" } as const satisfies Kind;
export const block = { of: "block" } as const satisfies Kind;
export const optionalBlock = { of: "block", optional: true } as const satisfies Kind;
export const listeners = { of: "listeners" } as const satisfies Kind;

/**
 * The type parameter `None` says whether the user may also write the word `none`, which is read as
 * undefined.
 */
type NumericKind<Of extends "count" | "size" | "duration", None> = KindOf<Of> & {
  readonly none: NoInfer<None>;
};

export function word<Word extends string>(
  noun: string,
  ...words: readonly Word[]
): { readonly of: "word"; readonly noun: string; readonly words: readonly NoInfer<Word>[] } {
  return { of: "word", noun, words };
}

export function count<None extends string | undefined = undefined>(
  min: number,
  max = UNBOUNDED,
  none?: None,
): NumericKind<"count", None> {
  return { of: "count", min, max, none: none as None };
}

export function size<None extends string | undefined = undefined>(
  min: string,
  max?: string,
  none?: None,
): NumericKind<"size", None> {
  return {
    of: "size",
    min: bytes(min),
    max: max === undefined ? UNBOUNDED : bytes(max),
    none: none as None,
  };
}

export function seconds<None extends string | undefined = undefined>(
  min = "1s",
  max?: string,
  none?: None,
): NumericKind<"duration", None> {
  return { of: "duration", min: ms(min), max: highest(max), subsecond: false, none: none as None };
}

export function milliseconds<None extends string | undefined = undefined>(
  min: string,
  max?: string,
  none?: None,
): NumericKind<"duration", None> {
  return { of: "duration", min: ms(min), max: highest(max), subsecond: true, none: none as None };
}

function highest(max: string | undefined): number {
  return max === undefined ? LONGEST_DURATION_MS : ms(max);
}

function ms(text: string): number {
  const reading = readDuration(text);
  if ("fault" in reading) throw new TypeError(`${text} is not a duration`);
  return reading.ms;
}

function bytes(text: string): number {
  const reading = readSize(text);
  if ("fault" in reading) throw new TypeError(`${text} is not a size`);
  return reading.bytes;
}

/**
 * The default of a flag that is off. The flag's field is then undefined, so the broker can advise
 * the key to all but those who wrote `false`.
 */
export const OFF_BY_DEFAULT = { says: "`false`" } as const;

export function shortText(longest: number) {
  const fault = ({ length }: string) =>
    length > longest ? `is too long; write at most ${longest} characters` : undefined;
  return { ...text, fault };
}
