// The view of the ingest tables: their series, last values, rows and misfits.
import { exportButton, showDetails, snippet } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { exact, fullTime, keptFor, measured, some } from "../figures.ts";
import {
  type Cells,
  chosenTime,
  isNumber,
  notes,
  type OpenTable,
  openTable,
  plottable,
  seriesPlot,
  tableFeed,
  type TableRow,
  timeChoice,
  timeOf,
} from "../series.ts";
import { feed, phone, place, type Reviver, setQuery, state, withQuery } from "../state.ts";
import {
  ago,
  badge,
  cursorPager,
  figure,
  type List,
  listSection,
  type PlainColumn,
  plainTable,
  trail,
  waiting,
  words,
} from "../table.ts";
import { chosenRange, fieldChoice, rangeControls } from "../time_plot.ts";
import { ruleButton } from "./alerts.ts";

interface StoredRow {
  readonly id: number;
  readonly topic: string;
  readonly received_at: string;
  readonly doc: unknown;
}

interface Misfit {
  readonly column: string;
  readonly lost: boolean;
  readonly count: number;
  readonly reason: string;
  readonly fix: string;
  readonly setting: string | null;
  readonly topic: string;
  readonly example: string;
  readonly last_at: string;
}

const TABLES: List<TableRow> = {
  id: "tables",
  title: "Tables",
  route: "ingest",
  key: (row) => row.table,
  link: ({ table }) => h("a.name", { href: withQuery("#tables", { table }) }, table),
  empty: "No table is configured. Open a topic to get the lines to paste.",
  columns: [
    words("table", "Table"),
    words(undefined, "Topics", { show: (row) => row.filters.join(", ") || "none" }),
    words(undefined, "Columns", { show: (row) => row.columns.map(({ name }) => name).join(", ") }),
    words(undefined, "Keeps rows for", {
      on: "phone",
      kind: "sentence",
      width: "wide",
      show: ({ retention, rollups }) => [
        keptFor(retention),
        rollups.map((each) => h("div.quiet", null, `${each.table}: ${keptFor(each.retention)}`)),
      ],
    }),
    figure("rows", "Rows since the broker started"),
    figure("misfits", "Values that did not fit", {
      on: "phone",
      tone: (row) => row.misfits > 0 && "warn",
    }),
  ],
};

const LAST_VALUES_SHOWN = 50;

function seriesSection(open: OpenTable): Content {
  const { fields = [], others = [], first = others[0] } = plottable(open) ?? {};
  const field = [...fields, ...others].find((name) => name === place().query.get("field")) ?? first;
  const { table, selection: { topic }, items: [by], last } = open;
  return field !== undefined && h(
    "section",
    { key: "plot", id: "plot", "aria-label": "Series" },
    h("div.title", null, fieldChoice(fields, field, others), rangeControls()),
    seriesPlot(open, field),
    ruleButton({ table, topic, field, by, value: last.body?.rows[0]?.[field] }),
  );
}

function retentionNote({ retention, rollups }: TableRow): Content {
  return h(
    "p.about",
    { key: "retention", id: "retention" },
    retention
      ? `The table ${retention.says}.`
      : "No route writes to this table, and it keeps its rows.",
    rollups.map((each) => each.retention && ` The rollup ${each.table} ${each.retention.says}.`),
  );
}

function section(id: string, title: Content, buttons: Content, ...content: Content[]): Content {
  return h(
    "section.list",
    { key: id, id: `${id}-list` },
    h("div.title", null, h("h2", null, title), buttons),
    content,
  );
}

/** Draws the menu that splits the last values of each topic by a text column. */
function groupChoice({ columns }: TableRow, by: string | undefined): Content {
  const texts = columns.filter(({ type, level }) => type === "TEXT" && !level);
  return texts.length > 0 && h(
    "select",
    {
      value: by ?? "",
      "aria-label": "Series",
      onchange: ({ target }: FieldEvent) =>
        setQuery({ by: target.value, is: undefined, line: undefined, before: undefined }),
    },
    h("option", { value: "" }, "One row per topic"),
    texts.map(({ name }) => h("option", { value: name }, `One row per topic and ${name}`)),
  );
}

function lastValues({ columns, items, last: answer }: OpenTable, menu: Content): Content {
  const { body } = answer;
  const choose = (row: Cells) => {
    const is = row[items[0]] ?? undefined;
    const onclick = () =>
      setQuery({ topic: String(row._topic), is, line: undefined, before: undefined });
    const name = [row._topic, ...items.flatMap((item) => row[item] ?? [])].join(" · ");
    return h("button.plain.name", { onclick }, name);
  };
  const cell = (value: Cells[string]) => typeof value === "number" ? measured(value) : value ?? "–";
  const age = (ms: number) => ms > state.me.now_ms + 60_000 ? fullTime(ms) : ago(ms);
  // The answer has the table's time column under the name `time`.
  const shown = columns.filter(({ name, level }) =>
    !level && !items.includes(name) && name in (body?.rows[0] ?? {})
  );
  const hidden = (body?.rows.length ?? 0) - LAST_VALUES_SHOWN;
  return section(
    "last",
    "Last values",
    menu,
    h(
      "div.panel.scrolls",
      null,
      !body
        ? waiting(answer)
        : plainTable(body.rows.slice(0, LAST_VALUES_SHOWN), "The table has no row yet.", [
          ["Topic", "words", choose],
          ["Time", "words", (row) => age(timeOf(row))],
          ...shown.map((column): PlainColumn<Cells> => [
            column.name,
            isNumber(column) ? "number" : "words",
            (row) => cell(row[column.name]),
          ]),
        ]),
    ),
    hidden > 0 &&
      h(
        "p.about",
        null,
        `The list leaves out ${some(hidden, "row")}. Enter a topic filter to find more.`,
      ),
    notes(body),
  );
}

/** Keeps the digits of numbers such as `2024.10` for `JSON.stringify`, if the browser can do so. */
const keepDigits: Reviver = (_key, value, { source } = {}) => {
  const { rawJSON } = JSON as { rawJSON?: (text: string) => unknown };
  const isChanged = typeof value === "number" && source !== undefined && source !== String(value);
  return isChanged && rawJSON ? rawJSON(source) : value;
};

function storedRows({ table, route, selection }: OpenTable): Content {
  const { topic } = selection;
  const before = place().query.get("before") ?? undefined;
  // The route of the rows takes one topic, but no filter.
  const one = topic !== undefined && /[+#]/.test(topic) ? undefined : topic;
  const answer = feed<{ rows: StoredRow[]; next: string | null }>(
    `rows ${route}`,
    withQuery(route, { ...selection, topic: one, ...chosenRange(), before, limit: 10 }),
    { everyMs: 5_000, reviver: keepDigits },
  );
  const { body } = answer;
  const open = (row: StoredRow) =>
    showDetails(`Row ${exact(row.id)}`, () => ({
      facts: [["Topic", row.topic], ["Received", fullTime(row.received_at)]],
      more: h("pre", null, JSON.stringify(row.doc, null, 2)),
    }));
  return section(
    "rows",
    one === topic ? "Rows" : "Rows of all topics",
    !!body?.rows.length &&
      exportButton(
        withQuery(`${route}/series`, {
          ...selection,
          ...chosenRange(),
          time: chosenTime(),
          by: "_topic",
          format: "csv",
        }),
        table,
      ),
    h(
      "div.panel",
      null,
      !body ? waiting(answer) : plainTable(body.rows, "There is no row in this range.", [
        [
          "Received",
          "time",
          (row) => h("button.plain.name", { onclick: () => open(row) }, fullTime(row.received_at)),
        ],
        !phone.matches && ["Topic", "wide", (row) => row.topic],
        ["Payload", "payload", (row) => JSON.stringify(row.doc).slice(0, 300)],
      ]),
      body && cursorPager(before, body.next, (to) => setQuery({ before: to })),
    ),
  );
}

function misfitSection(route: string): Content {
  const { body } = feed<{ misfits: Misfit[] }>(`misfits ${route}`, `${route}/misfits`);
  return !!body?.misfits.length && section(
    "misfits",
    "Values that did not fit",
    undefined,
    h(
      "div.panel",
      null,
      body.misfits.map(({ column, lost, count, reason, fix, setting, topic, example, last_at }) =>
        h(
          "div.misfit",
          null,
          h(
            "p",
            null,
            h("strong", null, column === "doc" ? "Whole payload" : column),
            badge(
              `${exact(count)} ${lost ? "not in the column" : "doubtful"}`,
              lost ? "bad" : "warn",
            ),
            reason,
          ),
          h("p.quiet", null, topic && [h("code", null, example), ` on ${topic}, `], ago(last_at)),
          h("p", null, fix),
          setting && snippet(setting),
        )
      ),
    ),
  );
}

export function tablesView(): Content {
  const name = place().query.get("table");
  if (name === null) return listSection(TABLES);
  const answer = tableFeed(name);
  const { table } = answer;
  const open = table && openTable(table);
  const topic = place().query.get("topic") ?? undefined;
  const filter = h("input", {
    type: "search",
    value: topic ?? "",
    placeholder: "Topic or filter, then Enter",
    "aria-label": "Topic",
    autocapitalize: "off",
    onchange: ({ target }: FieldEvent) =>
      setQuery({
        topic: target.value || undefined,
        is: undefined,
        line: undefined,
        before: undefined,
      }),
  });
  return [
    trail("Tables", name, undefined, h("div.controls", null, filter, table && timeChoice(table))),
    open
      ? [
        retentionNote(open),
        seriesSection(open),
        misfitSection(open.route),
        lastValues(open, groupChoice(table, open.items[0])),
        storedRows(open),
      ]
      : answer.body
      ? h("p.panel.empty", null, "There is no such table.")
      : waiting(answer),
  ];
}
