// Draws the use of counters as bars.
import { decimalsOf, measured, periodText } from "../figures.ts";
import { state } from "../state.ts";
import { absurdNote, boundsOf } from "./absurd.ts";
import type { DrawnLine, Picture, TimeSpan } from "./picture.ts";
import { type Period, PERIODS, startOf } from "./plot.ts";
import type { TracePoint } from "./traces.ts";

/** The share of a period that its bars fill. */
const FILLED = 0.84;

/** A bar that is this many times as high as all others flattens them. */
const FLATTENS = 4;

const sumOf = (points: readonly TracePoint[]) => points.reduce((sum, { value }) => sum + value, 0);
const highestOf = (points: readonly TracePoint[]) =>
  points.reduce((most, { value }) => Math.max(most, value), 0);

/**
 * Returns the bars that an absurd reading has raised, and the others. The fall after that reading
 * counts as a restart, which may raise the next bar too.
 */
function sortedOut(line: DrawnLine) {
  const [{ points }, [, high]] = [line.trace, boundsOf([line])];
  const sound = points.filter(({ max }, i) => max <= high && !(points[i - 1]?.last > high));
  const least = FLATTENS * highestOf(sound);
  const raised = points.filter(({ max, value }) => max > high && value > least);
  return { line, raised, sound: raised.length > 0 ? sound : points };
}

export function barsPicture(
  lines: readonly DrawnLine[],
  span: TimeSpan,
  per: Period,
  showsAll: boolean,
): Picture {
  // A bar of another time zone is drawn at the local period that it mostly lies in.
  const placeOf = (at: number) =>
    startOf(per, (at + at + startOf(per, at, 1) - startOf(per, at)) / 2);
  const bars = new Map(lines.map(({ trace }) => [
    trace,
    new Map(trace.points.map(({ at, value }) => [placeOf(at), value])),
  ]));
  const all = lines.flatMap(({ trace }) => trace.points);
  const times = [...new Set(all.map(({ at }) => placeOf(at)))].sort((a, b) => a - b);
  const decimals = Math.min(3, decimalsOf(all.flatMap(({ min, last }) => [min, last])));
  const sorted = showsAll ? [] : lines.map(sortedOut);
  const marks = sorted.flatMap(({ line, raised }) =>
    raised.map(({ at, max }) => ({ line, at, value: max, isHigh: true }))
  );
  const top = 1.05 * highestOf(showsAll ? all : sorted.flatMap(({ sound }) => sound)) || 1;
  const [only] = lines.length === 1 ? lines : [];
  // The running period would lower the mean. A silent one counts, since a later bar has its use.
  const ended = all.filter(({ at }) => placeOf(at) < startOf(per, state.me.now_ms));
  let periods = 0;
  while (only && ended.length > 0 && startOf(per, times[0], periods) <= placeOf(ended.at(-1)!.at)) {
    periods++;
  }
  return {
    curve: {
      times,
      lines: [],
      from: Math.min(span.from, times[0] ?? Infinity),
      to: startOf(per, Math.max(span.to - 1, times.at(-1) ?? 0), 1),
      scale: [0, top],
      // The margin allows for short months, and for days on which the clocks change.
      leastStepMs: 0.9 * PERIODS[per],
      paint({ x, y, box, pointer }) {
        lines.forEach(({ trace, colour }, n) => {
          for (const [at, use] of bars.get(trace)!) {
            const whole = x(startOf(per, at, 1)) - x(at);
            const width = FILLED * whole / lines.length;
            const left = x(at) + whole * (1 - FILLED) / 2 + n * width;
            const upper = y(Math.min(use, top));
            box(`line-${colour}`, left, upper, width, y(0) - upper);
            if (use > top) pointer(`line-${colour}`, left + width / 2, true);
          }
        });
      },
    },
    figures: [
      ...periods > 0
        ? [[`mean per ${per}`, measured(sumOf(ended) / periods, decimals)] as const]
        : [],
      ["max", measured(highestOf(all), decimals)],
      ...only ? [["counter", measured(all.at(-1)!.last)] as const] : [],
    ],
    caption: (at) => at === undefined ? "used in all" : periodText(per, at),
    reading: ({ trace }, at) =>
      measured(
        at === undefined ? sumOf(trace.points) : bars.get(trace)!.get(startOf(per, at)),
        decimals,
      ),
    below: marks.map((mark) => absurdNote(mark, periodText(per, placeOf(mark.at)))),
  };
}
