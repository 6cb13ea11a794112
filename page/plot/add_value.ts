// The dialog that adds a column of any table to the open plot.
import { closeDialog, showDetails } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import {
  type DeviceAnswer,
  devicesQuery,
  openTable,
  plottable,
  selected,
  type SelectedTable,
  type TableRow,
  tablesQuery,
} from "../open_table.ts";
import { feed, state } from "../state.ts";
import { waiting } from "../table.ts";
import { type Plot, type PlotSource, setAdded } from "./plot.ts";

const MOST_SOURCES = 8;

/** The route of the devices lists no more. */
const MOST_TOPICS = 200;

type ValueDraft = Partial<Record<"table" | "field" | "topic" | "filter", string>>;

/** The fields of the form below its table, and the source that they have chosen. */
interface ValueChoice {
  readonly choices: Content;
  readonly source: PlotSource | undefined;
}

function menu(
  draft: ValueDraft,
  name: keyof ValueDraft,
  label: string,
  choices: readonly string[],
  value = "",
) {
  const onchange = ({ target }: FieldEvent) => {
    Object.assign(draft, { topic: undefined, [name]: target.value || undefined });
    state.draw();
  };
  return h(
    "label.field",
    { key: `${name} ${choices}` },
    h("span", null, label),
    h(
      "select",
      { name, value, onchange },
      choices.map((each) => h("option", { value: each }, each || "All")),
    ),
  );
}

function form({ sources }: Plot, draft: ValueDraft) {
  const tables = feed<{ rows: TableRow[] }>("all tables", tablesQuery());
  const rows = tables.body?.rows ?? [];
  const table = rows.find(({ table }) => table === draft.table) ??
    rows.find(({ table }) => sources.every((source) => source.table !== table)) ?? rows[0];
  if (table === undefined) return { more: waiting(tables) };
  const tableMenu = menu(draft, "table", "Table", rows.map(({ table }) => table), table.table);
  const whole = selected(table, { field: "" });
  const { choices, source } = whole.single ? topicChoice(whole, draft) : columnChoice(table, draft);
  const onclick = () => {
    setAdded([...sources.slice(1), source!]);
    closeDialog();
  };
  return {
    more: [tableMenu, choices],
    buttons: h("button.primary", { id: "confirm", disabled: !source, onclick }, "Add"),
  };
}

/** In a table of single values, the topic is the value. A filter finds those beyond the list. */
function topicChoice(table: SelectedTable, draft: ValueDraft): ValueChoice {
  const route = devicesQuery(table, { topic: draft.filter, limit: MOST_TOPICS });
  const answer = feed<DeviceAnswer>(route, route, { everyMs: Infinity });
  const { rows = [], row_marks: marks = [], total = 0 } = answer.body ?? {};
  const topics = rows.map(({ _topic }) => String(_topic));
  const place = Math.max(0, topics.indexOf(draft.topic ?? ""));
  const topic = topics.at(place);
  const field = table.single![marks.at(place)?.kind ?? "number"];
  const onchange = ({ target }: FieldEvent) => {
    draft.filter = target.value || undefined;
    state.draw();
  };
  return {
    choices: [
      (total > rows.length || draft.filter !== undefined) && h(
        "label.field",
        { key: "filter" },
        h("span", null, `Topic filter, since the list ends after ${MOST_TOPICS}`),
        h("input", { name: "filter", value: draft.filter ?? "", autocapitalize: "off", onchange }),
      ),
      answer.body ? menu(draft, "topic", "Topic", topics, topic) : waiting(answer),
    ],
    source: topic === undefined ? undefined : { table: table.table, topic, field },
  };
}

function columnChoice(table: TableRow, draft: ValueDraft): ValueChoice {
  const open = openTable(table, { field: "" });
  const { fields = [], others = [], first = others[0] } = plottable(open) ?? {};
  const names = [...fields, ...others];
  const field = names.find((name) => name === draft.field) ?? first;
  const devices = open.last.body?.rows.filter((row) => row[field] !== null) ?? [];
  const topics = new Set(devices.map(({ _topic }) => String(_topic)));
  return {
    choices: !open.last.body ? waiting(open.last) : [
      menu(draft, "field", "Value", names, field),
      menu(draft, "topic", "Devices", ["", ...topics], draft.topic),
    ],
    source: field === undefined ? undefined : { table: table.table, topic: draft.topic, field },
  };
}

export function addButton(plot: Plot): Content {
  const onclick = () => {
    const draft = {};
    showDetails("Add a value", () => form(plot, draft));
  };
  return state.me.tables && plot.sources.length < MOST_SOURCES &&
    h("button", { key: "add", onclick }, "Add a value");
}
