// The view of the ingest tables: their series, last values, rows and misfits.
import type { SingleValueColumns } from "../../src/config/ingest/single_values.ts";
import { isIdentifier } from "../../src/operations/topics/measurements.ts";
import { sharedBy, shownText } from "../../src/topics/descriptions.ts";
import { snippet } from "../dialogs.ts";
import { type Content, type FieldEvent, h } from "../dom.ts";
import { exact, fullTime, inHeadline, keptFor, measured, some } from "../figures.ts";
import {
  type Cells,
  type DeviceAnswer,
  invalidCell,
  isNumber,
  isNumeric,
  isOneValue,
  notes,
  type OpenTable,
  openTable,
  plottable,
  tableFeed,
  type TableRow,
  timeChoice,
  timeOf,
} from "../open_table.ts";
import { fieldChoice } from "../plot/controls.ts";
import {
  converts,
  descriptionOf,
  knownValues,
  shownState,
  subjectOfCells,
} from "../plot/described.ts";
import { NO_LABELS, sourceIn } from "../plot/plot.ts";
import { plotSectionOf } from "../plot/section.ts";
import { singleValuePlot } from "../plot/single_value.ts";
import { storedRows } from "../rows.ts";
import { feed, place, setQuery, state, withQuery } from "../state.ts";
import {
  ago,
  badge,
  type Column,
  figure,
  type List,
  listSection,
  section,
  settingsOf,
  sortedTable,
  trail,
  waiting,
  words,
} from "../table.ts";
import { savedTableNote, whereToFix } from "./saved.ts";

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
  empty: "No table is configured. Open a topic to keep its history.",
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

/** The parts of the address that no longer hold when other devices are chosen. */
const OTHER_DEVICES = { line: undefined, before: undefined, ...NO_LABELS };

/** In a table of single values, another topic is also another value. */
const OTHER_VALUE = { field: undefined, kind: undefined, figure: undefined };

function seriesSection(open: OpenTable): Content {
  if (isOneValue(open)) return singleValuePlot(open, sourceIn(place().query));
  const found = plottable(open);
  const { fields = [], others = [], first = others[0] } = found ?? {};
  const source = { ...sourceIn(place().query), source: undefined };
  const field = [...fields, ...others].find((name) => name === source.field) ?? first;
  return field !== undefined &&
    plotSectionOf({ ...source, field }, () => fieldChoice(fields, field, others), { table: open });
}

function retentionNote({ table, retention, rollups }: TableRow): Content {
  return h(
    "p.about",
    { key: "retention", id: "retention" },
    retention
      ? `The table ${retention.says}.`
      : "No route writes to this table, and it keeps its rows.",
    rollups.map((each) => each.retention && ` The rollup ${each.table} ${each.retention.says}.`),
    savedTableNote(table),
  );
}

/** Draws the menu that splits the last values of each topic by a text or an identifier. */
function groupChoice({ columns }: TableRow, { items: [by], bySender }: OpenTable): Content {
  const each = `One row per ${bySender ? "sender" : "topic"}`;
  const texts = columns.filter(({ name, type, level }) =>
    !level && (type === "TEXT" || isIdentifier(name) || name === by)
  );
  return texts.length > 0 && h(
    "select",
    {
      value: by ?? "",
      "aria-label": "Series",
      onchange: ({ target }: FieldEvent) =>
        setQuery({ by: target.value, is: undefined, ...OTHER_DEVICES }),
    },
    h("option", { value: "" }, each),
    texts.map(({ name }) => h("option", { value: name }, `${each} and ${name}`)),
  );
}

function invalidBadge(sent: Cells[string] | undefined): Content {
  return sent !== undefined && badge(`now invalid: ${sent}`, "warn");
}

/** Shows a topic's value once. The answer's number may be older than its text. */
function valueColumn(
  { number, text }: SingleValueColumns,
  answer: DeviceAnswer,
  read: (row: Cells, column: string, value: string | number) => string,
): Column<Cells> {
  const show = (row: Cells) => {
    const { kind, is_empty: isEmpty } = answer.row_marks[answer.rows.indexOf(row)];
    if (isEmpty || !row[text]) return invalidBadge(invalidCell(answer, row, text)) || "–";
    return read(
      row,
      number,
      kind === "number" && isNumeric(row[text]) ? Number(row[number]) : row[text],
    );
  };
  return { field: number, label: "Value", kind: "words", on: "phone", show };
}

function lastValues(
  { table, route, columns, items, single, last: answer }: OpenTable,
  menu: Content,
): Content {
  const values = knownValues({ table });
  const body = values && answer.body;
  const about = (row: Cells, column: string) =>
    descriptionOf(
      values!,
      subjectOfCells(
        values!.table,
        column,
        String(row._topic),
        items.map((item) => [item, row[item]]),
      ),
    );
  const read = (row: Cells, column: string, value: string | number) => {
    const own = about(row, column);
    return typeof value === "string"
      ? shownState(own, value)
      : shownText(own, value, converts(own) ? inHeadline : measured)!;
  };
  const nameOf = (row: Cells) =>
    [row._topic, ...items.flatMap((item) => row[item] ?? [])].join(" · ");
  const link = (row: Cells) => {
    const is = row[items[0]] ?? undefined;
    const onclick = () =>
      setQuery({ topic: String(row._topic), is, ...OTHER_DEVICES, ...single && OTHER_VALUE });
    return h("button.plain.name", { onclick, title: nameOf(row) }, h("bdi", null, nameOf(row)));
  };
  const cell = (row: Cells, name: string) => {
    const value = row[name];
    const marks = body!.row_marks[body!.rows.indexOf(row)];
    const isBoolean = body!.booleans.includes(name) || marks.booleans.includes(name);
    const sent = invalidCell(body!, row, name);
    const invalid = invalidBadge(isBoolean && (sent === 0 || sent === 1) ? `${sent === 1}` : sent);
    return [
      marks.of_birth.includes(name) && h("span.quiet", null, "at birth "),
      value === null
        ? !invalid && "–"
        : read(row, name, isBoolean && typeof value === "number" ? String(value === 1) : value),
      invalid,
    ];
  };
  const age = (ms: number) => ms > state.me.now_ms + 60_000 ? fullTime(ms) : ago(ms);
  // The answer has the table's time column under the name `time`.
  const shown = columns.filter(({ name, level }) =>
    !level && !items.includes(name) && name in (body?.rows[0] ?? {})
  ).map((column): Column<Cells> => ({
    field: column.name,
    label: sharedBy(
      body!.rows.filter((row) => row[column.name] !== null).map((row) => about(row, column.name)),
    ).name ?? column.name,
    kind: isNumber(column) ? "number" : "words",
    on: "phone",
    show: (row) => cell(row, column.name),
  }));
  const list: List<Cells> = {
    ...{ id: "last", title: "Last values", route, key: nameOf, link },
    columns: [
      words("_topic", "Topic"),
      words("_time", "Time", {
        on: "phone",
        show: (
          row,
        ) => [
          age(timeOf(row)),
          row._silent === 1 && badge("silent", "bad"),
          row._dead === 1 && badge("dead", "bad"),
        ],
      }),
      ...single && body ? [valueColumn(single, body, read)] : shown,
    ],
  };
  const hidden = body ? body.total - body.rows.length : 0;
  return section(
    "last",
    "Last values",
    menu,
    h(
      "div.panel.scrolls",
      null,
      !body
        ? waiting(answer)
        : body.rows.length === 0
        ? h("p.empty", null, "The table has no row yet.")
        : sortedTable(list, body.rows, settingsOf("last").sort),
    ),
    hidden > 0 &&
      h(
        "p.about",
        null,
        `The list leaves out ${
          some(hidden, "row")
        }. Sort it, or enter a topic filter to find more.`,
      ),
    notes(body),
  );
}

function misfitSection({ table, route }: OpenTable): Content {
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
    whereToFix(table),
  );
}

export function tablesView(): Content {
  const name = place().query.get("table");
  if (name === null) return listSection(TABLES);
  const answer = tableFeed(name);
  const { table } = answer;
  const open = table && openTable(table, sourceIn(place().query), settingsOf("last").sort);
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
        ...OTHER_DEVICES,
        ...open?.single && OTHER_VALUE,
      }),
  });
  return [
    trail("Tables", name, undefined, h("div.controls", null, filter, table && timeChoice(table))),
    open
      ? [
        retentionNote(open),
        seriesSection(open),
        misfitSection(open),
        lastValues(open, !open.single && groupChoice(table, open)),
        storedRows(open),
      ]
      : answer.body
      ? h("p.panel.empty", null, "There is no such table.")
      : waiting(answer),
  ];
}
