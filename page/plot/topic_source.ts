// Reads a field of one topic that is no column: from its channel, from a table's payloads, or live.
import { Rises } from "../../src/ingest/queries/rises.ts";
import {
  isStateValue,
  numberOf,
  type PayloadValue,
  visitValues,
} from "../../src/operations/topics/values.ts";
import { exact, restAfter } from "../figures.ts";
import { routeOf, type StoredRows } from "../open_table.ts";
import { askInTime, state, withQuery } from "../state.ts";
import {
  hasBars,
  periodFor,
  type PlotRange,
  type PlotSource,
  rangeQuery,
  startOf,
  timesOf,
  wholePeriods,
} from "./plot.ts";
import {
  bucketPoint,
  guessKind,
  knownKind,
  type SourceData,
  type StateChange,
  type TracePoint,
  withoutRepeats,
} from "./traces.ts";

type FieldReading = readonly [at: number, value: PayloadValue];

/** The most rows that a table's route returns at once, and the most changes that are asked for. */
const [MOST_ROWS, MOST_CHANGES] = [1_000, 2_000];

/** The page keeps this many messages of a topic without history, and this many such topics. */
const [MOST_LIVE_POINTS, MOST_LIVE_TOPICS] = [3_600, 32];

/** Makes the one trace of a topic from its readings, which are in the order of their times. */
function dataOf(source: PlotSource, range: PlotRange, readings: readonly FieldReading[]) {
  let points: TracePoint[] = [];
  for (const [at, value] of readings) {
    const number = numberOf(value);
    const time = Math.max(at, (points.at(-1)?.at ?? 0) + 1);
    if (number !== undefined) points.push(bucketPoint(time, [number]));
  }
  const isText = readings.length > 0 && points.length === 0;
  const isState = readings.length > 0 && readings.every(([, value]) => isStateValue(value));
  const kind = isText
    ? "state"
    : knownKind(source) ?? (isState ? "state" : guessKind(source, [points]));
  const spanMs = timesOf(range)[1] - (points[0]?.at ?? state.me.now_ms);
  const per = hasBars(kind) ? periodFor(spanMs, range.per) : undefined;
  if (per) {
    const uses = new Map<number, number>();
    const count = (at: number, use: number) =>
      uses.set(startOf(per, at), use + (uses.get(startOf(per, at)) ?? 0));
    const rises = new Rises(count);
    for (const { at, value } of points) rises.add(at, value);
    rises.end();
    // A counter's reading on a boundary closes the bar before it, as in `Rises`.
    const lead = kind === "counter" ? 1 : 0;
    points = [...Map.groupBy(points, ({ at }, i) => startOf(per, i === 0 ? at : at - lead))]
      .map(([at, own]) => bucketPoint(at, own.map(({ value }) => value)))
      .map((bar) => ({ ...bar, value: kind === "sum" ? bar.sum : uses.get(bar.at) ?? 0 }));
  }
  const changes = kind === "state"
    ? readings.map(([at, value]): StateChange => [at, `${value}`])
    : [];
  const trace = { name: source.topic ?? "", points, changes: withoutRepeats(changes) };
  const traces = readings.length === 0 ? [] : [trace];
  const totals = { count: readings.length };
  const names = traces.map(({ name }) => name);
  return { kind, field: source.field, traces, names, isText, per, totals } satisfies Partial<
    SourceData
  >;
}

/** The first bar must not lack the start of its period. */
function askedRange(source: PlotSource, range: PlotRange) {
  const [from, to] = timesOf(range);
  const whole = wholePeriods(periodFor(to - from, range.per), range);
  return rangeQuery(hasBars(knownKind(source)) ? whole : range);
}

interface ChannelSeries {
  readonly field: string | null;
  readonly fields: readonly string[];
  readonly records: number;
  readonly count: number;
  readonly min?: number;
  readonly max?: number;
  readonly avg?: number;
  readonly thinned: boolean;
  readonly complete: boolean;
  readonly times: readonly number[];
  readonly values: readonly number[];
  readonly changes: readonly StateChange[];
  readonly took_ms: number;
}

async function fromChannel(source: PlotSource, range: PlotRange): Promise<SourceData> {
  const { topic, field } = source;
  const body = await askInTime<ChannelSeries>(
    withQuery("messages/series", {
      topic,
      field: field || undefined,
      ...askedRange(source, range),
      changes: 1,
    }),
  );
  const { times, values, changes, count, min, max, avg } = body;
  const named = { ...source, field: body.field ?? field };
  const isState = changes.length > 0 && changes.every(([, state]) => isStateValue(state));
  const numbers = dataOf(named, range, times.map((at, i) => [at, values[i]]));
  const hasStates = count === 0 || numbers.kind === "state" || isState && !source.kind;
  const shown = changes.slice(-MOST_CHANGES);
  return {
    ...hasStates
      ? { ...dataOf({ ...named, kind: "state" }, range, shown), totals: undefined }
      : { ...numbers, isThinned: body.thinned, totals: { count, min, max, avg } },
    fields: body.fields,
    empty: body.records === 0
      ? "The channel has no record of this topic in this range."
      : "The records in this range have no number to plot.",
    about: body.thinned && !hasStates
      ? "The plot has fewer points than there are, but every peak."
      : "",
    notes: [
      !body.complete &&
      "Reading took too long, so the end of this range is missing. Choose a shorter range.",
      hasStates && shown.length < changes.length && noteOnChanges(MOST_CHANGES),
    ].filter((note) => note !== false),
    restMs: Math.max(2_000, restAfter(body.took_ms)),
    ...body.thinned && numbers.kind === "sum" && {
      names: [],
      empty: "These are too many records to sum. Choose a shorter range, or keep them in a table.",
    },
  };
}

export function noteOnChanges(most: number): string {
  return `Only a device's newest ${exact(most)} changes are shown. Choose a shorter range.`;
}

async function fromRows(source: PlotSource, range: PlotRange): Promise<SourceData> {
  const { table = "", topic, field } = source;
  const { rows, next } = await askInTime<StoredRows>(
    withQuery(routeOf(table), { topic, ...askedRange(source, range), limit: MOST_ROWS }),
  );
  const readings: FieldReading[] = [];
  for (const { received_at: at, doc } of rows.toReversed()) {
    visitValues(doc, (name, value) => name === field && readings.push([Date.parse(at), value]));
  }
  // A table that decodes or splits the payloads names their fields in another way.
  if (readings.length === 0 && range.from === "-7d") return await fromLive(source, range);
  return {
    ...dataOf(source, range, readings),
    empty: `The table has no value of ${field} in this range.`,
    about: `The table has no figures of ${field}, so no rollup keeps it. The plot reads the rows.`,
    notes: next === null
      ? []
      : [`Only the newest ${exact(rows.length)} rows of this range are shown.`],
    restMs: 5_000,
  };
}

export interface TopicFields {
  readonly messages: number;
  readonly message: { readonly at: string } | null;
  readonly numbers: readonly [name: string, value: number][];
  readonly states: readonly [name: string, value: string][];
}

const seen = new Map<string, { count: number; at: number; values: Map<string, PayloadValue> }[]>();

async function fromLive(source: PlotSource, range: PlotRange): Promise<SourceData> {
  const { topic = "", field } = source;
  const last = await askInTime<TopicFields>(withQuery("messages/last", { topic }));
  const messages = seen.get(topic)?.slice(-MOST_LIVE_POINTS) ?? [];
  if (last.message && messages.at(-1)?.count !== last.messages) {
    const values = new Map<string, PayloadValue>([...last.numbers, ...last.states]);
    messages.push({ count: last.messages, at: Date.parse(last.message.at), values });
  }
  seen.delete(topic);
  if (seen.set(topic, messages).size > MOST_LIVE_TOPICS) seen.delete(seen.keys().next().value!);
  const readings = messages.filter(({ values }) => values.has(field))
    .map(({ at, values }): FieldReading => [at, values.get(field)!]);
  return {
    ...dataOf(source, range, readings),
    fields: [...new Set(messages.flatMap(({ values }) => [...values.keys()]))],
    empty: `No message with ${field} has arrived yet.`,
    about: "Live, since you opened this topic.",
    notes: [],
    restMs: 1_000,
  };
}

export const TOPIC_READERS = { channel: fromChannel, rows: fromRows, live: fromLive };
