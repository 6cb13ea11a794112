// The stored rows of a table: their list, their export, and the deletion of one.
import { actionButton, exportButton, showDetails, SPREADSHEET } from "./dialogs.ts";
import { type Content, h } from "./dom.ts";
import { exact, fullTime, localZone, type Payload } from "./figures.ts";
import { routeOf, type SelectedTable, type StoredRow, type StoredRows } from "./open_table.ts";
import { ONE_PAYLOAD, payloadView } from "./payload.ts";
import { rangeIn, rangeQuery } from "./plot/plot.ts";
import {
  feed,
  phone,
  place,
  type Query,
  type Reviver,
  setQuery,
  state,
  withQuery,
} from "./state.ts";
import { cursorPager, plainTable, section, waiting } from "./table.ts";

/** Keeps the digits of numbers such as `2024.10` for `JSON.stringify`, if the browser can do so. */
const keepDigits: Reviver = (_key, value, { source } = {}) => {
  const { rawJSON } = JSON as { rawJSON?: (text: string) => unknown };
  const isChanged = typeof value === "number" && source !== undefined && source !== String(value);
  return isChanged && rawJSON ? rawJSON(source) : value;
};

/** A table keeps a binary payload as `payload_b64`. Any device may send that key with other text. */
function binaryPayload({ doc }: StoredRow): Payload {
  const { payload_b64: payload, ...others } = Object(doc);
  const isBinary = typeof payload === "string" && Object.keys(others).length === 0 &&
    payload.length % 4 === 0 && !/[^A-Za-z\d+/]/.test(payload.replace(/==?$/, ""));
  return isBinary ? { payload, payload_encoding: "base64" } : {};
}

const payloads = new WeakMap<StoredRow, Payload>();

function docView(row: StoredRow): Content {
  if (!payloads.has(row)) payloads.set(row, binaryPayload(row));
  return payloadView(payloads.get(row)!, () => JSON.stringify(row.doc, null, 2));
}

/** Reads a row of which the list has only the start. */
function longDocView(table: string, { id, received_at }: StoredRow): Content {
  const before = `${Date.parse(received_at)}.${id + 1}`;
  const route = withQuery(routeOf(table), { before, limit: 1 });
  const answer = feed<StoredRows>(route, route, { ...ONE_PAYLOAD, reviver: keepDigits });
  if (!answer.body) return waiting(answer);
  const row = answer.body.rows.find((row) => row.id === id);
  return row ? docView(row) : h("p", null, "The row has been deleted.");
}

function rowDetails(table: string, row: StoredRow) {
  const { id, topic, received_at } = row;
  return {
    facts: [["Topic", topic], ["Received", fullTime(received_at)]] as const,
    more: row.doc_start === undefined ? docView(row) : longDocView(table, row),
    buttons: actionButton({
      name: "delete",
      deletes: `${routeOf(table)}/${id}`,
      label: "Delete this row",
      danger: true,
      body: {},
      question: `Delete the row of ${topic} from ${fullTime(received_at)}?`,
      consequence: "All its values are deleted for good, and the rollups are corrected.",
      done: (rows) => rows > 0 ? "The row was deleted." : "The row was already gone.",
    }),
  };
}

export function storedRows({ table, route, selection, time }: SelectedTable): Content {
  const range = rangeQuery(rangeIn(place().query));
  const { topic } = selection;
  const before = place().query.get("before") ?? undefined;
  // The route of the rows takes one topic, but no filter.
  const one = topic !== undefined && /[+#]/.test(topic) ? undefined : topic;
  const answer = feed<StoredRows>(
    `rows ${route}`,
    withQuery(route, {
      ...selection,
      topic: one,
      ...range,
      before,
      limit: 10,
      _long_docs: "start",
    }),
    { everyMs: 5_000, reviver: keepDigits },
  );
  const { body } = answer;
  const open = (row: StoredRow) =>
    showDetails(`Row ${exact(row.id)}`, () => rowDetails(table, row));
  return section(
    "rows",
    one === topic ? "Rows" : "Rows of all topics",
    !!body?.rows.length &&
      exportButton(
        "Export rows",
        withQuery(`${route}/series`, {
          ...selection,
          ...range,
          time,
          by: "_topic",
          format: SPREADSHEET,
          time_zone: localZone,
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
        ["Payload", "payload", (row) => row.doc_start ?? JSON.stringify(row.doc).slice(0, 300)],
      ]),
      body && cursorPager(before, body.next, (to) => setQuery({ before: to })),
    ),
  );
}

/** Opens the newest row that the first successful search finds, so that it can be deleted. */
export function showReading(table: string, searches: readonly Query[]): void {
  let search = 0;
  let before: string | undefined;
  showDetails("The reading", () => {
    const route = withQuery(routeOf(table), { ...searches[search], limit: 1, before });
    const answer = feed<StoredRows>(route, route, { reviver: keepDigits, everyMs: Infinity });
    const { rows: [row] = [], next } = answer.body ?? {};
    if (row) return rowDetails(table, row);
    if (next === null && search + 1 < searches.length) {
      search++;
      before = undefined;
      queueMicrotask(state.draw);
      return {};
    }
    // A long search ends with an empty page, and goes on from there.
    if (next) queueMicrotask(state.draw);
    before = next ?? before;
    const gone =
      "Retention has deleted its row. Only a rollup has it, from which one reading cannot be removed.";
    return { more: next === null ? h("p", null, gone) : waiting(answer) };
  });
}
