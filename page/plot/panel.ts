// Draws a plot. Sources that can share an axis get one chart, and the others stand below it.
import {
  labelOf,
  rawNumber,
  shownNumber,
  type ValueDescription,
} from "../../src/topics/descriptions.ts";
import { chart, MOST_LINES } from "../chart.ts";
import { errorText } from "../closed.ts";
import { type Content, h } from "../dom.ts";
import { fullTime, inHeadline, inLegend } from "../figures.ts";
import { change, computed, type Feed, state } from "../state.ts";
import { waiting } from "../table.ts";
import { withAlertMarks } from "./alert_marks.ts";
import { barsPicture } from "./bars.ts";
import { setRange } from "./controls.ts";
import {
  describedData,
  describedName,
  descriptionOf,
  knownValues,
  subjectOfTrace,
  unitOf,
  withDevices,
  withKind,
} from "./described.ts";
import { linesPicture } from "./lines.ts";
import type { DrawnLine, Picture, PlotLine, TimeSpan } from "./picture.ts";
import { absentDevices, briefFormat, invalidMark, silenceMark, staleMark } from "./pin_values.ts";
import { changeSource, type Plot, type PlotSource, timesOf } from "./plot.ts";
import { fromColumn, shownLines, type TableData } from "./table_source.ts";
import { timelinePicture } from "./timeline.ts";
import { TOPIC_READERS } from "./topic_source.ts";
import type { SourceData } from "./traces.ts";

/**
 * Returns the data of a plot's source in its unit, and keeps it up to date.
 * @param common describes all its devices, in place of their own entries
 */
export function sourceFeed(
  { sources, from, to, per }: Plot,
  index: number,
  id = "",
  common?: ValueDescription,
): Feed<SourceData> {
  const values = knownValues(sources[index]);
  if (values === undefined) return {};
  const source = withKind(withDevices(sources[index], values), values);
  const range = { from, to, per };
  const read = source.source ? TOPIC_READERS[source.source] : fromColumn;
  const { body, ...rest } = computed<TableData>(
    JSON.stringify([id, { ...source, line: undefined }]),
    JSON.stringify([source, range]),
    (before) => before?.update?.() ?? read(source, range),
  );
  return { ...rest, body: body && describedData(body, source, values, common) };
}

interface ChartGroup {
  readonly lines: readonly PlotLine[];
  readonly drawn: readonly DrawnLine[];
  readonly picture: Picture;
}

interface PlotLook {
  readonly size: "pin" | "large";
  /** The unit of each source, as the user has named it on the pin. */
  readonly units: readonly string[];
}

type SourceLines = Pick<PlotLine, "source" | "index" | "data">;

function sharesAxis(a: SourceData, b: SourceData): boolean {
  const [small, large] = [a, b].map(({ traces }) => {
    const sizes = traces.flatMap(({ points }) => points.map(({ value }) => Math.abs(value)));
    return sizes.sort((a, b) => a - b)[Math.floor(0.9 * sizes.length)] ?? 0;
  }).sort((a, b) => a - b);
  return a.kind === b.kind && a.per === b.per &&
    (a.kind === "state" || large <= 100 || large <= 10 * small);
}

const nameOf = (data: SourceData) => describedName(data) ?? data.field;

/** A line goes by its described name, if that tells it from the others. */
function labelOfLine({ traces }: SourceData, name: string): string {
  const own = traces.find((trace) => trace.name === name)?.description?.name;
  const alike = traces.filter(({ description }) => description?.name === own).length;
  if (own === undefined || alike === traces.length) return name;
  return alike === 1 ? own : `${name} ${own}`;
}

/** Lists the lines of one chart. If they are too many, the sources take turns in getting one. */
function linesOf(sources: readonly SourceLines[], hasOthers: boolean): PlotLine[] {
  const all = sources.flatMap((each) => {
    const { names, kind } = each.data;
    const field = nameOf(each.data);
    const shown = kind === "state" ? names : shownLines(each.source, names);
    const isAlike = !hasOthers || each.data.isSingle ||
      sources.length > 1 && sources.every(({ data }) => nameOf(data) === field);
    return names.map((name) => ({
      ...each,
      name,
      label: labelOfLine(each.data, name) + (isAlike ? "" : ` ${field}`),
      turn: shown.indexOf(name),
    }));
  });
  const wanted = all.filter(({ turn }) => turn >= 0).sort((a, b) => a.turn - b.turn);
  if (sources[0].data.kind === "state") return all.map((line) => ({ ...line, colour: 0 }));
  const shown = all.filter((line) => wanted.slice(0, MOST_LINES).includes(line));
  // The first lines of the legend always keep their colours.
  const later = shown.filter((line) => all.indexOf(line) >= MOST_LINES);
  const colours = Array.from(
    { length: MOST_LINES },
    (_, i) => shown.includes(all[i]) ? all[i] : later.shift(),
  );
  return all.map((line) => ({ ...line, colour: colours.indexOf(line) }));
}

/**
 * The time axis begins at the first point, so that a few minutes of data fill a plot of a week. A
 * range that the user has zoomed to is shown whole.
 */
function spanOf(plot: Plot, sources: readonly SourceLines[]): TimeSpan {
  const [from, to] = timesOf(plot);
  if (plot.to !== undefined && Number.isFinite(from)) return { from, to };
  const ends = sources.flatMap(({ data }) => data.traces).flatMap((
    { points, changes, opening },
  ) => [
    ...opening ? [Math.max(from, opening.from)] : [],
    ...[points[0], points.at(-1)].flatMap((point) => point?.at ?? []),
    ...[changes[0], changes.at(-1)].flatMap((each) => each ? Math.max(from, each[0]) : []),
  ]);
  const end = Math.max(to, ...ends);
  return { from: Math.min(end - 10_000, ...ends), to: end };
}

/** Gives charts that stand above each other the same times at the same places. */
function stacked(groups: ChartGroup[]): ChartGroup[] {
  if (groups.length < 2) return groups;
  const curves = groups.map(({ picture }) => picture.curve);
  const axis = {
    from: Math.min(...curves.map(({ from }) => from)),
    to: Math.max(...curves.map(({ to }) => to)),
    leastStepMs: Math.max(...curves.map(({ leastStepMs = 0 }) => leastStepMs)),
    stack: curves,
  };
  return groups.map((group, i) => ({
    ...group,
    picture: { ...group.picture, curve: { ...curves[i], ...axis } },
  }));
}

/** The charts are kept, because moving the pointer redraws the page. */
const made = new WeakMap<SourceData, { key: string; data: SourceData[]; groups: ChartGroup[] }>();

export function chartsOf(plot: Plot, feeds: readonly Feed<SourceData>[]): ChartGroup[] {
  const sources = feeds.flatMap(({ body: data }, index) =>
    data?.names.length ? { source: plot.sources[index], index, data } : []
  );
  const data = sources.map(({ data }) => data);
  if (data.length === 0) return [];
  const key = JSON.stringify(plot);
  const known = made.get(data[0]);
  if (
    known?.key === key && known.data.length === data.length &&
    known.data.every((each, i) => each === data[i])
  ) {
    return known.groups;
  }
  const span = spanOf(plot, sources);
  const together = Map.groupBy(
    sources,
    (each) => data.find((other) => sharesAxis(other, each.data)),
  );
  const groups = stacked([...together.values()].map((some) => {
    const lines = linesOf(some, sources.length > 1);
    const drawn = lines.flatMap((line) => {
      const trace = line.data.traces.find(({ name }) => name === line.name);
      return trace && line.colour >= 0 ? { ...line, trace } : [];
    });
    const { kind, per } = some[0].data;
    const picture = kind === "state"
      ? timelinePicture(drawn, span)
      : per
      ? barsPicture(drawn, span, per)
      : linesPicture(drawn, span, plot.scale === "all");
    return { lines, drawn, picture };
  }));
  made.set(data[0], { key, data, groups });
  return groups;
}

function toggle(plot: Plot, lines: readonly PlotLine[], { index, name, colour }: PlotLine): void {
  const shown = lines.filter((line) => line.colour >= 0);
  const own = shown.filter((line) => line.index === index).map(({ name }) => name);
  const next = colour >= 0
    ? own.filter((each) => each !== name)
    : [...shown.length < MOST_LINES ? own : own.slice(0, -1), name];
  changeSource(plot, index, { line: next.length > 0 ? next : [""] });
}

const withUnit = (text: string, unit = "") => unit && text !== "–" ? `${text} ${unit}` : text;

function chartBlock(plot: Plot, { lines, drawn, picture }: ChartGroup, look: PlotLook): Content {
  const isLarge = look.size === "large";
  const { units } = look;
  const { curve, headline, legend, note, below } = picture;
  const [unit, ...otherUnits] = new Set(
    drawn.map(({ index, trace }) => unitOf(trace, units[index])),
  );
  const sharedUnit = otherUnits.length === 0 && !curve.isTimeline ? unit : "";
  // A live plot has only what came while it was open, so its figures would say little.
  const isLive = plot.sources[0].source === "live";
  const figures = isLive ? [] : picture.figures;
  const { pointedAt } = state;
  const at = pointedAt! >= curve.from && pointedAt! <= curve.to ? pointedAt : undefined;
  const fields = [...new Set(lines.map(({ data }) => nameOf(data)))].join(", ");
  const reading = (line: PlotLine, digits = inLegend) => {
    const shown = drawn.find(({ index, name }) => index === line.index && name === line.name);
    if (!shown) return "–";
    const unit = unitOf(shown.trace, units[line.index]);
    const asNumber: typeof inLegend = isLarge
      ? (value, decimals) => withUnit(digits(value, decimals), unit)
      : briefFormat(shown, unit);
    const about = shown.trace.description;
    const format: typeof inLegend = (value, decimals) =>
      line.data.kind === "measurement" && typeof value === "number" &&
        labelOf(about, rawNumber(about, value)) || asNumber(value, decimals);
    const text = picture.reading(shown, at, format);
    const invalid = plot.to === undefined && at === undefined && invalidMark(shown);
    if (invalid) return invalid;
    if (!isLarge && plot.to === undefined) return [text, staleMark(shown)];
    return [text, at === undefined && silenceMark(shown)];
  };
  const entry = (line: PlotLine) => [
    h("span.swatch", { class: line.colour >= 0 && `line-${line.colour}` }),
    h("bdi", null, line.label),
    line.colour >= 0 && h("strong", null, reading(line)),
  ];
  const hasLegend = lines.length > 1 || plot.sources.length > 1;
  const zoom = isLarge && !isLive ? setRange : undefined;
  const marked = withAlertMarks(curve, drawn);
  const canvas = chart(`${fields} over time`, marked.curve, {
    point: (time) => change({ pointedAt: time }),
    zoom,
  }, at);
  return h(
    "div",
    { key: `${lines[0].data.kind} ${lines[0].index}`, "data-kind": lines[0].data.kind },
    h(
      "div.figures",
      null,
      h(
        "div.reading",
        null,
        (headline || isLarge || !hasLegend) &&
          h("strong", null, headline ?? (hasLegend ? fields : reading(lines[0], inHeadline))),
        h("span", null, picture.caption(at)),
      ),
      isLarge &&
        figures.map(([label, text]) =>
          h(
            "div",
            null,
            h("span.quiet", null, `${label} `),
            label === "values" ? text : withUnit(text, sharedUnit),
          )
        ),
    ),
    !curve.isTimeline ? canvas : h(
      "div.timeline",
      null,
      drawn.map((line) =>
        h("div.row", null, h("bdi", null, line.label), h("strong", null, reading(line)))
      ),
      canvas,
    ),
    legend || !isLarge
      ? h(
        "div.key",
        null,
        legend ?? (hasLegend && drawn.map((line) => h("span", { title: line.label }, entry(line)))),
      )
      : hasLegend && h(
        "div.legend",
        { role: "group", "aria-label": "Lines", class: plot.sources.length > 1 && "long" },
        lines.map((line) =>
          h("button", {
            key: `${line.index} ${line.name}`,
            title: line.label,
            "aria-pressed": String(line.colour >= 0),
            onclick: () => toggle(plot, lines, line),
          }, entry(line))
        ),
      ),
    marked.key,
    note && h("p.about", null, note),
    isLarge && below,
  );
}

/** A device that reports only changes may have no reading in the range, and yet a value. */
function lastReading(source: PlotSource, { absent = [], kind }: SourceData): Content {
  const values = knownValues(source);
  if (absent.length !== 1 || kind !== "measurement" || !values) return undefined;
  const [{ last, lastAt }] = absent;
  if (typeof last !== "number") return undefined;
  const about = descriptionOf(values, subjectOfTrace(values, source));
  const text = withUnit(inLegend(shownNumber(about, last)), about.unit);
  return ` The last was ${text}, at ${fullTime(lastAt)}.`;
}

/** Draws the charts of a plot, and says why a source has none. */
export function plotBody(
  plot: Plot,
  feeds: readonly Feed<SourceData>[],
  look: PlotLook,
): Content {
  return [
    // A large plot without lines still needs its legend.
    chartsOf(plot, feeds).filter(({ drawn, lines }) =>
      look.size === "large" || drawn.length > 0 || !lines[0]?.data.absent?.length
    )
      .map((group) => chartBlock(plot, group, look)),
    feeds.map((each, i) =>
      !each.body
        ? waiting(each)
        : each.error?.status
        ? h("p.empty.warn", null, errorText(each.error))
        : each.body.names.length === 0 &&
          h(
            "p.empty",
            null,
            each.body.empty,
            look.size === "large" && lastReading(plot.sources[i], each.body),
          )
    ),
    look.size === "pin" && plot.to === undefined &&
    feeds.map(({ body }) => body && absentDevices(body)),
  ];
}
