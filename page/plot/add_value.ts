// The dialog that adds a column of any table to the open plot.
import { closeDialog, showDetails } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { openTable, plottable, type TableRow, tablesQuery } from "../open_table.ts";
import { feed, state } from "../state.ts";
import { waiting } from "../table.ts";
import { type Plot, setAdded } from "./plot.ts";

const MOST_SOURCES = 8;

type ValueDraft = Partial<Record<"table" | "field" | "topic", string>>;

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
  const open = openTable(table, { field: "" });
  const { fields = [], others = [], first = others[0] } = plottable(open) ?? {};
  const names = [...fields, ...others];
  const field = names.find((name) => name === draft.field) ?? first;
  const devices = open.last.body?.rows.filter((row) => row[field] !== null) ?? [];
  const topics = new Set(devices.map(({ _topic }) => String(_topic)));
  const onclick = () => {
    setAdded([...sources.slice(1), { table: table.table, topic: draft.topic, field }]);
    closeDialog();
  };
  return {
    more: [
      menu(draft, "table", "Table", rows.map(({ table }) => table), table.table),
      !open.last.body ? waiting(open.last) : [
        menu(draft, "field", "Value", names, field),
        menu(draft, "topic", "Devices", ["", ...topics], draft.topic),
      ],
    ],
    buttons: h("button.primary", { id: "confirm", disabled: field === undefined, onclick }, "Add"),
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
