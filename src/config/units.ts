/** Parses and formats the durations and sizes of a configuration file. */

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/**
 * The duration units, largest first. A value is formatted in the largest unit that divides it
 * evenly.
 */
const DURATIONS: readonly (readonly [unit: string, ms: number])[] = [
  ["d", DAY],
  ["h", HOUR],
  ["m", MINUTE],
  ["s", SECOND],
  ["ms", 1],
];

const SIZES: readonly (readonly [unit: string, bytes: number])[] = [
  ["GiB", 1024 ** 3],
  ["MiB", 1024 ** 2],
  ["KiB", 1024],
];

/**
 * The longest duration that any configuration key accepts: 2^32 - 1 seconds (about 136 years), as
 * in MQTT. Converted to nanoseconds, this duration still fits in a signed 64-bit database column.
 */
export const LONGEST_DURATION_MS = 0xffff_ffff * SECOND;

export type DurationReading =
  | { readonly ms: number; readonly unit: string }
  | { readonly fault: "form" | "unit" | "range" };

/**
 * Parses a duration: a whole number followed by one unit, such as `90m`. A combination such as
 * `1h30m` is invalid, and so is a number without a unit.
 */
export function readDuration(text: string): DurationReading {
  const match = /^(\d+)(ms|s|m|h|d)?$/.exec(text);
  if (match === null) return { fault: "form" };
  const [, digits, unit] = match;
  if (unit === undefined) return { fault: "unit" };
  const ms = Number(digits) * DURATIONS.find(([name]) => name === unit)![1];
  return Number.isSafeInteger(ms) ? { ms, unit } : { fault: "range" };
}

/**
 * Formats milliseconds as a duration. For example, 90000 becomes `90s` and 86400000 becomes `1d`.
 */
export function writeDuration(ms: number): string {
  for (const [unit, length] of DURATIONS) {
    if (ms % length === 0 && ms >= length) return `${ms / length}${unit}`;
  }
  return "0s";
}

export type SizeReading = { readonly bytes: number } | { readonly fault: "form" | "range" };

/** Parses a size: a number of bytes, or a whole number followed by `KiB`, `MiB` or `GiB`. */
export function readSize(text: string): SizeReading {
  const match = /^(\d+)(KiB|MiB|GiB)?$/.exec(text);
  if (match === null) return { fault: "form" };
  const [, digits, unit] = match;
  const bytes = Number(digits) * (SIZES.find(([name]) => name === unit)?.[1] ?? 1);
  return Number.isSafeInteger(bytes) ? { bytes } : { fault: "range" };
}

/** Formats bytes as a size. For example, 1048576 becomes `1MiB` and 1000 stays `1000`. */
export function writeSize(bytes: number): string {
  for (const [unit, length] of SIZES) {
    if (bytes % length === 0 && bytes >= length) return `${bytes / length}${unit}`;
  }
  return String(bytes);
}
