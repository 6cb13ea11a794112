/** What a column holds for a topic and a parsed document. A test holds SQLite's expressions to this. */
import type { Column, ColumnSource } from "../../config/ingest_table.ts";
import { readMoment } from "../../platform/moment.ts";

/** A number below each bound is a time in seconds, ms, µs or ns; then what makes ms of it. */
export const EPOCH_UNITS = [[1e11, 1000, 1], [1e14, 1, 1], [1e17, 1, 1e3], [9e18, 1, 1e6]] as const;

const NUMBER = /^[ \t-\r]*[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?[ \t-\r]*$/i;

/** What stands at a column's source; null where nothing does. */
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

/** Null where what was found does not fit the column. An INTEGER column keeps a fraction. */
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

/** 0 and 1 are no times: they are what a clock that was never set says, and false and true. */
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
