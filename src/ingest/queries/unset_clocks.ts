/** Finds out whether an answer lacks rows because they are dated before 1975. */
import type { IngestScan, ScannedRow } from "../../storage/ingest.ts";
import { FIRST_VALID_TIME } from "../../storage/tables/times.ts";
import { inOrder } from "./collectors.ts";
import { groupOf } from "./figure_sink.ts";
import type { TableQuery } from "./query.ts";

/** With more such rows than this, the note is given without reading the rest. */
const MOST_EXAMINED = 50_000;

export const NOTE_ON_UNSET_CLOCK =
  "This answer may lack readings from a device or gateway whose clock was not set. " +
  "They are dated far in the past, usually in 1970.";

type ScanReader = (scan: IngestScan) => AsyncIterable<readonly ScannedRow[]>;

/** @param scan the scan with which the query reads its table */
export async function lacksUndatedRows(
  { kind, by, values, skipsNull, from = -Infinity, to = Infinity }: TableQuery,
  scan: IngestScan,
  read: ScanReader,
): Promise<boolean> {
  const isLast = kind === "last";
  if (to <= FIRST_VALID_TIME || !isLast && scan.from === undefined) return false;
  const device = isLast ? by : ["_topic"];
  const keyOf = (row: ScannedRow) => JSON.stringify(groupOf(row, device.length));
  const columns = [...device, "_received_at", ...values];
  let examined = 0;
  for (const present of isLast && skipsNull ? values : [undefined]) {
    const lastIds = new Map<string, number>();
    const undated = { ...scan, present, columns, from: undefined, to: FIRST_VALID_TIME };
    for await (const rows of read(undated)) {
      for (const row of rows) {
        const [received, ...cells] = row.slice(2 + device.length);
        const isDated = Number(received) >= FIRST_VALID_TIME;
        if (isDated && (Number(received) < from || Number(received) >= to)) continue;
        const isEmpty = cells.length > 0 && cells.every((cell) => cell === null);
        if (!isLast && (row[1] >= from || isEmpty)) continue;
        if (!isLast && isDated) return true;
        lastIds.set(keyOf(row), Math.max(row[0], lastIds.get(keyOf(row)) ?? 0));
      }
      examined += rows.length;
      if (examined > MOST_EXAMINED) return true;
    }
    if (lastIds.size === 0) continue;
    // A row is not missed if it arrived before the last value, or before a row older than the range.
    const range = isLast ? {} : { from: FIRST_VALID_TIME, to: from };
    const newest = new Map<string, ScannedRow>();
    for await (const rows of read({ ...scan, ...range, present, columns, newestBy: device })) {
      for (const row of rows) {
        const key = keyOf(row);
        if (lastIds.has(key) && inOrder(row, newest.get(key) ?? row) >= 0) newest.set(key, row);
      }
    }
    if (lastIds.entries().some(([key, id]) => id > (newest.get(key)?.[0] ?? 0))) return true;
  }
  return false;
}
