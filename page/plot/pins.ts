// The plots that are pinned to the overview. A pin is the address of its plot with an optional
// `name` and a `unit` for each source, and the browser keeps it.
import { closeDialog, notify, showDetails, snippet } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { maySave } from "../edits.ts";
import { fullTime } from "../figures.ts";
import { notes } from "../open_table.ts";
import { PAGE_PATH, place, setQuery, state, storage, withQuery } from "../state.ts";
import { rangeLabel } from "./controls.ts";
import { describedName, knownValues, withKind } from "./described.ts";
import { plotBody, sourceFeed } from "./panel.ts";
import { labelsIn, linkTo, type Plot, plotIn, type PlotLabels, type PlotSource } from "./plot.ts";
import type { SourceData } from "./traces.ts";
import { describeValues } from "./value_form.ts";

/** The pins while the browser refuses to store them. */
let unstored: string[] = [];

function storedPins(): string[] {
  // Several brokers may share an origin.
  const stored = storage()?.getItem(`pins${PAGE_PATH}`);
  return stored?.split("\n").filter(Boolean) ?? unstored;
}

function storePins(pins: readonly string[], done: string): void {
  unstored = [...new Set(pins)];
  storage()?.setItem(`pins${PAGE_PATH}`, unstored.join("\n"));
  notify(
    storage() ? done : `${done} This browser stores nothing, so bookmark the overview's link.`,
  );
}

function readPin(pin: string) {
  const query = new URLSearchParams(pin.slice(pin.indexOf("?") + 1));
  return { plot: plotIn(query), ...labelsIn(query) };
}

function withoutKind(source: PlotSource): PlotSource {
  return { ...source, kind: undefined, figure: undefined, chosen: undefined };
}

function editPin(pin: string): void {
  const { plot, name, units } = readPin(pin);
  const labels = ["Name", ...plot.sources.map(({ field }) => `Unit of ${field}`)];
  const texts = labels.map((_, i) => [name, ...units][i] ?? "");
  const input = (label: string, i: number) => {
    const oninput = ({ target }: FieldEvent) => texts[i] = target.value;
    return h("label.field", null, h("span", null, label), h("input", { value: texts[i], oninput }));
  };
  const onclick = () => {
    const [name, ...units] = texts.map((text) => text.trim());
    const edited = linkTo(plot, { name, units });
    storePins(storedPins().map((each) => each === pin ? edited : each), "The pin was saved.");
    closeDialog();
  };
  const buttons = h("button", { id: "confirm", onclick }, "Save");
  showDetails("Name and unit", () => ({ more: labels.map(input), buttons }));
}

/** Returns the source with the kind that `values` gives it, if it gives one. */
function asDescribed(source: PlotSource): PlotSource | undefined {
  const free = withoutKind(source);
  const described = withKind(free, knownValues(source));
  return described === free ? undefined : described;
}

/** A pin may have the kind that was guessed before its value was described. */
function shownPlot(pin: string): Plot {
  const { plot } = readPin(pin);
  const sources = plot.sources.map((source) =>
    !source.chosen && asDescribed(source) || { ...source, chosen: undefined }
  );
  return { ...plot, sources };
}

/** Who may save describes the value for everyone, and can still name the pin. */
function describePin(pin: string): void {
  if (!maySave()) return editPin(pin);
  const beside = h("button", { type: "button", onclick: () => editPin(pin) }, "Only this pin");
  describeValues(shownPlot(pin), pin, { beside, units: readPin(pin).units });
}

export function pinButton(plot: Plot, data: readonly SourceData[], labels: PlotLabels): Content {
  // A pin names the kinds that were guessed, so that it stays what the user has seen.
  const sources = plot.sources.map((source, i): PlotSource => {
    const described = asDescribed(source);
    const isChosen = source.kind !== undefined &&
      (described?.kind !== source.kind || described.figure !== source.figure);
    return { ...isChosen ? { ...source, chosen: "1" } : withoutKind(source), kind: data[i]?.kind };
  });
  const pin = linkTo({ ...plot, sources }, labels);
  const pins = storedPins();
  const others = pins.filter((each) => linkTo(shownPlot(each)) !== linkTo(shownPlot(pin)));
  const isPinned = others.length < pins.length;
  const onclick = () =>
    isPinned
      ? storePins(others, "The plot was unpinned.")
      : storePins([...pins, pin], "The plot is pinned to the overview.");
  const disabled = data.length < sources.length;
  return h("button", { key: "pin", disabled, onclick }, isPinned ? "Unpin" : "Pin");
}

function pinnedPlot(pin: string, buttons: Content): Content {
  const { name, units } = readPin(pin);
  const plot = shownPlot(pin);
  const feeds = plot.sources.map((_, index) => sourceFeed(plot, index, pin));
  const all = feeds.map(({ body }) => body);
  const named = all.map((data) => data && describedName(data));
  const fields = [...new Set(plot.sources.map(({ field }, i) => named[i] ?? field))].join(", ");
  const places = [...new Set(plot.sources.map(({ table, topic, is }) => is ?? topic ?? table))]
    .join(", ");
  const isNamedByTopics = all.every((data, i) =>
    data?.isSingle && plot.sources[i].topic && !named[i]
  );
  const range = plot.sources[0].source === "live"
    ? "live"
    : plot.to
    ? `until ${fullTime(+plot.to)}`
    : rangeLabel(plot.from);
  return h(
    "figure.panel.pin",
    { key: pin },
    h(
      "figcaption",
      null,
      // The link is built anew, because a pin may come from somebody else.
      h(
        "a.name",
        { href: linkTo(plot, { name, units }), title: `${fields} of ${places}` },
        name || (isNamedByTopics ? places : [fields, h("span.quiet", null, ` ${places}`)]),
      ),
      h("span", null, range),
      buttons,
    ),
    plotBody(plot, feeds, { size: "pin", units }),
    notes({ notes: feeds.flatMap(({ body }) => body?.notes ?? []) }),
  );
}

function showLink(pins: readonly string[]): void {
  const link = location.origin + location.pathname +
    withQuery("#overview", { pin: pins.map((pin) => pin.slice(1)) });
  showDetails("Link to these plots", () => ({
    more: [
      h("p", null, "Whoever opens it needs a login that may read the plots' data."),
      snippet(link),
    ],
  }));
}

/** Draws the browser's own pins, or those of a link that was opened. */
export function pinnedPlots(): Content {
  const linked = place().query.getAll("pin").map((pin) => `#${pin.replaceAll("\n", "")}`);
  const pins = linked.length > 0 ? [...new Set(linked)] : storedPins();
  const keep = () => {
    storePins([...storedPins(), ...linked], "The plots are pinned.");
    setQuery({ pin: undefined });
  };
  const button = (label: string, sign: string, onclick: () => void) =>
    h("button.plain", { "aria-label": label, title: label, onclick }, sign);
  const buttons = (pin: string, i: number) =>
    linked.length === 0 && [
      i > 0 &&
      button(
        "Move forward",
        "‹",
        () => storePins(pins.toSpliced(i - 1, 2, pin, pins[i - 1]), "The plot was moved."),
      ),
      button("Name and unit", "✎", () => describePin(pin)),
      button("Unpin", "×", () => storePins(pins.toSpliced(i, 1), "The plot was unpinned.")),
    ];
  return pins.length > 0 && h(
    "section",
    { key: "pins", id: "pins", "aria-label": "Pinned plots" },
    h(
      "div.title",
      null,
      h("h2", null, linked.length > 0 ? "Plots of this link" : "Pinned plots"),
      h(
        "div.ranges",
        null,
        linked.length > 0
          ? h("button", { onclick: keep }, "Pin these plots")
          : h("button", { onclick: () => showLink(pins) }, "Link"),
      ),
    ),
    h(
      "div.pins",
      null,
      pins.map((pin, i) => pinnedPlot(pin, buttons(pin, i))),
    ),
  );
}

// Another tab may pin a plot.
addEventListener("storage", () => state.draw());
