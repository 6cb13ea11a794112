import { StorageFailure } from "../../storage/contract.ts";
import type { IngestStore, ScannedRow } from "../../storage/contract/ingest.ts";
import { withPlace } from "./early_times.ts";
import type { TableQuery } from "./query.ts";
import { EVERY_ROW } from "../maintenance/removal.ts";
import type { TableCounts } from "../table_counts.ts";

/**
 * The number of recent rows that are checked for NULL in a time column. The check runs once for
 * each time column after the broker starts.
 */
const EXAMINED_ROWS = 10_000;

/**
 * A query time below this value was probably given in seconds instead of milliseconds. As a Unix
 * time in milliseconds, it would be before 1974.
 */
const PROBABLY_SECONDS = 1e11;

export async function notesOnTimes(
  store: IngestStore,
  counts: TableCounts | undefined,
  { table, time, from, to }: TableQuery,
): Promise<Record<"range" | "untimed", string[]>> {
  const notes = { range: [] as string[], untimed: [] as string[] };
  if ([from, to].some((ms) => ms !== undefined && ms >= 1e9 && ms < PROBABLY_SECONDS)) {
    notes.range.push(
      "The range begins or ends before 1974. A number in from or to means milliseconds.",
    );
  }
  if (time === "_received_at" || counts === undefined) return notes;
  const { lastWithoutTime, examinedTimes } = counts;
  if (!examinedTimes.has(time)) {
    const stored = await newestWithoutTime(store, table, time);
    lastWithoutTime.set(time, Math.max(stored, lastWithoutTime.get(time) ?? -Infinity));
    examinedTimes.add(time);
  }
  if (lastWithoutTime.get(time)! > (from ?? -Infinity)) {
    notes.untimed.push(
      `The table has rows without a time in the column ${time}, and this answer leaves them out. ` +
        "Write time=received_at to include them.",
    );
  }
  return notes;
}

/**
 * Returns the arrival time of the newest row that `column` gives no place. Only recent rows are
 * searched. Returns -Infinity if none is found.
 */
async function newestWithoutTime(
  store: IngestStore,
  table: number,
  column: string,
): Promise<number> {
  const [newest] = (await store.query({ table, conditions: [], limit: 1 })).rows;
  let at = -Infinity;
  const scan = store.scan(withPlace(store.tables[table], column, {
    ...EVERY_ROW,
    table: store.tables[table].name,
    time: "_id",
    from: (newest?.id ?? 0) - EXAMINED_ROWS,
    among: new Map([[column, [null]]]),
    columns: ["_received_at"],
  }));
  for await (const rows of scan) {
    for (const [, , place, received] of rows) {
      if (place === null) at = Math.max(at, Number(received));
    }
  }
  return at;
}

/** Full storage may refuse to open the notes. The query then gets its answer, with a warning. */
export function assuming(time: number): (error: unknown) => number | Promise<never> {
  return (error) => error instanceof StorageFailure ? time : Promise.reject(error);
}

/**
 * Returns a warning for the client if retention may have deleted rows that its query needs.
 * @param from the earliest time for which the query read raw rows instead of precomputed aggregates
 * @param cutoff the time before which retention deletes rows
 * @param oldestImported returns the earliest time of the rows that were imported into the table
 */
export async function notesOnRetention(
  store: IngestStore,
  table: string,
  from: number,
  cutoff: number,
  oldestImported: (table: string) => Promise<number>,
): Promise<string[]> {
  if (from >= cutoff) return [];
  // Retention deletes the oldest rows first, so only imported ones are missing while the first exists.
  const scan = store.scan({ ...EVERY_ROW, table, time: "_id", from: 1, to: 2, columns: [] });
  const first: readonly ScannedRow[] = (await Array.fromAsync(scan)).flat();
  if (first.length > 0 && await oldestImported(table).catch(assuming(0)) >= cutoff) return [];
  return [
    `Retention deletes the rows that were received before ${new Date(cutoff).toISOString()}. ` +
    "No rollup replaces all of these rows for this query, so the answer may lack older data.",
  ];
}
