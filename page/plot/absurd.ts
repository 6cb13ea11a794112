// Finds the readings that would flatten a plot, and lists them with the way to their rows.
import { type Content, h } from "../dom.ts";
import { fullTime, measured } from "../figures.ts";
import { showReading } from "../rows.ts";
import type { DrawnLine } from "./picture.ts";
import { HOUR_MS } from "./plot.ts";

/** A line has at most this many absurd points at each end of the scale. More are its habit. */
const MOST_ABSURD = 3;

/** A line with fewer points has no habit that a reading or a pause could be judged by. */
export const FEWEST_POINTS = 6;

export interface AbsurdReading {
  readonly line: DrawnLine;
  /** The start of the reading's bucket. */
  readonly at: number;
  readonly value: number;
  readonly isHigh: boolean;
}

/** Returns the bounds beyond which a reading would flatten all the others. */
export function boundsOf(lines: readonly DrawnLine[]): readonly [low: number, high: number] {
  let [low, high] = [Infinity, -Infinity];
  for (const { trace: { points } } of lines) {
    const spared = points.length < FEWEST_POINTS
      ? 0
      : Math.min(MOST_ABSURD, Math.ceil(points.length / 20));
    low = Math.min(low, points.map(({ min }) => min).sort((a, b) => a - b)[spared]);
    high = Math.max(high, points.map(({ max }) => max).sort((a, b) => b - a)[spared]);
  }
  const room = 3 * Math.max(high - low, Math.abs(high) / 10) || Infinity;
  return [low - room, high + room];
}

/** Opens the row within the reading's bucket, because the same value may be right at another time. */
function showRow({ line: { source, trace, data }, at: from, value }: AbsurdReading): void {
  const { field, bucketMs = 1, timeColumn } = data;
  // A long bucket gains an hour when the clocks go back.
  const to = from + bucketMs + (bucketMs > HOUR_MS ? HOUR_MS : 0);
  // A row whose clock was not set is plotted at its time of receipt.
  const times = [
    ...timeColumn ? [{ [`${timeColumn}.gte`]: from, [`${timeColumn}.lt`]: to }] : [],
    { from, to },
  ];
  showReading(
    source.table!,
    times.map((each) => ({ ...trace.rows, ...each, [`${field}.eq`]: value })),
  );
}

export function absurdNote(reading: AbsurdReading, when = fullTime(reading.at)): Content {
  const { line: { trace, label }, value, isHigh } = reading;
  return h(
    "p.absurd",
    null,
    `${isHigh ? "▲" : "▼"} ${measured(value)} is off the scale: ${label}, ${when}. `,
    trace.rows && h("button.plain.link", { onclick: () => showRow(reading) }, "Show the reading"),
  );
}
