/**
 * Converts the times that devices send to Unix milliseconds. SQLite does the same conversion with
 * the SQL in `sqlite/tables/time_sql.ts`, and a test checks that both agree.
 */
import type { TimeOptions, TimeUnit } from "../../config/ingest/table.ts";
import { type TimeField, type TimeFormat, timeFormatOf } from "../../config/values/time_format.ts";
import { LATEST } from "../../platform/time/buckets.ts";
import { offsetOfLocal } from "./zone_table.ts";

/** The conversion from one time unit to Unix milliseconds: `number * times / divisor - origin`. */
interface Scale {
  readonly times: number;
  readonly divisor: number;
  readonly origin: number;
}

/** `ticks` means .NET ticks: units of 100 ns since the year 1. */
const SCALES: Readonly<Record<TimeUnit, Scale>> = {
  s: { times: 1000, divisor: 1, origin: 0 },
  ms: { times: 1, divisor: 1, origin: 0 },
  us: { times: 1, divisor: 1e3, origin: 0 },
  ns: { times: 1, divisor: 1e6, origin: 0 },
  ticks: { times: 1, divisor: 1e4, origin: 62_135_596_800_000 },
};

interface NumberRange {
  readonly least: number;
  readonly most: number;
  readonly scale: Scale;
}

function rangeOf(unit: TimeUnit, fromMs: number, toMs: number): NumberRange {
  const scale = SCALES[unit];
  const numberOf = (ms: number) => (ms + scale.origin) * scale.divisor / scale.times;
  return { least: numberOf(fromMs), most: numberOf(toMs - 1000), scale };
}

/** An earlier time comes from a clock that was not set. */
export const FIRST_VALID_TIME = Date.UTC(1975, 0);

/** A time further ahead comes from a wrong clock. A wrong time zone stays within this. */
export const MOST_AHEAD_MS = 86_400_000;

const GUESSED = (["s", "ms", "us", "ns"] as const).map((unit) =>
  rangeOf(unit, FIRST_VALID_TIME, Date.UTC(2101, 0))
);

/**
 * Returns the ranges of numbers that are accepted as timestamps in `unit`. If no unit is given, a
 * number must convert to a year from 1975 to 2100. This keeps values such as an uptime or
 * `20240131120000` from being misread as Unix times.
 */
export function numberRanges(unit: TimeUnit | undefined): readonly NumberRange[] {
  return unit === undefined ? GUESSED : [rangeOf(unit, 0, LATEST)];
}

/** Returns null if the number is outside the accepted range of times. */
export function timeOfNumber(number: number, unit: TimeUnit | undefined): number | null {
  const scale = numberRanges(unit).find(({ least, most }) => number >= least && number <= most)
    ?.scale;
  return scale ? Math.trunc(number * scale.times / scale.divisor + 0.5) - scale.origin : null;
}

/** The years before 1975 at the start of a text, as a pattern for both GLOB and regular expressions. */
export const EARLY_YEARS = ["19[0-6][0-9]-", "197[0-4]-"];

/** Returns the number below which a number that gives no time counts as a time before 1975. */
export function earlyBelow({ unit, format }: TimeOptions): number | undefined {
  if (format !== undefined) return undefined;
  return unit === undefined ? GUESSED[1].least : rangeOf(unit, 0, LATEST).least;
}

const EARLY_TEXT = new RegExp(`^(${EARLY_YEARS.join("|")})`);

/**
 * Returns true if a value that leaves its TIMESTAMP column NULL is a time before 1975, as a device
 * sends it whose clock is not set. The scans of both databases make the same test in SQL.
 * @param number the value of `text`, if that is a number
 */
export function isEarlyTime(text: string, number: number | null, options: TimeOptions): boolean {
  return number === null ? EARLY_TEXT.test(text) : number < (earlyBelow(options) ?? -Infinity);
}

export const MONTHS = "JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC";

/** The default format is ISO 8601, with a `T` or a space between the date and the time. */
export const ISO_FORMAT: TimeFormat = (() => {
  const format = timeFormatOf("%Y-%m-%dT%H:%M:%S")!;
  return { ...format, pattern: format.pattern.replace("[T]", "[T ]") };
})();

const formats = new Map<string | undefined, readonly [TimeFormat, RegExp]>();

function formatOf(text: string | undefined): readonly [TimeFormat, RegExp] {
  let found = formats.get(text);
  if (found === undefined) {
    const format = text === undefined ? ISO_FORMAT : timeFormatOf(text)!;
    formats.set(text, found = [format, new RegExp(`^${format.pattern}(?!\\d)`)]);
  }
  return found;
}

/**
 * Parses a date and time text to Unix milliseconds. Returns null if the text is invalid, or if
 * neither the text nor the options give a time zone.
 */
export function timeOfText(written: string, { format, timeZone }: TimeOptions): number | null {
  // SQLite ends a text at a NUL character, and changes the case of ASCII letters only.
  const text = written.split("\0", 1)[0].replace(/[a-z]+/g, (letters) => letters.toUpperCase());
  const [{ fields, length }, pattern] = formatOf(format);
  if (!pattern.test(text)) return null;
  const field = (name: TimeField) => {
    const place = fields.get(name);
    return place && text.slice(place.at, place.at + place.width);
  };
  const year = field("Y") ?? `20${field("y")}`;
  const month = field("m") ?? `${(MONTHS.indexOf(field("b")!) + 4) >> 2}`.padStart(2, "0");
  const clock = `${field("H") ?? "00"}:${field("M") ?? "00"}:${field("S") ?? "00"}`;
  const iso = `${year}-${month}-${field("d")}T${clock}.000Z`;
  const local = Date.parse(iso);
  // `Date.parse` turns a date that does not exist into another day, or into NaN.
  if (Number.isNaN(local) || new Date(local).toISOString() !== iso) return null;
  const [, fraction = "", zone] = /^(?:[.,](\d+))? *(.*)$/s.exec(text.slice(length))!;
  const offset = zone !== ""
    ? offsetOf(zone)
    : timeZone === undefined
    ? null
    : offsetOfLocal(timeZone, Number(year), local / 1000);
  if (offset === null) return null;
  return local - offset * 1000 + Number(fraction.slice(0, 3).padEnd(3, "0"));
}

/**
 * Parses a UTC offset such as `Z`, `UTC`, `+02`, `+0200`, `GMT+02:00` or `+0200 CEST`. Returns the
 * offset in seconds, or null if the text is no offset.
 */
function offsetOf(zone: string): number | null {
  const text = zone.replaceAll("UTC", "Z").replaceAll("GMT", "Z").replace(/^Z+/, "");
  if (text === "") return 0;
  const [, sign, hours, minutes = "0"] = /^([+-])(\d\d?):?([0-5]\d)(?:$|[ [])/.exec(text) ??
    /^([+-])(\d\d?)$/.exec(text) ?? [];
  if (sign === undefined || Number(hours) > 14) return null;
  return Number(`${sign}1`) * (Number(hours) * 3600 + Number(minutes) * 60);
}
