/** Formats the result of a query on a table as JSON or CSV. */
import { Buffer } from "node:buffer";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { ColumnType } from "../../config/ingest/table.ts";
import type { QueryResult } from "../../ingest/queries/query.ts";
import { EARLIEST, LATEST, type Zone } from "../../platform/time/buckets.ts";
import type { Cell } from "../../storage/contract/ingest.ts";
import type { HttpResponse } from "../../listeners/http/message.ts";
import type { Spool } from "../../listeners/http/spool.ts";
import { type CsvFormat, csvHeader, csvLine, csvTime } from "./csv.ts";
import { isLabel } from "../topics/measurements.ts";

/** The number of characters that are formatted before yielding to the event loop. */
const CHARACTERS_A_TURN = 64 * 1024;
const MOST_TIMES = 10_000;

interface Presentation {
  readonly table: string;
  readonly types: ReadonlyMap<string, ColumnType>;
  readonly zone: Zone;
  /** Undefined for JSON. */
  readonly csv: CsvFormat | undefined;
  /** More fields for a JSON answer. */
  readonly more?: object;
  /** Warnings about data that may be missing from the result. */
  readonly notes: readonly string[];
  /** Some of the notes again, by their subject. */
  readonly notesOn?: Readonly<Record<string, readonly string[]>>;
}

/**
 * The caller must not dispose the result afterwards; that is done here. A result in a temporary
 * file is formatted while the client reads. A result in memory is formatted at once, because its
 * text takes much less memory than its rows.
 */
export async function answerResponse(
  answer: QueryResult,
  presentation: Presentation,
  spool: Spool,
): Promise<HttpResponse> {
  const contentType = presentation.csv ? "text/csv; charset=utf-8" : "application/json";
  const pieces = textOf(answer, presentation);
  const close = () => answer[Symbol.dispose]();
  const body = answer.large
    ? { length: undefined, pieces, close }
    : await spool.store(presentation.table, pieces).finally(close);
  // CSV has no place for notes, so they are also sent as headers.
  const headers = presentation.notes.map((note) =>
    ["Saguin-Note", note.replace(/[^ -~]/g, "?")] as const
  );
  return { status: 200, contentType, body, headers };
}

async function* textOf(
  answer: QueryResult,
  { table, types, zone, csv, notes, notesOn, more }: Presentation,
): AsyncGenerator<Uint8Array> {
  const columns = [answer.columns.includes("time") ? "_time" : "time", ...answer.columns];
  const isTime = columns.map((column, i) => i === 0 || types.get(column) === "TIMESTAMP");
  const keys = columns.map((column, i) => `${i > 0 ? "," : ""}${JSON.stringify(column)}:`);
  // The series of a plot repeat the same times.
  const times = new Map<number, string>();
  const timeText = (at: number) => {
    if (times.size === MOST_TIMES) times.clear();
    return times.getOrInsertComputed(at, () => csvTime(zone.text(at), csv ?? "csv"));
  };
  const shown = (cell: Cell, i: number) =>
    isTime[i] && typeof cell === "number" && cell >= EARLIEST && cell < LATEST
      ? timeText(cell)
      : cell;
  const mayBeNumber = columns.map((name) => !types.has(name) && !isLabel(name));
  const noted = { notes, notes_on: notesOn };
  const head = { table, source: answer.source, ...notes.length > 0 && noted, ...more };
  let text = csv ? csvHeader(columns, csv) : `${JSON.stringify(head).slice(0, -1)},"rows":[`;
  let returned = 0;
  for await (const rows of answer.batches) {
    for (const row of rows) {
      if (csv) text += csvLine(row.map(shown), csv, (i) => mayBeNumber[i]);
      else {
        text += returned > 0 ? ",{" : "{";
        for (let i = 0; i < row.length; i++) {
          text += keys[i] + (row[i] === null ? "null" : JSON.stringify(shown(row[i], i)));
        }
        text += "}";
      }
      returned++;
      if (text.length < CHARACTERS_A_TURN) continue;
      yield Buffer.from(text);
      text = "";
      await nextTurn();
    }
  }
  yield Buffer.from(csv ? text : `${text}],"returned":${returned}}`);
}
