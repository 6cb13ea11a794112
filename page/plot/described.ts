// Gives a source the kind, and its traces the units and labels, that the list `values` names.
import { withFewDecimals } from "../../src/platform/text/digits.ts";
import {
  Descriptions,
  deviceNames,
  isSameField,
  labelOf,
  namingFields,
  sharedBy,
  shownNumber,
  shownText,
  TAG_NAMES,
  type ValueDescription,
  type ValueEntry,
} from "../../src/topics/descriptions.ts";
import { intersection } from "../../src/topics/intersection.ts";
import type { Payload } from "../figures.ts";
import { isNumeric, selected, type TableRow } from "../open_table.ts";
import { lastMessageRoute } from "../payload.ts";
import { type Feed, feed, place, state } from "../state.ts";
import type { PlotSource, ValueKind } from "./plot.ts";
import { type RowNaming, rowNaming } from "./row_naming.ts";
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
  /** Only a plot of payloads has it. */
  readonly inRow?: RowNaming;
}

interface TopicValues {
  readonly values?: readonly ValueEntry[];
  readonly message?: Payload | null;
}

/** The readings that a line, a cell or a rule is about. */
interface ValueSubject {
  readonly field: string;
  /** Topics or filters. */
  readonly topics: readonly string[];
  /** The texts that tell a device or tag from the others of its topic. Without them, it is any. */
  readonly by?: readonly string[];
}

const UNDESCRIBED: KnownValues = { descriptions: new Descriptions() };
const known = new WeakMap<object, KnownValues>();

function remembered<T extends object>({ body, error }: Feed<T>, read: (body: T) => KnownValues) {
  if (!body) return error && UNDESCRIBED;
  return known.get(body) ?? known.set(body, read(body)).get(body);
}

function valuesOfTopic(topic: string): KnownValues | undefined {
  const route = lastMessageRoute(topic);
  const { view, query } = place();
  // The topic's own view polls this anyway, and may have been opened before the first message.
  const answer = view === "topics" && query.get("topic") === topic
    ? feed<TopicValues>(`topic ${topic}`, route, { everyMs: 1_000 })
    : feed<TopicValues>(`values ${route}`, route, SELDOM);
  return remembered(answer, ({ values, message }) => ({
    descriptions: new Descriptions(values),
    inRow: rowNaming(message?.payload),
  }));
}

function valuesOfTable(name: string): KnownValues | undefined {
  if (state.me.lacks.includes("/v1/operations/ingest")) return UNDESCRIBED;
  const { table, ...answer } = plottedTable(name);
  return remembered(answer, () => ({ descriptions: new Descriptions(table?.values), table }));
}

/** Returns undefined until the broker has answered. If it refuses, the values stay raw. */
export function knownValues(
  { table = "", topic = "", source }: Omit<PlotSource, "field">,
): KnownValues | undefined {
  if (source === "channel" || source === "live") return valuesOfTopic(topic);
  const ofTable = valuesOfTable(table);
  if (source === undefined || !state.me.messages) return ofTable;
  // A field that the rows lack is read from the messages.
  const ofTopic = valuesOfTopic(topic);
  return ofTable && ofTopic && { ...ofTable, inRow: ofTopic.inRow };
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
  { table, inRow = rowNaming() }: KnownValues,
  { topic, is, field: column, source }: PlotSource,
  trace?: Trace,
): ValueSubject {
  if (source !== undefined) {
    const { field, by } = inRow(column);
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

export function isInTopic(table: TableRow | undefined, column: string): boolean {
  return column === "_topic" ||
    !!table?.columns.some(({ name, level }) => level && name === column);
}

/** Returns the fields of the payload that the table's rollups and rules group by. */
function groupedFields(table: PlottedTable | undefined): string[] {
  return [...table?.rollups ?? [], ...table?.rules ?? []].flatMap(({ by }) => by ?? [])
    .filter((by) => !isInTopic(table, by)).map((by) => fieldOf(table, by.replace(/^doc\./, "")));
}

/** Returns the column that tells the devices of a line apart, if rules or entries show that it has several. */
export function sharedColumn(values: KnownValues, source: PlotSource): string | undefined {
  const { table } = values;
  if (!table || source.source || selected(table, source).items.length > 0) return undefined;
  const guessed = entriesWithBy(values, source).length > 0 ? TAG_NAMES : [];
  const hasKeys = table.columns.every(({ level }) => level);
  return namingFields(groupedFields(table), guessed).flatMap((field) =>
    hasKeys ? field : table.columns.find(({ path }) => path?.join(".") === field)?.name ?? []
  ).find((column) => column !== source.field);
}

export function entriesWithBy(values: KnownValues, source: PlotSource): ValueEntry[] {
  const { field, topics } = subjectOfTrace(values, source);
  return values.descriptions.touching(topics)
    .filter(({ by, path }) => by !== undefined && isSameField(path.join("."), field));
}

/** Gives each device a line if one has an entry of its own, unless the address chooses the lines. */
export function withDevices(source: PlotSource, values: KnownValues): PlotSource {
  const isSplit = source.by === undefined && entriesWithBy(values, source).length > 0;
  return isSplit ? { ...source, by: sharedColumn(values, source) } : source;
}

/** @param cells the columns that tell the device from others, with its values in them */
export function subjectOfCells(
  table: PlottedTable | undefined,
  column: string,
  topic: string | undefined,
  cells: readonly (readonly [column: string, cell: unknown])[],
): ValueSubject {
  const texts = new Map<string, string>();
  const levels = new Map<number, string>();
  for (const [name, cell] of cells) {
    if (cell === undefined || cell === null) continue;
    const level = table?.columns.find((each) => each.name === name)?.level;
    if (level === undefined) texts.set(fieldOf(table, name.replace(/^doc\./, "")), `${cell}`);
    else levels.set(level - 1, `${cell}`);
  }
  // A rollup may know a topic only by its levels.
  const topics = topicsIn(table, topic).map((filter) =>
    filter.split("/").map((level, i) => level === "+" && levels.get(i) || level).join("/")
  );
  const grouped = groupedFields(table);
  const naming = namingFields(grouped, [...texts.keys()]).flatMap((field) =>
    [...texts].filter(([each]) => isSameField(each, field)).map(([, text]) =>
      [field, text] as const
    )
  );
  return {
    field: fieldOf(table, column),
    topics,
    by: naming.length > 0 ? deviceNames(grouped, naming) : undefined,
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
