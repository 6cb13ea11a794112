// Gives a source the kind, and its traces the units and labels, that the list `values` names.
import { withFewDecimals } from "../../src/platform/text/digits.ts";
import {
  Descriptions,
  deviceNames,
  labelOf,
  sharedBy,
  shownNumber,
  shownText,
  type ValueDescription,
  type ValueEntry,
} from "../../src/topics/descriptions.ts";
import { intersection } from "../../src/topics/intersection.ts";
import type { Payload } from "../figures.ts";
import { isNumeric, type TableRow } from "../open_table.ts";
import { lastMessageRoute } from "../payload.ts";
import { type Feed, feed, state } from "../state.ts";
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
  /** True if the topic's last message is line protocol. */
  readonly hasLines?: boolean;
}

interface TopicValues {
  readonly values?: readonly ValueEntry[];
  readonly message?: Payload | null;
}

/** The readings that a line, a cell or a rule is about. */
export interface ValueSubject {
  readonly field: string;
  /** Topics or filters. */
  readonly topics: readonly string[];
  /** The texts that tell a device or tag from the others of its topic. Without them, it is any. */
  readonly by?: readonly string[];
}

const UNDESCRIBED: KnownValues = { descriptions: new Descriptions() };
const known = new WeakMap<object, KnownValues>();

/** Returns undefined until the broker has answered. If it refuses, the values stay raw. */
export function knownValues(
  { table: name = "", topic = "", source }: Omit<PlotSource, "field">,
): KnownValues | undefined {
  const remembered = <T extends object>(
    { body, error }: Feed<T>,
    read: (body: T) => KnownValues,
  ) => {
    if (!body) return error && UNDESCRIBED;
    return known.get(body) ?? known.set(body, read(body)).get(body);
  };
  if (source === "channel" || source === "live") {
    const route = lastMessageRoute(topic);
    return remembered(
      feed<TopicValues>(`values ${route}`, route, SELDOM),
      ({ values, message }) => ({
        descriptions: new Descriptions(values),
        hasLines: /^[^\s{["]+ [^\s=]+=/.test(message?.payload ?? ""),
      }),
    );
  }
  if (state.me.lacks.includes("/v1/operations/ingest")) return UNDESCRIBED;
  const { table, ...answer } = plottedTable(name);
  return remembered(answer, () => ({ descriptions: new Descriptions(table?.values), table }));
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

/**
 * A table makes a row of each named item of a list, and of each line of line protocol. A field of the
 * whole payload, such as `values[Oven].v`, goes by what it is in such a row, so that Save keeps its entry.
 */
function inRow(name: string, hasLines = false): { field: string; by?: string[] } {
  const [, item, inner] = /\[(?!\d+\])([^\]]+)\]\.(.+)$/.exec(name) ?? [];
  if (!hasLines || !name.includes(".")) {
    return { field: inner ?? name, by: item ? [item] : undefined };
  }
  return { field: `fields.${inner ?? name.slice(name.indexOf(".") + 1)}`, by: item?.split(",") };
}

export function subjectOfTrace(
  { table, hasLines }: KnownValues,
  { topic, is, field: column, source }: PlotSource,
  trace?: Trace,
): ValueSubject {
  if (source !== undefined) {
    const { field, by } = inRow(column, hasLines);
    const parts = trace && trace.name !== topic ? trace.name.split("/") : [];
    // The name does not tell which of several numbers is the device's.
    const isClear = parts.length > 0 && parts.filter(isNumeric).length < 2;
    return { field, topics: topicsIn(table, topic), by: by ?? (isClear ? parts : undefined) };
  }
  const field = fieldOf(table, column);
  if (trace?.rows === undefined) {
    return { field, topics: topicsIn(table, topic), by: is ? [is] : undefined };
  }
  return subjectOfCells(
    table,
    column,
    trace.rows.topic?.toString() ?? topic,
    Object.entries(trace.rows).flatMap(([key, cell]) =>
      key.endsWith(".eq") ? [[key.slice(0, -".eq".length), cell] as const] : []
    ),
  );
}

/** @param cells the columns that tell the device from others, with its values in them */
export function subjectOfCells(
  table: TableRow | undefined,
  column: string,
  topic: string | undefined,
  cells: readonly (readonly [column: string, cell: unknown])[],
): ValueSubject {
  const naming: [string, string][] = [];
  const levels = new Map<number, string>();
  for (const [name, cell] of cells) {
    if (cell === undefined || cell === null) continue;
    const level = table?.columns.find((each) => each.name === name)?.level;
    if (level === undefined) naming.push([fieldOf(table, name), `${cell}`]);
    else levels.set(level - 1, `${cell}`);
  }
  // A rollup may know a topic only by its levels.
  const topics = topicsIn(table, topic).map((filter) =>
    filter.split("/").map((level, i) => level === "+" && levels.get(i) || level).join("/")
  );
  return {
    field: fieldOf(table, column),
    topics,
    by: naming.length > 0 ? deviceNames(naming) : undefined,
  };
}

/** Returns each description that one of the subject's readings can have. */
export function descriptionsOf({ descriptions }: KnownValues, { field, topics, by }: ValueSubject) {
  return topics.flatMap((topic) => descriptions.within(topic, field, by));
}

export function descriptionOf(values: KnownValues, subject: ValueSubject): ValueDescription {
  return sharedBy(descriptionsOf(values, subject));
}

/** Adds the described kind to a source whose address names none. */
export function withKind(source: PlotSource, values: KnownValues | undefined): PlotSource {
  if (values === undefined || source.kind !== undefined) return source;
  const { kind, labels, unit } = descriptionOf(values, subjectOfTrace(values, source));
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
    common ?? descriptionOf(values, subjectOfTrace(values, { ...source, field: raw.field }, trace))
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
