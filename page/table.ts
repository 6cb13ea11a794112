// Draws a list as a table. The broker filters, sorts and paginates the rows, and this file shows
// one page of them.
import { errorText } from "./closed.ts";
import { type Facts, showDetails } from "./dialogs.ts";
import { type Content, type FieldEvent, h } from "./dom.ts";
import { count, duration, exact } from "./figures.ts";
import { type Feed, feed, phone, place, type Query, setQuery, state, withQuery } from "./state.ts";

type Tone = "good" | "warn" | "bad" | false | undefined;

export interface Column<Row> {
  /** The field by which the broker sorts, or undefined if the column cannot be sorted. */
  readonly field: string | undefined;
  readonly label: string;
  readonly kind: "words" | "number" | "sentence" | "payload";
  readonly show: (row: Row) => Content;
  /** "phone" also shows the column on a narrow screen. "details" shows it only in the dialog. */
  readonly on?: "phone" | "details";
  readonly width?: "narrow" | "wide";
  readonly tone?: (row: Row) => Tone;
}

export interface List<Row> {
  readonly id: string;
  readonly title: string;
  /** The route of the rows. A route that begins with `/api/` belongs to the management API. */
  readonly route: string;
  readonly query?: Query;
  /** The size of a page, for a list that folds its rows. It is read less often. */
  readonly foldedRows?: number;
  readonly about?: string;
  readonly columns: readonly Column<Row>[];
  /** Identifies a row. */
  readonly key: (row: Row) => string | number;
  /** The text for a list without rows. */
  readonly empty?: string;
  /** The placeholder of the filter field, or false if the list cannot be filtered. */
  readonly hint?: string | false;
  /** Draws the first cell, in place of the button that opens the row's dialog. */
  readonly link?: (row: Row) => Content;
  /** Draws the buttons of a row. */
  readonly actions?: (row: Row) => Content;
  /** Returns true if the rows have buttons. By default they do if the operator has any action. */
  readonly changeable?: () => boolean;
  /** Draws the buttons for all rows. `rows` are the rows of the shown page. */
  readonly all?: (total: number, rows: readonly Row[]) => Content;
  /** Draws buttons that the list always has. */
  readonly buttons?: () => Content;
  /** Returns more facts for a row's dialog. */
  readonly facts?: (row: Row) => Facts;
  /** Draws more content for a row's dialog. */
  readonly more?: (row: Row) => Content;
  /** Draws the rows in its own way, or returns undefined to have them drawn as usual. */
  readonly rows?: (rows: readonly Row[]) => Content;
  /** Draws the rows of a list without columns, in the place of a table. */
  readonly body?: (rows: readonly Row[]) => Content;
}

/** One page of a list, as the broker answers it. */
export interface ListPage<Row> {
  readonly rows: readonly Row[];
  readonly total: number;
  readonly matched: number;
  readonly page: number;
  readonly page_size: number;
  /** The number of clients without a connection, whatever the filter. */
  readonly offline?: number;
  readonly complete?: boolean;
  readonly searched?: number;
  readonly loading?: boolean;
  readonly overflowed?: boolean;
  /** The channels whose older topics may be missing. */
  readonly partly_read?: readonly string[];
}

type FieldOf<Row> = (keyof NoInfer<Row> & string) | undefined;

/** Defines a text column. */
export function words<Row>(
  field: FieldOf<Row>,
  label: string,
  more?: Partial<Column<Row>>,
): Column<Row> {
  return {
    field,
    label,
    kind: "words",
    show: (row) => (field && row[field] as Content) ?? "",
    ...more,
  };
}

/** Defines a number column. `as` formats the field's value. */
export function figure<Row>(
  field: FieldOf<Row>,
  label: string,
  { as = count, ...more }: Partial<Column<Row>> & { as?: (value: number) => Content } = {},
): Column<Row> {
  return { field, label, kind: "number", show: (row) => as(row[field!] as number), ...more };
}

/** Shows a number of records, which the broker may know only as an upper limit. */
export function recordCount(records: number, atMost: boolean | undefined): string {
  return `${atMost ? "at most " : ""}${count(records)}`;
}

export function badge(text: string, tone?: Tone): Content {
  return h("span.badge", { class: tone }, text);
}

/**
 * Shows how long ago `time` was. It uses the broker's clock, which may differ from the browser's.
 */
export function ago(time: number | string | null): Content {
  if (!time) return "–";
  const seconds = (state.me.now_ms - new Date(time).getTime()) / 1_000;
  return h(
    "time",
    { title: new Date(time).toLocaleString() },
    seconds < 3 ? "now" : `${duration(seconds)} ago`,
  );
}

/** Returns the filter, sort order and page number of a list, from the URL. */
export function settingsOf(id: string) {
  const get = (name: string) => place().query.get(`${id}.${name}`) ?? undefined;
  return {
    filter: get("filter"),
    sort: get("sort"),
    page: get("page"),
    page_size: phone.matches ? 15 : 25,
  };
}

function setListing(id: string, name: string, value: string | number): void {
  setQuery({ [`${id}.page`]: undefined, [`${id}.${name}`]: value || undefined });
}

/** Polls one page of a list. An answer of the management API is converted to the same form. */
export function pageOf<Row>({ id, route, query, foldedRows }: List<Row>): Feed<ListPage<Row>> {
  const settings = settingsOf(id);
  if (!route.startsWith("/api/")) {
    const asked = { ...query, ...settings, page_size: foldedRows ?? settings.page_size };
    return feed(withQuery(route, query), withQuery(route, asked), { everyMs: foldedRows && 5_000 });
  }
  const { filter: name, sort, page = 1, page_size } = settings;
  const order = {
    sort: sort?.replace(/^-/, ""),
    sort_reverse: String(sort?.startsWith("-") === true),
  };
  const { body, error } = feed<
    { items: Row[]; total_count: number; filtered_count: number; page: number; page_size: number }
  >(route, withQuery(route, { name, page, page_size, ...order }), { everyMs: 5_000 });
  return {
    error,
    body: body &&
      { ...body, rows: body.items, total: body.total_count, matched: body.filtered_count },
  };
}

/** Draws a list with its title, controls and pager. */
export function listSection<Row>(list: List<Row>): Content {
  const { id, title, about } = list;
  const settings = settingsOf(id);
  const { body, error } = pageOf(list);
  const filtered = settings.filter !== undefined;
  const turn = (page: number) => setListing(id, "page", page);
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
        !!body?.offline && !filtered && [" ", badge(`${exact(body.offline)} offline`)],
      ),
      // Hide the "all" buttons while a filter is set, because they would seem to apply only to the
      // matching rows.
      h(
        "div.buttons",
        null,
        !!body?.total && !filtered && list.all?.(body.total, body.rows),
        list.buttons?.(),
      ),
      (filtered || (body?.total ?? 0) > 1) && controls(list, settings),
    ),
    about && h("p.about", null, about),
    h(
      "div.panel",
      null,
      error?.status && h("p.empty", null, errorText(error)),
      !!body?.rows.length &&
        (list.body?.(body.rows) ?? sortedTable(list, body.rows, settings.sort)),
      body?.matched === 0 && h("p.empty", null, filtered ? "Nothing matches." : list.empty),
      !body && !error?.status && h("p.empty", null, error?.message ?? "Reading…"),
      body && pager(body, turn),
    ),
    body && caveat(body) && h("p.about", null, caveat(body)),
  );
}

function caveat(page: ListPage<unknown>): Content {
  const { complete, searched, loading, overflowed, partly_read: channels = [] } = page;
  if (complete === false) {
    return `The search stopped after the first ${
      exact(searched)
    } messages, because it took too long.`;
  }
  if (loading) return "Stored values are still being read.";
  if (channels.length > 0) {
    const link = (channel: string) =>
      h("a", { href: withQuery("#channels", { channel }) }, channel);
    return [
      "Topics that have been silent since the broker started may be missing, because the broker has read only the newest records of ",
      channels.slice(0, 10).map((channel, i) => [i > 0 && ", ", link(channel)]),
      channels.length > 10 && ` and ${exact(channels.length - 10)} more`,
      ". A channel's own filter searches all its records.",
    ];
  }
  return overflowed && "The list of topics is full, so some are missing.";
}

function firstOrder<Row>({ field = "", kind }: Column<Row>): string {
  return kind === "number" ? `-${field}` : field;
}

function controls<Row>(
  { id, title, columns, hint = "Filter" }: List<Row>,
  { filter = "", sort = "" },
): Content {
  const set = (name: string) => ({ target }: FieldEvent) => setListing(id, name, target.value);
  return h(
    "div.controls",
    null,
    hint && h("input", {
      type: "search",
      value: filter,
      placeholder: hint,
      "aria-label": `Filter ${title}`,
      autocapitalize: "off",
      spellcheck: "false",
      oninput: set("filter"),
    }),
    phone.matches && columns.length > 0 &&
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

export function shownColumns<Row>({ columns }: List<Row>): Column<Row>[] {
  return columns.filter(({ on }, i) =>
    i === 0 || (phone.matches ? on === "phone" : on !== "details")
  );
}

function hasButtons<Row>(list: List<Row>): boolean {
  return !phone.matches && list.actions !== undefined &&
    (list.changeable?.() ?? state.me.actions.length > 0);
}

/** Draws rows that the broker has sorted. A click on a heading chooses another order. */
export function sortedTable<Row>(list: List<Row>, rows: readonly Row[], sort = ""): Content {
  const head = (column: Column<Row>) => {
    const { field, label, kind, width } = column;
    const order = field && { [field]: "ascending", [`-${field}`]: "descending" }[sort];
    const next = { ascending: `-${field}`, descending: field }[order ?? ""] ?? firstOrder(column);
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

export function detailsButton<Row>(list: List<Row>, row: Row, text?: string): Content {
  const [first, ...rest] = list.columns;
  const open = () =>
    showDetails(first.show(row) || list.title, () => ({
      facts: [
        ...rest.filter(({ kind }) => kind !== "payload").map(({ label, show }) =>
          [label, show(row)] as const
        ),
        ...list.facts?.(row) ?? [],
      ],
      more: list.more?.(row),
      buttons: list.actions?.(row),
    }));
  return h(
    "button.plain.name",
    { onclick: open, title: first.show(row) },
    text ?? (first.show(row) || "(no name)"),
  );
}

export function tableRow<Row>(
  list: List<Row>,
  row: Row,
  name = list.link?.(row) ?? detailsButton(list, row),
): Content {
  const cell = ({ kind, show, tone }: Column<Row>) => {
    const content = show(row);
    const title = kind === "words" && typeof content === "string" && content;
    return h(
      `td.${kind}`,
      { title, class: tone?.(row) || (content === "0" || content === "–") && "quiet" },
      content,
    );
  };
  return h(
    "tr",
    { key: list.key(row) },
    h("th", { scope: "row" }, name),
    shownColumns(list).slice(1).map(cell),
    hasButtons(list) && h("td.actions", null, list.actions!(row)),
  );
}

export function pager(
  { matched, page, page_size: size, rows }: ListPage<unknown>,
  turn: (page: number) => void,
): Content {
  const last = Math.max(1, Math.ceil(matched / size));
  const button = (sign: string, label: string, to: number) => {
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
          ? "This page is empty"
          : `${exact(from + 1)}–${exact(from + rows.length)} of ${exact(matched)}`,
      ),
      button("«", "First", 1),
      button("‹", "Previous", page - 1),
      button("›", "Next", page + 1),
      button("»", "Last", last),
    );
}

/** Draws the text that stands in place of an answer that has failed or has not arrived yet. */
export function waiting({ error }: Feed<unknown>): Content {
  return h("p.empty", null, error ? errorText(error) : "Reading…");
}

/** Draws the heading of a view of one item, with the link back to the list `view`. */
export function trail(view: string, name: string, badges?: Content, buttons?: Content): Content {
  const back = h("a", { href: `#${view.toLowerCase()}` }, view);
  return h(
    "div.title.trail",
    { key: "trail" },
    h("h2", null, back, h("span.quiet", null, " / "), name, badges),
    h("div.buttons", null, buttons),
  );
}

export function section(
  id: string,
  title: Content,
  buttons: Content,
  ...content: Content[]
): Content {
  return h(
    "section.list",
    { key: id, id: `${id}-list` },
    h("div.title", null, h("h2", null, title), buttons),
    content,
  );
}

/** A column of a table that cannot be sorted. `kind` is the CSS class of its cells. */
type PlainColumn<Row> = readonly [label: string, kind: string, show: (row: Row) => Content];

/** Draws rows that are already in their order. A column that is `false` is left out. */
export function plainTable<Row>(
  rows: readonly Row[],
  empty: string,
  columns: readonly (PlainColumn<Row> | false)[],
): Content {
  const shown = columns.filter((column) => column !== false);
  const cells = (row: Row) => shown.map(([, kind, show]) => h(`td.${kind}`, null, show(row)));
  return rows.length === 0 ? h("p.empty", null, empty) : h(
    "table",
    null,
    h(
      "thead",
      null,
      h("tr", null, shown.map(([label, kind]) => h(`th.${kind}`, { scope: "col" }, label))),
    ),
    h("tbody", null, rows.map((row) => h("tr", null, cells(row)))),
  );
}

/** Draws the pager of a list in which each page names the place of the next page. */
export function cursorPager(
  current: string | number | undefined,
  next: string | number | null,
  turn: (to: string | number | undefined) => void,
  labels = ["Newest", "Older"],
): Content {
  return (current !== undefined || next !== null) && h(
    "div.pager",
    null,
    h("button", { disabled: current === undefined, onclick: () => turn(undefined) }, labels[0]),
    h("button", { disabled: next === null, onclick: () => turn(next!) }, labels[1]),
  );
}
