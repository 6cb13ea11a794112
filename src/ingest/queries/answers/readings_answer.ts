/** The answers that list a table's own rows: all of them, or those in which a value changes. */
import { EARLIEST } from "../../../platform/time/buckets.ts";
import type { Cell, IngestScan, ScannedRow } from "../../../storage/contract/ingest.ts";
import type { WillNotes } from "../../facts/wills.ts";
import { changesIn } from "../changes.ts";
import { EveryRow, NewestRows } from "../collectors.ts";
import type { QueryResult } from "../query.ts";
import { NEWEST, NEWEST_BEFORE, SeriesEnds } from "../series_ends.ts";
import { type Inquiry, resultOf } from "./inquiry.ts";

export async function answerReadings(
  inquiry: Inquiry,
  scans = [inquiry.scan],
): Promise<QueryResult> {
  const { table, columns } = inquiry.scan;
  const memory = inquiry.collect<Cell[], EveryRow>(EveryRow);
  for (const scan of scans) {
    await inquiry.read(scan, (row) => memory.collector.add(inquiry.groupOf(row), row));
  }
  return await resultOf(
    table,
    columns,
    memory,
    ([group, time, , cells]) => [time, ...group, ...cells],
  );
}

/** Returns the rows in which the only value changes, after the state that each series began with. */
export async function answerChanges(
  inquiry: Inquiry,
  wills: WillNotes | undefined,
): Promise<QueryResult> {
  const { by, values: [value], from, limit = Infinity, withRepeats, skipsNull } = inquiry.query;
  const asked = { ...inquiry.scan, present: skipsNull ? value : undefined };
  const ends = wills && await SeriesEnds.of(
    asked,
    by,
    wills.of(asked.table),
    (scan, only) => inquiry.applyWills(wills, scan, only),
  );
  const scan = ends?.scan ?? asked;
  const before = from === undefined
    ? undefined
    : { ...scan, from: undefined, to: from, newestBy: by };
  const result = ends?.lastEarlyId
    ? await readingsWithEnds(inquiry, ends, before)
    : await answerReadings(inquiry, before ? [scan, before] : [scan]);
  if (withRepeats) return result;
  return { ...result, batches: changesIn(result.batches, from ?? EARLIEST, limit) };
}

/** The scans pass each series' newest row anyway, so the Wills are judged without another. */
async function readingsWithEnds(
  inquiry: Inquiry,
  ends: SeriesEnds,
  before: IngestScan | undefined,
): Promise<QueryResult> {
  const { table, columns } = inquiry.scan;
  const memory = inquiry.collect<Cell[], EveryRow>(EveryRow);
  const newest = inquiry.collect<ScannedRow[], NewestRows>(NewestRows);
  for (const scan of before ? [ends.scan, before] : [ends.scan]) {
    await inquiry.read(scan, (row) => {
      const group = inquiry.groupOf(row);
      memory.collector.add(group, row);
      newest.collector.add(group, NEWEST, row, ends);
      if (scan === before) newest.collector.add(group, NEWEST_BEFORE, row);
    });
  }
  await ends.finish(newest);
  inquiry.discardScratch();
  for (const scan of before ? ends.scansForStarts(before) : []) {
    await inquiry.read(scan, (row) => memory.collector.add(inquiry.groupOf(row), row));
  }
  const result = await resultOf(
    table,
    columns,
    memory,
    ([group, time, id, cells]) => [time, ...group, ...cells, id],
  );
  return { ...result, batches: ends.placed(result.batches) };
}
