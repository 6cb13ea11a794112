/**
 * Builds the SQL that converts a value of a payload to Unix milliseconds. The SQL follows the same
 * rules as `storage/tables/times.ts`.
 */
import type { TimeOptions, TimeUnit } from "../../../config/ingest/table.ts";
import {
  type TimeField,
  type TimeFormat,
  timeFormatOf,
} from "../../../config/values/time_format.ts";
import { ISO_FORMAT, MONTHS, numberRanges } from "../../tables/times.ts";
import { FIRST_YEAR, LAST_YEAR, type ZoneYear, zoneYears } from "../../tables/zone_table.ts";

/**
 * Added to each UTC offset (in seconds), so that every offset is a positive number of six digits. A
 * time zone's offsets for all years are joined into one SQL string. Because all offsets have the
 * same width, `substr` can pick out the offset for a given year.
 */
const OFFSET_BIAS = 200_000;
const NEVER = 9_999_999_999;

/** Returns SQL that converts the numeric SQL expression `value` to Unix milliseconds. */
export function numberAsTime(value: string, unit: TimeUnit | undefined): string {
  const ranges = numberRanges(unit).map(({ least, most, scale: { times, divisor, origin } }) =>
    `WHEN ${value}+0 BETWEEN ${least} AND ${most} ` +
    `THEN CAST(${value}*${times}.0/${divisor}+0.5 AS INTEGER)${origin ? `-${origin}` : ""}`
  );
  return `CASE ${ranges.join(" ")} END`;
}

/**
 * Returns a SQL WHEN clause that converts a text to Unix milliseconds.
 *
 * The clause checks the text's format first. A payload could contain the text "now", which makes
 * SQLite's date functions fail in a generated column.
 */
export function whenTextIsTime(value: string, options: TimeOptions): string {
  const format = options.format === undefined ? ISO_FORMAT : timeFormatOf(options.format)!;
  const text = `upper(${value})`;
  const clock = clockOf(text, format);
  const rest = `substr(${text},${format.length + 1})`;
  const exists = `datetime(${clock},'+0 days') = replace(${clock},'T',' ')`;
  const local = `strftime('%s',${clock})`;
  const ms = `CAST(CAST('0'||replace(substr(${rest},1,4),',','.') AS REAL)*1000+0.5 AS INTEGER)`;
  const zone = `ltrim(ltrim(substr(${rest},1+(${rest} GLOB '[.,][0-9]*')),'0123456789'),' ')`;
  const ofZone = options.timeZone === undefined ? "NULL" : offsetIn(options.timeZone, clock, local);
  const offset = `CASE ${zone} WHEN 'Z' THEN 0 WHEN '' THEN ${ofZone} ELSE ${offsetOf(zone)} END`;
  return `WHEN ${text} GLOB '${format.pattern}[^0-9]*' OR ${text} GLOB '${format.pattern}' ` +
    `THEN CASE WHEN ${exists} THEN (${local}-${offset})*1000+${ms} END`;
}

/**
 * Returns SQL that rewrites a date and time from the given `format` into the form
 * `2026-01-02 03:04:05`.
 */
function clockOf(text: string, format: TimeFormat): string {
  if (format === ISO_FORMAT) return `substr(${text},1,19)`;
  const field = (name: TimeField) => {
    const place = format.fields.get(name);
    return place && `substr(${text},${place.at + 1},${place.width})`;
  };
  const year = field("Y") ?? `'20'||${field("y")}`;
  const month = field("m") ?? `substr('0'||((instr('${MONTHS}',${field("b")})+3)/4),-2)`;
  const time = (["H", "M", "S"] as const).map((name) => field(name) ?? "'00'").join("||':'||");
  return `${year}||'-'||${month}||'-'||${field("d")}||' '||${time}`;
}

/** Returns SQL that converts a written UTC offset, such as `+02:00`, to seconds. */
function offsetOf(zone: string): string {
  const text = `ltrim(replace(replace(${zone},'UTC','Z'),'GMT','Z'),'Z')`;
  const anyOf = (value: string, hours: readonly string[], ends: readonly string[]) =>
    hours.flatMap((hour) => ends.map((end) => `${value} GLOB '[+-]${hour}${end}'`)).join(" OR ");
  const withMinutes = anyOf(
    `${text}||' '`,
    ["[01][0-9]", "[0-9]"],
    [":[0-5][0-9][[ ]*", "[0-5][0-9][[ ]*"],
  );
  const number = `CAST(replace(${text},':','') AS INTEGER)`;
  const seconds = `CASE WHEN abs(${number}) < 1500 THEN ${number}/100*3600+${number}%100*60 END`;
  return `CASE WHEN ${withMinutes} THEN ${seconds} WHEN ${text} = '' THEN 0 ` +
    `WHEN ${anyOf(text, ["0[0-9]", "1[0-4]", "[0-9]"], [""])} THEN ${text}*3600 END`;
}

/**
 * Returns SQL that computes the UTC offset of `zone` at a local time, in seconds.
 *
 * The SQL uses string literals as lookup tables. For example, one string holds six digits for the
 * first year's offset, then six digits for the second year's, and so on. `substr` picks out the
 * digits for the wanted year.
 */
function offsetIn(zone: string, clock: string, local: string): string {
  const years = zoneYears(zone);
  const mostChanges = Math.max(...years.map(({ changes }) => changes.length));
  if (mostChanges === 0) return `(${years[0].offset})`;
  const year = `min(max(substr(${clock},1,4)-${FIRST_YEAR},0),${LAST_YEAR - FIRST_YEAR})`;
  const lookUp = (width: number, numberOf: (year: ZoneYear) => number) => {
    const all = years.map((each) => String(numberOf(each)).padStart(width, "0")).join("");
    return `substr('${all}',${year}*${width}+1,${width})`;
  };
  const changes = Array.from(
    { length: mostChanges },
    (_, i) =>
      `WHEN ${local}-${lookUp(10, ({ changes }) => changes[i]?.from ?? NEVER)} >= 0 ` +
      `THEN ${lookUp(6, ({ changes }) => (changes[i]?.offset ?? 0) + OFFSET_BIAS)}`,
  );
  const first = lookUp(6, ({ offset }) => offset + OFFSET_BIAS);
  return `(CASE ${changes.reverse().join(" ")} ELSE ${first} END-${OFFSET_BIAS})`;
}
