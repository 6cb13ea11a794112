/** Suggests the ingest route that would copy the payloads of a topic into an SQL table. */
import { stringify } from "yaml";
import { columnName, FIXED_COLUMNS } from "../../config/ingest_names.ts";
import { numberOf, type PayloadValue, visitFields } from "./fields.ts";

const MOST_COLUMNS = 32;
const PLAIN_PATH = /^[A-Za-z]\w{0,29}(\.[A-Za-z]\w{0,29})?$/;
const TIME_WITH_ZONE = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:?\d\d)$/;
const TIME_NAME = /(^|[._])(t|ts|tst|time|timestamp)$/i;

/** Returns true for a time in seconds or milliseconds since 1970, between 2001 and 2096. */
function isEpoch(value: PayloadValue): boolean {
  return typeof value === "number" && [value, value / 1_000].some((s) => s >= 1e9 && s < 4e9);
}

function typeOf(name: string, values: readonly PayloadValue[]): string {
  const isTime = (value: PayloadValue) =>
    TIME_WITH_ZONE.test(String(value)) || TIME_NAME.test(name) && isEpoch(value);
  if (values.every(isTime)) return "TIMESTAMP";
  // A text with leading zeros or many digits is an identifier, whose spelling must be kept.
  const isNumber = (value: PayloadValue) =>
    typeof value !== "string" ||
    /\d/.test(value) && !/^0\d|\d{12}/.test(value) && numberOf(value) !== undefined;
  return values.every(isNumber) ? "REAL" : "TEXT";
}

/**
 * Returns a block of YAML for the configuration, and the fields that the block leaves out. A field
 * is left out if its name cannot be the name of a column.
 * @param tables the names of the tables that exist already
 */
export function suggestRoute(
  topic: string,
  payloads: readonly Uint8Array[],
  tables: readonly string[],
): { readonly yaml: string; readonly left_out: string[] } {
  const fields = new Map<string, PayloadValue[]>();
  for (const payload of payloads) {
    visitFields(payload, (name, value) => {
      if (!fields.has(name) && fields.size < 2 * MOST_COLUMNS) fields.set(name, []);
      fields.get(name)?.push(value);
    });
  }
  const columns = new Map<string, string>();
  const taken = new Set(FIXED_COLUMNS);
  for (const [name, values] of fields) {
    const column = columnName(name).toLowerCase();
    if (!PLAIN_PATH.test(name) || taken.has(column) || columns.size === MOST_COLUMNS) continue;
    taken.add(column);
    columns.set(name, typeOf(name, values));
  }
  let table = "readings";
  for (let number = 2; tables.includes(table); number++) table = `readings${number}`;
  const route = { filter: topic, table, ...columns.size > 0 && { columns } };
  return {
    yaml: stringify({ ingest: { routes: [route] } }, { lineWidth: 0 }),
    left_out: [...fields.keys()].filter((name) => !columns.has(name)),
  };
}
