/** The answer with figures for each bucket. It chooses the table or a rollup for each value. */
import { type Buckets, EARLIEST, LATEST } from "../../../platform/time/buckets.ts";
import { toMilliseconds } from "../../../platform/time/clock.ts";
import type { Cell } from "../../../storage/contract/ingest.ts";
import { BUCKET } from "../../../storage/tables/figures.ts";
import type { KeptRollup } from "../../rollups/rollup.ts";
import { Aggregates, EveryRow } from "../collectors.ts";
import { isIncrease } from "../counters/kinds.ts";
import { FigureSink } from "../figure_sink.ts";
import { deviceColumns, Increases, noteOnIncrease } from "../increases.ts";
import type { Figure, QueryResult, TableQuery } from "../query.ts";
import type { ResultMemory } from "../result_memory.ts";
import type { Kept } from "../tally.ts";
import { addFromRollup, addFromTable } from "./figure_sources.ts";
import { type Inquiry, resultOf } from "./inquiry.ts";

type AggregateMemory = ResultMemory<(Kept | undefined)[], Aggregates>;

/**
 * The first fitting rollup answers, or else the table. A value is taken from another
 * rollup if that one has older figures of it.
 */
export async function answerFigures(
  inquiry: Inquiry,
  buckets: Buckets,
  rollups: readonly KeptRollup[],
): Promise<QueryResult> {
  const { values } = inquiry.query;
  const fitting = await fittingRollups(inquiry, buckets, rollups);
  const first = fitting.find(({ rollup }) => values.every((v) => rollup.values.includes(v)));
  const others = fitting.filter((kept) => kept !== first);
  const oldest = others.length === 0 ? undefined : values.map(() => Infinity);
  let sources = values.map(() => first);
  let answer = await fromSources(inquiry, buckets, sources, oldest);
  if ("memory" in answer && oldest !== undefined) {
    for (const kept of others) {
      const older = await findOlder(inquiry, kept, (first ?? kept).buckets, oldest);
      sources = sources.map((source, i) => older.has(i) ? kept : source);
    }
    if (sources.some((kept) => kept !== first)) {
      answer = await fromSources(inquiry, buckets, sources);
    }
  }
  if ("unfit" in answer) {
    const { unfit } = answer;
    return await answerFigures(inquiry, buckets, fitting.filter((kept) => kept !== unfit));
  }
  const name = sources.find(Boolean)?.rollup.name ?? inquiry.scan.table;
  const used = wantsIncrease(inquiry.query) ? [...new Set(sources)] : [];
  const notes = used.flatMap((kept) => kept ? noteOnIncrease(kept.rollup) : []);
  return { ...await answerOf(inquiry, name, answer.memory), notes };
}

function wantsIncrease({ figures }: TableQuery): boolean {
  return figures.some(isIncrease);
}

/**
 * Returns the rollups that may have figures for the query. The longest buckets come first, since
 * they are the fastest. For an increase the shortest do, since they show the most restarts.
 */
async function fittingRollups(
  inquiry: Inquiry,
  buckets: Buckets,
  rollups: readonly KeptRollup[],
): Promise<KeptRollup[]> {
  const { time, by, values, choice } = inquiry.query;
  const fitting = rollups.filter((kept) =>
    kept.rollup.time === time && kept.buckets.widthMs <= buckets.widthMs &&
    by.every((column) => kept.rollup.by.includes(column)) &&
    values.some((column) => kept.rollup.values.includes(column)) && kept.translate(choice)
  );
  for (const { ready } of fitting) await ready;
  const way = wantsIncrease(inquiry.query) ? -1 : 1;
  return fitting.filter(({ filling }) => !filling)
    .sort((a, b) => way * (b.buckets.widthMs - a.buckets.widthMs));
}

/**
 * Returns the indexes of the values for which a rollup has figures before `oldest`, and lowers
 * those times. It looks only at whole `buckets` of the query's range.
 */
async function findOlder(
  inquiry: Inquiry,
  kept: KeptRollup,
  buckets: Buckets,
  oldest: number[],
): Promise<Set<number>> {
  const { values, from: first = EARLIEST, to: end = LATEST } = inquiry.query;
  const own = [...values.keys()].filter((i) => kept.rollup.values.includes(values[i]));
  const known = own.map((i) => oldest[i]).filter(Number.isFinite);
  const scan = {
    ...kept.translate(inquiry.query.choice)!,
    table: kept.rollup.name,
    time: BUCKET,
    from: first <= EARLIEST ? first : buckets.end(first - 1),
    to: known.length > 0 ? Math.max(...known) : end >= LATEST ? end : buckets.start(end),
    columns: own.map((i) => `${values[i]}_first_at`),
  };
  const older = new Set<number>();
  await inquiry.read(scan, (row) =>
    own.forEach((i, n) => {
      const at = Number(row[2 + n] ?? Infinity);
      if (at >= oldest[i]) return;
      oldest[i] = at;
      older.add(i);
    }));
  return older;
}

/**
 * @param sources the rollup to read each value from, or undefined for the table
 * @param oldest gets the time of each value's oldest figure
 */
async function fromSources(
  inquiry: Inquiry,
  buckets: Buckets,
  sources: readonly (KeptRollup | undefined)[],
  oldest?: number[],
): Promise<{ memory: AggregateMemory } | { unfit: KeptRollup }> {
  const { by, figures, from = EARLIEST, to = LATEST } = inquiry.query;
  inquiry.discard();
  const memory: AggregateMemory = inquiry.collect(Aggregates);
  inquiry.rowsFrom = Infinity;
  inquiry.guesses.clear();
  const now = toMilliseconds(inquiry.clock.wall());
  for (const kept of new Set(sources)) {
    const wanted = sources.map((source) => source === kept);
    const device = kept
      ? [...new Set([...by, ...kept.rollup.by])]
      : deviceColumns(inquiry.table, inquiry.query);
    const increases = wantsIncrease(inquiry.query)
      ? new Increases(
        device,
        figures.filter(isIncrease),
        { from, to, now },
        () => inquiry.collect<Cell[], EveryRow>(EveryRow),
      )
      : undefined;
    const sink = new FigureSink(memory.collector, buckets, by.length, wanted, oldest, increases);
    if (kept === undefined) {
      await addFromTable(inquiry, sink);
    } else if (!await kept.reading((state) => addFromRollup(inquiry, sink, kept, state))) {
      return { unfit: kept };
    }
  }
  return { memory };
}

function answerOf(inquiry: Inquiry, source: string, memory: AggregateMemory): Promise<QueryResult> {
  const { by, values, figures: wanted } = inquiry.query;
  const columns = values.flatMap((value) => wanted.map((figure) => `${value}_${figure}`));
  return resultOf(source, [...by, ...columns], memory, ([group, bucket, , figures]) => [
    bucket,
    ...group,
    ...figures.flatMap((each) => wanted.map((name) => figureOf(each, name))),
  ]);
}

function figureOf(figures: Kept | undefined, name: Figure): number | null {
  if (isIncrease(name)) return figures === undefined ? null : figures[name] ?? 0;
  // A bucket without readings has an increase if a reading on its end closes it.
  if (figures === undefined || figures.count === 0) return name === "count" ? 0 : null;
  return name === "avg" ? figures.sum / figures.count : figures[name];
}
