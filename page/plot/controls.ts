// The buttons that choose a plot's field and time range.
import { type Content, type FieldEvent, h } from "../dom.ts";
import { localTime } from "../figures.ts";
import type { TableRow } from "../open_table.ts";
import { phone, place, setQuery, state } from "../state.ts";
import { descriptionOf, knownValues, subjectOfTrace } from "./described.ts";
import { DAY_MS, NO_LABELS, rangeIn, sourceIn, timesOf } from "./plot.ts";
import { fieldOf } from "./watchers.ts";

/** The time ranges that have a button. Each is a value of the query parameter `from`. */
const RANGES = new Map([
  ["-1h", "1 h"],
  ["-24h", "24 h"],
  ["-7d", "7 d"],
  ["-30d", "30 d"],
  ["-365d", "1 y"],
  ["all", "All"],
]);

export function rangeLabel(from: string): string {
  return RANGES.get(from) ?? "";
}

export function setRange(from: string | number, to?: number): void {
  state.pointedAt = undefined;
  setQuery({ from, to, before: undefined });
}

export function rangeControls(): Content {
  const range = rangeIn(place().query);
  const { from: chosen, to: end } = range;
  const [from, to] = timesOf(range);
  const input = (label: string, ms: number, set: (ms: number) => void) =>
    h("input", {
      type: "datetime-local",
      "aria-label": label,
      value: Number.isFinite(ms) ? localTime(ms).slice(0, 16) : "",
      onchange({ target }: FieldEvent) {
        const ms = new Date(target.value).getTime();
        if (ms >= 0) set(ms);
      },
    });
  const span = Math.min(to - from, 30 * DAY_MS);
  return h(
    "div.ranges",
    null,
    end !== undefined && [
      input("From", from, (ms) => setRange(ms, to)),
      input("To", to, (ms) => setRange(Number.isFinite(from) ? from : "all", ms)),
    ],
    [...RANGES].map(([each, label]) =>
      h("button", {
        "aria-pressed": String(each === chosen && !end),
        onclick: () => setRange(each),
      }, label)
    ),
    h("button", { "aria-pressed": String(!!end), onclick: () => setRange(to - span, to) }, "Dates"),
  );
}

/** The largest number of fields that get a button each. */
const MOST_FIELD_BUTTONS = 6;

/**
 * Draws a button for each of the first `fields`, and a menu for the rest and for `others`.
 * @param table in a topic's view, the table whose columns are among the fields
 */
export function fieldChoice(
  fields: readonly string[],
  chosen: string | null | undefined,
  others: readonly string[] = [],
  table?: TableRow,
): Content {
  const choose = (field: string) =>
    setQuery({ field, line: undefined, kind: undefined, figure: undefined, ...NO_LABELS });
  const buttons = fields.slice(0, phone.matches ? MOST_FIELD_BUTTONS / 2 : MOST_FIELD_BUTTONS);
  const rest = [...fields.slice(buttons.length), ...others];
  const listed = rest.find((field) => field === chosen);
  const { view, query } = place();
  const open = { ...sourceIn(query), source: view === "topics" ? "live" as const : undefined };
  const values = knownValues(open);
  const nameOf = (field: string) =>
    values &&
      descriptionOf(values, subjectOfTrace(values, { ...open, field: fieldOf(table, field) }))
        .name || field;
  return h(
    "div.ranges.fields",
    { role: "group", "aria-label": "Field" },
    buttons.map((field) =>
      h("button", {
        key: field,
        "aria-pressed": String(field === chosen),
        onclick: () => choose(field),
      }, nameOf(field))
    ),
    rest.length > 0 && h(
      "select",
      {
        key: "more fields",
        class: listed !== undefined && "chosen",
        value: listed ?? "",
        "aria-label": "More fields",
        onchange: ({ target }: FieldEvent) => choose(target.value),
      },
      h("option", { value: "", hidden: true }, "More"),
      rest.map((field) => h("option", { key: field, value: field }, nameOf(field))),
    ),
  );
}
