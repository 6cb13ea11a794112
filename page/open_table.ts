// A table as the views and the plots see it: its columns, its devices, and what can be plotted.
import { type SingleValueColumns, singleValueColumns } from "../src/config/ingest/single_values.ts";
import { sparkplugSender } from "../src/ingest/facts/sender.ts";
import type { SingleKind } from "../src/operations/tables/value_kind.ts";
import {
  isFavourite,
  isLabel,
  isTimeOfReceipt,
  measuredFirst,
  soundsLikeState,
} from "../src/operations/topics/measurements.ts";
import { isStateValue } from "../src/operations/topics/values.ts";
import { type Content, type FieldEvent, h } from "./dom.ts";
import type { Retention } from "./figures.ts";
import { type PlotSource, sourceIn } from "./plot/plot.ts";
import { type Feed, feed, place, type Query, setQuery, withQuery } from "./state.ts";

interface TableColumn {
  readonly name: string;
  readonly type: string;
  /** The level of the topic that the column holds, or else its path in the payload. */
  readonly level?: number;
  readonly path?: readonly (string | number)[];
  /** Set while PostgreSQL computes a new column for the stored rows, when queries cannot read it. */
  readonly filling?: true;
}

export interface Rollup {
  readonly table: string;
  readonly every: string;
  readonly every_ms: number;
  readonly time_zone: string;
  readonly time: string;
  readonly by: readonly string[];
  readonly values: readonly string[];
  /** True if no two topics share a row. */
  readonly per_topic: boolean;
  readonly retention: Retention | null;
}

export interface TableRow {
  readonly table: string;
  readonly filters: readonly string[];
  readonly sparkplug?: true;
  readonly store_cleared?: true;
  readonly columns: readonly TableColumn[];
  readonly rows: number;
  readonly misfits: number;
  readonly retention: Retention | null;
  readonly rollups: readonly Rollup[];
}

export type Cells = Readonly<Record<string, string | number | null>>;

/** The answer of the queries `last` and `series`. */
export interface QueryAnswer {
  readonly source: string;
  readonly rows: readonly Cells[];
  readonly notes?: readonly string[];
  readonly notes_on?: Partial<
    Record<"increase" | "guesses" | "retention" | "untimed" | "estimate", readonly string[]>
  >;
}

export interface DeviceAnswer extends QueryAnswer {
  readonly total: number;
  /** The columns that hold only true and false. */
  readonly booleans: readonly string[];
  /** For each row, its own such columns, and those whose value may have changed since a birth. */
  readonly row_marks: readonly RowMarks[];
}

interface RowMarks extends Record<"booleans" | "of_birth", readonly string[]> {
  /** The newest values that are no readings, by their columns. */
  readonly invalid?: Cells;
  readonly silent_after_ms?: readonly (readonly [state: Cells[string], ms: number])[];
  /** In a table of single values, what the topic's values are, and whether it has none now. */
  readonly kind?: SingleKind;
  readonly is_empty?: boolean;
}

export interface StoredRow {
  readonly id: number;
  readonly topic: string;
  readonly received_at: string;
  readonly doc: unknown;
  /** In the list of rows, the start of a long payload's text takes the place of `doc`. */
  readonly doc_start?: string;
}

export interface StoredRows {
  readonly rows: readonly StoredRow[];
  readonly next: string | null;
}

/** A table with the rows that the user has selected. */
export interface SelectedTable extends TableRow {
  readonly route: string;
  /** The columns that tell the readings of one topic apart, such as the name of a tag. */
  readonly items: readonly string[];
  /** True if a Sparkplug sender is one device, which goes by the topic of its data. */
  readonly bySender: boolean;
  /** Only a table of single values has it, unless its topics are split by `items`. */
  readonly single?: SingleValueColumns;
  /** The query parameters that select a topic, and a value of the first of `items`. */
  readonly selection: Query & { readonly topic?: string };
  /** The `time` parameter of the queries. Without it, they use the table's time column. */
  readonly time: PlotSource["time"];
}

export interface OpenTable extends SelectedTable {
  readonly last: Feed<DeviceAnswer>;
}

/** Returns the newest value that a listed device has sent for a column, if that one is invalid. */
export function invalidCell({ rows, row_marks }: DeviceAnswer, row: Cells, column: string) {
  const { invalid = {} } = row_marks[rows.indexOf(row)];
  return Object.hasOwn(invalid, column) ? invalid[column] : undefined;
}

const BY_RECEIPT = "Time of receipt";

/** Returns the time of a query's row. The time is the first field, whose name can vary. */
export function timeOf(row: Cells): number {
  return new Date(Object.values(row)[0] ?? NaN).getTime();
}

type Noted = Pick<QueryAnswer, "notes" | "notes_on">;

/** Returns an answer's notes, with the page's own advice in place of a query parameter. */
export function noteTexts({ notes = [], notes_on }: Noted): string[] {
  const untimed =
    `Rows without a time in their payload are left out. Choose “${BY_RECEIPT}” to include them.`;
  return notes.map((note) => notes_on?.untimed?.includes(note) ? untimed : note);
}

export function notes(answer: Noted | undefined): Content {
  return answer && noteTexts(answer).map((note) => h("p.about.warn", null, note));
}

/** Draws the menu that chooses between the time in the payload and the time of receipt. */
export function timeChoice({ columns }: TableRow): Content {
  return columns.some(({ type }) => type === "TIMESTAMP") && h(
    "select",
    {
      value: sourceIn(place().query).time ?? "",
      "aria-label": "Time",
      onchange: ({ target }: FieldEvent) => setQuery({ time: target.value || undefined }),
    },
    h("option", { value: "" }, "Time in the payload"),
    h("option", { value: "received_at" }, BY_RECEIPT),
  );
}

export function isNumber({ type }: TableColumn): boolean {
  return type === "REAL" || type === "INTEGER";
}

/** Returns true for a number, also if it was sent as `"21.5"`. */
export const isNumeric = (cell: Cells[string]) => !isStateValue(cell ?? "");

/** Returns the keys in the last values of a table that declares no columns for its payloads. */
function keysIn(rows: readonly Cells[], levels: readonly TableColumn[]): TableColumn[] {
  return Object.keys(rows[0] ?? {}).slice(1).filter((name) =>
    !["_topic", "_silent", "_dead"].includes(name)
  ).map((name) => ({
    name,
    type: levels.find((level) => level.name === name)?.type ??
      (rows.some((row) => isNumeric(row[name])) ? "REAL" : "TEXT"),
  }));
}

export function routeOf(table: string): string {
  return `ingest/${encodeURIComponent(table)}`;
}

export function tablesQuery(filter?: string): string {
  return withQuery("ingest", { filter, page_size: 500 });
}

export function tableFeed(name: string): Feed<unknown> & { readonly table?: TableRow } {
  const answer = feed<{ rows: TableRow[] }>(`table ${name}`, tablesQuery(name));
  return { ...answer, table: answer.body?.rows.find((row) => row.table === name) };
}

/** Commands have no sender of their own, and a table of one kind of message has nothing to join. */
function joinsSenders({ sparkplug, filters }: TableRow, topic = ""): boolean {
  const [first, ...rest] = filters.map((filter) => sparkplugSender(filter)?.kind);
  const isOneKind = first !== undefined && rest.every((kind) => kind === first);
  return !!sparkplug && !isOneKind && sparkplugSender(topic)?.kind !== "CMD";
}

/** Returns the column that names a tag, and in OPC UA that of the writer, whose name it is. */
function tagColumns(texts: readonly TableColumn[]): TableColumn[] {
  const first = (pattern: RegExp) => texts.filter(({ name }) => pattern.test(name)).slice(0, 1);
  const tag = first(/^(id|n|_key)$/);
  return [...tag, ...tag[0]?.name === "_key" ? first(/^DataSetWriter(Id|Name)$/) : []];
}

export function selected(table: TableRow, { topic, by, is, time }: PlotSource): SelectedTable {
  const texts = table.columns.filter(({ type }) => type === "TEXT");
  // A link's `is` means the first of these, so their order must stay.
  const rolled = [...texts, ...table.columns.filter(isNumber)]
    .filter(({ name, level }) => !level && table.rollups[0]?.by.includes(name));
  const usual = rolled.length > 0 ? rolled : tagColumns(texts);
  // In a table without columns for its payloads, a rule's `by` is a key.
  const named = table.columns.every(({ level }) => level) && by ? [{ name: by }] : table.columns;
  const items =
    (by !== undefined && by !== usual[0]?.name ? named.filter(({ name }) => name === by) : usual)
      .map(({ name }) => name);
  const bySender = joinsSenders(table, topic);
  const selection = { topic, ...items[0] && { [`${items[0]}.eq`]: is } };
  const single = items.length === 0 ? singleOf(table) : undefined;
  return { ...table, route: routeOf(table.table), items, bySender, single, selection, time };
}

/** As in alerts, the columns count as one value only with `store_cleared`. Other tables show each. */
export function singleOf({ columns, store_cleared }: TableRow): SingleValueColumns | undefined {
  return store_cleared && singleValueColumns(columns);
}

/** Returns true if one topic of a table of single values is selected. */
export function isOneValue({ single, selection: { topic } }: SelectedTable): boolean {
  return single !== undefined && topic !== undefined && !/[+#]/.test(topic);
}

export function devicesQuery(
  { route, selection: { topic }, items, bySender, time }: SelectedTable,
  more: Query = {},
): string {
  const by = [...bySender ? ["_sender"] : [], ...items].join() || undefined;
  return withQuery(`${route}/devices`, { topic, time, by, ...more });
}

/** @param sort the order of the devices, of which only the first are read */
export function openTable(row: TableRow, source: PlotSource, sort?: string): OpenTable {
  const table = selected(row, source);
  const last = feed<DeviceAnswer>(devicesQuery(table), devicesQuery(table, { sort }), {
    everyMs: 5_000,
  });
  const isDeclared = table.columns.some(({ level }) => !level);
  return {
    ...table,
    columns: isDeclared
      ? table.columns.filter(({ filling }) => !filling)
      : keysIn(last.body?.rows ?? [], table.columns),
    last,
  };
}

/** The columns that have had a value since a selection was opened, and the first choice. */
const filled = new Map<string, { names: Set<string>; first?: string }>();

/**
 * Returns the columns to plot, with measured values first, and the one to open with. `others` have
 * no recent value, or are seldom plotted. Returns undefined while that is not known.
 */
export function plottable({ route, columns, items, selection, single, last }: OpenTable) {
  if (!last.body) return undefined;
  if (single) {
    const { row_marks: marks, total } = last.body;
    // The topics that the list leaves out may be of either kind.
    const has = (kind: SingleKind) =>
      total > marks.length || marks.some((row) => row.kind === kind);
    const { fields = [], others = [] } = Object.groupBy(
      [single.number, single.text],
      (name) => has(name === single.text ? "text" : "number") ? "fields" : "others",
    );
    return { fields, others, first: fields.at(0) };
  }
  const key = JSON.stringify([route, selection]);
  const known = filled.get(key) ?? filled.set(key, { names: new Set() }).get(key)!;
  const texts = columns.filter(({ name, type, level }) =>
    type === "TEXT" && !level && !items.includes(name)
  )
    .map(({ name }) => name);
  const numbers = columns.filter((column) => isNumber(column) && !column.level).map(({ name }) =>
    name
  );
  const all = [...numbers, ...texts].sort(measuredFirst);
  const is = selection[`${items[0]}.eq`];
  const rows = last.body.rows.filter((row) => is === undefined || String(row[items[0]]) === is);
  const devices = (name: string) =>
    rows.filter((row) => row[name] !== null || invalidCell(last.body!, row, name) !== undefined)
      .length;
  for (const name of all) if (devices(name) > 0) known.names.add(name);
  const present = all.filter((name) => known.names.has(name) && !isLabel(name));
  const isClock = (name: string) => {
    const clocks = rows.filter((row) => isTimeOfReceipt(row[name], timeOf(row)));
    return 2 * clocks.length > devices(name);
  };
  const fields = present.filter((name) =>
    texts.includes(name) ? soundsLikeState(name) : !isClock(name)
  );
  // In a table of several kinds of devices, the plot opens on what most of them measure.
  known.first ??= fields.filter(isFavourite).sort((a, b) => devices(b) - devices(a))[0] ??
    fields[0];
  const others = [...numbers.sort(measuredFirst), ...texts].filter((name) =>
    !fields.includes(name)
  );
  return { fields, others, first: known.first ?? present.at(0) };
}
