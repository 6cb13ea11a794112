/**
 * Computes the value of an SQL table column from a message's topic and JSON payload. SQLite
 * computes the same values with SQL expressions, and a test checks that both agree.
 */
import type { Column, ColumnSource } from "../../config/ingest_table.ts";
import { readMoment } from "../../platform/moment.ts";

/**
 * A table for guessing the unit of a numeric timestamp from its size. The entries are for seconds,
 * ms, µs and ns. Each entry is `[limit, multiplier, divisor]`. The first entry whose limit is above
 * the value applies. Its multiplier and divisor convert the value to milliseconds.
 */
export const EPOCH_UNITS = [[1e11, 1000, 1], [1e14, 1, 1], [1e17, 1, 1e3], [9e18, 1, 1e6]] as const;

const NUMBER = /^[ \t-\r]*[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?[ \t-\r]*$/i;

/**
 * Extracts the raw value for a table column from a message: the topic level or JSON field that
 * `source` names. Returns null if the message has no such value.
 */
export function foundAt(source: ColumnSource, topic: string, document: unknown): unknown {
  if ("level" in source) return topic.split("/", source.level)[source.level - 1] ?? null;
  let found = document;
  for (const step of source.path) {
    if (typeof found !== "object" || found === null) return null;
    if (Array.isArray(found) !== (typeof step === "number")) return null;
    found = Object.hasOwn(found, step) ? (found as Record<string, unknown>)[step] : null;
  }
  return found;
}

/**
 * Converts an extracted value to the column's type. Returns null if it cannot be converted. An
 * INTEGER column keeps any fractional part.
 */
export function columnValue({ type, source }: Column, found: unknown): string | number | null {
  if (found === null) return null;
  if (type === "TIMESTAMP") return timestampOf(found);
  if (typeof found === "boolean") found = Number(found);
  if (type === "TEXT") return typeof found === "string" ? found : JSON.stringify(found);
  const comma = "path" in source && source.decimalComma;
  return numberOf(comma && typeof found === "string" ? found.replace(",", ".") : found);
}

function numberOf(found: unknown): number | null {
  if (typeof found === "number") return found;
  return typeof found === "string" && NUMBER.test(found) ? Number(found) : null;
}

/**
 * Converts a numeric timestamp or an ISO 8601 text to Unix milliseconds. Returns null if the value
 * is not a valid time. Numbers up to 1 are invalid, because 0 and 1 usually come from an unset
 * clock or stand for false and true.
 */
function timestampOf(found: unknown): number | null {
  const number = numberOf(found);
  if (number !== null) {
    const unit = EPOCH_UNITS.find(([below]) => number < below);
    return unit === undefined || number <= 1 ? null : Math.round(number * unit[1] / unit[2]);
  }
  if (typeof found !== "string" || /[+-](1[5-9]|2\d):\d\d$/.test(found)) return null;
  const moment = readMoment(found.replace(" ", "T").replace(/(\.\d{3})\d+/, "$1"));
  return moment === undefined ? null : Number(moment / 1_000_000n);
}
