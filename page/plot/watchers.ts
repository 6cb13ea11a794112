// Finds the alert rules that watch what a plot shows.
import { describedTopic, type ValueEntry } from "../../src/topics/descriptions.ts";
import { intersects } from "../../src/topics/filter.ts";
import type { TableRow } from "../open_table.ts";
import { type Feed, feed, withQuery } from "../state.ts";
import type { PlotSource } from "./plot.ts";

/** A rule of the configuration or of the page's file. Its limits are raw. */
export interface Watcher {
  readonly name: string;
  readonly title?: string;
  readonly topic?: string;
  /** The column that it watches. A rule on silence may have none. */
  readonly column?: string;
  readonly by?: string;
  readonly devices?: readonly string[];
  readonly above?: number;
  readonly below?: number;
  readonly equals?: string;
  readonly not_equals?: string;
  readonly is_silence: boolean;
}

export interface PlottedTable extends TableRow {
  readonly values: readonly ValueEntry[];
  readonly rules: readonly Watcher[];
}

/** Rules and descriptions can be many, and a save reads them again anyway. */
export const SELDOM = { everyMs: 15_000 };

/** Polls a table with its rules and descriptions. */
export function plottedTable(name: string): Feed<object> & { readonly table?: PlottedTable } {
  const route = withQuery("ingest", { filter: name, _plotted: name, page_size: 500 });
  const answer = feed<{ rows: PlottedTable[] }>(route, route, SELDOM);
  return { ...answer, table: answer.body?.rows.find((row) => row.table === name) };
}

/** Returns the field that a column stores. In a table without columns, the two are the same. */
export function fieldOf(table: TableRow | undefined, column: string): string {
  return table?.columns.find(({ name }) => name === column)?.path?.join(".") ?? column;
}

/** Returns the rules on the source's value, and those on the silence or the death of its devices. */
export function watchersOf({ table, topic = "#", field, is }: PlotSource): Watcher[] {
  const known = table === undefined ? undefined : plottedTable(table).table;
  // A level of the topic, such as Sparkplug's DDEATH, is about all values. A single one has two columns.
  const isOnValue = ({ column = field }: Watcher) =>
    known!.columns.some(({ name, level }) => level && name === column) ||
    fieldOf(known, column) === fieldOf(known, field);
  return (known?.rules ?? []).filter((rule) =>
    isOnValue(rule) &&
    (rule.topic === undefined || intersects(describedTopic(rule.topic), describedTopic(topic))) &&
    (is === undefined || rule.devices?.includes(is) !== false)
  );
}
