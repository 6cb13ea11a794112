// Draws states as a timeline with a row for each device. The usual state is pale, and the others stand out.
import { MOST_LINES } from "../chart.ts";
import { h } from "../dom.ts";
import { exact, exactDuration, fullTime } from "../figures.ts";
import { plainTable } from "../table.ts";
import type { DrawnLine, Picture, TimeSpan } from "./picture.ts";

/** The list below the timeline has this many times. */
const MOST_LISTED = 100;

/** Even the shortest stay is drawn this many pixels wide. */
const LEAST_PIXELS = 3;

interface Stay extends TimeSpan {
  readonly line: DrawnLine;
  readonly state: string;
  readonly isLast: boolean;
  /** The time that it lasts within the plot. */
  readonly shownMs: number;
}

const shownMs = (stays: readonly Stay[]) => stays.reduce((sum, each) => sum + each.shownMs, 0);

function lasting({ from, to, shownMs }: Stay): string {
  const part = shownMs < to - from ? ` (${exactDuration(shownMs)} in this range)` : "";
  return exactDuration(to - from) + part;
}

/** Returns the stays of each state, with the state that lasts longest first. */
function byState(stays: readonly Stay[]): Stay[][] {
  return [...Map.groupBy(stays, ({ state }) => state).values()].sort((a, b) =>
    shownMs(b) - shownMs(a)
  );
}

function staysOf(line: DrawnLine, span: TimeSpan): Stay[] {
  return line.trace.changes.map(([from, state], i, all) => {
    const to = all[i + 1]?.[0] ?? Math.max(from, span.to);
    return {
      line,
      state,
      from,
      to,
      isLast: i === all.length - 1,
      shownMs: to - Math.max(from, span.from),
    };
  }).filter(({ to }) => to >= span.from);
}

/** Leaves out a device's usual state, if one lasts for half of the time. */
function unusualOf(stays: readonly Stay[]): Stay[] {
  const [longest = [], ...others] = byState(stays);
  return 2 * shownMs(longest) >= shownMs(stays) ? others.flat() : [...stays];
}

/** Gives each state of each source a colour. States beyond the colours are grey. */
function coloured(stays: readonly Stay[]): (readonly [colour: string, stays: Stay[]])[] {
  let next = 1;
  return [...Map.groupBy(stays, ({ line }) => line.index).values()].flatMap((own) =>
    byState(own).map((some, i) =>
      [i === 0 ? "usual" : next < MOST_LINES ? `line-${next++}` : "quiet", some] as const
    )
  );
}

export function timelinePicture(lines: readonly DrawnLine[], span: TimeSpan): Picture {
  const rows = new Map(lines.map((line) => [line, staysOf(line, span)]));
  const stays = [...rows.values()].flat();
  const states = coloured(stays);
  const shortestLast = states.flatMap(([colour, some]) => some.map((stay) => ({ ...stay, colour })))
    .sort((a, b) => b.shownMs - a.shownMs);
  const unusual = [...rows.values()].flatMap(unusualOf).sort((a, b) => b.from - a.from);
  const [named] = byState(unusual);
  const count = lines.length === 1 ? lines[0].trace.totals?.count : undefined;
  return {
    curve: {
      ...span,
      times: [span.from, span.to],
      lines: [],
      scale: [0, lines.length],
      isTimeline: true,
      paint({ x, y, box }) {
        for (const { line, colour, from, to } of shortestLast) {
          if (from > span.to) continue;
          const width = Math.max(x(to) - x(from), LEAST_PIXELS);
          const left = Math.min(x(from), x(span.to) - LEAST_PIXELS);
          box(colour, left, y(lines.length - lines.indexOf(line) - 0.48), width, y(0) - y(0.46));
        }
      },
    },
    headline: named ? `${exact(named.length)} × ${named[0].state}` : "No change",
    caption: () => named ? `for ${exactDuration(shownMs(named))} in all` : "in this range",
    figures: [count ? ["values", exact(count)] : ["changes", exact(stays.length - lines.length)]],
    reading(line, at) {
      if (at === undefined) return line.trace.changes.at(-1)![1];
      // A short stay is found from a few pixels away.
      const reach = (span.to - span.from) / 200;
      const away = ({ from, to }: Stay) => Math.max(0, from - at, at - to);
      const own = rows.get(line)!;
      const stay =
        own.filter((each) => each.shownMs < reach && away(each) < reach).sort((a, b) =>
          away(a) - away(b)
        )[0] ??
          own.find((each) => away(each) === 0);
      return stay ? `${stay.state}, ${fullTime(stay.from)}, for ${lasting(stay)}` : "–";
    },
    legend: states.filter(([colour]) => colour !== "quiet").map(([colour, [{ state }]]) =>
      h("span", { title: state }, h("span.swatch", { class: colour }), h("bdi", null, state))
    ),
    below: unusual.length > 0 && [
      h(
        "div.stays.scrolls",
        { key: "stays", tabindex: 0 },
        plainTable(unusual.slice(0, MOST_LISTED), "", [
          ["From", "words", ({ from }) => fullTime(from)],
          ["For", "words", lasting],
          ["State", "words", ({ state }) => state],
          lines.length > 1 && ["Device", "words", ({ line }) => line.label],
          ["Until", "words", ({ to, isLast }) => isLast ? "the end of the range" : fullTime(to)],
        ]),
      ),
      unusual.length > MOST_LISTED &&
      h(
        "p.about",
        null,
        `The list has the newest ${MOST_LISTED}. Zoom in or export for the others.`,
      ),
    ],
  };
}
