/** Reads a query's figures into a sink, from the table or from one rollup. */
import { EARLIEST, LATEST } from "../../../platform/time/buckets.ts";
import { toMilliseconds } from "../../../platform/time/clock.ts";
import type {
  Cell,
  IngestScan,
  RollupState,
  ScannedRow,
} from "../../../storage/contract/ingest.ts";
import { BUCKET, layoutOf, readFigures } from "../../../storage/tables/figures.ts";
import type { KeptRollup } from "../../rollups/rollup.ts";
import { type Aggregates, EveryRow } from "../collectors.ts";
import { isIncrease } from "../counters/kinds.ts";
import { withPlace } from "../early_times.ts";
import type { FigureSink } from "../figure_sink.ts";
import {
  type CoarserReadings,
  Increases,
  mixesTopics,
  narrowed,
  type SpanReader,
} from "../increases.ts";
import { wantsMean } from "../query.ts";
import type { ResultMemory } from "../result_memory.ts";
import type { Kept } from "../tally.ts";
import type { Inquiry } from "./inquiry.ts";

export type AggregateMemory = ResultMemory<(Kept | undefined)[], Aggregates>;

/** The sources that help with an increase. */
interface OtherSources {
  /** Gives the readings just before the range, if the source has lost them. */
  readonly coarser?: KeptRollup;
  /** Takes over parts of the range, once the source is known to fit. */
  readonly finer?: { addIncreases(): Promise<void> };
}

/** @param device the columns that tell devices apart */
export function increasesFor(inquiry: Inquiry, device: readonly string[]): Increases {
  const { figures, from = EARLIEST, to = LATEST } = inquiry.query;
  return new Increases(
    device,
    figures.filter(isIncrease),
    { from, to, now: toMilliseconds(inquiry.clock.wall()) },
    () => inquiry.collect<Cell[], EveryRow>(EveryRow),
  );
}

/** Reads a rollup, or else the table. Returns false if the rollup cannot be used. */
export async function addFromSource(
  inquiry: Inquiry,
  sink: FigureSink,
  kept: KeptRollup | undefined,
  others: OtherSources = {},
): Promise<boolean> {
  if (kept) return await kept.reading((state) => addFromRollup(inquiry, sink, kept, state, others));
  await addFromTable(inquiry, sink, others);
  return true;
}

async function addFromTable(
  inquiry: Inquiry,
  sink: FigureSink,
  others: OtherSources,
): Promise<void> {
  const rows = rowsFor(inquiry, sink);
  await fromRows(inquiry, rows, sink.addRow);
  await finishIncreases(
    inquiry,
    sink,
    others,
    (...span) => inquiry.read(narrowed(rows, ...span), sink.addNeighbour),
  );
}

/**
 * Returns false if the rollup cannot be used, for example if its intervals do not line up with
 * those of the query. Three parts of the result are computed from the original table: the partial
 * intervals at both ends of the time range, the rows inserted since the rollup's last update, and
 * the values that are still being filled.
 */
async function addFromRollup(
  inquiry: Inquiry,
  sink: FigureSink,
  kept: KeptRollup,
  { upTo, since = EARLIEST, unfilled = [], held }: RollupState,
  others: OtherSources,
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
  const layout = layoutOf(
    values.filter((_, i) => counted.wanted[i]),
    wantsMean(inquiry.query) ? held : [],
  );
  const rest = sink.only((i) => !counted.wanted[i]);
  const own = rowsFor(inquiry, sink);
  if (sink.increases !== undefined) {
    const read = (scan: IngestScan) => inquiry.pieces(scan);
    if (rest.wanted.includes(true) || await mixesTopics(rollup, own, values, read)) return false;
  }
  const columns = [...sink.increases?.columns ?? by, ...layout.columns];
  const scan = { ...choice, table: rollup.name, time: BUCKET, from, to, columns };
  for await (const rows of inquiry.pieces(scan)) {
    for (const row of rows) if (!counted.addFigures(row, layout, stored.end(row[1]))) return false;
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
  const addNeighbourFigures = (row: ScannedRow) => sink.addNeighbourFigures(row, layout);
  await finishIncreases(inquiry, sink, others, async (near, far, among) => {
    const parts = [
      [own, Math.max(near, lowest), Math.min(far, highest), sink.addNeighbour],
      [scan, near, Math.min(far, lowest), addNeighbourFigures],
      [scan, Math.max(near, highest), far, addNeighbourFigures],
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
  { coarser, finer }: OtherSources,
  read: SpanReader,
): Promise<void> {
  if (sink.increases === undefined) return;
  await finer?.addIncreases();
  const earlier = coarser && coarserReadings(inquiry, sink.increases.columns, coarser);
  await sink.finish(read, () => inquiry.makeRoomForAnswer(), earlier);
  for (const guess of sink.increases.guesses) inquiry.guesses.add(guess);
  inquiry.discardScratch();
}

/** It does not block the rollup's updates, since two queries could then wait for each other. */
function coarserReadings(
  inquiry: Inquiry,
  device: readonly string[],
  kept: KeptRollup,
): CoarserReadings | undefined {
  const { values } = inquiry.query;
  const choice = kept.translate(inquiry.query.choice);
  if (choice === undefined) return undefined;
  const own = values.filter((value) => kept.rollup.values.includes(value));
  const layout = layoutOf(own);
  const columns = [...device, ...layout.columns];
  const scan = { ...choice, table: kept.rollup.name, time: BUCKET, columns };
  return {
    buckets: kept.buckets,
    read: (span, take) =>
      inquiry.read(narrowed(scan, ...span), ([, , ...cells]) => {
        const figures = readFigures(cells.splice(device.length), layout);
        take(cells, values.map((value) => figures[own.indexOf(value)]));
      }),
  };
}

function fromRows(
  inquiry: Inquiry,
  scan: IngestScan,
  add: (row: ScannedRow) => void,
): Promise<void> {
  inquiry.rowsFrom = Math.min(inquiry.rowsFrom, scan.from ?? EARLIEST);
  return inquiry.read(scan, add);
}
