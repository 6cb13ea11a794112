/**
 * Builds the SQL for the generated columns of an ingest table, which extract values from a
 * message's JSON payload or topic. Other programs evaluate these expressions with their own,
 * possibly older, SQLite. The expressions therefore use only old functions that cannot fail on any
 * payload. They never convert a fraction to text, because versions of SQLite print different digits.
 */
import { quoted } from "../../../config/ingest_names.ts";
import type { Column, ColumnType, DocumentPath } from "../../../config/ingest_table.ts";
import { repairedPath } from "../../tables/column_values.ts";
import { numberAsTime, whenTextIsTime } from "./time_sql.ts";

const LEVELS = `json_extract('['||replace(json_quote(_topic),'/','","')||']',`;

/**
 * Matches the start of every expression that the broker writes for a column, or that an earlier
 * release wrote. A column whose expression begins differently was added by a user.
 */
const OWN_EXPRESSION =
  /^(CASE WHEN (CAST|upper)\(|nullif\(nullif\(CASE typeof\()?(coalesce\()?((CASE json_type|json_extract)\(doc,'\$\.|json_extract\('\['\|\|replace\(json_quote\(_topic\))/;

export function storedType(type: ColumnType): string {
  return type === "TIMESTAMP" ? "INTEGER" : type;
}

/** Returns the SQL definition of a generated column. */
export function definitionOf(column: Column): string {
  return generated(column, expressionOf(column));
}

/** Returns the SQL definition of a generated column that has the value `expression`. */
export function generated({ name, type }: Column, expression: string): string {
  return `${quoted(name)} ${storedType(type)} GENERATED ALWAYS AS (${expression}) VIRTUAL`;
}

export function isMadeHere(column: string, tableSql: string): boolean {
  return storedDefinition(column, tableSql) !== undefined;
}

/**
 * Finds the definition of a column in a CREATE TABLE statement. Returns undefined if the table has
 * no such column, or if the broker did not create the column.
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
 * Returns the SQL for a column's value, which is NULL if the value does not fit the column's type.
 * Without this check, SQLite would read "29,53" as 29, and `max()` would rank any text above all
 * numbers.
 */
function expressionOf({ type, source }: Column): string {
  if ("level" in source) return `${LEVELS}'$[${source.level - 1}]')`;
  if (type === "TEXT") return firstFound(source.path, spelling);
  const value = firstFound(source.path, (path) => `json_extract(doc,${path})`);
  if (type !== "TIMESTAMP") {
    const text = source.decimalComma ? `replace(${value},',','.')` : value;
    const number = `CASE typeof(${value}) WHEN 'text' THEN ${numberInText(text)} ELSE ${value} END`;
    return `nullif(nullif(${number},9e999),-9e999)`;
  }
  if (source.format !== undefined) {
    return `CASE ${whenTextIsTime(firstFound(source.path, spelling), source)} END`;
  }
  const number = whenNumber(value, numberAsTime(value, source.unit));
  return `CASE ${number} ${whenTextIsTime(value, source)} END`;
}

/**
 * Returns SQL that converts a numeric text, such as "51.686083", to a number. The SQL prefers the
 * JSON parser, because the arithmetic of older SQLite versions rounds some numbers wrongly.
 */
function numberInText(text: string): string {
  const digits = `ltrim(${text},' +0')`;
  const parsed = (json: string) => `WHEN json_valid(${json}) THEN json_extract(${json},'$')`;
  return `CASE ${
    whenNumber(text, `CASE ${parsed(digits)} ${parsed(`'0'||${digits}`)} ELSE ${text}+0 END`)
  } END`;
}

/**
 * Returns SQL that gives a JSON value as the publisher spelled it. With two paths, `json_extract`
 * copies a number's text into a JSON array. The second path never exists, so the array looks like
 * `[2024.10,null]`.
 */
function spelling(path: string): string {
  const digits = `trim(json_extract(doc,${path},'$[0]'),'[],nul')`;
  return `CASE json_type(doc,${path}) WHEN 'real' THEN ${digits} WHEN 'integer' THEN ${digits} ` +
    `WHEN 'true' THEN 'true' WHEN 'false' THEN 'false' ELSE json_extract(doc,${path}) END`;
}

/**
 * Returns SQL that tries each spelling of `path` with the expression `read`. JSON libraries may
 * write a key with `\u` escapes or with `\/`, and SQLite before 3.45 compares keys literally.
 */
function firstFound(path: DocumentPath, read: (literal: string) => string): string {
  const texts = [path, repairedPath(path) ?? path].map(pathText)
    .flatMap((text) => [text, withEscapes(text), withEscapes(text, true)])
    .flatMap((text) => [text, text.replaceAll("/", "\\/")]);
  const tries = [...new Set(texts)].map((text) => read(`'$${text}'`));
  return tries.length === 1 ? tries[0] : `coalesce(${tries})`;
}

/** Returns a path as SQLite writes it after the `$`. */
export function pathText(path: DocumentPath): string {
  return path.map((step) => {
    if (typeof step === "number") return `[${step}]`;
    return /^\w+$/.test(step) ? `.${step}` : `."${step.replaceAll("'", "''")}"`;
  }).join("");
}

/** Replaces each character outside ASCII by its `\u` escape. */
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
