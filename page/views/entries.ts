// The parts of the lists of tables and rules, whose entries can be changed and removed.
import { type Content, h } from "../dom.ts";
import { some } from "../figures.ts";
import { state, withQuery } from "../state.ts";
import { section } from "../table.ts";

/** A longer list begins folded. */
const MOST_UNFOLDED = 8;

export function foldedIfLong(count: number, noun: string, list: Content): Content {
  return count <= MOST_UNFOLDED
    ? list
    : h("details.fold", { key: noun }, h("summary", null, some(count, noun)), list);
}

export function entryButton(
  label: "Change" | "Remove" | "Remove all" | "Delete",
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

/** Draws a list to which Keep history may have added hundreds of entries. */
export function removableList(
  id: string,
  title: string,
  noun: string,
  items: Content[],
  removeAll: () => void,
): Content {
  return section(
    id,
    title,
    items.length > 1 && entryButton("Remove all", `saved ${noun}s`, removeAll),
    foldedIfLong(items.length, noun, h("ul.panel.saved", null, items)),
  );
}
