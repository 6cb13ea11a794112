// Plots one topic of a table of single values, from the column that suits the topic's own values.
import { kindOfValues, type SingleKind } from "../../src/operations/tables/value_kind.ts";
import { type Content, h } from "../dom.ts";
import type { OpenTable } from "../open_table.ts";
import { waiting } from "../table.ts";
import { hasStoredNumbers, noRowNote } from "./before_rows.ts";
import type { PlotSource } from "./plot.ts";
import { plotSectionOf } from "./section.ts";

interface SingleValueView {
  /** The value of the topic's last message, and where to plot it from while the table has none. */
  readonly current?: { readonly value: string | number; readonly source: "channel" | "live" };
  /** A source with older readings, which is plotted in place of the table. */
  readonly first?: PlotSource;
  readonly choice?: Content;
  readonly footer?: Content;
}

export function singleValuePlot(
  open: OpenTable,
  chosen: PlotSource,
  { current, first, choice, footer }: SingleValueView = {},
): Content {
  const { table, last } = open;
  const single = open.single!;
  const unknown = h("div.panel.large.unknown", null, waiting(last));
  if (!last.body) return unknown;
  const row = last.body.rows.at(0);
  const own = last.body.row_marks.at(0)?.kind ?? kindOfValues([current?.value ?? null]);
  const isClear = own === "text" || own !== undefined && row !== undefined;
  const hasOlder = !isClear && hasStoredNumbers(open, single.number);
  if (hasOlder === undefined) return unknown;
  const text = row?.[single.text] ?? current?.value;
  const guess = own ?? (hasOlder || text === undefined ? "number" : "text");
  const kind: SingleKind = !chosen.kind ? guess : chosen.kind === "state" ? "text" : "number";
  const stored = { ...chosen, table, field: single[kind], source: undefined };
  const lastValue = kind === "text"
    ? String(text ?? "")
    : Number(row?.[single.number] ?? current?.value) || 0;
  const options = { table: open, stored, lastValue, footer };
  if (first) return plotSectionOf(first, () => choice, options);
  if (row || hasOlder || !current) return plotSectionOf(stored, () => choice, options);
  const meanwhile: PlotSource = {
    ...{ topic: chosen.topic, field: single.key, source: current.source, figure: chosen.figure },
    kind: chosen.kind ?? (kind === "text" ? "state" : "measurement"),
  };
  return plotSectionOf(meanwhile, () => choice, {
    ...options,
    footer: noRowNote(table),
  });
}
