/** The daily use of a simulated counter, as a query gives it. */
import { EveryRow } from "../../../src/ingest/queries/collectors.ts";
import type { IncreaseFigure } from "../../../src/ingest/queries/counters/kinds.ts";
import { Increases } from "../../../src/ingest/queries/increases.ts";
import { ResultMemory } from "../../../src/ingest/queries/result_memory.ts";
import { EARLIEST, LATEST } from "../../../src/platform/time/buckets.ts";
import type { Figures } from "../../../src/storage/tables/figures.ts";
import { DAY, type History, START } from "./devices.ts";

const dayOf = (at: number) => Math.floor((at - START) / DAY);

/** Returns the rows of a rollup, by the starts of their buckets. */
export function rolledUp({ readings }: History, ms: number): (readonly [number, Figures])[] {
  return [...Map.groupBy(readings, ([at]) => at - at % ms)].map(([start, own]) => {
    const values = own.map(([, value]) => value);
    const [[first_at, first], [last_at, last]] = [own[0], own.at(-1)!];
    const [min, max] = [Math.min(...values), Math.max(...values)];
    return [start, { count: own.length, sum: 0, min, max, first, first_at, last, last_at }];
  });
}

/** Asks as a query does, with its search beyond the range. `read` counts the rows that it took. */
export async function ask(
  history: History,
  figure: IncreaseFigure,
  {
    from = EARLIEST,
    to = LATEST,
    rollup = undefined as ReturnType<typeof rolledUp> | undefined,
    Version = Increases,
  } = {},
) {
  using memories = new DisposableStack();
  const range = { from, to, now: START + history.days.length * DAY };
  const increases = new Version(
    ["_topic"],
    [figure],
    range,
    () => memories.use(new ResultMemory(EveryRow, "meters", 1, { points: 0 }, undefined)),
  );
  let read = 0;
  const readSpan = (from: number, to: number) => {
    const rows = rollup ?? history.readings;
    for (let id = firstFrom(rows, from); rows[id]?.[0] < to; id++, read++) {
      const [at, cell] = rows[id];
      if (typeof cell === "number") increases.addRow([id, at, "meter", cell], [true]);
      else increases.addFigures([id, at, "meter"], [cell]);
    }
    return Promise.resolve();
  };
  await readSpan(from, to);
  const days = history.days.map(() => 0);
  await increases.finish(
    readSpan,
    (_device, _value, _figure, at, use) => days[dayOf(at)] += use,
    () => Promise.resolve(),
  );
  return { days, guesses: increases.guesses, read };
}

function firstFrom(rows: readonly (readonly [number, unknown])[], time: number): number {
  let [low, high] = [0, rows.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (rows[middle][0] < time) low = middle + 1;
    else high = middle;
  }
  return low;
}

export const oneDay = (day: number) => ({ from: START + day * DAY, to: START + (day + 1) * DAY });

export const differ = (a: number, b: number) => Math.abs(a - b) > 1e-6;

export function wrongDays({ days: truth }: History, days: readonly number[]): number[] {
  return [...truth.keys()].filter((day) => differ(days[day], truth[day]));
}
