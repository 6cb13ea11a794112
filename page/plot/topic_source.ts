// Reads a field of one topic that is no column: from its channel, from a table's payloads, or live.
import {
  type CounterGuess,
  type IncreaseFigure,
  noteOnGuesses,
} from "../../src/ingest/queries/counters/kinds.ts";
import { Rises } from "../../src/ingest/queries/rises.ts";
import {
  deviceFields,
  lineName,
  MOST_DEVICES,
  POINTS_PER_DEVICE,
} from "../../src/operations/topics/device_fields.ts";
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
  figureOf,
  hasBars,
  type Period,
  periodFor,
  type PlotRange,
  type PlotSource,
  rangeQuery,
  startOf,
  timesOf,
  type ValueKind,
  wholePeriods,
} from "./plot.ts";
import {
  bucketPoint,
  guessKind,
  knownKind,
  type SourceData,
  type StateChange,
  type Trace,
  type TracePoint,
  withMenuHint,
  withoutRepeats,
} from "./traces.ts";

type FieldReading = readonly [at: number, value: PayloadValue];

/** The most rows that a table's route returns at once, and the most changes that are asked for. */
const [MOST_ROWS, MOST_CHANGES] = [1_000, 2_000];

/** The page keeps this many messages of a topic without history, and this many such topics. */
const [MOST_LIVE_POINTS, MOST_LIVE_TOPICS] = [3_600, 32];

/** One device's readings, in the order of their times. */
interface DeviceReadings {
  readonly name: string;
  readonly readings: readonly FieldReading[];
  readonly lastTimes: readonly number[];
  readonly totals?: Trace["totals"];
}

interface MessageValues {
  readonly at: number;
  readonly values: ReadonlyMap<string, PayloadValue>;
  /** All values of the plotted field, since a list may name it more than once. */
  readonly repeats?: readonly PayloadValue[];
}

function devicesIn({ topic = "", field }: PlotSource, messages: readonly MessageValues[]) {
  const having = messages.filter(({ values }) => values.has(field));
  const by = deviceFields(topic, having.map(({ values }) => values));
  const groups = Map.groupBy(having, ({ values }) => lineName(by, field, values));
  return [...groups].map(([name, own]): DeviceReadings => ({
    name: groups.size > 1 ? name : topic,
    readings: own.flatMap(({ at, values, repeats = [values.get(field)!] }) =>
      repeats.map((value): FieldReading => [at, value])
    ),
    lastTimes: own.map(({ at }) => at),
    totals: { count: own.reduce((sum, { repeats }) => sum + (repeats?.length ?? 1), 0) },
  }));
}

function pointsOf({ readings }: DeviceReadings): TracePoint[] {
  const points: TracePoint[] = [];
  for (const [at, value] of readings) {
    const number = numberOf(value);
    const time = Math.max(at, (points.at(-1)?.at ?? 0) + 1);
    if (number !== undefined) points.push(bucketPoint(time, [number]));
  }
  return points;
}

/** @param guesses gets what a counter's bars rest on */
function barsOf(
  points: readonly TracePoint[],
  kind: ValueKind,
  per: Period,
  figure: IncreaseFigure,
  guesses: Set<CounterGuess>,
): TracePoint[] {
  const uses = new Map<number, number>();
  const count = (_: IncreaseFigure, at: number, use: number) =>
    uses.set(startOf(per, at), use + (uses.get(startOf(per, at)) ?? 0));
  const rises = new Rises(kind === "counter" ? [figure] : [], {
    count,
    guess: (what) => guesses.add(what),
  });
  for (const { at, value } of points) rises.add(at, value);
  rises.end();
  // A counter's reading on a boundary closes the bar before it, as in `Rises`.
  const lead = kind === "counter" ? 1 : 0;
  return [...Map.groupBy(points, ({ at }, i) => startOf(per, i === 0 ? at : at - lead))]
    .map(([at, own]) => bucketPoint(at, own.map(({ value }) => value)))
    .map((bar) => ({ ...bar, value: kind === "sum" ? bar.sum : uses.get(bar.at) ?? 0 }));
}

function dataOf(source: PlotSource, range: PlotRange, devices: readonly DeviceReadings[]) {
  const [all, points] = [devices.flatMap(({ readings }) => readings), devices.map(pointsOf)];
  const isText = all.length > 0 && points.flat().length === 0;
  const isState = all.length > 0 && all.every(([, value]) => isStateValue(value));
  const kind = isText
    ? "state"
    : knownKind(source) ?? (isState ? "state" : guessKind(source, points));
  const first = Math.min(state.me.now_ms, ...points.flatMap((own) => own[0]?.at ?? []));
  const per = hasBars(kind) ? periodFor(timesOf(range)[1] - first, range.per) : undefined;
  const guesses = new Set<CounterGuess>();
  const traces = devices.map(({ name, readings, lastTimes, totals }, i) => ({
    name,
    lastTimes,
    totals,
    points: per ? barsOf(points[i], kind, per, figureOf(source), guesses) : points[i],
    changes: kind === "state"
      ? withoutRepeats(readings.map(([at, value]) => [at, `${value}`]))
      : [],
  })).filter(({ points, changes }) => points.length + changes.length > 0)
    .sort((a, b) => a.name.localeCompare(b.name));
  const names = traces.map(({ name }) => name);
  const notes = noteOnGuesses(guesses).map(withMenuHint);
  return { kind, field: source.field, traces, names, isText, per, notes } satisfies Partial<
    SourceData
  >;
}

/** The first bar must not lack the start of its period. */
function askedRange(source: PlotSource, range: PlotRange) {
  const [from, to] = timesOf(range);
  const whole = wholePeriods(periodFor(to - from, range.per), range);
  return rangeQuery(hasBars(knownKind(source)) ? whole : range);
}

interface DeviceSeries {
  readonly name?: string;
  readonly count: number;
  readonly avg?: number;
  readonly thinned: boolean;
  readonly times: readonly number[];
  readonly values: readonly number[];
  readonly changes: readonly StateChange[];
  readonly last_times: readonly number[];
}

interface ChannelSeries extends DeviceSeries {
  readonly field: string | null;
  readonly fields: readonly string[];
  readonly records: number;
  readonly complete: boolean;
  readonly devices?: readonly DeviceSeries[];
  readonly more_devices?: boolean;
  readonly took_ms: number;
}

async function fromChannel(source: PlotSource, range: PlotRange): Promise<SourceData> {
  const { topic = "", field } = source;
  const body = await askInTime<ChannelSeries>(
    withQuery("messages/series", {
      topic,
      field: field || undefined,
      ...askedRange(source, range),
      changes: 1,
      devices: 1,
    }),
  );
  const { changes, count, devices = [body] } = body;
  const isThinned = devices.some(({ thinned }) => thinned);
  const named = { ...source, field: body.field ?? field };
  const isState = changes.length > 0 && changes.every(([, state]) => isStateValue(state));
  const numbers = dataOf(
    named,
    range,
    devices.map(({ name = topic, times, values, last_times, count, avg }) => ({
      name,
      readings: times.map((at, i) => [at, values[i]]),
      lastTimes: last_times,
      totals: { count, avg },
    })),
  );
  const hasStates = count === 0 || numbers.kind === "state" || isState && !source.kind;
  const most = body.devices ? POINTS_PER_DEVICE : MOST_CHANGES;
  const states = devices.map(({ name = topic, changes, last_times }) => (
    { name, readings: changes.slice(-most), lastTimes: last_times }
  ));
  return {
    ...hasStates ? dataOf({ ...named, kind: "state" }, range, states) : { ...numbers, isThinned },
    fields: body.fields,
    empty: body.records === 0
      ? "The channel has no record of this topic in this range."
      : "The records in this range have no number to plot.",
    about: isThinned && !hasStates
      ? "The plot has fewer points than there are, but every peak."
      : "",
    notes: [
      ...hasStates ? [] : numbers.notes,
      !body.complete &&
      "Reading took too long, so the end of this range is missing. Choose a shorter range.",
      hasStates && devices.some(({ changes }) => changes.length >= most) && noteOnChanges(most),
      !!body.more_devices &&
      `Only the first ${MOST_DEVICES} devices are shown. Choose a shorter range, or keep them in a table.`,
    ].filter((note) => note !== false),
    restMs: Math.max(2_000, restAfter(body.took_ms)),
    ...isThinned && numbers.kind === "sum" && {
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
  const messages = rows.toReversed().map(({ received_at, doc }) => {
    const values = new Map<string, PayloadValue>();
    const repeats: PayloadValue[] = [];
    visitValues(doc, (name, value) => {
      values.set(name, value);
      if (name === field) repeats.push(value);
    });
    return { at: Date.parse(received_at), values, repeats };
  });
  const devices = devicesIn(source, messages);
  // A table that decodes or splits the payloads names their fields in another way.
  if (devices.length === 0 && range.from === "-7d") return await fromLive(source, range);
  const data = dataOf(source, range, devices);
  return {
    ...data,
    empty: `The table has no value of ${field} in this range.`,
    about: `The table has no figures of ${field}, so no rollup keeps it. The plot reads the rows.`,
    notes: next === null
      ? data.notes
      : [...data.notes, `Only the newest ${exact(rows.length)} rows of this range are shown.`],
    restMs: 5_000,
  };
}

export interface TopicFields {
  readonly messages: number;
  readonly message: { readonly at: string } | null;
  readonly numbers: readonly [name: string, value: number][];
  readonly states: readonly [name: string, value: string][];
  /** The numbers that were sent as text, which may be identifiers such as `007`. */
  readonly quoted: readonly [name: string, value: string][];
}

const seen = new Map<string, (MessageValues & { count: number })[]>();

async function fromLive(source: PlotSource, range: PlotRange): Promise<SourceData> {
  const { topic = "", field } = source;
  const last = await askInTime<TopicFields>(withQuery("messages/last", { topic }));
  const messages = seen.get(topic)?.slice(-MOST_LIVE_POINTS) ?? [];
  if (last.message && messages.at(-1)?.count !== last.messages) {
    const values = new Map<string, PayloadValue>([...last.numbers, ...last.states, ...last.quoted]);
    messages.push({ count: last.messages, at: Date.parse(last.message.at), values });
  }
  seen.delete(topic);
  if (seen.set(topic, messages).size > MOST_LIVE_TOPICS) seen.delete(seen.keys().next().value!);
  const devices = devicesIn(source, messages);
  return {
    ...dataOf(source, range, devices),
    fields: [...new Set(messages.flatMap(({ values }) => [...values.keys()]))],
    empty: `No message with ${field} has arrived yet.`,
    about: "Live, since you opened this topic.",
    restMs: 1_000,
  };
}

export const TOPIC_READERS = { channel: fromChannel, rows: fromRows, live: fromLive };
