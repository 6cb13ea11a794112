// Draws the use of counters as bars.
import { decimalsOf, measured, periodText } from "../figures.ts";
import type { DrawnLine, Picture, TimeSpan } from "./picture.ts";
import { type Period, startOf } from "./plot.ts";

/** The share of a period that its bars fill. */
const FILLED = 0.84;

export function barsPicture(lines: readonly DrawnLine[], span: TimeSpan, per: Period): Picture {
  // A bar of another time zone is drawn at the local period that it mostly lies in.
  const placeOf = (at: number) =>
    startOf(per, (at + at + startOf(per, at, 1) - startOf(per, at)) / 2);
  const bars = new Map(lines.map(({ trace }) => [
    trace,
    new Map(trace.points.map(({ at, value }) => [placeOf(at), value])),
  ]));
  const all = lines.flatMap(({ trace }) => trace.points);
  const times = [...new Set(all.map(({ at }) => placeOf(at)))].sort((a, b) => a - b);
  const decimals = Math.min(3, decimalsOf(all.map(({ last }) => last)));
  const sumOf = (points: typeof all) => points.reduce((sum, { value }) => sum + value, 0);
  const highest = all.reduce((most, { value }) => Math.max(most, value), 0);
  const [only] = lines.length === 1 ? lines : [];
  return {
    curve: {
      times,
      lines: [],
      from: Math.min(span.from, times[0] ?? Infinity),
      to: startOf(per, Math.max(span.to - 1, times.at(-1) ?? 0), 1),
      scale: [0, 1.05 * highest || 1],
      paint({ x, y, box }) {
        lines.forEach(({ trace, colour }, n) => {
          for (const [at, use] of bars.get(trace)!) {
            const whole = x(startOf(per, at, 1)) - x(at);
            const width = FILLED * whole / lines.length;
            const left = x(at) + whole * (1 - FILLED) / 2 + n * width;
            box(`line-${colour}`, left, y(use), width, y(0) - y(use));
          }
        });
      },
    },
    figures: [
      ...only ? [[`mean per ${per}`, measured(sumOf(all) / all.length, decimals)] as const] : [],
      ["max", measured(highest, decimals)],
      ...only ? [["counter", measured(all.at(-1)!.last)] as const] : [],
    ],
    caption: (at) => at === undefined ? "used in all" : periodText(per, at),
    reading: ({ trace }, at) =>
      measured(
        at === undefined ? sumOf([...trace.points]) : bars.get(trace)!.get(startOf(per, at)),
        decimals,
      ),
  };
}
