// The large plot of a table's or a topic's view, with its toolbars.
import { MOST_LINES } from "../chart.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { isRemoved } from "../edits.ts";
import { notes, type OpenTable } from "../open_table.ts";
import { place, setQuery } from "../state.ts";
import { ruleButton } from "../views/new_rule.ts";
import { addButton } from "./add_value.ts";
import { rangeControls } from "./controls.ts";
import { describedName, knownValues, withKind } from "./described.ts";
import { plotExportButton } from "./export.ts";
import { chartsOf, plotBody, sourceFeed } from "./panel.ts";
import { pinButton } from "./pins.ts";
import {
  changeSource,
  figureOf,
  labelsIn,
  PERIODS,
  type Plot,
  plotIn,
  type PlotSource,
  setAdded,
} from "./plot.ts";
import { NO_STATE, type SourceData } from "./traces.ts";
import { describeValues } from "./value_form.ts";

const capital = (word: string) => word[0].toUpperCase() + word.slice(1);

/** The entries of the menu of kinds, by their values. */
const KIND_CHOICES: Record<string, readonly [label: string, Pick<PlotSource, "kind" | "figure">]> =
  {
    measurement: ["Measurement", { kind: "measurement" }],
    counter: ["Counter", { kind: "counter" }],
    increase_resetting: ["Resetting counter", { kind: "counter", figure: "increase_resetting" }],
    increase_total: ["Total counter", { kind: "counter", figure: "increase_total" }],
    sum: ["Sum", { kind: "sum" }],
    state: ["State", { kind: "state" }],
  };

function kindChoice(plot: Plot, index: number, data: SourceData | undefined): Content {
  const source = plot.sources[index];
  const figure = figureOf(withKind(source, knownValues(source)));
  return data && !data.isText && h(
    "select",
    {
      key: "kind",
      value: data.kind === "counter" && figure !== "increase" ? figure : data.kind,
      "aria-label": `Kind of ${data.field}`,
      onchange: ({ target }: FieldEvent) =>
        changeSource(plot, index, { figure: undefined, ...KIND_CHOICES[target.value][1] }),
    },
    Object.entries(KIND_CHOICES).map(([value, [label]]) => h("option", { value }, label)),
  );
}

function pencil(plot: Plot): Content {
  const onNewKind = (index: number) =>
    changeSource(plot, index, { kind: undefined, figure: undefined });
  const onclick = () => describeValues(plot, "", { onNewKind });
  const label = "Name and unit";
  return h(
    "button",
    { key: "describe", id: "describe", "aria-label": label, title: label, onclick },
    "✎",
  );
}

function addedValue(plot: Plot, index: number, data: SourceData | undefined): Content {
  const { table, topic, field } = plot.sources[index];
  const onclick = () => {
    setQuery({ unit: labelsIn(place().query).units.toSpliced(index, 1) });
    setAdded(plot.sources.toSpliced(index, 1).slice(1));
  };
  return h(
    "div.ranges.added",
    null,
    h("bdi", null, data?.isSingle && topic || `${field} of ${topic ?? table}`),
    kindChoice(plot, index, data),
    h("button", { onclick }, "Remove"),
  );
}

interface SectionOptions {
  /** The table of the first source, for an alert. */
  readonly table?: OpenTable;
  /** The column for pins and alerts, if the first source only stands in for it. */
  readonly stored?: PlotSource;
  /** The last value for an alert's form, if the plot has none. */
  readonly lastValue?: string | number;
  readonly footer?: Content;
}

/**
 * @param first the source that the view has chosen. The address may add others.
 * @param choice draws the buttons that choose the first source's field
 */
export function plotSectionOf(
  first: PlotSource,
  choice: (data: SourceData | undefined) => Content,
  { table, stored = first, lastValue, footer }: SectionOptions = {},
): Content {
  const plot = plotIn(place().query, first);
  const labels = labelsIn(place().query);
  const feeds = plot.sources.map((_, index) => sourceFeed(plot, index));
  const all = feeds.flatMap(({ body }) => body ?? []);
  const groups = chartsOf(plot, feeds);
  const data = feeds[0].body;
  const per = all.find(({ per }) => per)?.per;
  const isLive = first.source === "live";
  const trace = data?.traces[0]?.raw;
  const name = labels.name || plot.sources.length === 1 && data && describedName(data);
  const state = trace?.changes.findLast(([, state]) => state !== NO_STATE)?.[1];
  const value = state ?? trace?.points.at(-1)?.last ?? lastValue;
  const hasOtherNumbers = !!trace?.points.some(({ min, max }) =>
    min !== 0 && min !== 1 || max !== 0 && max !== 1
  );
  const hasMarks = groups.some(({ picture }) =>
    picture.curve.extent && [picture.below ?? []].flat().length > 0
  );
  const lines = Math.max(
    0,
    ...groups.map(({ lines, picture }) => picture.legend ? 0 : lines.length),
  );
  return h(
    "section",
    { key: "plot", id: "plot", "aria-label": "Plot" },
    h("div.title", null, choice(data), !isLive && rangeControls()),
    h(
      "div.panel.large",
      { class: !data ? "unknown" : isLive && "live" },
      name && h("h3", { key: "name" }, name),
      plotBody(plot, feeds, { size: "large", units: labels.units }),
    ),
    h(
      "div.title.tools",
      null,
      h(
        "div.ranges.fields",
        null,
        kindChoice(plot, 0, data),
        data && pencil(plot),
        per &&
          Object.keys(PERIODS).map((each) =>
            h("button", {
              key: each,
              "aria-pressed": String(each === per),
              onclick: () => setQuery({ per: each }),
            }, capital(each))
          ),
        (hasMarks || plot.scale) && h("button", {
          key: "scale",
          "aria-pressed": String(!!plot.scale),
          onclick: () => setQuery({ scale: plot.scale ? undefined : "all" }),
        }, "Whole scale"),
      ),
      h(
        "div.ranges",
        null,
        pinButton({ ...plot, sources: plot.sources.with(0, stored) }, all, labels),
        addButton(plot),
        groups.length > 0 &&
          plotExportButton(
            groups.flatMap(({ drawn }) => drawn),
            all,
            groups.flatMap(({ picture }) => picture.note ?? []),
          ),
        // The button waits for the plot, which tells a state from a measurement.
        table && !stored.source && !isRemoved(table.table) && Boolean(data ?? feeds[0].error) &&
          ruleButton(table, { field: stored.field, kind: data?.kind, value, hasOtherNumbers }),
      ),
    ),
    feeds.slice(1).map(({ body }, i) => addedValue(plot, i + 1, body)),
    groups.length > 0 && h(
      "p.about",
      null,
      [...new Set(all.map(({ about }) => about))].map((text) => text && `${text} `),
      groups.some(({ picture }) => picture.curve.bands?.some(Boolean)) &&
        "The band spans the lowest to the highest value. ",
      lines > 1 &&
        `Click a name to hide or show it${lines > MOST_LINES ? `, up to ${MOST_LINES}` : ""}. `,
      !isLive && "Drag over the plot to zoom in.",
    ),
    notes({ notes: [...new Set(all.flatMap(({ notes }) => notes))] }),
    footer,
  );
}
