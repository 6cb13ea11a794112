// Plots the value of an alert rule, with its limits as lines.
import { shownNumber, type ValueDescription } from "../../src/topics/descriptions.ts";
import { chart, type Curve } from "../chart.ts";
import { type Content, h } from "../dom.ts";
import { withLimits } from "./alert_marks.ts";
import { chartsOf, sourceFeed } from "./panel.ts";
import type { Plot, PlotSource } from "./plot.ts";

/** A chart is drawn again for each new curve, so the last one is kept. */
let last: { readonly plain: Curve; readonly limits: string; readonly curve: Curve } | undefined;

/** @param about describes the rule's limits, and so each of its devices */
export function limitPlot(
  source: PlotSource,
  raw: readonly number[],
  about: ValueDescription,
): Content {
  const limits = raw.map((limit) => shownNumber(about, limit));
  const plot: Plot = { from: "-7d", sources: [{ ...source, kind: "measurement" }] };
  const plain = chartsOf(plot, [sourceFeed(plot, 0, "limits", about)]).at(0)?.picture.curve;
  if (plain?.extent === undefined) return undefined;
  if (last?.plain !== plain || last.limits !== `${limits}`) {
    last = { plain, limits: `${limits}`, curve: withLimits(plain, limits) };
  }
  const label = [`${source.field} over time`, ...limits].join(", with a line at ");
  return h("div", { key: "limits", id: "limit-plot" }, chart(label, last.curve, { point() {} }));
}
