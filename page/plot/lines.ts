// Draws measurements as lines, with gaps where a device was silent and marks for outliers.
import { longestUsualPause } from "../../src/operations/topics/measurements.ts";
import { shownNumber } from "../../src/topics/descriptions.ts";
import { type Curve, MOST_LINES, nearest, type Values } from "../chart.ts";
import { decimalsOf, exact, fullTime, inLegend } from "../figures.ts";
import { converts } from "./described.ts";
import { legendMean, MEAN_LABELS, meanNote } from "./legend_mean.ts";
import { outlierNote } from "./outlier_note.ts";
import { extentOf, FEWEST_POINTS, scaleOf } from "./outliers.ts";
import type { DrawnLine, Picture, TimeSpan } from "./picture.ts";
import { bucketPoint, followsGaps, meanOf, type Trace, type TracePoint } from "./traces.ts";

/** Returns whether the device was silent before each point. */
function silences(points: readonly TracePoint[]): boolean[] {
  const pauses = points.slice(1).map(({ at }, i) => at - points[i].at);
  const longest = points.length < FEWEST_POINTS
    ? Infinity
    : Math.max(60_000, longestUsualPause(pauses));
  return [false, ...pauses.map((ms) => ms > longest)];
}

/** Returns the ends of a level piece of line. They are no readings, and so have no count. */
function level(value: number, from: number, to: number): TracePoint[] {
  return (from < to ? [from, to] : [to]).map((at) => ({ ...bucketPoint(at, [value]), count: 0 }));
}

function openingOf({ opening, description = {} }: Trace): TracePoint[] {
  return opening ? level(shownNumber(description, opening.raw), opening.from, opening.to) : [];
}

function withHeldValue(point: TracePoint, bucketMs = 0): TracePoint[] {
  const { at, heldUntil, last } = point;
  return heldUntil ? [point, ...level(last, at + Math.max(1, bucketMs), heldUntil)] : [point];
}

export function linesPicture(
  lines: readonly DrawnLine[],
  span: TimeSpan,
  showsAll: boolean,
): Picture {
  const { outliers, extent } = scaleOf(
    lines.map(({ trace, data }) => ({ ...trace, showsAll: showsAll || data.isThinned })),
  );
  const marks = lines.flatMap((line, n) => outliers[n].map((outlier) => ({ ...outlier, line })));
  const markOf = (each: TracePoint) => marks.find(({ point }) => point === each);
  const plausible = lines.map(({ trace: { points } }) =>
    points.flatMap((each, i) => {
      // An outlier that ends its bucket has gone into the next one's mean.
      const isSpoilt = i > 0 && markOf(points[i - 1])?.value === points[i - 1].last;
      return markOf(each)?.rest ?? (isSpoilt ? { ...each, value: each.sum / each.count } : each);
    })
  );
  const traces = lines.map(({ trace }) => trace);
  const openings = traces.map(openingOf);
  const kept = plausible.map((points, n) => [
    ...openings[n],
    ...points.flatMap((point) => withHeldValue(point, lines[n].data.bucketMs)),
  ]);
  const gaps = plausible.map((points, n) => {
    const told = followsGaps(points, lines[n].trace.gaps, lines[n].data.bucketMs);
    const follows = silences(points).map((isSilent, i) =>
      isSilent && !points[i - 1].heldUntil || told[i]
    );
    let next = 0;
    return kept[n].map(({ count }) => count > 0 && follows[next++]);
  });
  const gapTimes = kept.flatMap((points, n) =>
    points.flatMap(({ at }, i) => gaps[n][i] ? at - 1 : [])
  );
  const times = [...new Set([...kept.flat().map(({ at }) => at), ...gapTimes])].sort((a, b) =>
    a - b
  );
  const valuesOf = (n: number, figure: "value" | "min" | "max"): Values => {
    let next = 0;
    return times.map((time) =>
      kept[n][next]?.at === time ? kept[n][next++][figure] : gaps[n][next] ? null : undefined
    );
  };
  const places = Array.from(
    { length: MOST_LINES },
    (_, i) => lines.findIndex(({ colour }) => colour === i),
  );
  const drawn = places.map((n) => n < 0 ? undefined : valuesOf(n, "value"));
  // A mean may lie beyond the readings, if it has a value from before the range.
  const means = kept.flatMap(([first]) => first ? { min: first.value, max: first.value } : []);
  const curve: Curve = {
    ...span,
    times,
    lines: drawn,
    dotted: places.map((n) => new Set(kept[n]?.flatMap(({ at, count }) => count > 0 ? at : []))),
    bands: places.map((n) =>
      lines[n]?.data.bucketMs ? [valuesOf(n, "min"), valuesOf(n, "max")] : undefined
    ),
    extent: times.length > 0 ? extentOf([extent, ...means]) : undefined,
    paint({ x, y, box, dot, pointer }) {
      for (const { line, point, isHigh } of marks) {
        pointer(`line-${line.colour}`, x(point.at), isHigh);
      }
      // A point between two gaps has no line and no band.
      kept.forEach((points, n) =>
        points.forEach(({ at, value, min, max }, i) => {
          if ((i === 0 || gaps[n][i]) && (gaps[n][i + 1] ?? true)) {
            dot(`line-${lines[n].colour}`, x(at), y(value));
            box(`line-${lines[n].colour}`, x(at) - 0.5, y(max), 1, y(min) - y(max));
          }
        })
      );
    },
  };
  const all = lines.flatMap(({ trace }) => trace.points);
  const decimals = decimalsOf(all.flatMap(({ min, max, last }) => [min, max, last]));
  // Readings of 0 and 2 kW have no decimals, and their mean needs some.
  const isScaled = traces.some(({ description }) => converts(description));
  const decimalsOfMean = (mean: number | null | undefined) =>
    isScaled && mean ? Math.max(decimals, decimalsOf([Number(mean.toPrecision(3))])) : decimals;
  const mean = legendMean(traces);
  const counts = traces.flatMap(({ points, totals }): readonly { count: number }[] =>
    totals?.avg === undefined ? points : [totals]
  );
  const { min, max } = extentOf([...all, ...openings.flat()]);
  const hasOneUnit = new Set(traces.map(({ description }) => description?.unit)).size === 1;
  const pointTimes = [...new Set(kept.flat().map(({ at }) => at))];
  return {
    curve,
    figures: all.length === 0 ? [] : [
      ...hasOneUnit
        ? [
          ["min", inLegend(min)],
          [MEAN_LABELS[meanOf(traces)], inLegend(mean, decimalsOfMean(mean))],
          ["max", inLegend(max)],
        ] as const
        : [],
      ["values", exact(counts.reduce((sum, { count }) => sum + count, 0))],
    ],
    caption: (at) =>
      at === undefined
        ? `last value${lines.length > 1 ? "s" : ""}`
        : fullTime(pointTimes[nearest(pointTimes, pointTimes, at) ?? -1]),
    reading({ colour, trace }, at, format) {
      if (at === undefined) return format(trace.points.at(-1)?.last, decimals);
      const values = drawn[colour]!;
      const isInGap = values[times.findIndex((time) => time >= at)] === null;
      const value = isInGap ? null : values[nearest(times, values, at) ?? -1];
      return format(value, decimalsOfMean(value));
    },
    below: [
      hasOneUnit && meanNote(traces, (mean) => inLegend(mean, decimalsOfMean(mean))),
      marks.map((mark) => outlierNote(mark.line, mark, fullTime(mark.point.at))),
    ],
  };
}
