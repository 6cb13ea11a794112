// Draws lines over time with uPlot, inside an element of the virtual DOM.
import uPlot from "uplot";
import { type Described, h } from "./dom.ts";
import { axisTime, decimalsOf, measured } from "./figures.ts";
import { colour, paint, type Painter } from "./painter.ts";

/** The number of lines whose colours can be told apart. The style sheet has a colour for each. */
export const MOST_LINES = 8;

/** A value for each time. Null makes a gap, and the line goes on across undefined. */
export type Values = readonly (number | null | undefined)[];

/** The data of a chart. Times are Unix milliseconds. */
export interface Curve {
  readonly times: readonly number[];
  /** The lines by the number of their colour. */
  readonly lines: readonly (Values | undefined)[];
  /** The times at which a line of few points has dots, if not at all of them. */
  readonly dotted?: readonly ReadonlySet<number>[];
  /** The lowest and highest value around each point of each line. */
  readonly bands?: readonly (readonly [low: Values, high: Values] | undefined)[];
  /** The values that the vertical axis must include, if not just those that are drawn. */
  readonly extent?: { readonly min: number; readonly max: number };
  readonly from: number;
  readonly to: number;
  /** The top of the vertical axis of a small chart. A small chart begins at 0 and has no axes. */
  readonly top?: number;
  /** The ends of the vertical axis, if the lines do not set them. */
  readonly scale?: readonly [low: number, high: number];
  /** The labels of the time axis are at least this far apart. */
  readonly leastStepMs?: number;
  /** A timeline has no vertical axis. This must not change while the chart is shown. */
  readonly isTimeline?: boolean;
  /** Charts that have the same object here stand above each other, and get the same margins. */
  readonly stack?: object;
  /** Draws what is no line. */
  readonly paint?: (painter: Painter) => void;
}

interface ChartEvents {
  /** Receives the time under the pointer, or undefined when the pointer leaves. */
  readonly point: (time: number | undefined) => void;
  /** Receives the range that the user has dragged over. */
  readonly zoom?: (from: number, to: number) => void;
}

interface Chart {
  readonly plot: uPlot;
  readonly observer: ResizeObserver;
  /** `labelsWidth` is the room that the chart's own vertical axis needs. */
  readonly live: { curve: Curve; events: ChartEvents; labelsWidth?: number };
}

const YEAR_MS = 365 * 86_400_000;
const NO_SELECTION = { left: 0, top: 0, width: 0, height: 0 };

/** A finger that moves less than this points at a value and does not zoom. */
const LEAST_TOUCH_PIXELS = 20;

const charts = new Map<HTMLElement, Chart>();

/** Returns the colours of a chart's lines. A small chart has only one. */
function linesOf({ top }: Curve): number[] {
  return [...Array(top === undefined ? MOST_LINES : 1).keys()];
}

function dataOf(curve: Curve): uPlot.AlignedData {
  const { times, lines, bands } = curve;
  const none = times.map(() => null);
  const all = linesOf(curve).flatMap((i) => [bands?.[i]?.[1], bands?.[i]?.[0], lines[i]]);
  return [[...times], ...all.map((line) => [...line ?? none])];
}

/** Returns the room to the left of a chart, which is that of the widest axis in its stack. */
function leftMargin(live: Chart["live"]): number {
  const { stack } = live.curve;
  const others = [...charts.values()].filter((each) => stack && each.live.curve.stack === stack);
  return Math.max(live.labelsWidth ?? 10, ...others.map(({ live }) => live.labelsWidth ?? 0));
}

/** Lays out again the charts whose margin another chart of their stack has changed. */
function alignStacks(): void {
  for (const { plot, live } of charts.values()) {
    const isOff = Math.abs(plot.bbox.left / uPlot.pxRatio - leftMargin(live)) > 0.5;
    if (live.curve.stack && isOff) plot.redraw(true, true);
  }
}

function axes(live: Chart["live"]): uPlot.Axis[] {
  const { top, isTimeline } = live.curve;
  const common = {
    stroke: colour("quiet"),
    font: "12px system-ui, sans-serif",
    ticks: { show: false },
    grid: { stroke: colour("line"), width: 1 },
  };
  if (top !== undefined) {
    const splits = (plot: uPlot) => [0, 0.5, 1].map((share) => share * plot.scales.y.max!);
    return [{ show: false }, { ...common, size: 0, splits, values: () => [] }];
  }
  return [
    {
      ...common,
      size: 28,
      // The labels of years are the narrowest.
      space: (_plot, _axis, from, to, width) =>
        width * YEAR_MS / (to - from) < 68
          ? 40
          : Math.max(68, width * (live.curve.leastStepMs ?? 0) / (to - from)),
      values: (_plot, times, _axis, _space, step) => times.map((time) => axisTime(time, step)),
    },
    {
      ...common,
      show: !isTimeline,
      size(_plot, labels) {
        const letters = Math.max(2, ...(labels ?? []).map(({ length }) => length));
        const width = Math.ceil(16 + 7.5 * letters);
        if (isTimeline) return 0;
        if (width !== live.labelsWidth) requestAnimationFrame(alignStacks);
        live.labelsWidth = width;
        return leftMargin(live);
      },
      values: (_plot, values) => values.map((value) => measured(value, decimalsOf(values))),
    },
  ];
}

function create(element: HTMLElement, live: Chart["live"]): Chart {
  const small = live.curve.top !== undefined;
  const { isTimeline } = live.curve;
  const size = () => ({ width: element.clientWidth, height: element.clientHeight });
  // Without an outline, a narrow peak of a band could not be seen.
  const edge = (line: number) => ({
    stroke: colour(`line-${line}`, "60"),
    points: { show: false },
  });
  const zoom = (plot: uPlot) => {
    const { left, width } = plot.select;
    if (width < 4) return;
    const [from, to] = [left, left + width].map((x) => plot.posToVal(x, "x"));
    plot.setSelect(NO_SELECTION, false);
    live.events.zoom?.(Math.floor(from), Math.ceil(to));
  };
  const plot = new uPlot(
    {
      ...size(),
      ms: 1,
      padding: small
        ? [2, 0, 2, 0]
        : isTimeline
        ? [0, () => live.curve.stack ? 30 : 18, 0, () => leftMargin(live)]
        : [10, 30, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: live.events.zoom !== undefined, setScale: false } },
      scales: {
        x: { range: () => [live.curve.from, live.curve.to] },
        y: {
          range(_plot, low, high) {
            const { top, scale = small ? [0, top!] as const : undefined } = live.curve;
            const { min, max } = live.curve.extent ?? { min: low ?? 0, max: high ?? 1 };
            return scale ? [...scale] : uPlot.rangeNum(min, max, 0.1, true);
          },
        },
      },
      axes: axes(live),
      series: [
        {},
        ...linesOf(live.curve).flatMap((line): uPlot.Series[] => [edge(line), edge(line), {
          stroke: colour(`line-${line}`),
          fill: small ? colour("accent", "22") : undefined,
          width: 1.5,
          points: {
            show: ({ data }, i) =>
              [...data[i]].filter((value) => typeof value === "number").length <= (small ? 1 : 60),
            filter(_plot, _series, isShown) {
              const { times, dotted } = live.curve;
              return isShown && dotted
                ? times.flatMap((at, i) => dotted[line].has(at) ? i : [])
                : null;
            },
            size: 5,
            fill: colour(`line-${line}`),
          },
        }]),
      ],
      bands: linesOf(live.curve).map((line) => ({
        series: [3 * line + 1, 3 * line + 2],
        fill: colour(`line-${line}`, "30"),
      })),
      hooks: { setSelect: [zoom], draw: [(plot) => paint(plot, live.curve.paint)] },
    },
    dataOf(live.curve),
    element,
  );
  const leftOf = ({ clientX }: PointerEvent) =>
    Math.max(0, Math.min(plot.over.clientWidth, clientX - plot.over.getBoundingClientRect().left));
  // uPlot lets only a mouse select a range, so these handlers select for a finger.
  let touchedAt: number | undefined;
  plot.over.onpointerdown = (event) => {
    touchedAt = event.pointerType !== "mouse" && live.events.zoom ? leftOf(event) : undefined;
    live.events.point(plot.posToVal(leftOf(event), "x"));
  };
  plot.over.onpointermove = (event) => {
    const x = leftOf(event);
    if (touchedAt !== undefined) {
      const left = Math.min(x, touchedAt);
      const width = Math.abs(x - touchedAt);
      plot.setSelect({ left, width, top: 0, height: plot.over.clientHeight }, false);
    }
    live.events.point(plot.posToVal(x, "x"));
  };
  plot.over.onpointerup = plot.over.onpointercancel = ({ type }) => {
    if (touchedAt === undefined) return;
    touchedAt = undefined;
    if (type === "pointerup" && plot.select.width >= LEAST_TOUCH_PIXELS) zoom(plot);
    else plot.setSelect(NO_SELECTION, false);
  };
  plot.over.onpointerleave = ({ pointerType }) => {
    if (pointerType !== "touch") live.events.point(undefined);
  };
  const observer = new ResizeObserver(() => plot.setSize(size()));
  observer.observe(element);
  return { plot, observer, live };
}

/**
 * Describes a chart. The chart is redrawn only if `curve` is another object than before.
 * @param pointedAt the time that the arrow keys move from
 */
export function chart(
  label: string,
  curve: Curve,
  events: ChartEvents,
  pointedAt?: number,
): Described {
  const { from, to } = curve;
  return {
    ...h("div.chart", {
      key: "chart",
      role: "img",
      "aria-label": label,
      tabindex: 0,
      onblur: () => queueMicrotask(() => events.point(undefined)),
      onkeydown({ key }: KeyboardEvent) {
        const way = { ArrowLeft: -1, ArrowRight: 1 }[key];
        if (way) {
          events.point(Math.min(to, Math.max(from, (pointedAt ?? to) + way * (to - from) / 96)));
        }
      },
    }),
    fill(element) {
      if (!charts.has(element)) charts.set(element, create(element, { curve, events }));
      const { live, plot } = charts.get(element)!;
      const changed = live.curve !== curve;
      const hasMoved = !live.curve.stack !== !curve.stack;
      Object.assign(live, { curve, events });
      if (changed) plot.setData(dataOf(curve));
      if (hasMoved) plot.redraw(true, true);
      if (changed && curve.stack) requestAnimationFrame(alignStacks);
    },
  };
}

/** Frees the charts that have left the document. Call it after each redraw. */
export function dropRemovedCharts(): void {
  for (const [element, { plot, observer }] of charts) {
    if (element.isConnected) continue;
    observer.disconnect();
    plot.destroy();
    charts.delete(element);
  }
}

const curves = new WeakMap<object, Curve>();

/** Returns the curve for an answer. It is cached, because moving the pointer redraws the page. */
export function curveFor(answer: object, make: () => Curve): Curve {
  if (!curves.has(answer)) curves.set(answer, make());
  return curves.get(answer)!;
}

/** Returns the index of the point that is nearest to `time`, or undefined if none is `within` ms. */
export function nearest(times: Curve["times"], values: Values, time: number, within = Infinity) {
  let best: number | undefined;
  times.forEach((each, i) => {
    if (typeof values[i] !== "number" || Math.abs(each - time) > within) return;
    best = i;
    within = Math.abs(each - time);
  });
  return best;
}

matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
  for (const { plot } of charts.values()) plot.redraw();
});
