/** Turns a piece of a scan, as a worker sends it, into rows. */
import type { Column } from "../../../config/ingest/table.ts";
import { topicLevel } from "../../../topics/level.ts";
import { LONGEST_CELL, type ScannedRow } from "../../contract/ingest.ts";
import { numberIn } from "../../tables/column_values.ts";
import { SHORT_DOCUMENT_BYTES } from "../../tables/long_documents.ts";
import type { ScanPiece } from "./scan.ts";

/** Valid JSON never contains this character. */
export const BETWEEN_DOCUMENTS = "\x01";

/** A cell that holds the topic or the JSON value from which its column is yet to be computed. */
export type RawCell = readonly [at: number, source: Column["source"]];

/**
 * Computes the raw cells, and puts each short document in the place of its size, which is the last cell.
 *
 * For example, `rows` is `[["home/attic","21.5",12]]`, and `documents` is `\x01{"t":"21.5"}`. If the first
 * cell is raw for level 2 of the topic and the second for a number, the row becomes
 * `["attic", 21.5, '{"t":"21.5"}']`.
 */
export function rowsOfPiece({ rows: text, documents, cursor }: ScanPiece): ScannedRow[] {
  const rows = JSON.parse(text);
  for (const [at, source] of cursor.raw) {
    if ("path" in source) { for (const row of rows) row[at] = numberIn(row[at], source); }
    else {
      const levels = new Map<string, string | null>();
      for (const row of rows) {
        if (!levels.has(row[at])) levels.set(row[at], levelOf(row[at], source.level));
        row[at] = levels.get(row[at]);
      }
    }
  }
  const short = documents === "" ? [] : documents.slice(1).split(BETWEEN_DOCUMENTS);
  // Another program can store any text. If that upsets the count, the sizes stay in the rows.
  if (short.length !== rows.length) return rows;
  for (let i = 0; i < rows.length; i++) {
    const last = rows[i].length - 1;
    if (rows[i][last] <= SHORT_DOCUMENT_BYTES) rows[i][last] = short[i];
  }
  return rows;
}

function levelOf(topic: string, level: number): string | null {
  const text = topicLevel(topic, level);
  return text !== null && text.length > LONGEST_CELL
    ? [...text].slice(0, LONGEST_CELL).join("")
    : text;
}
