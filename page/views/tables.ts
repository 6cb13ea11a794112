// The view of the ingest tables: their series, last values, rows and misfits.
import { curveFor } from "../chart.ts";
import { exportButton, showDetails, snippet } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { exact, fullTime, measured, some } from "../figures.ts";
import { feed, phone, place, setQuery, withQuery } from "../state.ts";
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

/** Returns the time of a query's row. The time is the first field, whose name can vary. */
function timeOf(row: Cells): number {
  return new Date(Object.values(row)[0] ?? NaN).getTime();
}

function notes(answer: QueryAnswer | undefined): Content {
  return answer?.notes?.map((note) => h("p.about.warn", null, note));
}

/** The first time that a series had, by the query that asked for it. */
let firstTime: { key: string; ms: number } | undefined;

function seriesSection({ table, columns }: TableRow, route: string, topic: string | undefined) {
  const fields = columns.filter(({ type }) => type === "REAL" || type === "INTEGER").map((
    { name },
  ) => name);
  const field = fields.find((name) => name === place().query.get("field")) ?? fields[0];
  if (field === undefined) return undefined;
  // The buckets become shorter once an answer has shown that the data begin later than the range.
  const key = JSON.stringify([table, field, topic, chosenRange()]);
  const [from, to] = chosenTimes();
  const seconds = (to - Math.max(from, firstTime?.key === key ? firstTime.ms : from)) / 1_000;
  const [every] = BUCKETS.find(([, each]) => seconds / each <= MOST_BUCKETS) ?? BUCKETS.at(-1)!;
  const selection = { topic, ...chosenRange() };
  const query = { ...selection, values: field, every, figures: "count,avg,min,max" };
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
        topic === undefined ? "all topics" : "the topic"
      } per ${every}, and the band spans the lowest to the highest value. Drag over the plot to zoom in.`,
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

function lastValues({ columns }: TableRow, route: string, topic: string | undefined): Content {
  const answer = feed<QueryAnswer>(`last ${route}`, withQuery(`${route}/last`, { topic }), {
    everyMs: 10_000,
  });
  const { body } = answer;
  const choose = ({ _topic }: Cells) =>
    h("button.plain.name", {
      onclick: () => setQuery({ topic: String(_topic), before: undefined }),
    }, _topic);
  const cell = (value: Cells[string]) => typeof value === "number" ? measured(value) : value ?? "–";
  const hidden = (body?.rows.length ?? 0) - LAST_VALUES_SHOWN;
  return section(
    "last",
    "Last values",
    undefined,
    h(
      "div.panel.scrolls",
      null,
      !body
        ? waiting(answer)
        : plainTable(body.rows.slice(0, LAST_VALUES_SHOWN), "The table has no row yet.", [
          ["Topic", "words", choose],
          ["Time", "words", (row) => ago(timeOf(row))],
          ...columns.map(({ name, type }): PlainColumn<Cells> => [
            name,
            type === "REAL" || type === "INTEGER" ? "number" : "words",
            (row) => cell(row[name]),
          ]),
        ]),
    ),
    hidden > 0 &&
      h(
        "p.about",
        null,
        `${some(hidden, "more topic")} are not shown. Enter a topic filter to find them.`,
      ),
    notes(body),
  );
}

function storedRows({ table }: TableRow, route: string, topic: string | undefined): Content {
  const before = place().query.get("before") ?? undefined;
  // The route of the rows takes one topic, but no filter.
  const one = topic !== undefined && /[+#]/.test(topic) ? undefined : topic;
  const answer = feed<{ rows: StoredRow[]; next: string | null }>(
    `rows ${route}`,
    withQuery(route, { topic: one, ...chosenRange(), before, limit: 10 }),
    { everyMs: 5_000 },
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
        withQuery(`${route}/series`, { topic, ...chosenRange(), by: "topic", format: "csv" }),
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
          h("p.quiet", null, h("code", null, example), ` on ${topic}, `, ago(last_at)),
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
  const route = `ingest/${encodeURIComponent(name)}`;
  const topic = place().query.get("topic") ?? undefined;
  const filter = h("input", {
    type: "search",
    value: topic ?? "",
    placeholder: "Topic or filter, then Enter",
    "aria-label": "Topic",
    autocapitalize: "off",
    onchange: ({ target }: FieldEvent) =>
      setQuery({ topic: target.value || undefined, before: undefined }),
  });
  return [
    trail("Tables", name, undefined, h("div.controls", null, filter)),
    table
      ? [
        seriesSection(table, route, topic),
        misfitSection(route),
        lastValues(table, route, topic),
        storedRows(table, route, topic),
      ]
      : answer.body
      ? h("p.panel.empty", null, "There is no such table.")
      : waiting(answer),
  ];
}
