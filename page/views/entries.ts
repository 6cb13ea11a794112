// The parts of the lists of tables and rules, whose entries can be changed and removed.
import { type Content, h } from "../dom.ts";
import { state, withQuery } from "../state.ts";
import { section } from "../table.ts";

export function entryButton(
  label: "Change" | "Remove" | "Delete",
  what: string,
  onclick: () => void,
): Content {
  return h("button", {
    class: label !== "Change" && "danger",
    "aria-label": `${label} ${what}`,
    onclick,
  }, label);
}

export function entryLine(key: string, text: Content, ...buttons: Content[]): Content {
  return h("div.entry", { key }, h("div", null, text), h("div.buttons", null, buttons));
}

/** The view needs the list of tables, which the scope of a single table does not allow. */
export const mayOpenTables = () => !state.me.lacks.includes("/v1/operations/ingest");

export function tableLink(table: string): Content {
  return mayOpenTables() ? h("a", { href: withQuery("#tables", { table }) }, table) : table;
}

export function itemList(id: string, title: string, items: Content[], empty: string): Content {
  const list = items.length > 0
    ? h("ul.panel.saved", null, items)
    : h("p.panel.empty", null, empty);
  return section(id, title, undefined, list);
}
