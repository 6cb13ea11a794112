/** The answer with figures for each bucket. It chooses the table or a rollup for each value. */
import { type Buckets, EARLIEST, LATEST } from "../../../platform/time/buckets.ts";
import type { Cell } from "../../../storage/contract/ingest.ts";
import { BUCKET } from "../../../storage/tables/figures.ts";
import type { KeptRollup } from "../../rollups/rollup.ts";
import { Aggregates, HeldAggregates } from "../collectors.ts";
import { isIncrease } from "../counters/kinds.ts";
import { FigureSink } from "../figure_sink.ts";
import { deviceColumns, noteOnIncrease } from "../increases.ts";
import { type Figure, type QueryResult, type TableQuery, wantsMean } from "../query.ts";
import type { Kept } from "../tally.ts";
import { addFromSource, type AggregateMemory, increasesFor } from "./figure_sources.ts";
import { FinerSources, finerThan } from "./finer_sources.ts";
import { type Inquiry, resultOf } from "./inquiry.ts";
import { NOTE_ON_ESTIMATE, TimeWeighted } from "./time_weighted.ts";

/**
 * The first fitting rollup answers, or else the table. A value is taken from another
 * rollup if that one has older figures of it. Its increase still comes from finer sources, for
 * the time that they cover.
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
  const lasting = first && wantsIncrease(inquiry.query)
    ? await outlasting(inquiry, first, others)
    : undefined;
  const oldest = lasting || others.length === 0 ? undefined : values.map(() => Infinity);
  let sources = lasting ?? values.map(() => first);
  let answer = await fromSources(inquiry, buckets, fitting, sources, oldest);
  if ("memory" in answer && oldest !== undefined) {
    for (const kept of others) {
      const older = await findOlder(inquiry, kept, (first ?? kept).buckets, oldest);
      sources = sources.map((source, i) => older.has(i) ? kept : source);
    }
    if (sources.some((kept) => kept !== first)) {
      answer = await fromSources(inquiry, buckets, fitting, sources);
    }
  }
  if ("unfit" in answer) {
    const { unfit } = answer;
    return await answerFigures(inquiry, buckets, fitting.filter((kept) => kept !== unfit));
  }
  const name = sources.find(Boolean)?.rollup.name ?? inquiry.scan.table;
  const twa = inquiry.query.figures.includes("twa")
    ? new TimeWeighted(inquiry, buckets)
    : undefined;
  await twa?.readBefore(sources);
  return { ...await answerOf(inquiry, name, answer.memory, twa), notes: answer.notes };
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
 * Returns a rollup for each value, if all have figures that `first` and the rows have lost to
 * retention. That saves computing a long answer from `first`, only to find that it begins too late.
 */
async function outlasting(
  inquiry: Inquiry,
  first: KeptRollup,
  others: readonly KeptRollup[],
): Promise<KeptRollup[] | undefined> {
  const { values, from = EARLIEST, to = LATEST } = inquiry.query;
  const since = await first.since();
  if (since <= from || since >= to) return undefined;
  const oldest = values.map(() => since);
  const sources = values.map(() => first);
  for (const kept of others) {
    for (const i of await findOlder(inquiry, kept, first.buckets, oldest)) sources[i] = kept;
  }
  if (sources.includes(first)) return undefined;
  for await (const rows of inquiry.pieces({ ...inquiry.scan, to: Math.max(...oldest) + 1 })) {
    if (rows.length > 0) return undefined;
  }
  return sources;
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
  // Longer buckets are few, so all of them are searched for a value that has no figures yet.
  const readsAll = known.length === 0 ||
    known.length < own.length && kept.buckets.widthMs > buckets.widthMs;
  const scan = {
    ...kept.translate(inquiry.query.choice)!,
    table: kept.rollup.name,
    time: BUCKET,
    from: first <= EARLIEST ? first : buckets.end(first - 1),
    to: !readsAll ? Math.max(...known) : end >= LATEST ? end : buckets.start(end),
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
  fitting: readonly KeptRollup[],
  sources: readonly (KeptRollup | undefined)[],
  oldest?: number[],
): Promise<{ memory: AggregateMemory; notes: string[] } | { unfit: KeptRollup }> {
  const { by } = inquiry.query;
  inquiry.discard();
  const memory: AggregateMemory = inquiry.collect(
    wantsMean(inquiry.query) ? HeldAggregates : Aggregates,
  );
  inquiry.rowsFrom = Infinity;
  inquiry.guesses.clear();
  const notes: string[] = [];
  for (const kept of new Set(sources)) {
    const wanted = sources.map((source) => source === kept);
    const device = kept
      ? [...new Set([...by, ...kept.rollup.by])]
      : deviceColumns(inquiry.table, inquiry.query);
    const increases = wantsIncrease(inquiry.query) ? increasesFor(inquiry, device) : undefined;
    const better = kept ? finerThan(kept, fitting) : [];
    const finer = kept && increases && better.length > 0
      ? new FinerSources(inquiry, buckets, memory.collector, increases, kept, better)
      : undefined;
    const coarser = kept && fitting.find((other) => isCoarserCopy(other, kept));
    const outputs = { oldest, increases, days: finer?.days };
    const sink = new FigureSink(memory.collector, buckets, by.length, wanted, outputs);
    if (!await addFromSource(inquiry, sink, kept, { coarser, finer })) return { unfit: kept! };
    if (kept && increases) notes.push(...finer?.notes() ?? [noteOnIncrease(kept.rollup)]);
  }
  return { memory, notes: [...new Set(notes)] };
}

/** Returns true if `other` has the same devices as `kept`, in longer buckets. */
function isCoarserCopy(other: KeptRollup, kept: KeptRollup): boolean {
  return other.buckets.widthMs > kept.buckets.widthMs &&
    `${other.rollup.by.toSorted()}` === `${kept.rollup.by.toSorted()}`;
}

async function answerOf(
  inquiry: Inquiry,
  source: string,
  memory: AggregateMemory,
  weighted: TimeWeighted | undefined,
): Promise<QueryResult> {
  const { by, values, figures: wanted } = inquiry.query;
  const columns = values.flatMap((value) => wanted.map((figure) => `${value}_${figure}`));
  const { pieces } = memory.collector;
  const result = await resultOf(source, [...by, ...columns], memory, ([group, bucket, , all]) => {
    const row: [number, ...Cell[]] = [bucket, ...group];
    all.forEach((each, i) => {
      const twa = each?.count ? weighted?.next(group, bucket, i, each) : undefined;
      // The parts of a very large answer are joined too late for a note.
      const isUntold = each?.isEstimate && !pieces?.hasEstimate;
      for (const name of wanted) {
        if (isUntold && (name === "twa" || name === "held")) row.push(null);
        else row.push(name === "twa" ? twa ?? null : figureOf(each, name));
      }
    });
    return row;
  });
  return pieces?.hasEstimate ? { ...result, notesOn: { estimate: [NOTE_ON_ESTIMATE] } } : result;
}

function figureOf(figures: Kept | undefined, name: Exclude<Figure, "twa">): number | null {
  if (isIncrease(name)) return figures === undefined ? null : figures[name] ?? 0;
  // A bucket without readings has an increase if a reading on its end closes it.
  if (figures === undefined || figures.count === 0) return name === "count" ? 0 : null;
  return name === "avg" ? figures.sum / figures.count : figures[name];
}
