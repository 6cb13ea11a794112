/**
 * Formats the result of a query on an ingest table (an SQL table of published messages) as JSON or
 * CSV.
 */
import { Buffer } from "node:buffer";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { ColumnType } from "../../config/ingest_table.ts";
import type { QueryResult } from "../../ingest/query.ts";
import { EARLIEST, LATEST, type Zone } from "../../platform/buckets.ts";
import type { Cell } from "../../storage/ingest.ts";
import type { HttpResponse } from "../http/message.ts";

/** The number of characters that are formatted before yielding to the event loop. */
const CHARACTERS_A_TURN = 64 * 1024;

export interface Presentation {
  readonly table: string;
  readonly types: ReadonlyMap<string, ColumnType>;
  readonly zone: Zone;
  readonly csv: boolean;
}

export async function answerResponse(
  answer: QueryResult,
  { table, types, zone, csv }: Presentation,
): Promise<HttpResponse> {
  const columns = [answer.columns.includes("time") ? "_time" : "time", ...answer.columns];
  const isTime = columns.map((column, i) => i === 0 || types.get(column) === "TIMESTAMP");
  const keys = columns.map((column) => `${JSON.stringify(column)}:`);
  const shown = (cell: Cell, i: number) =>
    isTime[i] && typeof cell === "number" && cell >= EARLIEST && cell < LATEST
      ? zone.text(cell)
      : cell;
  const parts: Uint8Array[] = [];
  let text = csv
    ? `${columns}\r\n`
    : `${JSON.stringify({ table, source: answer.source }).slice(0, -1)},"rows":[`;
  let returned = 0;
  for (const row of answer.rows) {
    const cells = row.map(shown);
    if (csv) text += `${cells.map(csvCell)}\r\n`;
    else {text += `${returned > 0 ? "," : ""}{${
        cells.map((cell, i) => keys[i] + JSON.stringify(cell))
      }}`;}
    returned++;
    if (text.length < CHARACTERS_A_TURN) continue;
    parts.push(Buffer.from(text));
    text = "";
    await nextTurn();
  }
  parts.push(Buffer.from(csv ? text : `${text}],"returned":${returned}}`));
  return {
    status: 200,
    contentType: csv ? "text/csv; charset=utf-8" : "application/json",
    body: Buffer.concat(parts),
  };
}

/**
 * Formats one CSV cell. To prevent formula injection in spreadsheets, an apostrophe is put before
 * text that looks like a formula.
 *
 * Some spreadsheets start a new cell at a semicolon, tab or line break, even inside quotes. Text
 * after those characters is therefore protected too.
 */
function csvCell(cell: Cell): string {
  if (typeof cell !== "string") return String(cell ?? "");
  const text = cell.replace(/(^|[;\t\r\n])(?=[ "]*[=+\-@＝＋－＠])/g, "$1'");
  return /[",;\t\r\n]|^$/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}
