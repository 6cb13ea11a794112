/**
 * Suggests the configuration (an ingest route) that would copy a topic's payloads into an SQL
 * table.
 */
import { stringify } from "yaml";
import { pathOf } from "../../config/ingest_items.ts";
import { columnName, FIXED_COLUMNS } from "../../config/ingest_names.ts";
import type { DocumentPath } from "../../config/ingest_table.ts";
import { documentOf, REPAIRED_PAYLOAD } from "../../storage/tables/document.ts";
import { timeOfNumber, timeOfText } from "../../storage/tables/times.ts";
import {
  DEEPEST,
  influxLines,
  MOST_FIELDS,
  numberOf,
  parsedPayload,
  type PayloadValue,
} from "./fields.ts";

const MOST_COLUMNS = 32;
const LONGEST_COLUMN = 30;

/**
 * The maximum number of items of a JSON array that are examined when table columns are suggested.
 */
const MOST_ITEMS = 8;

const PLAIN_PATH = /^[A-Za-z]\w*(\.[A-Za-z]\w*)?$/;
const TIME_NAME = /(^|[._])(t|ts|tst|time|timestamp)$/i;

/** Matches a word that firmware prints in place of a number when a reading has failed. */
const FAILED_READING = /^[+-]?(nan(\(ind\))?|inf(inity)?|ovf)$/i;

const SENML_COLUMNS = {
  t: "TIMESTAMP",
  n: "TEXT",
  u: "TEXT",
  v: "REAL",
  vb: "INTEGER",
  vs: "TEXT",
};

type PayloadObject = Record<string, unknown>;

/**
 * The detected format of a topic's payloads. `keys` has the configuration settings needed to decode
 * them into an SQL table. `documents` has the decoded samples, one for each table row.
 */
interface PayloadLayout {
  readonly keys: PayloadObject;
  readonly documents: readonly unknown[];
}

function isObjects(value: unknown): value is PayloadObject[] {
  return Array.isArray(value) && value.length > 0 &&
    value.every((item) => typeof item === "object" && item !== null && !Array.isArray(item));
}

function hasOneOf(item: PayloadObject, ...keys: string[]): boolean {
  return keys.some((key) => key in item);
}

/**
 * Returns the fields of a payload as a JSON object. When the parser repairs invalid JSON, it adds a
 * field with the original payload. This function removes that field.
 */
function ownValues(payload: Uint8Array): PayloadObject {
  const document = (parsedPayload(payload) ?? {}) as PayloadObject;
  const isRepaired = Object.keys(document).length > 1 && documentOf(payload).text === undefined;
  if (!isRepaired) return document;
  const { payload: _text, payload_b64: _bytes, [REPAIRED_PAYLOAD]: own, ...others } = document;
  return own === undefined ? others : { ...others, payload: own };
}

/**
 * Detects a topic's payload format, such as Sparkplug, InfluxDB line protocol or JSON. It looks at
 * the topic name and the newest payload.
 */
function layoutOf(topic: string, payloads: readonly Uint8Array[]): PayloadLayout {
  const [namespace, group] = topic.split("/");
  if (namespace === "spBv1.0" && group !== "STATE") {
    // The filter includes the birth messages, which give the metrics their names.
    return { keys: { filter: `spBv1.0/${group ?? "+"}/#`, payload: "sparkplug" }, documents: [] };
  }
  const documents = payloads.map(ownValues);
  const lines = payloads.map((payload, i) =>
    influxLines(payload, documents[i])?.slice(0, MOST_ITEMS)
  );
  if (lines.at(-1)) return { keys: { payload: "influx" }, documents: lines.flat() };
  // An array of details, such as the gateways that heard a message, gives no rows of its own.
  const [key, items] =
    Object.entries(documents.at(-1) ?? {}).find(([key, items]) =>
      isObjects(items) && PLAIN_PATH.test(key) && !key.includes(".") &&
      (key === "payload" || items.every((item) => hasOneOf(item, "v", "value")))
    ) as [string, PayloadObject[]] | undefined ?? [];
  if (key === undefined) return { keys: {}, documents };
  const isWhole = key === "payload" && /^\s*\[/.test(new TextDecoder().decode(payloads.at(-1)));
  const isSenml = isWhole && items!.every((item) => hasOneOf(item, "n", "bn")) &&
    items!.some((item) => hasOneOf(item, "v", "vb", "vs"));
  if (isSenml) return { keys: { payload: "senml", columns: SENML_COLUMNS }, documents: [] };
  return {
    keys: { each: isWhole ? "$" : key },
    documents: documents.flatMap(({ [key]: items, ...outer }) =>
      isObjects(items)
        ? items.slice(0, MOST_ITEMS).map((item) => ({ ...item, ...outer, ...item }))
        : []
    ),
  };
}

/** Formats a JSON path, such as `a.b[0]`, in the syntax of a column's `from` setting. */
function pathText(path: DocumentPath): string {
  return path.map((step) =>
    typeof step === "number" ? `[${step}]` : /^\w+$/.test(step) ? `.${step}` : `["${step}"]`
  ).join("").replace(/^\./, "");
}

/** Collects the values of all fields in the JSON documents, grouped by the field's path. */
function fieldsOf(documents: readonly unknown[]) {
  const fields = new Map<string, { path: DocumentPath; values: PayloadValue[] }>();
  const walk = (value: unknown, path: DocumentPath) => {
    if (value === null || value === undefined || path.length > DEEPEST) return;
    if (typeof value === "object") {
      const members = Array.isArray(value)
        ? value.slice(0, MOST_ITEMS).entries()
        : Object.entries(value);
      for (const [step, each] of members) walk(each, [...path, step]);
      return;
    }
    const text = pathText(path);
    if (!fields.has(text) && fields.size < MOST_FIELDS) fields.set(text, { path, values: [] });
    fields.get(text)?.values.push(value as PayloadValue);
  };
  for (const document of documents) walk(document, []);
  return fields;
}

/**
 * Chooses the SQL column type for the sample `values`. For timestamps that have no time zone, it
 * also suggests UTC.
 */
function typeOf(
  name: string,
  found: readonly PayloadValue[],
): { type: string; time_zone?: string } {
  const values = found.filter((value) => !FAILED_READING.test(String(value)));
  if (values.length === 0) return { type: "REAL" };
  const isTime = (timeZone?: string) => (value: PayloadValue) =>
    typeof value === "number"
      ? TIME_NAME.test(name) && timeOfNumber(value, undefined) !== null
      : typeof value === "string" && /^\d{4}-/.test(value) &&
        timeOfText(value, { timeZone }) !== null;
  if (values.every(isTime())) return { type: "TIMESTAMP" };
  if (values.every(isTime("UTC"))) return { type: "TIMESTAMP", time_zone: "UTC" };
  // A value with leading zeros or many digits is an identifier, whose spelling must be kept.
  const isNumber = (value: PayloadValue) =>
    typeof value === "string"
      ? /\d/.test(value) && !/^0\d|\d{12}|e/i.test(value) && numberOf(value) !== undefined
      : Math.abs(Number(value)) <= Number.MAX_SAFE_INTEGER;
  return { type: values.every(isNumber) ? "REAL" : "TEXT" };
}

/**
 * Returns an unused column name for a JSON path. It tries the last part of the path, then the last
 * two parts, and so on.
 */
function freeName(path: DocumentPath, taken: ReadonlySet<string>): string | undefined {
  return path.map((_, i) =>
    path.slice(-1 - i).join("_").replace(/\W+/g, "_").replace(/^_+/, "").slice(0, LONGEST_COLUMN)
  ).find((name) => /^[A-Za-z]/.test(name) && !taken.has(name.toLowerCase()));
}

/**
 * Suggests a YAML configuration block that stores a topic's payloads in an SQL table. Also returns
 * the payload fields that get no column.
 * @param tables the names of the tables that exist already
 */
export function suggestRoute(
  topic: string,
  payloads: readonly Uint8Array[],
  tables: readonly string[],
): { readonly yaml: string; readonly left_out: string[] } {
  const { keys, documents } = layoutOf(topic, payloads);
  const fields = [...fieldsOf(documents)].map(([from, { path, values }]) => (
    { from, path, column: typeOf(from, values) }
  ));
  // If there are too many fields, texts are the first to be left out.
  if (fields.length > MOST_COLUMNS) {
    fields.sort((a, b) => Number(a.column.type === "TEXT") - Number(b.column.type === "TEXT"));
  }
  const columns = new Map<string, unknown>();
  const taken = new Set(FIXED_COLUMNS);
  const leftOut: string[] = [];
  for (const { from, path, column } of fields) {
    const isPlain = PLAIN_PATH.test(from) && from.length <= LONGEST_COLUMN &&
      !taken.has(columnName(from).toLowerCase());
    const name = isPlain ? from : freeName(path, taken);
    const isReachable = !from.includes("${") &&
      JSON.stringify(pathOf(from)) === JSON.stringify(path);
    if (name === undefined || !isReachable || columns.size === MOST_COLUMNS) {
      leftOut.push(from);
      continue;
    }
    taken.add(columnName(name).toLowerCase());
    columns.set(name, !isPlain ? { ...column, from } : column.time_zone ? column : column.type);
  }
  let table = "readings";
  for (let number = 2; tables.includes(table); number++) table = `readings${number}`;
  // The filter of a route may not contain braces, so such a level becomes a wildcard.
  const filter = topic.split("/").map((level) => /[{}]/.test(level) ? "+" : level).join("/");
  const route = { filter, table, ...keys, ...columns.size > 0 && { columns } };
  return { yaml: stringify({ ingest: { routes: [route] } }, { lineWidth: 0 }), left_out: leftOut };
}
