// Names an outlier below its plot, with the way to its row.
import { withUnit } from "../../src/topics/descriptions.ts";
import { type Content, h } from "../dom.ts";
import { inLegend } from "../figures.ts";
import { showReading } from "../rows.ts";
import type { Outlier } from "./outliers.ts";
import type { DrawnLine } from "./picture.ts";
import { HOUR_MS } from "./plot.ts";

/** Opens the row within the reading's bucket, because the same value may be right at another time. */
function showRow({ source, trace, data }: DrawnLine, { point, isHigh }: Outlier): void {
  const value = trace.raw!.points[trace.points.indexOf(point)][isHigh ? "max" : "min"];
  const from = point.start ?? point.at;
  const { field, bucketMs = 1, timeColumn } = data;
  // A long bucket gains an hour when the clocks go back.
  const to = from + bucketMs + (bucketMs > HOUR_MS ? HOUR_MS : 0);
  // A row whose clock was not set is plotted at its time of receipt.
  const times = [
    ...timeColumn ? [{ [`${timeColumn}.gte`]: from, [`${timeColumn}.lt`]: to }] : [],
    { from, to },
  ];
  const searches = times.map((each) => ({ ...trace.rows, ...each, [`${field}.eq`]: value }));
  const topic = trace.birthTopic;
  const inBirths = topic === undefined ? [] : searches.map((each) => ({ ...each, topic }));
  showReading(source.table!, [...searches, ...inBirths]);
}

export function outlierNote(line: DrawnLine, outlier: Outlier, when: string): Content {
  const { trace, label } = line;
  const { value, isHigh } = outlier;
  return h(
    "p.absurd",
    null,
    `${isHigh ? "▲" : "▼"} ${
      withUnit(inLegend(value), trace.description?.unit)
    } is off the scale: ${label}, ${when}. `,
    trace.rows &&
      h("button.plain.link", { onclick: () => showRow(line, outlier) }, "Show the reading"),
  );
}
