/**
 * Takes an increase from finer sources than the rollup that answers, where they have all its
 * readings. A "day" here is a bucket of that rollup.
 *
 * Each run of days is a query of its own, since a counter's habits look different in days and in
 * hours. All this work is optional: what reaches a limit is left to the rollup.
 */
import { type Buckets, EARLIEST, LATEST } from "../../../platform/time/buckets.ts";
import type { KeptRollup } from "../../rollups/rollup.ts";
import { Aggregates } from "../collectors.ts";
import { INCREASES } from "../counters/kinds.ts";
import { FigureSink } from "../figure_sink.ts";
import { type Increases, noteOnIncrease } from "../increases.ts";
import { type DayRun, noteOnDays, type RollupDay, RollupDays } from "../rollup_days.ts";
import { addFromSource, type AggregateMemory, increasesFor } from "./figure_sources.ts";
import type { Inquiry } from "./inquiry.ts";

/** A rollup with buckets up to this long shows a day's use nearly as well as the rows. */
const FINE_MS = 3_600_000;

/** The most readings and buckets that are taken from finer sources. It fits 400 days of 30 counters. */
const MOST_POINTS = 300_000;

/** Reading takes up to twice as long as counting, so a slow machine gets fewer days, and not none. */
const LONGEST_COUNT_MS = 5_000;
const LONGEST_MS = 15_000;

/** Days are counted in few steps, because each one reads the whole of a table without an index. */
const FIRST_DAYS = 8;
const GROWTH = 2;

/** Undefined stands for the table. */
type FinerSource = KeptRollup | undefined;

/** Returns the sources that are better for an increase than `coarse`, the best first. */
export function finerThan(coarse: KeptRollup, shortestFirst: readonly KeptRollup[]): FinerSource[] {
  const finer = shortestFirst.filter(({ buckets, rollup }) =>
    buckets.widthMs < coarse.buckets.widthMs &&
    coarse.rollup.by.every((column) => rollup.by.includes(column))
  );
  if (coarse.buckets.widthMs <= FINE_MS) return finer;
  const fine = finer.filter(({ buckets }) => buckets.widthMs <= FINE_MS);
  return [...fine, undefined, ...finer.slice(fine.length)];
}

export class FinerSources {
  readonly days: RollupDays;
  readonly #used = new Set<KeptRollup>();
  #points = MOST_POINTS;
  #deadline = 0;

  /** @param increases has the readings of `coarse`, and is told which times to leave out */
  constructor(
    private readonly inquiry: Inquiry,
    private readonly buckets: Buckets,
    private readonly answer: Aggregates,
    private readonly increases: Increases,
    private readonly coarse: KeptRollup,
    private readonly sources: readonly FinerSource[],
  ) {
    const { from = EARLIEST, to = LATEST } = inquiry.query;
    this.days = new RollupDays(coarse.buckets, from, to);
  }

  /** Call it when `days` has the whole range, and before `increases` is finished. */
  async addIncreases(): Promise<void> {
    this.#deadline = this.inquiry.clock.monotonic() + LONGEST_MS;
    for (const source of this.sources) {
      const counted = await this.#count(source, await this.#affordableDays(source));
      for (const run of this.days.runsCoveredBy(counted)) await this.#addRun(source, run);
    }
  }

  notes(): string[] {
    const onDays = noteOnDays(this.days, this.inquiry.query);
    return [
      ...[...this.#used].map(({ rollup }) => noteOnIncrease(rollup)),
      ...onDays ? [`${noteOnIncrease(this.coarse.rollup)} ${onDays}`] : [],
    ];
  }

  /** Returns the newest days that still need a source, newest first. */
  async #affordableDays(source: FinerSource): Promise<RollupDay[]> {
    const since = await source?.since() ?? EARLIEST;
    const wanted = this.#valuesOf(source);
    const days: RollupDay[] = [];
    let left = this.#points;
    for (const day of this.days.sorted().reverse()) {
      if (day.isTaken || !wanted[day.value]) continue;
      left -= pointsOf(day, source);
      if (left < 0 || day.from < since) break;
      days.push(day);
    }
    return days;
  }

  #valuesOf(source: FinerSource): boolean[] {
    return this.inquiry.query.values.map((value) => source?.rollup.values.includes(value) ?? true);
  }

  /**
   * Returns how many readings a source has on these days. Its retention period would not tell,
   * because rows may arrive late, and a rollup or its value may have been added later.
   */
  async #count(source: FinerSource, days: readonly RollupDay[]): Promise<RollupDay[]> {
    const { inquiry, coarse: { buckets } } = this;
    const deadline = Math.min(this.#deadline, inquiry.clock.monotonic() + LONGEST_COUNT_MS);
    const starts = [...new Set(days.map(({ from }) => from))];
    const counted: RollupDay[][] = [];
    for (let length = FIRST_DAYS; starts.length > 0; length *= GROWTH) {
      const to = Math.min(buckets.end(starts[0]), inquiry.query.to ?? LATEST);
      const from = starts.splice(0, length).at(-1)!;
      using part = inquiry.optionalPart({ from, to, by: [] }, deadline);
      const found = new RollupDays(buckets, from, to);
      const { collector }: AggregateMemory = part.collect(Aggregates);
      const sink = new FigureSink(collector, buckets, 0, this.#valuesOf(source), { days: found });
      if (!await part.attempt(() => addFromSource(part, sink, source))) break;
      counted.push(found.sorted());
      if (source === undefined && from < inquiry.cutoff && counted.at(-1)!.length === 0) break;
    }
    return counted.flat();
  }

  async #addRun(source: FinerSource, { from, to, countedTo, days }: DayRun): Promise<void> {
    const { inquiry, inquiry: { query: { by, values } } } = this;
    const own = new Set(days.map(({ value }) => value));
    const wanted = values.map((_, i) => own.has(i));
    using part = inquiry.optionalPart({ from, to }, this.#deadline);
    const memory: AggregateMemory = part.collect(Aggregates);
    const increases = increasesFor(part, this.increases.columns);
    increases.leaveOut(own, countedTo, to);
    const sink = new FigureSink(memory.collector, this.buckets, by.length, wanted, { increases });
    const batches = await part.attempt(async () =>
      await addFromSource(part, sink, source, { coarser: this.coarse }) && await memory.finish()
    );
    if (!batches) return;
    for await (const entries of batches) {
      for (const [group, bucket, , figures] of entries) {
        for (const value of own) {
          for (const name of INCREASES) {
            const use = figures[value]?.[name];
            if (use) this.answer.tally.addIncrease(group, bucket, value, values.length, name, use);
          }
        }
      }
      await inquiry.makeRoomForAnswer();
    }
    this.increases.leaveOut(own, from, countedTo);
    for (const guess of part.guesses) inquiry.guesses.add(guess);
    if (source !== undefined) this.#used.add(source);
    for (const day of days) {
      day.isTaken = true;
      this.#points -= pointsOf(day, source);
    }
  }
}

function pointsOf({ from, to, readings, rollupRows }: RollupDay, source: FinerSource): number {
  if (source === undefined) return readings;
  return Math.min(readings, rollupRows * (to - from) / source.buckets.widthMs);
}
