// Makes traces of a topic's single readings, as the broker does for a table's column.
import {
  type CounterGuess,
  type IncreaseFigure,
  noteOnGuesses,
} from "../../src/ingest/queries/counters/kinds.ts";
import { Rises } from "../../src/ingest/queries/rises.ts";
import { deviceFields, lineName } from "../../src/operations/topics/device_fields.ts";
import { StateRuns } from "../../src/operations/topics/state_runs.ts";
import { isStateValue, numberOf, type PayloadValue } from "../../src/operations/topics/values.ts";
import { state } from "../state.ts";
import { gapUnit } from "./carried_use.ts";
import { withMeanOverTime } from "./mean_over_time.ts";
import type { TimeSpan } from "./picture.ts";
import {
  figureOf,
  hasBars,
  type Period,
  periodFor,
  type PlotRange,
  type PlotSource,
  startOf,
  timesOf,
  type ValueKind,
} from "./plot.ts";
import { silencesIn } from "./silences.ts";
import {
  bucketPoint,
  guessKind,
  knownKind,
  type SourceData,
  type Trace,
  type TracePoint,
  withMenuHint,
  withoutRepeats,
} from "./traces.ts";

type FieldReading = readonly [at: number, value: PayloadValue];

/** One device's readings, in the order of their times. */
interface DeviceReadings {
  readonly name: string;
  readonly readings: readonly FieldReading[];
  readonly lastTimes: readonly number[];
  readonly totals?: Trace["totals"];
  /** The silences of a state, if `readings` are only its changes. */
  readonly silences?: readonly TimeSpan[];
}

export interface MessageValues {
  readonly at: number;
  readonly values: ReadonlyMap<string, PayloadValue>;
  /** All values of the plotted field, since a list may name it more than once. */
  readonly repeats?: readonly PayloadValue[];
}

export function devicesIn({ topic = "", field }: PlotSource, messages: readonly MessageValues[]) {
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
    .map(([at, own], i, all) => {
      const bar = bucketPoint(at, own.map(({ value }) => value));
      const followsGap = i > 0 && all[i - 1][1].at(-1)!.at < startOf(gapUnit(per), at, -1);
      return { ...bar, followsGap, value: kind === "sum" ? bar.sum : uses.get(at) ?? 0 };
    });
}

function silencesOf({ readings, silences }: DeviceReadings, range: PlotRange) {
  if (silences) return silences;
  const runs = new StateRuns();
  for (const [at, value] of readings) runs.add(at, `${value}`);
  return silencesIn(runs.runs(), range);
}

/** Thinned readings lack their times, and the values of a list share one. */
function hasOwnTimes({ readings, totals }: DeviceReadings): boolean {
  const shared = readings.filter(([at], i) => at === readings[i - 1]?.[0]).length;
  return totals?.count === readings.length && shared < readings.length / 2;
}

export function dataOf(source: PlotSource, range: PlotRange, devices: readonly DeviceReadings[]) {
  const all = devices.flatMap(({ readings }) => readings);
  const points = devices.map(pointsOf);
  const isText = all.length > 0 && points.flat().length === 0;
  const isState = all.length > 0 && all.every(([, value]) => isStateValue(value));
  const kind = isText
    ? "state"
    : knownKind(source) ?? (isState ? "state" : guessKind(source, points));
  const first = Math.min(state.me.now_ms, ...points.flatMap((own) => own[0]?.at ?? []));
  const per = hasBars(kind) ? periodFor(timesOf(range)[1] - first, range.per) : undefined;
  const guesses = new Set<CounterGuess>();
  const plain = devices.map(({ name, readings, lastTimes, totals }, i): Trace => ({
    name,
    lastTimes,
    totals,
    points: per ? barsOf(points[i], kind, per, figureOf(source), guesses) : points[i],
    changes: kind === "state"
      ? withoutRepeats(readings.map(([at, value]) => [at, `${value}`]))
      : [],
    silences: kind === "state" ? silencesOf(devices[i], range) : undefined,
  }));
  const span = { from: first, to: Math.min(timesOf(range)[1], state.me.now_ms) };
  // A live plot shows no mean, and a hidden page misses readings.
  const isOverTime = kind === "measurement" && source.source !== "live" &&
    devices.every(hasOwnTimes);
  const traces = plain.map((trace) => isOverTime ? withMeanOverTime(trace, span) : trace).filter((
    { points, changes },
  ) => points.length + changes.length > 0)
    .sort((a, b) => a.name.localeCompare(b.name));
  const names = traces.map(({ name }) => name);
  const notes = noteOnGuesses(guesses).map(withMenuHint);
  return { kind, field: source.field, traces, names, isText, per, notes } satisfies Partial<
    SourceData
  >;
}
