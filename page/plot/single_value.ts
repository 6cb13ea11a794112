// Plots one topic of a table of single values, from the column that suits the topic's own values.
import { kindOfValues, type SingleKind } from "../../src/operations/tables/value_kind.ts";
import { type Content, h } from "../dom.ts";
import type { OpenTable, QueryAnswer } from "../open_table.ts";
import { feed, withQuery } from "../state.ts";
import { waiting } from "../table.ts";
import type { PlotSource } from "./plot.ts";
import { plotSectionOf } from "./section.ts";

interface SingleValueView {
  /** The value of the topic's last message, and where to plot it from while the table has none. */
  readonly current?: { readonly value: string | number; readonly source: "channel" | "live" };
  readonly choice?: Content;
  readonly footer?: Content;
}

/** Returns whether the table or its rollup has any number of the topic, once that is known. */
function hasNumbers({ route, selection, single }: OpenTable): boolean | undefined {
  const values = single!.number;
  const query = { ...selection, values, every: "1mo", figures: "count" };
  const asked = withQuery(`${route}/series`, query);
  const { body, error } = feed<QueryAnswer>(asked, asked, { everyMs: Infinity });
  // The plot of the table says why it cannot be read.
  return error ? true : body?.rows.some((row) => Number(row[`${values}_count`]) > 0);
}

export function singleValuePlot(
  open: OpenTable,
  chosen: PlotSource,
  { current, choice, footer }: SingleValueView = {},
): Content {
  const { table, last } = open;
  const single = open.single!;
  const unknown = h("div.panel.large.unknown", null, waiting(last));
  if (!last.body) return unknown;
  const row = last.body.rows.at(0);
  const own = last.body.row_marks.at(0)?.kind ?? kindOfValues([current?.value ?? null]);
  const isClear = own === "text" || own !== undefined && row !== undefined;
  const hasOlder = !isClear && hasNumbers(open);
  if (hasOlder === undefined) return unknown;
  const text = row?.[single.text] ?? current?.value;
  const guess = own ?? (hasOlder || text === undefined ? "number" : "text");
  const kind: SingleKind = !chosen.kind ? guess : chosen.kind === "state" ? "text" : "number";
  const stored = { ...chosen, table, field: single[kind], source: undefined };
  const lastValue = kind === "text"
    ? String(text ?? "")
    : Number(row?.[single.number] ?? current?.value) || 0;
  const options = { table: open, stored, lastValue, footer };
  if (row || hasOlder || !current) return plotSectionOf(stored, () => choice, options);
  const meanwhile: PlotSource = {
    ...{ topic: chosen.topic, field: single.key, source: current.source, figure: chosen.figure },
    kind: chosen.kind ?? (kind === "text" ? "state" : "measurement"),
  };
  const note = `The table ${table} has no row of this topic yet. It stores the next message.`;
  return plotSectionOf(meanwhile, () => choice, { ...options, footer: h("p.about", null, note) });
}
