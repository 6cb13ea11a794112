// Draws a list as a table. The broker filters, sorts and paginates the rows, and this file shows
// one page of them.
import { showDetails } from "./dialogs.js";
import { h } from "./dom.js";
import { count, duration, exact } from "./figures.js";
import { feed, phone, place, setQuery, state, withQuery } from "./state.js";

/**
 * Defines a text column. In `more`, `on: "phone"` also shows the column on a narrow screen, and
 * `on: "details"` shows it only in the row's dialog. `tone` returns "warn" or "bad" to highlight a
 * cell.
 */
export function words(field, label, more) {
  return { field, label, kind: "words", show: (row) => row[field] ?? "", ...more };
}

export function figure(field, label, { as = count, ...more } = {}) {
  return { field, label, kind: "number", show: (row) => as(row[field]), ...more };
}

export function badge(text, tone) {
  return h("span.badge", { class: tone }, text);
}

/**
 * Shows how long ago `time` was. It uses the broker's clock, which may differ from the browser's.
 */
export function ago(time) {
  if (!time) return "–";
  const seconds = (state.me.now_ms - new Date(time)) / 1_000;
  return h(
    "time",
    { title: new Date(time).toLocaleString() },
    seconds < 3 ? "now" : `${duration(seconds)} ago`,
  );
}

/** Returns the filter, sort order and page number of a list, from the URL. */
export function settingsOf(id) {
  const get = (name) => place().query.get(`${id}.${name}`) ?? undefined;
  return {
    filter: get("filter"),
    sort: get("sort"),
    page: get("page"),
    page_size: phone.matches ? 15 : 25,
  };
}

function setListing(id, name, value) {
  setQuery({ [`${id}.page`]: undefined, [`${id}.${name}`]: value || undefined });
}

/**
 * Draws a list with its title, controls and pager. `list` needs `id`, `title`, `route`, `columns`,
 * `key` (identifies a row) and `empty` (the text for no rows). It may have `query`, `about`,
 * `actions` (the buttons of a row), `all` (the buttons for all rows), `more` (extra content of a
 * row's dialog) and `rows` (a custom row renderer).
 */
export function listSection(list) {
  const { id, title, route, query, about } = list;
  const settings = settingsOf(id);
  const { body, error } = feed(
    withQuery(route, query),
    withQuery(route, { ...query, ...settings }),
  );
  const filtered = settings.filter !== undefined;
  const turn = (page) => setListing(id, "page", page);
  return h(
    "section.list",
    { id: `${id}-list`, key: id, "aria-label": title },
    h(
      "div.title",
      null,
      h(
        "h2",
        null,
        title,
        body && h("span.count", null, filtered && `${exact(body.matched)} of `, exact(body.total)),
      ),
      // Hide the "all" buttons while a filter is set, because they would seem to apply only to the
      // matching rows.
      h("div.buttons", null, body?.total > 0 && !filtered && list.all?.(body.total)),
      (filtered || body?.total > 1) && controls(list, settings),
    ),
    about && h("p.about", null, about),
    h(
      "div.panel",
      null,
      error?.status && h("p.empty", null, error.message),
      body?.rows.length > 0 && table(list, body.rows, settings.sort),
      body?.matched === 0 && h("p.empty", null, filtered ? "Nothing matches." : list.empty),
      !body && !error?.status && h("p.empty", null, error?.message ?? "Reading…"),
      body && pager(body, turn),
    ),
    body && caveat(body) && h("p.about", null, caveat(body)),
  );
}

function caveat({ complete, searched, loading, overflowed }) {
  if (complete === false) return `Time ran out after the first ${exact(searched)} messages.`;
  if (loading) return "Stored values are still being read.";
  return overflowed && "The list of topics is full, so some are missing.";
}

function firstOrder({ field, kind }) {
  return kind === "number" ? `-${field}` : field;
}

function controls({ id, title, columns, hint = "Filter" }, { filter = "", sort = "" }) {
  const set = (name) => ({ target }) => setListing(id, name, target.value);
  return h(
    "div.controls",
    null,
    h("input", {
      type: "search",
      value: filter,
      placeholder: hint,
      "aria-label": `Filter ${title}`,
      autocapitalize: "off",
      spellcheck: "false",
      oninput: set("filter"),
    }),
    phone.matches &&
      h(
        "select",
        { value: sort, "aria-label": `Sort ${title}`, onchange: set("sort") },
        h("option", { value: "" }, "Sort"),
        columns.filter(({ field }) => field).map((column) =>
          h("option", { value: firstOrder(column) }, column.label)
        ),
      ),
  );
}

export function shownColumns({ columns }) {
  return columns.filter(({ on }, i) =>
    i === 0 || (phone.matches ? on === "phone" : on !== "details")
  );
}

function hasButtons(list) {
  return !phone.matches && list.actions !== undefined && state.me.actions.length > 0;
}

function table(list, rows, sort) {
  const head = (column) => {
    const { field, label, kind, width } = column;
    const order = field && { [field]: "ascending", [`-${field}`]: "descending" }[sort];
    const next = { ascending: `-${field}`, descending: field }[order] ?? firstOrder(column);
    return h(
      `th.${kind}`,
      { scope: "col", class: width, "aria-sort": order },
      field
        ? h("button.plain", { onclick: () => setListing(list.id, "sort", next) }, label)
        : label,
    );
  };
  return h(
    "table",
    null,
    h(
      "thead",
      null,
      h(
        "tr",
        null,
        shownColumns(list).map(head),
        hasButtons(list) && h("th.actions", { "aria-label": "Actions" }),
      ),
    ),
    h("tbody", null, list.rows?.(rows) ?? rows.map((row) => tableRow(list, row))),
  );
}

export function detailsButton(list, row, text) {
  const [first, ...rest] = list.columns;
  const open = () =>
    showDetails(first.show(row) || list.title, () => ({
      facts: rest.filter(({ kind }) => kind !== "payload").map((
        { label, show },
      ) => [label, show(row)]),
      more: list.more?.(row),
      buttons: list.actions?.(row),
    }));
  return h(
    "button.plain.name",
    { onclick: open, title: first.show(row) },
    text ?? (first.show(row) || "(no name)"),
  );
}

export function tableRow(list, row, name = list.link?.(row) ?? detailsButton(list, row)) {
  const cell = ({ kind, show, tone }) => {
    const content = show(row);
    const title = kind === "words" && typeof content === "string" && content;
    return h(
      `td.${kind}`,
      { title, class: tone?.(row) || ["0", "–"].includes(content) && "quiet" },
      content,
    );
  };
  return h(
    "tr",
    { key: list.key(row) },
    h("th", { scope: "row" }, name),
    shownColumns(list).slice(1).map(cell),
    hasButtons(list) && h("td.actions", null, list.actions(row)),
  );
}

export function pager({ matched, page, page_size: size, rows }, turn) {
  const last = Math.max(1, Math.ceil(matched / size));
  const button = (sign, label, to) => {
    to = Math.max(1, Math.min(last, to));
    return h("button", {
      "aria-label": `${label} page`,
      disabled: to === page,
      onclick: () => turn(to),
    }, sign);
  };
  const from = (page - 1) * size;
  return (last > 1 || page > 1) &&
    h(
      "div.pager",
      null,
      h(
        "span",
        null,
        rows.length === 0
          ? "The list ends before this page"
          : `${exact(from + 1)}–${exact(from + rows.length)} of ${exact(matched)}`,
      ),
      button("«", "First", 1),
      button("‹", "Previous", page - 1),
      button("›", "Next", page + 1),
      button("»", "Last", last),
    );
}
