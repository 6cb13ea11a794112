/** Puts the values of one Sparkplug message into table rows. */
import { MOST_ROWS, TooManyRows } from "./decoded.ts";
import { serialised, type SerialisedJson } from "./json_text.ts";

/**
 * A metric's name, or the name of a member below the path of its template. Equal paths of one
 * message are one object, so a long name is not copied for each member or sample.
 */
export class MetricPath {
  #children: Map<string, MetricPath> | undefined;
  /** The number of values that the message has for this path. */
  count = 0;

  constructor(readonly name = "", readonly parent?: MetricPath) {}

  child(name: string): MetricPath {
    return (this.#children ??= new Map()).getOrInsertComputed(
      name,
      () => new MetricPath(name, this),
    );
  }

  names(): string[] {
    return this.parent === undefined ? [] : [...this.parent.names(), this.name];
  }
}

/** One value of a metric, or of a member of a template. */
export interface MetricSample {
  readonly path: MetricPath;
  readonly value: unknown;
  readonly timestamp: string | undefined;
  readonly historical: boolean;
  /** Set if the quality is bad. It is the outermost template that says so, or else `path`. */
  readonly badFrom: MetricPath | undefined;
  /** If a metric has several values, this is set only on the first. */
  details?: SerialisedJson;
  /** The first value of the same metric of the message, if this is a further member of it. */
  first?: MetricSample;
}

interface SampleRow {
  readonly timestamp: string | undefined;
  readonly samples: MetricSample[];
}

/** Values by the name of their metric. A template's value is another such map. */
export type MetricValues = Map<string, unknown>;

interface RowMetrics {
  /** A value of bad quality is null here. */
  readonly values: MetricValues;
  readonly invalid: MetricValues;
}

export interface RowContent extends RowMetrics {
  readonly timestamp: string | undefined;
  readonly details: SerialisedJson | readonly SerialisedJson[];
}

/**
 * Splits the values of one Sparkplug message into table rows by timestamp, oldest first.
 *
 * A value keeps its own timestamp only if it is historical, or if its metric occurs more than once
 * in the message.
 * @throws TooManyRows
 */
export function rowsOf(
  samples: readonly MetricSample[],
  messageTime: string | undefined,
): SampleRow[] {
  const byMetric = Map.groupBy(samples, ({ path }) => path);
  const rows = new Map<string, SampleRow>();
  for (const ofMetric of byMetric.values()) {
    // Two samples of one metric with the same time need two rows.
    const seen = new Map<string | undefined, number>();
    for (const sample of ofMetric) {
      const timestamp = sample.historical || ofMetric.length > 1 ? sample.timestamp : messageTime;
      const repeat = seen.get(timestamp) ?? 0;
      seen.set(timestamp, repeat + 1);
      const key = `${timestamp} ${repeat}`;
      if (!rows.has(key)) rows.set(key, { timestamp, samples: [] });
      if (rows.size > MOST_ROWS) throw new TooManyRows();
      rows.get(key)!.samples.push(sample);
    }
  }
  const timeOf = ({ timestamp }: SampleRow) => Number(timestamp ?? Number.MAX_VALUE);
  return [...rows.values()].sort((a, b) => timeOf(a) - timeOf(b));
}

export function setValue(
  { values, invalid }: RowMetrics,
  { path, value, badFrom }: MetricSample,
): void {
  membersAt(badFrom ? invalid : values, path.parent!).set(path.name, value);
  if (badFrom === undefined) return;
  const outer = membersAt(values, badFrom.parent!);
  // Another sample of the template may have given this row good members.
  if (!(outer.get(badFrom.name) instanceof Map)) outer.set(badFrom.name, null);
}

function membersAt(values: MetricValues, { name, parent }: MetricPath): MetricValues {
  if (parent === undefined) return values;
  const outer = membersAt(values, parent);
  if (!(outer.get(name) instanceof Map)) outer.set(name, new Map());
  return outer.get(name) as MetricValues;
}

export function contentOf({ timestamp, samples }: SampleRow): RowContent {
  const metrics: RowMetrics = { values: new Map(), invalid: new Map() };
  for (const sample of samples) setValue(metrics, sample);
  return { timestamp, ...metrics, details: [...detailsOf(samples)] };
}

/** A template's entry is in the row of its first member, so other rows get one for their marks. */
function* detailsOf(samples: readonly MetricSample[]): Iterable<SerialisedJson> {
  const inRow = new Set(samples);
  for (const { details } of samples) if (details !== undefined) yield details;
  const apart = samples.filter(({ first, historical }) => historical && first && !inRow.has(first));
  yield* marksAt(apart.map(({ path }) => path.names())).map(serialised);
}

function marksAt(paths: readonly string[][]): object[] {
  return Array.from(
    Map.groupBy(paths, ([name]) => name),
    ([name, below]) =>
      below[0].length === 1
        ? { name, historical: true }
        : { name, template: { members: marksAt(below.map((path) => path.slice(1))) } },
  );
}
