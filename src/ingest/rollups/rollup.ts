import { columnsOf, type IngestTable, type Rollup } from "../../config/ingest/table.ts";
import { Buckets, EARLIEST, LATEST, Zone } from "../../platform/time/buckets.ts";
import {
  type Clock,
  datedFrom,
  fromMilliseconds,
  toMilliseconds,
} from "../../platform/time/clock.ts";
import { Serial } from "../../platform/async/serial.ts";
import type { Provider } from "../../storage/contract.ts";
import type {
  IngestScan,
  IngestStore,
  RollupRow,
  RollupState,
  RowChoice,
} from "../../storage/contract/ingest.ts";
import { BUCKET, type Correction } from "../../storage/tables/figures.ts";
import { covers } from "../../topics/filter.ts";
import { scanPlaced, timestampColumn } from "../queries/early_times.ts";
import { estimatedBuckets, HeldRepairs } from "./held_repairs.ts";
import { placeOnce } from "./placed.ts";
import type { RepairBudget } from "./repair_budget.ts";
import { wholeBuckets } from "./refill.ts";
import { EVERY_ROW, removeAll, removeChosen, ROWS_A_WRITE } from "../maintenance/removal.ts";
import { RollupCorrections } from "./corrections.ts";
import { isCounted, RollupSource } from "./source.ts";
import { Groups, Tally } from "../queries/tally.ts";
import type { UndatedRetention } from "../../broker/undated.ts";

/** Up to this many rows, a search for early times costs too little to store a note of it. */
const MOST_SEARCHED_AGAIN = 10_000;

/** A number of rows for each group, bucket and value of a rollup. */
export type BucketCounts = Groups<Map<number, number[]>>;

/**
 * Keeps one rollup up to date. A rollup is a table of aggregates per time interval, computed from a
 * source table.
 *
 * Source rows are aggregated in id order. The id of the last aggregated row is stored in the same
 * transaction as the aggregates. This counts each row exactly once, even if it arrives late or the
 * broker crashes.
 *
 * Methods that change the rollup must not be called concurrently.
 */
export class KeptRollup {
  readonly buckets: Buckets;
  /** True while a new rollup is being computed from the existing rows of its source table. */
  filling = false;
  /** Resolves when queries may read the rollup after a start. */
  ready: Promise<void> | undefined;
  readonly repairs: HeldRepairs;
  #state: RollupState | undefined;
  /** The rows up to this id were counted by an earlier run, so no clock step moves them. */
  #upToAtStart: number | undefined;
  #placed = false;
  /** The last cutoff that retention has dealt with. */
  #trimmedTo: number | undefined;
  #source: RollupSource;
  readonly #writes = new Serial();
  readonly #readers = new Set<Promise<unknown>>();

  /** @param filters the MQTT topic filters whose messages are stored in the source table `table` */
  constructor(
    public rollup: Rollup,
    public table: IngestTable,
    public filters: readonly string[],
    private readonly store: IngestStore,
    temporaryFolder?: string,
  ) {
    this.buckets = new Buckets(rollup.every, new Zone(rollup.timeZone));
    this.repairs = new HeldRepairs(rollup.name, this.buckets);
    this.#source = new RollupSource(rollup, this.buckets, table, store, temporaryFolder);
  }

  /** Takes the values and the retention period of a reload, which storage knows already. */
  adopt(rollup: Rollup, table: IngestTable): Promise<void> {
    return this.#writes.run(async () => {
      await Promise.all(this.#readers);
      this.rollup = rollup;
      this.table = table;
      const { buckets, store, temporaryFolder } = this.#source;
      this.#source = new RollupSource(rollup, buckets, table, store, temporaryFolder);
      this.#state = this.#trimmedTo = undefined;
    });
  }

  get waitsForColumn(): boolean {
    const { time, by, values } = this.rollup;
    const unreadable = this.store.unreadable?.(this.table.name) ?? [];
    return unreadable.some((column) => [time, ...by, ...values].includes(column));
  }

  /** True if it is known to have counted no row yet. */
  get isNew(): boolean {
    return this.#state?.upTo === 0;
  }

  get isRead(): boolean {
    return this.#readers.size > 0;
  }

  /**
   * Runs `read` while updates of the rollup are blocked. Several reads can run at the same time.
   */
  async reading<T>(read: (state: RollupState) => Promise<T>): Promise<T> {
    const { promise, resolve } = Promise.withResolvers<void>();
    await this.#writes.run(() => void this.#readers.add(promise));
    try {
      return await read(await this.#known(false));
    } finally {
      this.#readers.delete(promise);
      resolve();
    }
  }

  /** Returns the time before which retention has deleted the buckets. */
  since(): Promise<number> {
    return this.reading(({ since = EARLIEST }) => Promise.resolve(since));
  }

  /**
   * Converts a filter for the source table into the same filter for its rollup. The rollup can be
   * filtered only by its GROUP BY columns. Returns undefined if the filter needs another column.
   */
  translate(choice: RowChoice): RowChoice | undefined {
    const { by } = this.rollup;
    const { filter, conditions } = choice;
    const named = [...choice.among.keys(), ...conditions.map(({ column }) => column)];
    if (!named.every((column) => by.includes(column))) return undefined;
    if (filter === undefined || by.includes("_topic")) return choice;
    const levels = filter.split("/");
    const among = new Map(choice.among);
    for (const { name, source } of columnsOf(this.table)) {
      if (!("level" in source) || !by.includes(name) || among.has(name)) continue;
      const level = levels[source.level - 1] ?? "#";
      if (level === "+" || level === "#") continue;
      among.set(name, [level]);
      levels[source.level - 1] = "+";
    }
    return this.filters.every((route) => covers(levels.join("/"), route))
      ? { among, conditions }
      : undefined;
  }

  async catchUp(progress: (rows: number) => void): Promise<void> {
    await this.#fillNewValues(progress);
    const { upTo, since } = await this.#known();
    const scan = this.#source.byId(upTo, undefined, true);
    let tally = new Tally();
    let reached = upTo;
    let read = 0;
    const write = async () => {
      await this.#change([...tally.rows()], false, { upTo: reached, since });
      tally = new Tally();
    };
    for await (const rows of scan) {
      if (upTo === 0) this.filling = true;
      for (const [id, , at, ...cells] of rows) {
        reached = id;
        if (!isCounted(at, since)) continue;
        this.#source.add(tally, id, at, cells);
        if (tally.size >= 4 * ROWS_A_WRITE) await write();
      }
      read += rows.length;
      progress(read);
    }
    if (read > 0) await write();
    this.filling = false;
  }

  /** Computes the means over time that late rows have made estimates, if it is time to. */
  repairMeans(provider: Provider, clock: Clock, budget: RepairBudget): Promise<void> {
    return this.repairs.run(provider, clock, budget, async (span) => {
      const state = await this.#known();
      for await (const rows of estimatedBuckets(this.#source, state, span)) {
        await this.#change(rows, false, state, "hold");
      }
    });
  }

  /** Gives added values their figures for the rows that the rollup has counted already. */
  async #fillNewValues(progress: (rows: number) => void): Promise<void> {
    const state = await this.#known();
    const values = this.rollup.values.filter((value) => state.unfilled?.includes(value));
    if (values.length === 0) return;
    const places = this.rollup.values.map((value) => values.indexOf(value));
    for await (const part of wholeBuckets(this.#source.of({ values }), state, progress)) {
      while (part.length > 0) {
        const rows = part.splice(0, ROWS_A_WRITE).map((row) => ({
          ...row,
          figures: places.map((place) => row.figures[place]),
        }));
        await this.#change(rows, false, state, "refill");
      }
    }
    await this.#change([], false, { ...state, unfilled: [] }, undefined, values);
  }

  /** Takes the rows out that a clock step is about to move; see `RollupCorrections.rewind`. */
  async rewind(from: number): Promise<void> {
    await (await this.#corrections()).rewind(from);
  }

  /** Runs `RollupCorrections.placeEarlyRows`. Only the first call has an effect. */
  async placeEarlyRows(provider: Provider): Promise<void> {
    // A column that is still being computed does not show its early times yet.
    if (this.#placed || this.store.unfilled) return;
    this.#placed = true;
    const { name, time } = this.rollup;
    if (timestampColumn(this.table, time) === undefined) return;
    const corrections = await this.#corrections();
    const place = () => corrections.placeEarlyRows();
    await (this.#upToAtStart! > MOST_SEARCHED_AGAIN ? placeOnce(provider, name, place) : place());
  }

  async #corrections(): Promise<RollupCorrections> {
    return new RollupCorrections(
      this.#source,
      await this.#known(),
      this.#upToAtStart!,
      (rows, state, correction) => this.#change(rows, false, state, correction),
    );
  }

  /** Returns true if the rollup has work to do even without new rows. */
  isDue(now: number): boolean {
    return !this.#placed || this.#cutoff(now) !== this.#trimmedTo;
  }

  #cutoff(now: number): number | undefined {
    const { retentionPeriodMs: periodMs } = this.rollup;
    return periodMs === undefined ? undefined : this.buckets.start(now - periodMs);
  }

  /** Returns the number of rows deleted. */
  async trim(now: number, undated: UndatedRetention): Promise<number> {
    const { name: table } = this.rollup;
    const to = this.#cutoff(now);
    if (to === undefined || to === this.#trimmedTo) return 0;
    const { upTo, since = EARLIEST } = await this.#known();
    if (await this.#keepsUndated(now, undated)) {
      this.#trimmedTo = to;
      return 0;
    }
    // A cutoff in the future comes from a wrong clock. Reset it, or it would exclude all current
    // rows.
    if (to > since || since > now) await this.#change([], false, { upTo, since: to });
    const expired = { ...EVERY_ROW, table, time: BUCKET, to, background: true };
    const removed = await removeChosen(this.store, expired);
    this.#trimmedTo = to;
    return removed;
  }

  /**
   * Returns true if the last cutoff came from an unset clock, and the buckets of that time are still
   * kept. A rollup has no holes, so all its buckets wait, under a single mark.
   */
  async #keepsUndated(now: number, undated: UndatedRetention): Promise<boolean> {
    const { name: table, retentionPeriodMs: periodMs = 0 } = this.rollup;
    const { since = LATEST } = await this.#known();
    const to = toMilliseconds(datedFrom(fromMilliseconds(now)));
    if (since + periodMs >= to) return false;
    const scan = { ...EVERY_ROW, table, time: BUCKET, to, columns: [] };
    for await (const rows of this.store.scan(scan)) {
      if (rows.length === 0) continue;
      if (await undated.expiredBelow(`table/${table}`, 1, periodMs) === 0) return true;
      await undated.forget(`table/${table}`);
      break;
    }
    return false;
  }

  /**
   * Removes the source rows that match `choice` from the rollup's aggregates. Call this before
   * those rows are deleted from the source table.
   * @param touched has the expired rows of `choice`, and gets the stored ones added
   * @return how many rollup rows were deleted or `changed`, which buckets are `settled` because
   *   they now count stored rows only, and which are `mixed` with other expired rows and stay
   */
  async forget(choice: RowChoice, touched: BucketCounts = new Groups(() => new Map())) {
    const { name: table, by } = this.rollup;
    const settled = bucketSets();
    const mixed = bucketSets();
    const own = this.translate(choice);
    if (own !== undefined) {
      const changed = await removeChosen(this.store, { ...own, table, time: BUCKET });
      return { changed, settled, mixed };
    }
    await this.#fillNewValues(() => {});
    for (const { group, bucket, figures } of (await this.#tally(choice, EARLIEST, LATEST)).rows()) {
      const counts = touched.of(group).get(bucket) ?? [];
      touched.of(group).set(bucket, figures.map((it, i) => (it?.count ?? 0) + (counts[i] ?? 0)));
    }
    let changed = 0;
    for (const [group, buckets] of touched.sorted()) {
      const ofGroup = {
        among: new Map(by.map((column, i) => [column, [group[i]]])),
        conditions: [],
      };
      const starts = Float64Array.from(buckets.keys()).sort();
      const from = starts[0];
      const to = this.buckets.end(starts.at(-1)!);
      const staying = (await this.#tally({ ...ofGroup, except: choice }, from, to)).groups.of(
        group,
      );
      const columns = this.rollup.values.map((value) => `${value}_count`);
      const emptied: number[] = [];
      const rows: RollupRow[] = [];
      for await (
        const stored of this.store.scan({ ...ofGroup, table, time: BUCKET, from, to, columns })
      ) {
        for (const [id, bucket, ...counts] of stored) {
          const gone = buckets.get(bucket);
          const figures = staying.get(bucket);
          if (gone === undefined) continue;
          const surplus = counts.map((n, i) => Number(n) - (figures?.[i]?.count ?? 0));
          const isDone = surplus.every((n) => n === 0);
          // A bucket cannot be recomputed if retention has deleted some of its other rows.
          const whole = surplus.every((n, i) => n === (gone[i] ?? 0));
          (isDone || whole ? settled : mixed).of(group).add(bucket);
          if (isDone || !whole) continue;
          if (figures === undefined) emptied.push(id);
          else rows.push({ group, bucket, figures });
        }
      }
      changed += rows.length + await removeAll(this.store, table, emptied);
      while (rows.length > 0) {
        await this.#change(rows.splice(0, ROWS_A_WRITE), true, await this.#known());
      }
    }
    return { changed, settled, mixed };
  }

  async storedBuckets(choice: RowChoice): Promise<Groups<Set<number>>> {
    const { name: table, by: columns } = this.rollup;
    const stored = bucketSets();
    for await (const rows of this.store.scan({ ...choice, table, time: BUCKET, columns })) {
      for (const [, bucket, ...group] of rows) stored.of(group).add(bucket);
    }
    return stored;
  }

  /**
   * Rows inserted since the rollup's last update are skipped, because they have contributed nothing
   * yet.
   */
  async #tally(
    choice: RowChoice & Pick<IngestScan, "except">,
    from: number,
    to: number,
  ): Promise<Tally> {
    const { upTo } = await this.#known();
    const tally = new Tally();
    const scan = { ...this.#source.scanOf(from, to), ...choice };
    for await (const rows of scanPlaced(this.store, this.table, scan)) {
      for (const [id, at, ...cells] of rows) {
        if (id <= upTo) this.#source.add(tally, id, at, cells);
      }
    }
    return tally;
  }

  async #known(background = true): Promise<RollupState> {
    const state = this.#state ??= await this.store.rollupState(this.rollup.name, background);
    this.#upToAtStart ??= state.upTo;
    return state;
  }

  #change(
    rows: readonly RollupRow[],
    replace: boolean,
    changed: RollupState,
    correction?: Correction,
    filled?: readonly string[],
  ): Promise<void> {
    return this.#writes.run(async () => {
      await Promise.all(this.#readers);
      const state = { ...await this.#known(), ...changed };
      const { name: rollup, values } = this.rollup;
      // Clear the cached state. After a failure, only the database knows whether the change was
      // committed.
      this.#state = undefined;
      const change = { rollup, values, filled, rows, replace, correction, state };
      this.repairs.add(await this.store.changeRollup(change));
      this.#state = state;
    });
  }
}

function bucketSets(): Groups<Set<number>> {
  return new Groups(() => new Set());
}
