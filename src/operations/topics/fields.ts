/** Finds the fields of a payload, for plots, CSV columns and suggested table columns. */
import { TooManyRows } from "../../ingest/payloads/decoded.ts";
import { decodeInflux } from "../../ingest/payloads/influx.ts";
import { documentOf } from "../../storage/tables/document.ts";
import { isTimeOfReceipt } from "./measurements.ts";
import {
  isListItem,
  isStateValue,
  LONGEST_STATE,
  numberOf,
  type PayloadValue,
  visitValues,
} from "./values.ts";

/** Parsing a larger payload would delay publishes. */
const LONGEST_PARSED_BYTES = 256 * 1024;
/** Stands in for the missing timestamp of an InfluxDB line. Only its format matters. */
const ANY_TIME_MS = 1_700_000_000_000;

export const MOST_FIELDS = 256;

/**
 * Returns the document that a table would store, or undefined if the payload is empty or too large.
 */
export function parsedPayload(payload: Uint8Array): unknown {
  const isRead = payload.length > 0 && payload.length <= LONGEST_PARSED_BYTES;
  return isRead ? documentOf(payload).parsed : undefined;
}

interface InfluxLine {
  readonly measurement: string;
  readonly tags?: object;
  readonly fields: object;
}

/**
 * Returns undefined for a payload that is not InfluxDB line protocol.
 * @param parsed the result of `parsedPayload`
 */
export function influxLines(
  payload: Uint8Array,
  parsed: unknown,
  receivedMs = ANY_TIME_MS,
): InfluxLine[] | undefined {
  const text = (parsed as { payload?: unknown } | undefined)?.payload;
  if (typeof text !== "string" || !/^[^\s{["]+ [^\s=]+=/.test(text.slice(0, 2_000))) return;
  try {
    const { docs, faults } = decodeInflux(payload, "", receivedMs);
    return faults === undefined ? docs.map((doc) => JSON.parse(doc)) : undefined;
  } catch (error) {
    if (error instanceof TooManyRows) return undefined;
    throw error;
  }
}

/**
 * A field's name is its path, such as `ENERGY.Power` or `values[0]`. A payload that is not a JSON
 * object has the name `payload`.
 */
export function visitFields(
  payload: Uint8Array,
  visit: (name: string, value: PayloadValue) => void,
): void {
  const parsed = parsedPayload(payload);
  const lines = influxLines(payload, parsed);
  if (lines === undefined) return visitValues(parsed, visit);
  for (const { measurement, tags = {}, fields } of lines) {
    const series = Object.values(tags).join();
    visitValues(fields, visit, series === "" ? measurement : `${measurement}[${series}]`, 1);
  }
}

/** Lists have a limit of their own, so that a long one does not hide the fields after it. */
function fieldsIn<T>(payload: Uint8Array, read: (value: PayloadValue) => T | undefined) {
  const fields = new Map<string, T>();
  const counts = { named: 0, items: 0 };
  visitFields(payload, (name, sent) => {
    const kind = isListItem(name) ? "items" : "named";
    const value = counts[kind] < MOST_FIELDS ? read(sent) : undefined;
    if (value === undefined) return;
    if (!fields.has(name)) counts[kind]++;
    fields.set(name, value);
  });
  return fields;
}

export function valuesIn(payload: Uint8Array): Map<string, PayloadValue> {
  return fieldsIn(payload, (value) => value);
}

export function numbersIn(payload: Uint8Array): Map<string, number> {
  return fieldsIn(payload, numberOf);
}

/** Programs read a number that ends in NUL among the states, and find no column for it in a CSV file. */
const hasNul = (value: PayloadValue) => typeof value === "string" && value.includes("\0");

/** Returns the names of the fields that a CSV export has columns for. */
export function csvColumnsIn(payload: Uint8Array): string[] {
  const names = new Set<string>();
  visitFields(payload, (name, value) => {
    if (numberOf(value) !== undefined && !hasNul(value) && names.size < MOST_FIELDS) {
      names.add(name);
    }
  });
  return [...names];
}

/** Returns the fields that are short texts or booleans. */
function statesIn(payload: Uint8Array): Map<string, string> {
  return fieldsIn(payload, (value) => {
    const isState = (isStateValue(value) || hasNul(value)) && String(value).length <= LONGEST_STATE;
    return isState ? String(value) : undefined;
  });
}

/** Returns the fields of a payload as `messages/last` lists them. */
export function listedFields(payload: Uint8Array) {
  const numbers = numbersIn(payload);
  return {
    numbers: [...numbers],
    states: [...statesIn(payload)],
    quoted: [...valuesIn(payload)].filter(([name, value]) =>
      typeof value === "string" && numbers.has(name)
    ),
  };
}

/** Returns the first field that is no time or id. Programs read `series` by this choice. */
export function firstToPlot(
  numbers: ReadonlyMap<string, number>,
  atMs: number,
): string | undefined {
  const names = [...numbers.keys()];
  const label = /(^|[._])(t|bt|ts|tst|time|timestamp|uptime|id|seq|sequence)$/i;
  return names.find((name) => !label.test(name) && !isTimeOfReceipt(numbers.get(name), atMs)) ??
    names[0];
}
