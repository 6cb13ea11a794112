/** Finds the document keys that a request may use, in a table that has no payload columns. */
import { columnName } from "../../config/ingest_names.ts";
import { type Column, type IngestTable, typesOf } from "../../config/ingest_table.ts";
import { findKeys, hasNoPayloadColumns, keyColumn, MOST_KEYS } from "../../ingest/document_keys.ts";
import type { IngestStore } from "../../storage/ingest.ts";
import { BadParameter, NUMBER, PARAMETERS_OF, readFilter, splitComparison } from "./parameters.ts";

export interface KeyedTable {
  /** The table's definition, with one more column for each key. */
  readonly table: IngestTable;
  readonly keys: readonly Column[];
  readonly notes: readonly string[];
}

/** A number with more characters than this may lose digits, so `=` compares it as text. */
const LONGEST_EXACT = 15;

/** Returns the table that a request reads. A table with payload columns gets no further keys. */
export async function tableWithKeys(
  store: IngestStore,
  place: number,
  kind: keyof typeof PARAMETERS_OF,
  parameters: URLSearchParams,
): Promise<KeyedTable> {
  const table = store.tables[place];
  const named = hasNoPayloadColumns(table) ? namedKeys(table, kind, parameters) : undefined;
  const wantsAll = kind !== "rows" && !parameters.has("values");
  if (named === undefined || named.size === 0 && !wantsAll) return { table, keys: [], notes: [] };
  if (named.size > MOST_KEYS) throw new BadParameter(`more than ${MOST_KEYS} keys`);
  const filter = kind === "rows" ? parameters.get("topic") ?? undefined : readFilter(parameters);
  const found = await findKeys(store, place, filter, kind !== "rows");
  const keys = new Map(wantsAll ? found.columns : []);
  const notes = wantsAll && !found.complete
    ? ["The payloads may have more keys than this answer. Name the keys with values=."]
    : [];
  for (const [key, type] of named) {
    const name = columnName(key);
    const known = found.columns.get(name);
    const column = known ?? keyColumn(name, key.replace(/^doc\./, "").split("."), "REAL");
    keys.set(name, { ...column, type: type ?? column.type });
    if (!known && found.complete) notes.push(`No recent payload has the key ${key}.`);
  }
  const all = [...keys.values()];
  return {
    table: {
      ...table,
      columns: new Map([...table.columns, ...all.map(({ name, type }) => [name, type] as const)]),
    },
    keys: all,
    notes,
  };
}

/** Returns the keys that the parameters name, with the type that the use of each key demands. */
function namedKeys(
  table: IngestTable,
  kind: keyof typeof PARAMETERS_OF,
  parameters: URLSearchParams,
): Map<string, "REAL" | "TEXT" | undefined> {
  const named = new Map<string, "REAL" | "TEXT" | undefined>();
  const types = typesOf(table);
  const add = (key: string, type: "REAL" | "TEXT" | undefined) => {
    if (key === "" || types.has(columnName(key))) return;
    named.set(key, named.get(key) === "TEXT" ? "TEXT" : type ?? named.get(key));
  };
  for (const [name, text] of parameters) {
    if (kind !== "rows" && (name === "by" || name === "values")) {
      const type = name === "values" && parameters.has("every") ? "REAL" : undefined;
      for (const key of text.split(",")) if (!types.has(`_${key}`)) add(key, type);
    } else if (name !== "topic" && !PARAMETERS_OF[kind].includes(name)) {
      const [key, is] = splitComparison(name);
      const isNumber = NUMBER.test(text) && (is !== "=" || text.length <= LONGEST_EXACT);
      add(key, isNumber ? "REAL" : "TEXT");
    }
  }
  return named;
}
