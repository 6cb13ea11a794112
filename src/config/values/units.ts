/** Parses and formats the durations and sizes of a configuration file. */

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** Largest first. A value is formatted in the largest unit that divides it evenly. */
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

/** About 136 years, as in MQTT. In nanoseconds it still fits in a signed 64-bit column. */
export const LONGEST_DURATION_MS = 0xffff_ffff * SECOND;

type DurationReading =
  | { readonly ms: number; readonly unit: string }
  | { readonly fault: "form" | "unit" | "range" };

/** Weeks and years are accepted, but are never used to format a duration. */
const READ_DURATIONS = new Map([["y", 365 * DAY], ["w", 7 * DAY], ...DURATIONS]);

/**
 * Parses a duration such as `90m` or `1h30m`. Each part is a whole number with a unit, and larger
 * units must come first. Returns the duration in milliseconds, and the smallest unit that the text
 * uses.
 */
export function readDuration(text: string): DurationReading {
  if (/^\d+$/.test(text)) return { fault: "unit" };
  if (!/^(\d+(ms|[smhdwy]))+$/.test(text)) return { fault: "form" };
  let ms = 0;
  let unit = "";
  for (const [, digits, name] of text.matchAll(/(\d+)(\D+)/g)) {
    const length = READ_DURATIONS.get(name)!;
    if (length >= (READ_DURATIONS.get(unit) ?? Infinity)) return { fault: "form" };
    ms += Number(digits) * length;
    unit = name;
  }
  return Number.isSafeInteger(ms) ? { ms, unit } : { fault: "range" };
}

export function writeDuration(ms: number): string {
  for (const [unit, length] of DURATIONS) {
    if (ms % length === 0 && ms >= length) return `${ms / length}${unit}`;
  }
  return "0s";
}

/** Writes a retention period, which is undefined if nothing expires. */
export function writePeriod(ms: number | undefined): string {
  return ms === undefined ? "none" : writeDuration(ms);
}

type SizeReading = { readonly bytes: number } | { readonly fault: "form" | "range" };

const READ_SIZES = new Map([
  ["TiB", 1024 ** 4],
  ...SIZES,
  ["TB", 1e12],
  ["GB", 1e9],
  ["MB", 1e6],
  ["KB", 1e3],
  ["kB", 1e3],
]);

export function readSize(text: string): SizeReading {
  const match = /^(\d+)([KMGT]i?B|kB)?$/.exec(text);
  if (match === null) return { fault: "form" };
  const [, digits, unit] = match;
  const bytes = Number(digits) * (READ_SIZES.get(unit) ?? 1);
  return Number.isSafeInteger(bytes) ? { bytes } : { fault: "range" };
}

export function writeSize(bytes: number): string {
  for (const [unit, length] of SIZES) {
    if (bytes % length === 0 && bytes >= length) return `${bytes / length}${unit}`;
  }
  return String(bytes);
}
