/**
 * Computes the mean over time of a bucket again after a late row has landed between its readings.
 * Until then, and for good if some of its rows are deleted, that mean is an estimate.
 */
import type { Buckets } from "../../platform/time/buckets.ts";
import { type Clock, toMilliseconds } from "../../platform/time/clock.ts";
import type { Provider } from "../../storage/contract.ts";
import type { BucketSpan, Cell, RollupRow, RollupState } from "../../storage/contract/ingest.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { ROLLUP_DISORDER } from "../../storage/notes/table_kinds.ts";
import { BUCKET, widened } from "../../storage/tables/figures.ts";
import { heldColumn } from "../../storage/tables/held.ts";
import { EVERY_ROW, ROWS_A_WRITE } from "../maintenance/removal.ts";
import { scanPlaced } from "../queries/early_times.ts";
import { MOST_PIECES } from "../queries/held_pieces.ts";
import { Groups, Tally } from "../queries/tally.ts";
import type { RepairBudget } from "./repair_budget.ts";
import type { RollupSource } from "./source.ts";

/** Some devices are always out of order, so a rollup rests longer after each repair. */
const SHORTEST_REST_MS = 10_000;
const REST_GROWTH = 6;
const LONGEST_REST_MS = 3_600_000;
/** After this long without a need for repair, the rests begin again with the shortest. */
const CALM_MS = 600_000;

/** A rest ends this long after the open bucket, but short buckets are repaired several at once. */
const AFTER_CLOSE_MS = 60_000;
const SHORTEST_CUT_REST_MS = 300_000;

const MOST_BUCKETS_A_PART = 5_000;
/** A part with more groups than this reads the rows of all. */
const MOST_LISTED = 500;

type Estimated = readonly [bucket: number, group: Cell[], readings: number];

/** Remembers where a rollup needs a repair, and when it may have the next. */
export class HeldRepairs {
  #span: BucketSpan | undefined;
  /** What a restart would find. It is null until the notes have been read. */
  #noted: BucketSpan | undefined | null = null;
  #restMs = 0;
  #restsUntil = -Infinity;
  #last: { readonly firstBucket: number; readonly at: number } | undefined;
  /** True from the end of a rest until the budget allows the repair. */
  #isQueued = false;

  constructor(
    private readonly rollup: string,
    private readonly buckets: Buckets,
  ) {}

  add(span: BucketSpan | undefined): void {
    if (span === undefined) return;
    this.#span = widened(widened(this.#span, span[0]), span[1]);
    // A backlog in older buckets need not wait for the device that is always out of order.
    if (this.#last !== undefined && span[0] < this.#last.firstBucket) {
      this.#restsUntil = this.#last.at + SHORTEST_REST_MS;
    }
  }

  /** Queues in `budget` once the rollup's own rest is over. */
  isDue(monotonic: number, budget: RepairBudget): boolean {
    if (this.#span === undefined || monotonic < this.#restsUntil) return false;
    if (!this.#isQueued && monotonic > this.#restsUntil + CALM_MS) this.#restMs = 0;
    this.#isQueued = true;
    return budget.allows(this.rollup, monotonic);
  }

  /** Runs `repair` if it is due. One that must wait is noted for a restart. */
  async run(
    provider: Provider,
    clock: Clock,
    budget: RepairBudget,
    repair: (span: BucketSpan) => Promise<void>,
  ): Promise<void> {
    const open = () => NoteStore.open(provider, ROLLUP_DISORDER);
    const stored = async () => Array.fromAsync((await open()).sound(`${this.rollup}/+/+`));
    if (this.#noted === null) {
      // To open an absent store would create it.
      const notes = provider.unopened?.includes(ROLLUP_DISORDER.store) ? await stored() : [];
      for (const { topic } of notes) {
        const [, first, last] = topic.split("/");
        this.add([Number(first), Number(last)]);
      }
      this.#noted = notes.length > 0 ? this.#span : undefined;
    }
    const span = this.#span;
    if (span === undefined) return;
    const isRepaired = this.isDue(clock.monotonic(), budget) &&
      await budget.spend(
        this.rollup,
        clock,
        () => repair(span).finally(() => this.#rest(clock, span)),
      );
    if (!isRepaired) {
      if (`${span}` === `${this.#noted}`) return;
      this.#noted = span;
      return await (await open()).write([this.rollup, ...span].join("/"), true);
    }
    this.#span = undefined;
    if (this.#noted !== undefined) await (await open()).remove(await stored());
    this.#noted = undefined;
  }

  #rest(clock: Clock, [firstBucket]: BucketSpan): void {
    const { buckets } = this;
    const [at, now] = [clock.monotonic(), toMilliseconds(clock.wall())];
    const untilClosed = buckets.end(buckets.start(now)) + AFTER_CLOSE_MS - now;
    this.#restMs = Math.min(LONGEST_REST_MS, REST_GROWTH * this.#restMs || SHORTEST_REST_MS);
    this.#restsUntil = at + Math.min(this.#restMs, Math.max(SHORTEST_CUT_REST_MS, untilClosed));
    this.#last = { firstBucket, at };
    this.#isQueued = false;
  }
}

/** Yields the figures of the stored rows of each bucket in `span` whose mean is an estimate. */
export async function* estimatedBuckets(
  source: RollupSource,
  { upTo, held = [] }: RollupState,
  span: BucketSpan,
): AsyncIterable<RollupRow[]> {
  const { rollup: { by, values }, store, table, buckets } = source;
  const estimated = await findEstimated(source, values.filter((it) => held.includes(it)), span);
  for (const part of partsOf(estimated)) {
    const wanted = new Groups(() => new Set<number>());
    for (const [bucket, group] of part) wanted.of(group).add(bucket);
    const lists = by.map((name, i) => [name, [...new Set(part.map((it) => it[1][i]))]] as const);
    const among = new Map(wanted.sorted().length <= MOST_LISTED ? lists : []);
    const scan = { ...source.scanOf(part[0][0], buckets.end(part.at(-1)![0])), among };
    const tally = new Tally();
    for await (const rows of scanPlaced(store, table, scan)) {
      for (const [id, at, ...cells] of rows) {
        const isWanted = wanted.find(cells.slice(0, by.length))?.has(buckets.start(at));
        if (isWanted && id <= upTo) source.add(tally, id, at, cells);
      }
    }
    const rows = [...tally.rows()];
    while (rows.length > 0) yield rows.splice(0, ROWS_A_WRITE);
  }
}

/** Returns them in the order of time, without those that have too many readings to be sorted. */
async function findEstimated(
  { rollup: { name: table, by, values: all }, store }: RollupSource,
  values: readonly string[],
  [from, last]: BucketSpan,
): Promise<Estimated[]> {
  const counted = [...values, ...all.filter((value) => !values.includes(value))];
  const columns = [...by, ...values.map(heldColumn), ...counted.map((value) => `${value}_count`)];
  const found: Estimated[] = [];
  const scan = { ...EVERY_ROW, table, time: BUCKET, from, to: last + 1, columns };
  for await (const rows of store.scan(scan)) {
    for (const [, bucket, ...group] of rows) {
      const counts = group.splice(by.length + values.length).map(Number);
      const isEstimate = group.splice(by.length).some((mean, i) => mean === null && counts[i] > 0);
      const readings = counts.reduce((a, b) => a + b, 0);
      if (isEstimate && readings <= MOST_PIECES) found.push([bucket, group, readings]);
    }
  }
  return found.sort(([a], [b]) => a - b);
}

function* partsOf(all: readonly Estimated[]): Generator<Estimated[]> {
  const part: Estimated[] = [];
  let readings = 0;
  for (const each of all) {
    if ((readings += each[2]) > MOST_PIECES || part.length === MOST_BUCKETS_A_PART) {
      yield part.splice(0);
      readings = each[2];
    }
    part.push(each);
  }
  if (part.length > 0) yield part;
}
