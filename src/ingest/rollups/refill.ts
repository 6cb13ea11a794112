import type { RollupRow, RollupState } from "../../storage/ingest.ts";
import { Tally } from "../queries/tally.ts";
import { isCounted, type RollupSource } from "./source.ts";

/** A part ends with the bucket that takes it beyond this many source rows. */
const ROWS_A_PART = 20_000;

/** The rows of a bucket are found again by blocks of this many ids. */
const BLOCK = 1_024;

interface RowsOfBucket {
  count: number;
  readonly blocks: number[];
}

/**
 * Computes the figures of the counted rows again, and yields them in parts of whole buckets. A part
 * can therefore replace what is stored, and may be written again after a kill.
 *
 * A time column need not have an index. So a first pass notes where the rows of each bucket are.
 */
export async function* wholeBuckets(
  source: RollupSource,
  state: RollupState,
  progress: (rows: number) => void,
): AsyncIterable<RollupRow[]> {
  const places = await placesOf(source.of({ by: [], values: [] }), state);
  let [starts, blocks, waiting, done] = [new Set<number>(), new Set<number>(), 0, 0];
  const all = Float64Array.from(places.keys()).sort();
  for (const start of all) {
    const place = places.get(start)!;
    starts.add(start);
    for (const block of place.blocks) blocks.add(block);
    if ((waiting += place.count) < ROWS_A_PART && start !== all.at(-1)) continue;
    yield await figuresOf(source, state, starts, blocks);
    progress(done += waiting);
    [starts, blocks, waiting] = [new Set(), new Set(), 0];
  }
}

async function placesOf(
  source: RollupSource,
  { upTo, since }: RollupState,
): Promise<Map<number, RowsOfBucket>> {
  const places = new Map<number, RowsOfBucket>();
  for await (const rows of upTo === 0 ? [] : source.byId(0, upTo)) {
    for (const [id, , at] of rows) {
      if (!isCounted(at, since)) continue;
      const [start, block] = [source.buckets.start(at), Math.floor(id / BLOCK)];
      let place = places.get(start);
      if (place === undefined) places.set(start, place = { count: 0, blocks: [block] });
      else if (place.blocks.at(-1) !== block) place.blocks.push(block);
      place.count++;
    }
  }
  return places;
}

async function figuresOf(
  source: RollupSource,
  { upTo, since }: RollupState,
  starts: ReadonlySet<number>,
  blocks: ReadonlySet<number>,
): Promise<RollupRow[]> {
  const tally = new Tally();
  for (const first of blocks) {
    if (blocks.has(first - 1)) continue;
    let end = first + 1;
    while (blocks.has(end)) end++;
    for await (const rows of source.byId(first * BLOCK - 1, Math.min(upTo, end * BLOCK - 1))) {
      for (const [id, , at, ...cells] of rows) {
        if (!isCounted(at, since) || !starts.has(source.buckets.start(at))) continue;
        source.add(tally, id, at, cells);
      }
    }
  }
  return [...tally.rows()];
}
