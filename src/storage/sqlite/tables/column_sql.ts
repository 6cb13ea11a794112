/**
 * Builds the SQL for the generated columns of an ingest table, which extract values from a
 * message's JSON payload or topic. Other programs evaluate these expressions with their own,
 * possibly older, SQLite. The expressions therefore use only old functions that cannot fail on any
 * payload.
 */
import { quoted } from "../../../config/ingest_names.ts";
import type { Column, ColumnType, DocumentPath } from "../../../config/ingest_table.ts";
import { EPOCH_UNITS } from "../../tables/column_values.ts";

const EXTRACT = "json_extract(doc,'$.";
const LEVELS = `json_extract('['||replace(json_quote(_topic),'/','","')||']',`;

/**
 * The prefixes by which the broker recognizes the SQL expressions of its own generated columns. A
 * column whose expression begins differently was added by a user.
 */
const BEGINNINGS = [EXTRACT, `coalesce(${EXTRACT}`, LEVELS]
  .flatMap((value) => [value, `CASE WHEN CAST(${value}`]);

export function storedType(type: ColumnType): string {
  return type === "TIMESTAMP" ? "INTEGER" : type;
}

/**
 * Returns the SQL definition of a generated column.
 * @param checked true if the column should be NULL for a value of the wrong type. Older databases
 *   lack this type check, so pass false to get the definition that they contain.
 */
export function definitionOf(column: Column, checked = true): string {
  const { name, type, source } = column;
  const value = "level" in source ? `${LEVELS}'$[${source.level - 1}]')` : extraction(source.path);
  const kept = checked ? fitting(column, value) : value;
  return `${quoted(name)} ${storedType(type)} GENERATED ALWAYS AS (${kept}) VIRTUAL`;
}

export function isMadeHere(column: string, tableSql: string): boolean {
  return ["TEXT", "REAL", "INTEGER"].some((type) =>
    BEGINNINGS.some((begin) =>
      tableSql.includes(`${quoted(column)} ${type} GENERATED ALWAYS AS (${begin}`)
    )
  );
}

/**
 * Returns the SQL that extracts the value at `path` from the JSON payload. Python and PHP write
 * non-ASCII keys with `\u` escapes, and SQLite before 3.45 compares keys literally. The SQL
 * therefore also tries the escaped spelling.
 */
function extraction(path: DocumentPath): string {
  const plain = path.map((step) => {
    if (typeof step === "number") return `[${step}]`;
    return /^\w+$/.test(step) ? `.${step}` : `."${step.replaceAll("'", "''")}"`;
  }).join("");
  const escaped = plain.replace(
    /[\u0080-\uffff]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
  const [first, second] = [plain, escaped].map((text) => `json_extract(doc,'$${text}')`);
  return first === second ? first : `coalesce(${first},${second})`;
}

/**
 * Wraps the SQL expression `value` so that it gives NULL for a value that does not fit the column's
 * type. Without this check, SQLite would read "29,53" as 29, and `max()` would rank any text above
 * all numbers.
 */
function fitting({ type, source }: Column, value: string): string {
  if (type === "TEXT") return value;
  if (type === "TIMESTAMP") {
    return `CASE ${whenNumber(value, epoch(value))} ${whenMoment(value)} END`;
  }
  const comma = "path" in source && source.decimalComma;
  const spellings = comma ? [value, `replace(${value},',','.')`] : [value];
  return `CASE ${spellings.map((each) => whenNumber(each, each)).join(" ")} END`;
}

/**
 * Returns a SQL WHEN clause that matches if `value` is a number or a numeric text, such as "12.5".
 */
function whenNumber(value: string, then: string): string {
  return `WHEN CAST(${value} AS NUMERIC) = ${value} THEN ${then}`;
}

function epoch(value: string): string {
  const units = EPOCH_UNITS.map(([below, times, divisor]) =>
    `WHEN ${value}+0 < ${below} THEN CAST(${value}*${times}.0/${divisor}+0.5 AS INTEGER)`
  );
  return `CASE WHEN ${value}+0 <= 1 THEN NULL ${units.join(" ")} END`;
}

/**
 * Returns a SQL WHEN clause that converts an ISO 8601 time to Unix milliseconds.
 *
 * The clause checks the text's format first. A payload could contain the text "now", which makes
 * SQLite's date functions fail in a generated column.
 */
function whenMoment(value: string): string {
  const text = `upper(${value})`;
  const form = "0000-00-00[T ]00:00:00*".replaceAll("0", "[0-9]");
  const clock = `substr(${text},1,19)`;
  const zone = `ltrim(substr(${text},20),'.0123456789')`;
  const exists = `datetime(${clock},'+0 days') = replace(${clock},'T',' ')`;
  const ms = `CAST(CAST('0'||substr(${text},20,4) AS REAL)*1000+0.5 AS INTEGER)`;
  return `WHEN ${text} GLOB '${form}' THEN CASE WHEN ${zone} GLOB '[Z+-]*' AND ${exists} ` +
    `AND julianday(${text}) THEN strftime('%s',${clock}||${zone})*1000+${ms} END`;
}
