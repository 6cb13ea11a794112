/**
 * Computes the value of an SQL table column from a message's topic and JSON payload. SQLite
 * computes the same values with SQL expressions, and a test checks that both agree.
 */
import type { Column, ColumnSource, DocumentPath, TimeOptions } from "../../config/ingest/table.ts";
import { topicLevel } from "../../topics/level.ts";
import { REPAIRED_PAYLOAD } from "./document.ts";
import { Spellings } from "./spellings.ts";
import { isEarlyTime, timeOfNumber, timeOfText } from "./times.ts";

/** Anything after a NUL character is ignored, as SQLite ignores it. */
const NUMBER = /^[ \t-\r]*[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?[ \t-\r]*(\0|$)/i;

export class RowValues {
  #spellings: Spellings | undefined;

  /** @param parsed the result of `JSON.parse(doc)`, if the caller already has it */
  constructor(
    private readonly topic: string,
    private readonly doc: string,
    private readonly parsed: unknown = JSON.parse(doc),
  ) {}

  /** Returns null if the message has no topic level or JSON field that `source` names. */
  found(source: ColumnSource): unknown {
    if ("level" in source) return topicLevel(this.topic, source.level);
    return valueAt(this.parsed, this.pathOf(source));
  }

  /**
   * A JSON value other than a string is returned as the publisher wrote it, for example `2024.10`.
   */
  text(source: ColumnSource): string | null {
    const found = this.found(source);
    if (found === null || typeof found === "string" || "level" in source) return found as string;
    return (this.#spellings ??= new Spellings(this.doc)).at(this.pathOf(source))!;
  }

  /**
   * Returns null if the value does not fit the column's type. A fraction is not rounded, even for
   * an INTEGER column.
   */
  cell({ type, source }: Column): string | number | null {
    if (type === "TEXT" || "level" in source) return this.text(source);
    const found = this.found(source);
    if (found === null) return null;
    if (type !== "TIMESTAMP") return numberIn(found, source);
    if (source.format !== undefined) return timeOfText(this.text(source)!, source);
    const number = numberOf(found);
    if (number !== null) return timeOfNumber(number, source.unit);
    return typeof found === "string" ? timeOfText(found, source) : null;
  }

  pathOf({ path, otherPath }: { path: DocumentPath; otherPath?: DocumentPath }): DocumentPath {
    if (otherPath !== undefined && valueAt(this.parsed, path) === null) path = otherPath;
    const other = repairedPath(path);
    return other !== undefined && valueAt(this.parsed, path) === null ? other : path;
  }
}

/**
 * Returns the path at which a value is found in a repaired payload, or undefined if the path is
 * unchanged. See `REPAIRED_PAYLOAD`.
 */
export function repairedPath(path: DocumentPath): DocumentPath | undefined {
  return path[0] === "payload" && path.length > 1 ? path.with(0, REPAIRED_PAYLOAD) : undefined;
}

export function valueAt(document: unknown, path: DocumentPath): unknown {
  let found = document;
  for (const step of path) {
    if (typeof found !== "object" || found === null) return null;
    if (Array.isArray(found) !== (typeof step === "number")) return null;
    found = Object.hasOwn(found, step) ? (found as Record<string, unknown>)[step] : null;
  }
  return found;
}

/** Converts a JSON value to the value of a REAL or INTEGER column. */
export function numberIn(found: unknown, source: { decimalComma: boolean }): number | null {
  const comma = source.decimalComma && typeof found === "string";
  return numberOf(comma ? found.replace(",", ".") : found);
}

/** Converts a number, a boolean or a numeric text to a finite number. Returns null for the rest. */
export function numberOf(found: unknown): number | null {
  const numeric = typeof found === "string" ? NUMBER.test(found) : typeof found !== "object";
  const number = typeof found === "string" ? parseFloat(found) : Number(numeric && found);
  return numeric && Number.isFinite(number) ? number : null;
}

/** Returns true if queries by this time column leave the row out. */
export function lacksTime(row: RowValues, column: Column): boolean {
  if (row.cell(column) !== null) return false;
  const text = row.text(column.source);
  return text === null || !isEarlyTime(text, numberOf(text), column.source as TimeOptions);
}
