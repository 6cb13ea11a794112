/** Reads a query's figures into a sink, from the table or from one rollup. */
import { EARLIEST, LATEST } from "../../../platform/time/buckets.ts";
import type { IngestScan, RollupState, ScannedRow } from "../../../storage/contract/ingest.ts";
import { BUCKET, figureColumns } from "../../../storage/tables/figures.ts";
import type { KeptRollup } from "../../rollups/rollup.ts";
import { withPlace } from "../early_times.ts";
import type { FigureSink } from "../figure_sink.ts";
import { mixesTopics, narrowed, type SpanReader } from "../increases.ts";
import type { Inquiry } from "./inquiry.ts";

export async function addFromTable(inquiry: Inquiry, sink: FigureSink): Promise<void> {
  const rows = rowsFor(inquiry, sink);
  await fromRows(inquiry, rows, sink.addRow);
  await finishIncreases(
    inquiry,
    sink,
    (...span) => inquiry.read(narrowed(rows, ...span), sink.addNeighbour),
  );
}

/**
 * Returns false if the rollup cannot be used, for example if its intervals do not line up with
 * those of the query. Three parts of the result are computed from the original table: the partial
 * intervals at both ends of the time range, the rows inserted since the rollup's last update, and
 * the values that are still being filled.
 */
export async function addFromRollup(
  inquiry: Inquiry,
  sink: FigureSink,
  kept: KeptRollup,
  { upTo, since = EARLIEST, unfilled = [] }: RollupState,
): Promise<boolean> {
  const { time, by, values, from: first = EARLIEST, to: end = LATEST } = inquiry.query;
  const { rollup, buckets: stored } = kept;
  const from = first <= since ? since : stored.end(first - 1);
  const to = end >= LATEST ? LATEST : stored.start(end);
  const choice = kept.translate(inquiry.query.choice);
  if (from >= to || choice === undefined) return false;
  // A reload may have removed a value while the query waited.
  const isCounted = (value: string) => rollup.values.includes(value) && !unfilled.includes(value);
  const counted = sink.only((i) => isCounted(values[i]));
  const names = figureColumns(values.filter((_, i) => counted.wanted[i])).map(({ name }) => name);
  const rest = sink.only((i) => !counted.wanted[i]);
  const own = rowsFor(inquiry, sink);
  if (sink.increases !== undefined) {
    const read = (scan: IngestScan) => inquiry.pieces(scan);
    if (rest.wanted.includes(true) || await mixesTopics(rollup, own, values, read)) return false;
  }
  const columns = [...sink.increases?.columns ?? by, ...names];
  const scan = { ...choice, table: rollup.name, time: BUCKET, from, to, columns };
  for await (const rows of inquiry.pieces(scan)) {
    for (const row of rows) if (!counted.addFigures(row, stored.end(row[1]))) return false;
  }
  if (rest.wanted.includes(true)) {
    await fromRows(inquiry, { ...own, from, to }, (row) => row[0] > upTo || rest.addRow(row));
  }
  for (const edge of [{ from: first, to: from }, { from: to, to: end }]) {
    if (edge.from >= edge.to) continue;
    await inquiry.read({ ...own, ...edge }, sink.addRow);
    if (edge.from >= inquiry.cutoff) continue;
    // No row is missing from a part of a bucket that never had any.
    let hadRows = edge.from < since;
    const bucket = { ...scan, from: stored.start(edge.from), to: edge.to };
    if (!hadRows) await inquiry.read(bucket, () => hadRows = true);
    if (hadRows) inquiry.rowsFrom = Math.min(inquiry.rowsFrom, edge.from);
  }
  // A counter's neighbouring readings come from the rows as far as the intervals that the range
  // touches, and from the rollup beyond them.
  const lowest = first <= since ? EARLIEST : stored.start(first);
  const highest = end >= LATEST ? LATEST : stored.end(end - 1);
  const fresh = { ...own, time: "_id", from: upTo + 1, to: undefined };
  await inquiry.read(withPlace(inquiry.table, time, fresh), ([id, , at, ...cells]) => {
    if (typeof at !== "number") return;
    if (at >= from && at < to) sink.addRow([id, at, ...cells]);
    else if (at < lowest || at >= highest) sink.addNeighbour([id, at, ...cells]);
  });
  await finishIncreases(inquiry, sink, async (near, far, among) => {
    const parts = [
      [own, Math.max(near, lowest), Math.min(far, highest), sink.addNeighbour],
      [scan, near, Math.min(far, lowest), sink.addNeighbourFigures],
      [scan, Math.max(near, highest), far, sink.addNeighbourFigures],
    ] as const;
    for (const [source, from, to, take] of parts) {
      if (from < to) await inquiry.read(narrowed(source, from, to, among), take);
    }
  });
  return true;
}

function rowsFor(inquiry: Inquiry, { increases }: FigureSink): IngestScan {
  const { by, values } = inquiry.query;
  return { ...inquiry.scan, columns: [...increases?.columns ?? by, ...values] };
}

async function finishIncreases(
  inquiry: Inquiry,
  sink: FigureSink,
  read: SpanReader,
): Promise<void> {
  if (sink.increases === undefined) return;
  await sink.finish(read, () => inquiry.makeRoomForAnswer());
  for (const guess of sink.increases.guesses) inquiry.guesses.add(guess);
  inquiry.discardScratch();
}

function fromRows(
  inquiry: Inquiry,
  scan: IngestScan,
  add: (row: ScannedRow) => void,
): Promise<void> {
  inquiry.rowsFrom = Math.min(inquiry.rowsFrom, scan.from ?? EARLIEST);
  return inquiry.read(scan, add);
}
