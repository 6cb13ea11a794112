import { LATEST } from "../../platform/time/buckets.ts";
import type { IngestScan, RollupRow, RollupState } from "../../storage/contract/ingest.ts";
import {
  BUCKET,
  type Correction,
  type Figures,
  layoutOf,
  readFigures,
} from "../../storage/tables/figures.ts";
import { FIRST_VALID_TIME } from "../../storage/tables/times.ts";
import { earlyScan } from "../queries/early_times.ts";
import { EVERY_ROW } from "../maintenance/removal.ts";
import { isCounted, type RollupSource } from "./source.ts";
import { Groups, Tally } from "../queries/tally.ts";

/**
 * The number of rollup rows at which a correction is split. Each part reads the source rows of its
 * buckets, so the parts are larger than other writes.
 */
const MOST_CORRECTED = 5_000;

/** One correction of buckets that a rollup has already stored. Nothing else may change it meanwhile. */
export class RollupCorrections {
  /** @param upToAtStart the id up to which an earlier run of the broker has counted the rows */
  constructor(
    private readonly source: RollupSource,
    private readonly state: RollupState,
    private readonly upToAtStart: number,
    private readonly write: (
      rows: readonly RollupRow[],
      state: RollupState,
      correction: Correction,
    ) => Promise<void>,
  ) {}

  /**
   * Takes the rows that a clock step is about to move out of the rollup, so that its next update
   * counts them at their new times. Each write also lowers the stored id, so the rollup agrees with
   * its table wherever a kill interrupts the move.
   * @param from the earliest time of receipt that the step moves
   */
  async rewind(from: number): Promise<void> {
    const { source, state: { since } } = this;
    const stays = await this.#lastThatStays(from);
    for (let { upTo } = this.state, span = upTo - stays; upTo > stays;) {
      const after = Math.max(stays, upTo - span);
      const gone = new Tally();
      for await (const rows of source.byId(after, upTo)) {
        for (const [id, , at, ...cells] of rows) {
          if (isCounted(at, since)) source.add(gone, id, at, cells);
        }
        if (gone.size > MOST_CORRECTED) break;
      }
      if (gone.size > MOST_CORRECTED) span = Math.ceil(span / 2);
      else {
        const rows = await this.#withOthers(gone, (id) => id <= after);
        await this.write(rows, { upTo: after, since }, "withdraw");
        upTo = after;
      }
    }
  }

  /** Returns the id before the first counted row whose place in the rollup the step moves. */
  async #lastThatStays(from: number): Promise<number> {
    const { source } = this;
    const scan = { ...source.scanOf(from, undefined), columns: [] };
    const moving = scan.time === "_received_at" ? scan : earlyScan(source.table, scan);
    let stays = this.state.upTo;
    for await (const rows of moving === undefined ? [] : source.store.scan(moving)) {
      for (const [id] of rows) if (id > this.upToAtStart) stays = Math.min(stays, id - 1);
    }
    return stays;
  }

  /**
   * Adds the rows with an early time that an older broker left out of the rollup, or counted in
   * 1970. It may run again, so it changes only buckets that count too few rows.
   */
  async placeEarlyRows(): Promise<void> {
    const scan = earlyScan(this.source.table, this.source.scanOf(this.state.since, LATEST));
    if (scan === undefined || this.upToAtStart === 0) return;
    const totals = new Groups<number[]>(() => []);
    await this.#complete(scan, totals);
    if (totals.sorted().length > 0) await this.#emptyEarlyBuckets(totals);
  }

  /** @param totals gets the number of early rows for each group and each of the rollup's values */
  async #complete(scan: IngestScan, totals: Groups<number[]>): Promise<void> {
    const { source, source: { buckets }, state, upToAtStart } = this;
    const early = new Tally();
    let first = Infinity;
    let last = -Infinity;
    const tooMany = () => early.size > MOST_CORRECTED && buckets.end(first) <= last;
    for await (const rows of source.store.scan(scan)) {
      for (const [id, at, ...cells] of rows) {
        if (id > upToAtStart) continue;
        first = Math.min(first, at);
        last = Math.max(last, at);
        if (!tooMany()) source.add(early, id, at, cells);
      }
    }
    if (tooMany()) {
      const middle = buckets.end(Math.floor((first + buckets.start(last) - 1) / 2));
      await this.#complete({ ...scan, to: middle }, totals);
      return await this.#complete({ ...scan, from: middle }, totals);
    }
    const isOther = (id: number, isEarly: boolean) =>
      id <= state.upTo && (!isEarly || id > upToAtStart);
    const rows = await this.#withOthers(early, isOther);
    for (const { group, figures } of rows) addCounts(totals.of(group), figures, 1);
    if (rows.length > 0) await this.write(rows, state, "complete");
  }

  /** Computes a group's buckets before 1975 again, unless they also count rows that are deleted. */
  async #emptyEarlyBuckets(totals: Groups<number[]>): Promise<void> {
    const { rollup: { name: table, by, values }, buckets, store } = this.source;
    const from = buckets.start(0);
    const to = buckets.start(FIRST_VALID_TIME);
    const layout = layoutOf(values);
    const columns = [...by, ...layout.columns];
    const stored = new Tally();
    for await (const rows of store.scan({ ...EVERY_ROW, table, time: BUCKET, from, to, columns })) {
      for (const [, bucket, ...group] of rows) {
        const figures = readFigures(group.splice(by.length), layout);
        if (totals.of(group).length > 0) stored.addFigures({ group, bucket, figures });
      }
    }
    const rows = await this.#withOthers(stored, (id) => id <= this.state.upTo);
    for (const { group, figures, others } of rows) {
      addCounts(totals.of(group), others!, 1);
      addCounts(totals.of(group), figures, -1);
    }
    const whole = rows.filter(({ group }) => totals.of(group).every((left) => left >= 0));
    if (whole.length > 0) await this.write(whole, this.state, "withdraw");
  }

  /** Returns the rows of `own`, each with the aggregates of its source rows that `counts` accepts. */
  async #withOthers(
    own: Tally,
    counts: (id: number, isEarly: boolean) => boolean,
  ): Promise<RollupRow[]> {
    const { source, source: { buckets, rollup } } = this;
    const rows = [...own.rows()];
    if (rows.length === 0) return rows;
    const starts = Float64Array.from(rows, ({ bucket }) => bucket).sort();
    const timed = source.scanOf(starts[0], buckets.end(starts.at(-1)!));
    const others = new Tally();
    for (const scan of [timed, earlyScan(source.table, timed)]) {
      for await (const piece of scan === undefined ? [] : source.store.scan(scan)) {
        for (const [id, at, ...cells] of piece) {
          const isOwn = own.groups.of(cells.slice(0, rollup.by.length)).has(buckets.start(at));
          if (isOwn && counts(id, scan !== timed)) source.add(others, id, at, cells);
        }
      }
    }
    return rows.map((row) => ({
      ...row,
      others: others.groups.of(row.group).get(row.bucket) ?? [],
    }));
  }
}

function addCounts(
  totals: number[],
  figures: readonly (Figures | undefined)[],
  sign: 1 | -1,
): void {
  figures.forEach((each, i) => totals[i] = (totals[i] ?? 0) + sign * (each?.count ?? 0));
}
