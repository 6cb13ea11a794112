/** Counts a query's readings in each bucket of a rollup. That is usually a day, and is called one here. */
import type { Buckets } from "../../platform/time/buckets.ts";
import type { TableQuery } from "./query.ts";

/** A note is also sent as an HTTP header, so it must stay short. */
const MOST_NAMED_RUNS = 5;

/** What all devices together have of one value on one day. */
export interface RollupDay {
  /** The position of the value in the query. */
  readonly value: number;
  readonly from: number;
  readonly to: number;
  readings: number;
  rollupRows: number;
  /** True once a finer source has given its increase. */
  isTaken: boolean;
}

/** Days of one or more values. No other day from `from` to `to` has readings of these values. */
export interface DayRun {
  readonly from: number;
  readonly to: number;
  /** Is just before `to` if the run's source may lack the reading at `to`, which closes the run. */
  readonly countedTo: number;
  readonly days: readonly RollupDay[];
}

export class RollupDays {
  readonly #ofValues: Map<number, RollupDay>[] = [];

  /** A day that begins before `from` is left out, since no rollup answers a part of its bucket. */
  constructor(
    private readonly buckets: Buckets,
    private readonly from: number,
    private readonly to: number,
  ) {}

  add(value: number, at: number, readings: number, rollupRows: number): void {
    const from = this.buckets.start(at);
    if (from < this.from) return;
    const days = this.#ofValues[value] ??= new Map();
    let day = days.get(from);
    if (day === undefined) {
      day = { value, from, to: this.buckets.end(at), readings: 0, rollupRows: 0, isTaken: false };
      days.set(from, day);
    }
    day.readings += readings;
    day.rollupRows += rollupRows;
  }

  /** Returns the days that have readings, oldest first. */
  sorted(): RollupDay[] {
    return this.#ofValues.flatMap((days) => [...days.values()]).sort((a, b) => a.from - b.from);
  }

  /** Returns the runs of the days that are not taken, and of which `counted` lacks no reading. */
  runsCoveredBy(counted: readonly RollupDay[]): DayRun[] {
    const covered = new Set(counted.flatMap(({ value, from, readings }) => {
      const day = this.#ofValues[value]?.get(from);
      return day && !day.isTaken && readings >= day.readings ? [day] : [];
    }));
    return this.runs((day) => covered.has(day));
  }

  /** Returns the runs of the chosen days, newest first. Values share a run if its ends suit them all. */
  runs(isChosen: (day: RollupDay) => boolean): DayRun[] {
    const runs = new Map<string, DayRun>();
    for (const all of Map.groupBy(this.sorted(), ({ value }) => value).values()) {
      let days: RollupDay[] = [];
      for (const next of [...all, undefined]) {
        if (next !== undefined && isChosen(next)) days.push(next);
        else if (days.length > 0) {
          const { from } = days[0];
          const to = next?.from ?? this.to;
          const countedTo = next === undefined || next.isTaken ? to : to - 1;
          const key = `${from} ${countedTo}`;
          runs.set(key, { from, to, countedTo, days: [...runs.get(key)?.days ?? [], ...days] });
          days = [];
        }
      }
    }
    return [...runs.values()].sort((a, b) => b.to - a.to);
  }
}

/** Names the days that no finer source has taken, if there are any. */
export function noteOnDays(all: RollupDays, { values, zone }: TableQuery): string | undefined {
  const runs = all.runs(({ isTaken }) => !isTaken);
  if (runs.length === 0) return undefined;
  const named = runs.slice(0, MOST_NAMED_RUNS).reverse().map(({ from, days }) => {
    const end = days.reduce((latest, { to }) => Math.max(latest, to), from);
    const dates = new Set([from, end - 1].map((at) => zone.text(at).slice(0, 10)));
    const own = [...new Set(days.map(({ value }) => values[value]))];
    return [...dates].join(" to ") + (own.length < values.length ? ` (${own.join(", ")})` : "");
  });
  const more = runs.length > named.length ? ", and some earlier ones" : "";
  return `That rollup gives these days: ${named.join(", ")}${more}.`;
}
