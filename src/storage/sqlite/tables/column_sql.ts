/**
 * Builds the SQL for the generated columns of an ingest table, which extract values from a
 * message's JSON payload or topic. Other programs evaluate these expressions with their own,
 * possibly older, SQLite. The expressions therefore use only old functions that cannot fail on any
 * payload. No result depends on the digits that SQLite prints for a fraction, because versions of
 * SQLite print different digits.
 */
import { quoted } from "../../../config/ingest_names.ts";
import {
  type Column,
  type ColumnType,
  type DocumentPath,
  indexesOf,
  type IngestTable,
} from "../../../config/ingest_table.ts";
import { repairedPath } from "../../tables/column_values.ts";
import { numberAsTime, whenTextIsTime } from "./time_sql.ts";

const LEVELS = `json_extract('['||replace(json_quote(_topic),'/','","')||']',`;

/**
 * Matches the start of every expression that the broker writes for a column, or that an earlier
 * release wrote. A column whose expression begins differently was added by a user.
 */
const OWN_EXPRESSION =
  /^(CASE WHEN (CAST|upper)\(|nullif\(nullif\(CASE (typeof|WHEN length)\()?(substr\()?(coalesce\()?((CASE json_type|(nullif\()?json_extract)\(doc,'\$\.|json_extract\('\['\|\|replace\(json_quote\(_topic\))/;

/** An array of `inArray` that has at most this length holds a number of at most 19 digits. */
const SHORT_ARRAY = "[,null]".length + 19;

export function storedType(type: ColumnType): string {
  return type === "TIMESTAMP" ? "INTEGER" : type;
}

/**
 * Returns the SQL definition of a generated column.
 * @param indexed true if older versions of SQLite must compute the same value for rare input too.
 *   Such a definition needs three times the memory in each connection.
 */
export function definitionOf(column: Column, indexed = false): string {
  return generated(column, expressionOf(column, indexed));
}

/** Returns the names of the columns that the table's configured indexes contain. */
export function indexedColumns(table: IngestTable): ReadonlySet<string> {
  return new Set(indexesOf(table).flatMap(({ columns }) => columns));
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
 * Returns SQL that converts a numeric text, such as "51.686083", to a number. The SQL prefers the
 * JSON parser, because the arithmetic of older SQLite versions rounds some numbers wrongly.
 */
function numberInText(text: string): string {
  const digits = `ltrim(${text},' +-0')`;
  const parsed = (json: string) => `WHEN json_valid(${json}) THEN json_extract(${json},'$')`;
  const size = `CASE ${parsed(digits)} ${parsed(`'0'||${digits}`)} ELSE ${digits}+0 END`;
  return `CASE ${whenNumber(text, `${signOf(text)}*${size}`)} END`;
}

/** Returns SQL that gives a text up to its first NUL character. A number becomes a numeric text. */
function beforeNul(value: string): string {
  return `substr(${value},1)`;
}

/** Returns SQL that gives -1 if `number` begins with a minus sign after any spaces, and else 1. */
function signOf(number: string): string {
  return `(1-2*(ltrim(${number}) GLOB '-*'))`;
}

/** Returns SQL that gives the text of `listed` from its first significant digit, without points. */
function digitsOf(listed: string): string {
  return `ltrim(replace(${listed},'.',''),'[" +-0')`;
}

/**
 * Returns SQL that is true if a number has more digits than 64 bits can hold. SQLite casts such
 * digits to the largest integer.
 * @param listed the SQL of `inArray` for the number
 */
function isLongNumber(listed: string, number: string): string {
  return `CAST(${digitsOf(listed)} AS INTEGER)=${2n ** 63n - 1n} AND ` +
    `CAST(${number} AS NUMERIC)=${number} AND typeof(${number}+0)='real'`;
}

/**
 * Returns SQL that converts a long number by its first 19 digits. SQLite 3.40 reads all digits and
 * later versions do not, so they would round some long numbers differently.
 * @param listed the SQL of `inArray` for the number
 */
function shortened(listed: string, number: string): string {
  const afterPoint = `replace(ltrim(ltrim(${listed},'[" +-'),'0123456789'),'.','')`;
  const exponent = `CAST(ltrim(ltrim(${afterPoint},'0123456789'),'eE') AS INTEGER)`;
  const power = `max(-999,min(999,length(${digitsOf(listed)})-length(${afterPoint})+${exponent}))`;
  const json = `'0.'||substr(${digitsOf(listed)},1,19)||'e'||${power}`;
  return `${signOf(number)}*json_extract(${json},'$')`;
}

/**
 * Returns SQL that copies the JSON text of a value into an array, such as `[2024.10,null]`.
 * `json_extract` makes this copy if it gets two paths. The second path never exists.
 */
function inArray(path: string): string {
  return `json_extract(doc,${path},'$[0]')`;
}

/** Returns SQL that gives a JSON value as the publisher spelled it. */
function spelling(path: string, indexed = false): string {
  const digits = `trim(${inArray(path)},'[],nul')`;
  const textIfAnyNul = String.raw`CASE WHEN instr(doc,'\u0000') THEN 'text' END`;
  const withNul = `WHEN ${textIfAnyNul} THEN ${stringWithNul(path)} `;
  return `CASE json_type(doc,${path}) WHEN 'real' THEN ${digits} WHEN 'integer' THEN ${digits} ` +
    `WHEN 'true' THEN 'true' WHEN 'false' THEN 'false' ${indexed ? withNul : ""}` +
    `ELSE json_extract(doc,${path}) END`;
}

/**
 * Returns SQL that gives a whole JSON string, although SQLite 3.40 ends a string at `\u0000`. The
 * byte 0xff replaces each NUL while SQLite reads the string. Valid UTF-8 never contains that byte.
 */
function stringWithNul(path: string): string {
  const marked = String.raw`replace(replace(${inArray(path)},'\\','\u005c'),'\u0000',x'ff')`;
  return `replace(json_extract(${marked},'$[0]'),x'ff',char(0))`;
}

/**
 * Returns SQL that tries each spelling of `path` with the expression `read`. JSON libraries may
 * write a key with `\u` escapes or with `\/`, and SQLite before 3.45 compares keys literally.
 */
function firstFound(path: DocumentPath, read: (literal: string) => string): string {
  const texts = [path, repairedPath(path) ?? path].map(pathText).flatMap(spellingsOf);
  const tries = [...new Set(texts)].map((text) => read(`'$${text}'`));
  return tries.length === 1 ? tries[0] : `coalesce(${tries})`;
}

/** Returns the spellings of a key or a path that the SQL of a column tries. */
export function spellingsOf(text: string): string[] {
  return [text, withEscapes(text), withEscapes(text, true)]
    .flatMap((each) => [each, each.replaceAll("/", "\\/")]);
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
