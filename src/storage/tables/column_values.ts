/**
 * Computes the value of an SQL table column from a message's topic and JSON payload. SQLite
 * computes the same values with SQL expressions, and a test checks that both agree.
 */
import type { Column, ColumnSource, DocumentPath } from "../../config/ingest_table.ts";
import { REPAIRED_PAYLOAD } from "./document.ts";
import { Spellings } from "./spellings.ts";
import { timeOfNumber, timeOfText } from "./times.ts";

/** Matches a numeric text. SQLite ends such a text at a NUL character, as a C program does. */
const NUMBER = /^[ \t-\r]*[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?[ \t-\r]*(\0|$)/i;

/** Reads the values of one row from its topic and its JSON document. */
export class RowValues {
  #spellings: Spellings | undefined;

  /** @param parsed the value of the JSON text `doc` */
  constructor(
    private readonly topic: string,
    private readonly doc: string,
    private readonly parsed: unknown = JSON.parse(doc),
  ) {}

  /** Returns the topic level or JSON value that `source` names, or null if the row has none. */
  found(source: ColumnSource): unknown {
    if ("level" in source) return this.topic.split("/", source.level)[source.level - 1] ?? null;
    return valueAt(this.parsed, this.#pathOf(source.path));
  }

  /** Returns the value as text. A value that is no string keeps the spelling of its JSON text. */
  text(source: ColumnSource): string | null {
    const found = this.found(source);
    if (found === null || typeof found === "string" || "level" in source) return found as string;
    return (this.#spellings ??= new Spellings(this.doc)).at(this.#pathOf(source.path))!;
  }

  /**
   * Returns the value in the column's type, or null if the value cannot be converted. An INTEGER
   * column keeps any fractional part.
   */
  cell({ type, source }: Column): string | number | null {
    if (type === "TEXT" || "level" in source) return this.text(source);
    const found = this.found(source);
    if (found === null) return null;
    if (type !== "TIMESTAMP") {
      const comma = source.decimalComma && typeof found === "string";
      return numberOf(comma ? found.replace(",", ".") : found);
    }
    if (source.format !== undefined) return timeOfText(this.text(source)!, source);
    const number = numberOf(found);
    if (number !== null) return timeOfNumber(number, source.unit);
    return typeof found === "string" ? timeOfText(found, source) : null;
  }

  #pathOf(path: DocumentPath): DocumentPath {
    const other = repairedPath(path);
    return other !== undefined && valueAt(this.parsed, path) === null ? other : path;
  }
}

/**
 * Returns the path at which a repaired payload has the value of `path`. Returns undefined if a
 * repair does not move that value.
 */
export function repairedPath(path: DocumentPath): DocumentPath | undefined {
  return path[0] === "payload" && path.length > 1 ? path.with(0, REPAIRED_PAYLOAD) : undefined;
}

function valueAt(document: unknown, path: DocumentPath): unknown {
  let found = document;
  for (const step of path) {
    if (typeof found !== "object" || found === null) return null;
    if (Array.isArray(found) !== (typeof step === "number")) return null;
    found = Object.hasOwn(found, step) ? (found as Record<string, unknown>)[step] : null;
  }
  return found;
}

/** Converts a number, a boolean or a numeric text to a finite number. Returns null for the rest. */
export function numberOf(found: unknown): number | null {
  const numeric = typeof found === "string" ? NUMBER.test(found) : typeof found !== "object";
  const number = typeof found === "string" ? parseFloat(found) : Number(numeric && found);
  return numeric && Number.isFinite(number) ? number : null;
}
