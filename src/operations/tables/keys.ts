/** Lets a query use the keys of JSON payloads as columns, in a table without payload columns. */
import { isDeepStrictEqual } from "node:util";
import { pathOf } from "../../config/ingest/items.ts";
import { columnName } from "../../config/ingest/names.ts";
import { type Column, columnsOf, type IngestTable, typesOf } from "../../config/ingest/table.ts";
import {
  findKeys,
  hasNoPayloadColumns,
  MOST_KEYS,
  queriedColumn,
} from "../../ingest/queries/document_keys.ts";
import type { IngestStore } from "../../storage/contract/ingest.ts";
import {
  BadParameter,
  NUMBER,
  PARAMETERS_OF,
  readFilter,
  splitComparison,
  splitKeys,
} from "./parameters.ts";

interface KeyedTable {
  /** The table, with an extra column for each payload key that the request reads. */
  readonly table: IngestTable;
  readonly keys: readonly Column[];
  readonly notes: readonly string[];
}

/**
 * In an `=` condition, a number with more characters is compared as text, because converting it to
 * floating point could lose digits.
 */
const LONGEST_EXACT = 15;

/** Replaces each path in the parameters by the name of the column that has it as its `from`. */
export function withColumnNames(table: IngestTable, parameters: URLSearchParams): URLSearchParams {
  if (hasNoPayloadColumns(table)) return parameters;
  const types = typesOf(table);
  const columns = columnsOf(table);
  const nameOf = (key: string) => {
    if (types.has(columnName(key)) || types.has(`_${key}`)) return key;
    const path = pathOf(key.replace(/^doc\./, ""));
    return columns.find(({ source }) => "path" in source && isDeepStrictEqual(source.path, path))
      ?.name ?? key;
  };
  const reserved = Object.values(PARAMETERS_OF).flat();
  return new URLSearchParams(Array.from(parameters, ([name, text]) => {
    if (["by", "values", "time"].includes(name) && !types.has(name)) {
      return [name, splitKeys(text).map(nameOf).join()];
    }
    if (reserved.includes(name)) return [name, text];
    const [key] = splitComparison(name);
    const column = nameOf(key);
    // Without a comparison, a column with the name of a parameter would be read as that parameter.
    const comparison = name.slice(key.length) || (reserved.includes(column) ? ".eq" : "");
    return [column + comparison, text];
  }));
}

/**
 * If the table has no payload columns, the JSON keys that the request needs are added as columns.
 */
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
  const wanted = [...named.keys()].map(queriedColumn);
  const found = await findKeys(store, place, filter, kind !== "rows", wanted, !wantsAll);
  const keys = new Map(wantsAll ? found.columns : []);
  const notes = wantsAll && !found.complete
    ? ["The payloads may have more keys than this answer. Name the keys with values=."]
    : [];
  for (const [key, type] of named) {
    const name = columnName(key);
    const known = found.columns.get(name);
    const column = known ?? queriedColumn(key);
    keys.set(name, { ...column, type: type ?? column.type });
    if (!known && !found.present.has(name) && found.complete) {
      notes.push(`No recent payload has the key ${key}.`);
    }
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

/** Returns the payload keys in the query, each with the SQL type that it needs, if any. */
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
      for (const key of splitKeys(text)) if (!types.has(`_${key}`)) add(key, type);
    } else if (name !== "topic" && !PARAMETERS_OF[kind].includes(name)) {
      const [key, is] = splitComparison(name);
      const isNumber = NUMBER.test(text) && (is !== "=" || text.length <= LONGEST_EXACT);
      add(key, isNumber ? "REAL" : "TEXT");
    }
  }
  return named;
}
