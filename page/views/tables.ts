// The view of the ingest tables: their series, last values, rows and misfits.
import { curveFor } from "../chart.ts";
import { exportButton, showDetails, snippet } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { exact, fullTime, measured, some } from "../figures.ts";
import {
  type Feed,
  feed,
  phone,
  place,
  type Query,
  type Reviver,
  setQuery,
  state,
  withQuery,
} from "../state.ts";
import {
  ago,
  badge,
  cursorPager,
  figure,
  type List,
  type ListPage,
  listSection,
  type PlainColumn,
  plainTable,
  trail,
  waiting,
  words,
} from "../table.ts";
import {
  chosenRange,
  chosenTimes,
  fieldChoice,
  HOUR_MS,
  rangeControls,
  shownRange,
  timePlot,
} from "../time_plot.ts";

interface TableRow {
  readonly table: string;
  readonly columns: readonly { readonly name: string; readonly type: string }[];
  readonly rows: number;
  readonly misfits: number;
}

type Cells = Readonly<Record<string, string | number | null>>;

/** The answer of the queries `last` and `series`. */
interface QueryAnswer {
  readonly rows: readonly Cells[];
  readonly notes?: readonly string[];
}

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
  empty:
    "No table is configured. Open a topic and choose “Suggest a table” to get the lines to paste.",
  columns: [
    words("table", "Table", { width: "wide" }),
    words(undefined, "Columns", { show: (row) => row.columns.map(({ name }) => name).join(", ") }),
    figure("rows", "Rows since the start", { on: "phone" }),
    figure("misfits", "Misfits", { on: "phone", tone: (row) => row.misfits > 0 && "warn" }),
  ],
};

/** The bucket lengths of a series, with their seconds. Each divides a day, so rollups can serve it. */
const BUCKETS: readonly (readonly [every: string, seconds: number])[] = [
  ["1s", 1],
  ["10s", 10],
  ["1m", 60],
  ["5m", 300],
  ["15m", 900],
  ["1h", 3_600],
  ["6h", 21_600],
  ["1d", 86_400],
];
const MOST_BUCKETS = 1_500;
const LAST_VALUES_SHOWN = 50;
const BY_RECEIPT = "Time of receipt";

/** Returns the time of a query's row. The time is the first field, whose name can vary. */
function timeOf(row: Cells): number {
  return new Date(Object.values(row)[0] ?? NaN).getTime();
}

function notes(answer: QueryAnswer | undefined): Content {
  return answer?.notes?.map((note) =>
    h("p.about.warn", null, note.replace("Write time=received_at", `Choose “${BY_RECEIPT}”`))
  );
}

/** Returns the `time` parameter of the queries. Without it, they use the table's time column. */
function chosenTime(): "received_at" | undefined {
  return place().query.get("time") === "received_at" ? "received_at" : undefined;
}

/** Draws the menu that chooses between the time in the payload and the time of receipt. */
function timeChoice({ columns }: TableRow): Content {
  return columns.some(({ type }) => type === "TIMESTAMP") && h(
    "select",
    {
      value: chosenTime() ?? "",
      "aria-label": "Time",
      onchange: ({ target }: FieldEvent) => setQuery({ time: target.value || undefined }),
    },
    h("option", { value: "" }, "Time in the payload"),
    h("option", { value: "received_at" }, BY_RECEIPT),
  );
}

/** The open table, with the rows that the user has selected. */
interface OpenTable {
  readonly table: string;
  readonly route: string;
  readonly columns: TableRow["columns"];
  /** The text column that tells the readings of one topic apart, such as the name of a tag. */
  readonly by: string | undefined;
  /** The query parameters that select a topic, and a value of the column `by`. */
  readonly selection: Query & { readonly topic?: string };
  readonly last: Feed<QueryAnswer>;
}

function isNumber({ type }: TableRow["columns"][number]): boolean {
  return type === "REAL" || type === "INTEGER";
}

/** Returns the keys in the last values of a table that declares no columns. */
function keysIn(rows: readonly Cells[]): TableRow["columns"] {
  return Object.keys(rows[0] ?? {}).slice(1).filter((name) => name !== "_topic").map((name) => ({
    name,
    type: rows.some((row) => typeof row[name] === "number") ? "REAL" : "TEXT",
  }));
}

function openTable({ table, columns }: TableRow): OpenTable {
  const { query } = place();
  const route = `ingest/${encodeURIComponent(table)}`;
  const texts = columns.filter(({ type }) => type === "TEXT").map(({ name }) => name);
  const by = texts.find((name) =>
    query.has("by") ? name === query.get("by") : /^(id|n|_key)$/.test(name)
  );
  const topic = query.get("topic") ?? undefined;
  const selection = { topic, ...by && { [`${by}.eq`]: query.get("is") ?? undefined } };
  const time = chosenTime();
  const asked = withQuery(`${route}/last`, { topic, time, by: by && `topic,${by}` });
  const last = feed<QueryAnswer>(`last ${route} ${by} ${time}`, asked, { everyMs: 10_000 });
  if (columns.length === 0) columns = keysIn(last.body?.rows ?? []);
  return { table, route, columns, by, selection, last };
}

/**
 * Returns the time range of the plot. A range such as "7 d" ends about one day from now, so that a
 * row from the far future does not stretch the time axis. The end changes only once an hour.
 */
function plottedRange(): Query {
  const { from, to } = chosenRange();
  const tomorrow = (Math.ceil(state.me.now_ms / HOUR_MS) + 24) * HOUR_MS;
  return { from, to: to ?? (from === undefined ? undefined : tomorrow) };
}

/** The first time that a series had, by the query that asked for it. */
let firstTime: { key: string; ms: number } | undefined;

function seriesSection({ table, columns, route, selection }: OpenTable): Content {
  const fields = columns.filter(isNumber).map(({ name }) => name);
  const field = fields.find((name) => name === place().query.get("field")) ?? fields[0];
  if (field === undefined) return undefined;
  // The buckets become shorter once an answer has shown that the data begin later than the range.
  const key = JSON.stringify([table, field, selection, chosenRange(), chosenTime()]);
  const [from, to] = chosenTimes();
  const seconds = (to - Math.max(from, firstTime?.key === key ? firstTime.ms : from)) / 1_000;
  const [every] = BUCKETS.find(([, each]) => seconds / each <= MOST_BUCKETS) ?? BUCKETS.at(-1)!;
  const chosen = Object.values(selection).filter((value) => value !== undefined).join(", ");
  const query = {
    ...selection,
    ...plottedRange(),
    time: chosenTime(),
    values: field,
    every,
    figures: "count,avg,min,max",
  };
  const answer = feed<QueryAnswer>(`series ${key}`, withQuery(`${route}/series`, query), {
    everyMs: 10_000,
  });
  const { body } = answer;
  if (body?.rows.length) firstTime = { key, ms: timeOf(body.rows[0]) };
  const line = (figure: string) => body!.rows.map((row) => row[`${field}_${figure}`] as number);
  const plot = () => {
    const curve = curveFor(body!, () => {
      const times = body!.rows.map(timeOf);
      return { times, values: line("avg"), band: [line("min"), line("max")], ...shownRange(times) };
    });
    return timePlot({
      field,
      curve,
      figures: [
        ["min", measured(line("min").reduce((a, b) => Math.min(a, b)))],
        ["max", measured(line("max").reduce((a, b) => Math.max(a, b)))],
        ["values", exact(line("count").reduce((a, b) => a + b))],
      ],
      zooms: true,
    });
  };
  return h(
    "section",
    { key: "plot", id: "plot", "aria-label": "Series" },
    h("div.title", null, fieldChoice(fields, field), rangeControls()),
    h(
      "div.panel.large",
      null,
      !body
        ? waiting(answer)
        : body.rows.length > 0
        ? plot()
        : h("p.empty", null, "The column has no value in this range."),
    ),
    !!body?.rows.length && h(
      "p.about",
      null,
      `The line is the mean of ${
        chosen || "all rows"
      } per ${every}, and the band spans the lowest to the highest value. Drag over the plot to zoom in. Click a name in the last values to plot only that series.`,
    ),
    notes(body),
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
  const texts = columns.filter(({ type }) => type === "TEXT");
  return texts.length > 0 && h(
    "select",
    {
      value: by ?? "",
      "aria-label": "Series",
      onchange: ({ target }: FieldEvent) =>
        setQuery({ by: target.value, is: undefined, before: undefined }),
    },
    h("option", { value: "" }, "One row per topic"),
    texts.map(({ name }) => h("option", { value: name }, `One row per topic and ${name}`)),
  );
}

function lastValues({ columns, by, last: answer }: OpenTable, menu: Content): Content {
  const { body } = answer;
  const choose = (row: Cells) => {
    const is = by === undefined ? undefined : row[by] ?? undefined;
    const onclick = () => setQuery({ topic: String(row._topic), is, before: undefined });
    return h("button.plain.name", { onclick }, row._topic, is !== undefined && ` · ${is}`);
  };
  const cell = (value: Cells[string]) => typeof value === "number" ? measured(value) : value ?? "–";
  const age = (ms: number) => ms > state.me.now_ms + 60_000 ? fullTime(ms) : ago(ms);
  // The answer has the table's time column under the name `time`.
  const shown = columns.filter(({ name }) => name !== by && name in (body?.rows[0] ?? {}));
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
          by: "topic",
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
        ["Document", "payload", (row) => JSON.stringify(row.doc).slice(0, 300)],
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
  const answer = feed<ListPage<TableRow>>(
    "table",
    withQuery("ingest", { filter: name, page_size: 500 }),
  );
  const table = answer.body?.rows.find((row) => row.table === name);
  const open = table && openTable(table);
  const topic = place().query.get("topic") ?? undefined;
  const filter = h("input", {
    type: "search",
    value: topic ?? "",
    placeholder: "Topic or filter, then Enter",
    "aria-label": "Topic",
    autocapitalize: "off",
    onchange: ({ target }: FieldEvent) =>
      setQuery({ topic: target.value || undefined, is: undefined, before: undefined }),
  });
  return [
    trail("Tables", name, undefined, h("div.controls", null, filter, table && timeChoice(table))),
    open
      ? [
        seriesSection(open),
        misfitSection(open.route),
        lastValues(open, groupChoice(table, open.by)),
        storedRows(open),
      ]
      : answer.body
      ? h("p.panel.empty", null, "There is no such table.")
      : waiting(answer),
  ];
}
