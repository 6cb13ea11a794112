/**
 * Builds the SQL for generated columns, which extract values from a stored message's JSON payload
 * or topic.
 *
 * Other programs may evaluate this SQL with an older SQLite. So it uses only long-established
 * functions that cannot fail on any payload. It also never depends on how SQLite prints a fraction,
 * because that differs between versions.
 */
import { quoted } from "../../../config/ingest/names.ts";
import {
  type Column,
  type ColumnType,
  type DocumentPath,
  indexesOf,
  type IngestTable,
} from "../../../config/ingest/table.ts";
import { repairedPath } from "../../tables/column_values.ts";
import { EARLY_YEARS, earlyBelow } from "../../tables/times.ts";
import { numberAsTime, whenTextIsTime } from "./time_sql.ts";

const LEVELS = `json_extract('['||replace(json_quote(_topic),'/','","')||']',`;

/**
 * Recognizes the generated columns that the broker created, in this or an earlier release. It
 * matches the start of the SQL expression in `GENERATED ALWAYS AS (...)`. A column that does not
 * match was added by a user.
 */
const OWN_EXPRESSION =
  /^(CASE WHEN (CAST|upper)\(|nullif\(nullif\(CASE (typeof|WHEN length)\()?(substr\()?(coalesce\()?((CASE json_type|(nullif\()?json_extract)\(doc,'\$\.|json_extract\('\['\|\|replace\(json_quote\(_topic\))/;

/**
 * The length of the text `[<number>,null]` for a number with 19 digits. `json_extract` returns a
 * number's original digits only inside such an array (see `inArray`). If the text is longer than
 * this, the number may have more than 19 digits and needs a closer check.
 */
const SHORT_ARRAY = "[,null]".length + 19;

export function storedType(type: ColumnType): string {
  return type === "TIMESTAMP" ? "INTEGER" : type;
}

/**
 * Returns the SQL definition of a generated column.
 * @param indexed true if the column is indexed. An indexed column must have the same value in old
 *   and new SQLite versions, even for unusual input. So it gets a longer expression, which needs
 *   three times the memory in each connection.
 */
export function definitionOf(column: Column, indexed = false): string {
  return generated(column, expressionOf(column, indexed));
}

export function indexedColumns(table: IngestTable): ReadonlySet<string> {
  return new Set(indexesOf(table).flatMap(({ columns }) => columns));
}

export function generated({ name, type }: Column, expression: string): string {
  return `${quoted(name)} ${storedType(type)} GENERATED ALWAYS AS (${expression}) VIRTUAL`;
}

export function isMadeHere(column: string, tableSql: string): boolean {
  return storedDefinition(column, tableSql) !== undefined;
}

/**
 * Returns undefined if the table has no such column, or if the broker did not create the column.
 */
export function storedDefinition(column: string, tableSql: string): string | undefined {
  for (const type of ["TEXT", "REAL", "INTEGER"]) {
    const head = `${quoted(column)} ${type} GENERATED ALWAYS AS (`;
    const start = tableSql.indexOf(head);
    const rest = tableSql.slice(start + head.length);
    if (start < 0 || !OWN_EXPRESSION.test(rest)) continue;
    const end = rest.matchAll(/'[^']*'|\) VIRTUAL/g).find(([text]) => text === ") VIRTUAL");
    return head + rest.slice(0, end && end.index + end[0].length);
  }
}

/**
 * Returns the SQL expression for a column's value. The expression checks the value's type, and
 * gives NULL if it does not fit the column. Without this check, SQLite would read "29,53" as 29,
 * and `max()` would rank any text above all numbers.
 */
function expressionOf({ type, source }: Column, indexed: boolean): string {
  if ("level" in source) return `${LEVELS}'$[${source.level - 1}]')`;
  if (type === "TEXT") return firstFound(source.path, (path) => spelling(path, indexed));
  const value = firstFound(source.path, (path) => `json_extract(doc,${path})`);
  if (type !== "TIMESTAMP") {
    const withPoint = (text: string) => source.decimalComma ? `replace(${text},',','.')` : text;
    const listed = firstFound(source.path, (path) => `nullif(${inArray(path)},'[null,null]')`);
    const text = withPoint(beforeNul(value));
    const otherwise = `THEN ${numberInText(text)} ELSE ${value} END`;
    const number = indexed
      ? `CASE WHEN length(${listed})>${SHORT_ARRAY} AND ${isLongNumber(withPoint(listed), text)} ` +
        `THEN ${shortened(withPoint(listed), text)} WHEN typeof(${value})='text' ${otherwise}`
      : `CASE typeof(${value}) WHEN 'text' ${otherwise}`;
    return `nullif(nullif(${number},9e999),-9e999)`;
  }
  if (source.format !== undefined) {
    return `CASE ${whenTextIsTime(firstFound(source.path, spelling), source)} END`;
  }
  const number = whenNumber(beforeNul(value), numberAsTime(value, source.unit));
  return `CASE ${number} ${whenTextIsTime(value, source)} END`;
}

/**
 * Returns SQL that reads a column's JSON value with one lookup, and does not test its type. Returns
 * undefined if the value can be at several paths.
 */
export function jsonValueSql(path: DocumentPath): string | undefined {
  const text = pathText(path);
  const isOnlyPath = repairedPath(path) === undefined && new Set(spellingsOf(text)).size === 1;
  return isOnlyPath ? `doc->'$${text}'` : undefined;
}

/** Returns the SQL for a scan's `PLACED_AT`. */
export function placedSql({ name, source }: Column): string {
  if ("level" in source) return quoted(name);
  const text = firstFound(source.path, spelling);
  const early = [
    ...EARLY_YEARS.map((years) => `${text} GLOB '${years}*'`),
    `CASE ${whenNumber(text, `${text}+0 < ${earlyBelow(source) ?? "NULL"}`)} END`,
  ];
  return `coalesce(${quoted(name)}, CASE WHEN ${early.join(" OR ")} THEN _received_at END)`;
}

/**
 * Returns SQL that converts a numeric text, such as "51.686083", to a number. The SQL prefers the
 * JSON parser, because the arithmetic of older SQLite versions rounds some numbers wrongly.
 */
function numberInText(text: string): string {
  const digits = `ltrim(${text},' +-0')`;
  const parsed = (json: string) => `WHEN json_valid(${json}) THEN json_extract(${json},'$')`;
  const size = `CASE ${parsed(digits)} ${parsed(`'0'||${digits}`)} ELSE ${digits}+0 END`;
  return `CASE ${whenNumber(text, `${signOf(text)}*${size}`)} END`;
}

/** Returns SQL that cuts a text at its first NUL character. A number is converted to text. */
function beforeNul(value: string): string {
  return `substr(${value},1)`;
}

function signOf(number: string): string {
  return `(1-2*(ltrim(${number}) GLOB '-*'))`;
}

/**
 * Returns SQL that extracts a number's digits as text, without the sign, leading zeros or decimal
 * point.
 * @param listed SQL for the text of a JSON array that begins with the number, such as `[1.5,null]`
 */
function digitsOf(listed: string): string {
  return `ltrim(replace(${listed},'.',''),'[" +-0')`;
}

/**
 * Returns SQL that is true if a number has too many digits for a 64-bit integer. The SQL casts the
 * digits to INTEGER. If they overflow, SQLite returns the largest integer, so the SQL tests for
 * that result.
 * @param listed SQL for the number as the publisher wrote it, in the form `[<number>,null]`.
 * @param number SQL for the same number as a plain value
 */
function isLongNumber(listed: string, number: string): string {
  return `CAST(${digitsOf(listed)} AS INTEGER)=${2n ** 63n - 1n} AND ` +
    `CAST(${number} AS NUMERIC)=${number} AND typeof(${number}+0)='real'`;
}

/**
 * Returns SQL that parses a number with many digits, using only the first 19. This gives the same
 * rounding in all SQLite versions: 3.40 reads all digits, but later versions do not.
 * @param listed SQL for the number's original JSON text inside an array (see `inArray`)
 */
function shortened(listed: string, number: string): string {
  const afterPoint = `replace(ltrim(ltrim(${listed},'[" +-'),'0123456789'),'.','')`;
  const exponent = `CAST(ltrim(ltrim(${afterPoint},'0123456789'),'eE') AS INTEGER)`;
  const power = `max(-999,min(999,length(${digitsOf(listed)})-length(${afterPoint})+${exponent}))`;
  const json = `'0.'||substr(${digitsOf(listed)},1,19)||'e'||${power}`;
  return `${signOf(number)}*json_extract(${json},'$')`;
}

/**
 * Returns SQL that extracts a JSON value exactly as it was written.
 *
 * With one path, `json_extract` converts the value, so `2024.10` becomes `2024.1`. With two paths,
 * it returns a JSON array of both values and keeps their text. The SQL therefore adds a second path
 * that never matches, and the result looks like `[2024.10,null]`.
 */
function inArray(path: string): string {
  return `json_extract(doc,${path},'$[0]')`;
}

/**
 * Returns SQL that extracts a JSON value as text. A number keeps the digits that the publisher
 * sent, so `2024.10` does not become `2024.1`.
 */
function spelling(path: string, indexed = false): string {
  const digits = `trim(${inArray(path)},'[],nul')`;
  const textIfAnyNul = String.raw`CASE WHEN instr(doc,'\u0000') THEN 'text' END`;
  const withNul = `WHEN ${textIfAnyNul} THEN ${stringWithNul(path)} `;
  return `CASE json_type(doc,${path}) WHEN 'real' THEN ${digits} WHEN 'integer' THEN ${digits} ` +
    `WHEN 'true' THEN 'true' WHEN 'false' THEN 'false' ${indexed ? withNul : ""}` +
    `ELSE json_extract(doc,${path}) END`;
}

/**
 * Returns SQL that extracts a JSON string that may contain NUL characters. SQLite 3.40 would cut
 * the string at the first `\u0000`. The SQL therefore replaces each NUL with the byte 0xff, which
 * valid UTF-8 never contains, and restores it afterwards.
 */
function stringWithNul(path: string): string {
  const marked = String.raw`replace(replace(${inArray(path)},'\\','\u005c'),'\u0000',x'ff')`;
  return `replace(json_extract(${marked},'$[0]'),x'ff',char(0))`;
}

/**
 * Returns SQL that reads the value at a JSON path. A publisher may write a key with `\u` escapes or
 * with `\/`, and SQLite before 3.45 compares keys literally. The SQL therefore tries each form of
 * the path, and uses the first value found.
 * @param read returns the SQL for one lookup
 */
function firstFound(path: DocumentPath, read: (literal: string) => string): string {
  const texts = [path, repairedPath(path) ?? path].map(pathText).flatMap(spellingsOf);
  const tries = [...new Set(texts)].map((text) => read(`'$${text}'`));
  return tries.length === 1 ? tries[0] : `coalesce(${tries})`;
}

/**
 * Returns the ways in which a JSON key or path is commonly escaped: plain, with `\u` escapes, and
 * with `\/`.
 */
export function spellingsOf(text: string): string[] {
  return [text, withEscapes(text), withEscapes(text, true)]
    .flatMap((each) => [each, each.replaceAll("/", "\\/")]);
}

/** Formats a path in SQLite's JSON path syntax, without the leading `$`. */
export function pathText(path: DocumentPath): string {
  return path.map((step) => {
    if (typeof step === "number") return `[${step}]`;
    return /^\w+$/.test(step) ? `.${step}` : `."${step.replaceAll("'", "''")}"`;
  }).join("");
}

export function withEscapes(text: string, upperCase = false): string {
  return text.replace(/[\u0080-\uffff]/g, (character) => {
    const digits = character.charCodeAt(0).toString(16).padStart(4, "0");
    return `\\u${upperCase ? digits.toUpperCase() : digits}`;
  });
}

/**
 * Returns a SQL WHEN clause that matches if `value` is a number or a numeric text, such as "12.5".
 */
export function whenNumber(value: string, then: string): string {
  return `WHEN CAST(${value} AS NUMERIC) = ${value} THEN ${then}`;
}

/** The query of a table's document view, up to the table's name. */
export const DOCUMENT_SELECT =
  "SELECT _id, json_set(doc,'$._topic',_topic,'$._received_at',_received_at) AS doc FROM";
