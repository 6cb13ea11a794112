// The data of a plot's source, whatever it was read from, and the guess of its kind.
import {
  isIdentifier,
  soundsLikeCounter,
  soundsLikeMeasurement,
} from "../../src/operations/topics/measurements.ts";
import type { ValueDescription } from "../../src/topics/descriptions.ts";
import type { Cells } from "../open_table.ts";
import type { Query } from "../state.ts";
import type { TimeSpan } from "./picture.ts";
import type { Period, PlotSource, ValueKind } from "./plot.ts";

/** A reading, or the figures of a bucket. A bar's `value` is its use, and a line's a mean. */
export interface TracePoint {
  readonly at: number;
  readonly value: number;
  readonly count: number;
  readonly min: number;
  readonly max: number;
  /** Only a counter's bars need this. */
  readonly first?: number;
  readonly last: number;
  readonly sum: number;
  /** The bucket's true start, which is not `at` for a day of another time zone. */
  readonly start?: number;
  /** The times of the first and the last reading in a measurement's bucket. */
  readonly firstAt?: number;
  readonly lastAt?: number;
  /** The line stays level at `last` until this time. */
  readonly heldUntil?: number;
  /** The figures of all readings but the one that stands out, if the rows were asked for them. */
  readonly others?: TracePoint;
  /** True for a counter's bar if the hour or day before it is known to have no readings. */
  readonly followsGap?: boolean;
}

export type StateChange = readonly [at: number, state: string];

/** This stands for the state of a topic that was cleared, or has sent `null`. */
export const NO_STATE = "(none)";

/** The values of one device. A state has `changes`, and the other kinds have `points`. */
export interface Trace {
  readonly name: string;
  readonly points: readonly TracePoint[];
  readonly changes: readonly StateChange[];
  /** The times in which the state is unknown. The last may end at `Infinity`. */
  readonly silences?: readonly TimeSpan[];
  /** The times in which the device said that it had no number. The last may end at `Infinity`. */
  readonly gaps?: readonly TimeSpan[];
  /** The line begins level at a value from before the range, which `description` has not converted. */
  readonly opening?: TimeSpan & { readonly raw: number };
  /** The times of the newest readings, unless the values are a table's column. */
  readonly lastTimes?: readonly number[];
  /**
   * The figures of all readings, if the points do not show them. With `ms`, `avg` is the mean over
   * so much time, and otherwise that of the readings. It leaves out `gapMs`, and includes `silentMs`.
   */
  readonly totals?: {
    count: number;
    avg?: number;
    ms?: number;
    gapMs?: number;
    silentMs?: number;
    isEstimate?: boolean;
  };
  /** The conditions that select the device's rows, if the values are a table's column. */
  readonly rows?: Query;
  /** The topic on which a Sparkplug sender has further rows. */
  readonly birthTopic?: string;
  /** What `values` says about the trace. Its points and states have been converted by it. */
  readonly description?: ValueDescription;
  /** The trace as it was read. */
  readonly raw?: Trace;
}

/** A device whose last reading is older than the range. */
export interface AbsentDevice {
  readonly name: string;
  readonly lastAt: number;
  /** That reading as it is stored, if it is known. */
  readonly last?: Cells[string];
  /** True if its next reading is known to be overdue. */
  readonly isStale: boolean;
}

export interface SourceData {
  readonly kind: ValueKind;
  readonly field: string;
  readonly traces: readonly Trace[];
  /** The devices for the legend. Only those that have a line may have been read. */
  readonly names: readonly string[];
  /** The route that lists a table's devices, and the name of each row's line. */
  readonly devices?: { readonly route: string; nameOf(row: Cells): string };
  readonly absent?: readonly AbsentDevice[];
  /** True if the field is text, and so can only be a state. */
  readonly isText?: boolean;
  /** True in a table of single values, where the topic names a value and the field does not. */
  readonly isSingle?: boolean;
  /** The length of a measurement's buckets. Without it, each point is a reading. */
  readonly bucketMs?: number;
  /** Only bars have a period. */
  readonly per?: Period;
  /** True if the points are only the peaks of the readings. */
  readonly isThinned?: boolean;
  /** The column that has the times of the points, unless they are times of receipt. */
  readonly timeColumn?: string;
  /** The other fields of a channel's records. */
  readonly fields?: readonly string[];
  /** The sentence for a source without values. */
  readonly empty: string;
  /** Says how the points were made. */
  readonly about: string;
  /** These say what is missing. */
  readonly notes: readonly string[];
  readonly restMs: number;
}

/** Says whether these traces have a mean over time, an estimate of it, or only that of readings. */
export function meanOf(traces: readonly Trace[]): "exact" | "estimate" | "readings" {
  if (traces.some(({ totals }) => totals?.ms === undefined)) return "readings";
  return traces.some(({ totals }) => totals!.isEstimate) ? "estimate" : "exact";
}

/** Adds to the note on a counter's guesses where the page declares its kind. */
export function withMenuHint(note: string): string {
  return `${note} In the menu below the large plot, these are Resetting counter and Total counter.`;
}

export function bucketPoint(at: number, readings: readonly number[]): TracePoint {
  const count = readings.length;
  const sum = readings.reduce((a, b) => a + b);
  const min = Math.min(...readings);
  const max = Math.max(...readings);
  return {
    at,
    value: sum / count,
    count,
    sum,
    min,
    max,
    first: readings[0],
    last: readings[count - 1],
  };
}

/** Leaves out the changes that repeat the state before them. */
export function withoutRepeats(changes: readonly StateChange[]): StateChange[] {
  return changes.filter(([, state], i) => state !== changes[i - 1]?.[1]);
}

/** A source that has shown itself as a counter or a state stays one in every range. */
const guessed = new Map<string, ValueKind>();

const keyOf = ({ table, topic, field, is }: PlotSource) =>
  JSON.stringify([table, topic, field, is]);

export function knownKind(source: PlotSource): ValueKind | undefined {
  return source.kind ?? guessed.get(keyOf(source));
}

/** Returns whether one of the gaps lies before each point. One within a bucket breaks no line. */
export function followsGaps(
  points: readonly TracePoint[],
  gaps: readonly TimeSpan[] = [],
  bucketMs = 0,
): boolean[] {
  const long = gaps.filter(({ from, to }) => to - from >= bucketMs / 2);
  let next = 0;
  return points.map(({ at }, i) => {
    while (long[next]?.to < at) next++;
    return i > 0 && long[next]?.from < at;
  });
}

/** A single number gets a line, unless it rises like a meter and its topic also sounds like one. */
function kindOfSingle({ topic = "" }: PlotSource, devices: readonly (readonly TracePoint[])[]) {
  const levels = topic.split("/").slice(-2);
  const isNamed = levels.some(soundsLikeCounter) && !levels.some(soundsLikeMeasurement);
  return isNamed && kindOf("", devices) === "counter" ? "counter" : "measurement";
}

/** Guesses the kind from each device's points, which were read as those of a measurement. */
export function guessKind(
  source: PlotSource,
  devices: readonly (readonly TracePoint[])[],
  isSingle = false,
): ValueKind {
  const kind = isSingle ? kindOfSingle(source, devices) : kindOf(source.field, devices);
  if (kind !== "measurement") guessed.set(keyOf(source), kind);
  return kind;
}

function kindOf(field: string, devices: readonly (readonly TracePoint[])[]): ValueKind {
  if (isIdentifier(field) && !soundsLikeMeasurement(field)) return "state";
  const lastWord = field.split(/[._]/).at(-1)!;
  if (soundsLikeMeasurement(field) && !soundsLikeCounter(lastWord)) return "measurement";
  const values = new Set(devices.flat().flatMap(({ min, max, last }) => [min, max, last]));
  const isNamed = soundsLikeCounter(field);
  if (!isNamed && values.size === 2 && values.has(0) && values.has(1)) return "state";
  let rises = 0;
  let falls = 0;
  let restarts = 0;
  for (const points of devices) {
    const steps = points.flatMap(({ min, last }) => [min, last]);
    steps.forEach((value, i) => {
      const before = steps[i - 1] ?? value;
      if (value > before) rises++;
      else if (value < before) value < before / 5 ? restarts++ : falls++;
    });
  }
  const counts = isNamed
    ? rises >= 2 && rises >= 5 * falls && rises >= restarts
    : rises >= 24 && rises >= 20 * (falls + restarts);
  return counts ? "counter" : "measurement";
}
