// Gives a source the kind, and its traces the units and labels, that the list `values` names.
import { withFewDecimals } from "../../src/platform/text/digits.ts";
import {
  Descriptions,
  labelOf,
  sharedBy,
  shownNumber,
  shownText,
  type ValueDescription,
  type ValueEntry,
} from "../../src/topics/descriptions.ts";
import { intersection } from "../../src/topics/intersection.ts";
import { isNumeric, type TableRow } from "../open_table.ts";
import { lastMessageRoute } from "../payload.ts";
import { feed, state } from "../state.ts";
import type { PlotSource, ValueKind } from "./plot.ts";
import {
  NO_STATE,
  type SourceData,
  type Trace,
  type TracePoint,
  withoutRepeats,
} from "./traces.ts";
import { fieldOf, type PlottedTable, plottedTable, SELDOM } from "./watchers.ts";

/** What is described of a table or of a topic. */
export interface KnownValues {
  readonly descriptions: Descriptions;
  readonly table?: PlottedTable;
}

/** The readings that a line, a cell or a rule is about. */
export interface ValueSubject {
  /** Topics or filters. */
  readonly topics: readonly string[];
  /** The texts that tell a device or tag from the others of its topic. Without them, it is any. */
  readonly by?: readonly string[];
}

const UNDESCRIBED: KnownValues = { descriptions: new Descriptions() };
const known = new WeakMap<object, KnownValues>();

/** Returns undefined until the broker has answered. If it refuses, the values stay raw. */
export function knownValues({ table, topic = "", source }: Omit<PlotSource, "field">) {
  const route = lastMessageRoute(topic);
  const isOfTopic = source === "channel" || source === "live";
  if (!isOfTopic && state.me.lacks.includes("/v1/operations/ingest")) return UNDESCRIBED;
  const ofTable = isOfTopic ? undefined : plottedTable(table ?? "");
  const { body, error } = ofTable ??
    feed<{ values?: ValueEntry[] }>(`values ${route}`, route, SELDOM);
  if (!body) return error && UNDESCRIBED;
  if (!known.has(body)) {
    const { values } = ofTable ? ofTable.table ?? {} : body as { values?: ValueEntry[] };
    known.set(body, { descriptions: new Descriptions(values), table: ofTable?.table });
  }
  return known.get(body);
}

/** Returns what a table stores of a filter. A Sparkplug sender goes by the topic of its data. */
export function topicsIn(table: TableRow | undefined, filter = "#"): string[] {
  if (table?.sparkplug) {
    filter = filter.replace(
      /^(spBv1\.0\/[^/]+)\/\+(\/[^/#]+)(\/[^/#]+)?$/,
      (_, group, node, device = "") => `${group}/${device ? "D" : "N"}DATA${node}${device}`,
    );
  }
  const stored = table?.filters.flatMap((each) =>
    filter === "#" ? each : intersection(each, filter) ?? []
  );
  return stored?.length ? stored : [filter];
}

export function subjectOfTrace(
  { table }: KnownValues,
  { topic, is }: PlotSource,
  trace?: Trace,
): ValueSubject {
  if (trace?.rows === undefined) {
    const by = trace && trace.name !== topic ? [trace.name, ...trace.name.split("/")] : is && [is];
    return { topics: topicsIn(table, topic), by: by || undefined };
  }
  const by: string[] = [];
  const levels = new Map<number, string>();
  for (const [key, value] of Object.entries(trace.rows)) {
    if (!key.endsWith(".eq") || value === undefined) continue;
    const level = table?.columns.find(({ name }) => `${name}.eq` === key)?.level;
    if (level === undefined) by.push(`${value}`);
    else levels.set(level - 1, `${value}`);
  }
  // A rollup may know a topic only by its levels.
  const topics = topicsIn(table, trace.rows.topic?.toString() ?? topic).map((filter) =>
    filter.split("/").map((level, i) => level === "+" && levels.get(i) || level).join("/")
  );
  return { topics, by: by.length > 0 ? by : undefined };
}

export function descriptionOf(
  { descriptions, table }: KnownValues,
  column: string,
  { topics, by }: ValueSubject,
): ValueDescription {
  const field = fieldOf(table, column);
  return sharedBy(topics.flatMap((topic) => descriptions.within(topic, field, by)));
}

/** Adds the described kind to a source whose address names none. */
export function withKind(source: PlotSource, values: KnownValues | undefined): PlotSource {
  if (values === undefined || source.kind !== undefined) return source;
  const { kind, labels, unit } = descriptionOf(
    values,
    source.field,
    subjectOfTrace(values, source),
  );
  if (kind === "resetting_counter") {
    return { ...source, kind: "counter", figure: "increase_resetting" };
  }
  if (kind === "total_counter") return { ...source, kind: "counter", figure: "increase_total" };
  const named = kind ?? (labels && !unit ? "state" : undefined);
  return named ? { ...source, kind: named } : source;
}

export const converts = ({ scale = 1, offset = 0 }: ValueDescription = {}) =>
  scale !== 1 || offset !== 0;

function shownPoint(point: TracePoint, about: ValueDescription, kind: ValueKind): TracePoint {
  const { value, count, min, max, first, last, sum, others } = point;
  const shown = (raw: number, readings?: number) => shownNumber(about, raw, readings);
  return {
    ...point,
    value: shown(value, kind === "counter" ? 0 : kind === "sum" ? count : 1),
    min: shown(min),
    max: shown(max),
    first: first === undefined ? undefined : shown(first),
    last: shown(last),
    sum: shown(sum, count),
    others: others && shownPoint(others, about, kind),
  };
}

/** Returns a state as it reads. One that is a number may also have come as a text. */
export function shownState(about: ValueDescription | undefined, text: string): string {
  const isNumber = (converts(about) || about?.unit) && isNumeric(text);
  return labelOf(about, text) ??
    (isNumber
      ? shownText(about, parseFloat(text), converts(about) ? withFewDecimals : String)!
      : text);
}

function shownTrace(raw: Trace, description: ValueDescription, kind: ValueKind): Trace {
  const { points, changes, totals } = raw;
  return {
    ...raw,
    raw,
    description,
    points: converts(description)
      ? points.map((each) => shownPoint(each, description, kind))
      : points,
    changes: Object.values(description).every((each) => each === undefined)
      ? changes
      : withoutRepeats(
        changes.map((
          [at, text],
        ) => [at, text === NO_STATE ? text : shownState(description, text)]),
      ),
    totals: totals?.avg === undefined
      ? totals
      : { ...totals, avg: shownNumber(description, totals.avg) },
  };
}

/** Charts are drawn again for new data, so the last result for each is kept. */
const made = new WeakMap<SourceData, { key: string; data: SourceData }>();

/** @param common describes every trace, in place of its own entry */
export function describedData(
  raw: SourceData,
  source: PlotSource,
  values: KnownValues,
  common?: ValueDescription,
): SourceData {
  const all = raw.traces.map((trace) =>
    common ?? descriptionOf(values, raw.field, subjectOfTrace(values, source, trace))
  );
  const key = JSON.stringify(all);
  if (made.get(raw)?.key !== key) {
    const traces = raw.traces.map((trace, i) => shownTrace(trace, all[i], raw.kind));
    made.set(raw, { key, data: { ...raw, traces } });
  }
  return made.get(raw)!.data;
}

/** Returns the name that all traces of a source have, if there is one. */
export function describedName({ traces }: SourceData): string | undefined {
  return sharedBy(traces.map(({ description = {} }) => description)).name;
}

/** Returns a line's unit. That of a pin was meant for the raw number. */
export function unitOf(trace: Trace | undefined, ofPin = ""): string {
  return trace?.description?.unit ?? (converts(trace?.description) ? "" : ofPin);
}
