/** Generates JSON values that are numbers or times, or that nearly are. */
import * as fc from "fast-check";

/** One column of each kind. All columns read the key `x`. */
export const EVERY_KIND = [
  "TEXT",
  "REAL",
  "INTEGER",
  "REAL, decimal: comma",
  "TIMESTAMP",
  "TIMESTAMP, time_zone: Europe/Berlin",
  "TIMESTAMP, unit: ticks, time_zone: '-03:30'",
  "TIMESTAMP, unit: s",
  "TIMESTAMP, format: '%y%m%d%H%M%S', time_zone: Africa/Casablanca",
  "TIMESTAMP, format: '%d-%b-%Y %H:%M:%S'",
].map((keys, i) => `c${i}: {from: x, type: ${keys}}`).join(", ");

const joined = (...parts: string[][]) =>
  fc.tuple(...parts.map((part) => fc.constantFrom(...part))).map((all) => all.join(""));

const number = joined(
  ["", "", "-"],
  ["0", "2024", "1782900000", "260329023000", "639184968000000000", "89000000001234567891"],
  ["", "", ".10", ".0", ".31999969482422"],
  ["", "", "", "e3", "E+67", "e-7", "e999"],
);

const time = joined(
  ["2026-03-29T", "2026-10-25 ", "2026-02-30T", "1969-12-31t", "9999-12-31T", "01-mar-2026 "],
  ["01:59:59", "02:30:00", "03:00:00", "24:00:00", "12:00:60", "12:00:001"],
  ["", "", ".5", ",25", ".123456789", "."],
  ["", "", " "],
  ["", "", "Z", "UTC", "gmt", "+", "-", "+", "-", "UTC+", "CET"],
  ["", "", "2", "02", "15", "0200", "05:30", "5:45", "530", "02:60", "1500", "02:00:00", "02::00"],
  ["", "", "", " CEST", "[Europe/Berlin]", "x", " "],
);

export const jsonValue = fc.oneof(
  number,
  number.map((text) => `"${text}"`),
  number.map((text) => `"${text.replace(".", ",")}"`),
  { arbitrary: time.map((text) => `"${text}"`), weight: 8 },
  fc.double({ noNaN: true, noDefaultInfinity: true }).map(String),
  fc.jsonValue({ maxDepth: 2 }).map((value) => JSON.stringify(value, null, 1)),
  fc.constantFrom('"now"', "true", "false", '""'),
);
