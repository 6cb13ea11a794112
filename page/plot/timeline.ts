// Draws states as a timeline with a row for each device. The time of a silence is hatched.
import { h } from "../dom.ts";
import { exact, exactDuration, fullTime } from "../figures.ts";
import { plainTable } from "../table.ts";
import type { DrawnLine, Picture, TimeSpan } from "./picture.ts";
import { UNKNOWN } from "./silences.ts";
import { stateColours } from "./state_colours.ts";
import { NO_STATE } from "./traces.ts";

/** The list below the timeline has this many times. */
const MOST_LISTED = 100;

/** Even the shortest stay is drawn this many pixels wide. */
const LEAST_PIXELS = 3;

interface Stay extends TimeSpan {
  readonly line: DrawnLine;
  readonly state: string;
  /** A change begins a stay, and so do the start and the end of a silence. */
  readonly start: "change" | "silence" | "return";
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
  const { changes, silences = [] } = line.trace;
  const starts: Pick<Stay, "from" | "state" | "start">[] = [];
  let next = 0;
  changes.forEach(([from, state], i) => {
    const end = changes[i + 1]?.[0] ?? Infinity;
    starts.push({ from, state, start: "change" });
    for (; silences[next]?.from < end; next++) {
      const silence = silences[next];
      if (silence.from < from) continue;
      starts.push({ from: silence.from, state: UNKNOWN, start: "silence" });
      if (silence.to < end) starts.push({ from: silence.to, state, start: "return" });
    }
  });
  return starts.map(({ from, state, start }, i, all) => {
    const to = all[i + 1]?.from ?? Math.max(from, span.to);
    return {
      line,
      state,
      start,
      from,
      to,
      isLast: i === all.length - 1,
      shownMs: to - Math.max(from, span.from),
    };
  }).filter(({ to }) => to >= span.from);
}

/** Leaves out a device's usual state, if one lasts for half of the time or it sometimes has none. */
function unusualOf(stays: readonly Stay[]): Stay[] {
  if (!stays.every(hasState)) return stays.filter(hasState);
  const [longest = [], ...others] = byState(stays);
  return 2 * shownMs(longest) >= shownMs(stays) ? others.flat() : [...stays];
}

const isKnown = ({ start }: Stay) => start !== "silence";

/** The time without a state stays blank. */
const hasState = ({ state, line }: Stay) => state !== NO_STATE || !line.data.isSingle;

/** Counts the times that a state was taken. One that outlasts a silence counts once. */
const timesTaken = (stays: readonly Stay[], rows: ReadonlyMap<DrawnLine, readonly Stay[]>) =>
  stays.filter((stay) => stay.start === "change" || stay === rows.get(stay.line)!.find(isKnown))
    .length;

function keyEntry(colour: string, state: string) {
  return h("span", { title: state }, h("span.swatch", { class: colour }), h("bdi", null, state));
}

export function timelinePicture(lines: readonly DrawnLine[], span: TimeSpan): Picture {
  const rows = new Map(lines.map((line) => [line, staysOf(line, span)]));
  const stays = [...rows.values()].flat();
  const known = stays.filter(isKnown);
  const silent = stays.filter((stay) => !isKnown(stay));
  const states = [...Map.groupBy(known.filter(hasState), ({ line }) => line.index).values()]
    .flatMap(byState);
  const colourOf = stateColours(lines, states.map(([first]) => first));
  const coloured = states.map((some) => [colourOf(some[0].line, some[0].state), some] as const);
  const shortestLast = [...coloured, ["silent", silent] as const]
    .flatMap(([colour, some]) => some.map((stay) => ({ ...stay, colour })))
    .sort((a, b) => b.shownMs - a.shownMs);
  const key = new Map(
    coloured.filter(([colour]) => colour !== "quiet")
      .map(([colour, [{ state }]]) => [`${colour} ${state}`, keyEntry(colour, state)]),
  );
  const unusual = [...rows.values()].flatMap((own) => unusualOf(own.filter(isKnown)));
  const listed = [...unusual, ...silent].sort((a, b) => b.from - a.from);
  const [named] = byState(unusual);
  const changes = lines.reduce(
    (sum, { trace }) => sum + trace.changes.slice(1).filter(([at]) => at >= span.from).length,
    0,
  );
  const count = lines.length === 1 ? lines[0].trace.totals?.count : undefined;
  return {
    curve: {
      ...span,
      times: [span.from, span.to],
      lines: [],
      scale: [0, lines.length],
      isTimeline: true,
      paint({ x, y, box, hatch }) {
        for (const { line, colour, from, to } of shortestLast) {
          if (from > span.to) continue;
          // The axis may be wider than the span, if bars share it.
          const start = x(Math.max(from, span.from));
          const end = x(Math.min(to, span.to));
          const width = Math.max(end - start, LEAST_PIXELS);
          const left = Math.min(start, x(span.to) - LEAST_PIXELS);
          const top = y(lines.length - lines.indexOf(line) - 0.48);
          (colour === "silent" ? hatch : box)(colour, left, top, width, y(0) - y(0.46));
        }
      },
    },
    headline: named
      ? `${exact(timesTaken(named, rows))} × ${named[0].state}`
      : known.length === 0 && silent.length > 0
      ? "Unknown"
      : "No change",
    caption: () => named ? `for ${exactDuration(shownMs(named))} in all` : "in this range",
    figures: [
      ...silent.length > 0 ? [["unknown for", exactDuration(shownMs(silent))] as const] : [],
      count ? ["values", exact(count)] : ["changes", exact(changes)],
    ],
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
    legend: [...key.values(), silent.length > 0 && keyEntry("silent", UNKNOWN)],
    below: listed.length > 0 && [
      h(
        "div.stays.scrolls",
        { key: "stays", tabindex: 0 },
        plainTable(listed.slice(0, MOST_LISTED), "", [
          ["From", "words", ({ from }) => fullTime(from)],
          ["For", "words", lasting],
          ["State", "words", ({ state }) => state],
          lines.length > 1 && ["Device", "words", ({ line }) => line.label],
          ["Until", "words", ({ to, isLast }) => isLast ? "the end of the range" : fullTime(to)],
        ]),
      ),
      listed.length > MOST_LISTED &&
      h(
        "p.about",
        null,
        `The list has the newest ${MOST_LISTED}. Zoom in or export for the others.`,
      ),
    ],
  };
}
