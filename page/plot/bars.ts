// Draws sums and the use of counters as bars.
import { decimalsOf, inLegend, periodText } from "../figures.ts";
import { state } from "../state.ts";
import { barsWithCarriedUse, gapUnit } from "./carried_use.ts";
import { outlierNote } from "./outlier_note.ts";
import { scaleOf } from "./outliers.ts";
import type { DrawnLine, Picture, TimeSpan } from "./picture.ts";
import { nearestStart, type Period, PERIODS, startOf } from "./plot.ts";
import type { TracePoint } from "./traces.ts";

/** The share of a period that its bars fill. */
const FILLED = 0.84;

const sumOf = (points: readonly TracePoint[]) => points.reduce((sum, { value }) => sum + value, 0);

/**
 * Returns the mean of one line's periods. The running period would lower it. A counter's silent one
 * counts, as a later bar has its use.
 * @param skipsFirst true if the first bar holds the use of an unknown number of earlier periods
 */
function meanOf(
  points: readonly TracePoint[],
  per: Period,
  isCounter: boolean,
  skipsFirst: boolean,
): number | undefined {
  const placeOf = ({ at }: TracePoint) => nearestStart(per, at);
  const ended = points.filter((point) => placeOf(point) < startOf(per, state.me.now_ms));
  const skipped = skipsFirst ? 1 : 0;
  if (ended.length <= skipped) return undefined;
  if (!isCounter) return sumOf(ended) / ended.length;
  let periods = 0;
  while (startOf(per, placeOf(ended[0]), periods) <= placeOf(ended.at(-1)!)) periods++;
  return sumOf(ended.slice(skipped)) / (periods - skipped);
}

export function barsPicture(lines: readonly DrawnLine[], span: TimeSpan, per: Period): Picture {
  const isCounter = lines[0]?.data.kind === "counter";
  const placeOf = (at: number) => nearestStart(per, at);
  const bars = new Map(lines.map(({ trace }) => [
    trace,
    new Map(trace.points.map(({ at, value }) => [placeOf(at), value])),
  ]));
  const marked = new Map(lines.map(({ trace }) => [
    trace,
    new Set(isCounter ? barsWithCarriedUse(trace.points, per).map(({ at }) => placeOf(at)) : []),
  ]));
  const silent = `${gapUnit(per)}s without readings`;
  const all = lines.flatMap(({ trace }) => trace.points);
  const times = [...new Set(all.map(({ at }) => placeOf(at)))].sort((a, b) => a - b);
  // A bar has no reading of its own if the one that closes it lies on its boundary.
  const read = all.filter(({ count }) => count > 0);
  const decimals = Math.min(
    3,
    decimalsOf(read.flatMap(({ min, max, last }) => [min, isCounter ? last : max])),
  );
  const heights = all.map(({ value }) => value).sort((a, b) => a - b);
  const bottom = Math.min(0, heights[0] ?? 0);
  const top = Math.max(0, heights.at(-1) ?? 0);
  // No bar is cut. A counter's outlier that no bar shows is named, so that it can be deleted.
  const marks = lines.flatMap((line) =>
    scaleOf([{ ...line.trace, showsAll: !isCounter || line.data.isThinned }]).outliers[0]
      .filter(({ value, isHigh }) => isHigh && value > top)
      .map((outlier) => outlierNote(line, outlier, periodText(per, placeOf(outlier.point.at))))
  );
  const [only] = lines.length === 1 ? lines : [];
  // A month is marked for a single day, which changes its use too little to leave it out.
  const mean = only &&
    meanOf(all, per, isCounter, per !== "month" && marked.get(only.trace)!.has(times[0]));
  return {
    curve: {
      times,
      lines: [],
      from: Math.min(span.from, times[0] ?? Infinity),
      to: startOf(per, Math.max(span.to - 1, times.at(-1) ?? 0), 1),
      scale: [1.05 * bottom, top === bottom ? 1 : 1.05 * top],
      // The margin allows for short months, and for days on which the clocks change.
      leastStepMs: 0.9 * PERIODS[per],
      paint({ x, y, box, hatch }) {
        lines.forEach(({ trace, colour }, n) => {
          for (const [at, use] of bars.get(trace)!) {
            const whole = x(startOf(per, at, 1)) - x(at);
            const width = FILLED * whole / lines.length;
            const left = x(at) + whole * (1 - FILLED) / 2 + n * width;
            const draw = marked.get(trace)!.has(at) ? hatch : box;
            draw(`line-${colour}`, left, y(use), width, y(0) - y(use));
          }
        });
      },
    },
    figures: [
      ...mean === undefined ? [] : [[`mean per ${per}`, inLegend(mean, decimals)] as const],
      ["max", inLegend(heights.at(-1), decimals)],
      ...only && isCounter ? [["counter", inLegend(read.at(-1)?.last)] as const] : [],
    ],
    caption: (at) =>
      at === undefined ? (isCounter ? "used in all" : "in all") : periodText(per, at) +
        (only && marked.get(only.trace)!.has(startOf(per, at)) ? `, with ${silent}` : ""),
    reading: ({ trace }, at, format) =>
      format(
        at === undefined ? sumOf(trace.points) : bars.get(trace)!.get(startOf(per, at)),
        decimals,
      ),
    note: [...marked.values()].some(({ size }) => size > 0)
      ? `A hatched bar also holds the use of the ${silent} before it.`
      : undefined,
    below: marks,
  };
}
