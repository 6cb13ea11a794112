import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../config/ingest/names.ts";
import { DOCUMENT, LONGEST_CELL, PLACED_AT } from "../../contract/ingest.ts";
import type { RangeScan } from "../../database/requests/ingest_messages.ts";
import { cached } from "../workers/connection/statements.ts";
import { placedSql } from "./column_sql.ts";

export function storedTypes(database: DatabaseSync, table: string): Map<string, string> {
  return new Map(
    cached(database, "SELECT name, type FROM pragma_table_xinfo(?)").all(table)
      .map(({ name, type }) => [`${name}`, `${type}`]),
  );
}

/**
 * Returns the SQL expression that formats a `ScannedRow` as a JSON array.
 * @param instead may return other SQL for the column at this position of the array
 */
export function rowSql(
  scan: RangeScan,
  types: ReadonlyMap<string, string>,
  instead?: (column: string, at: number) => string | undefined,
): string {
  const cells = scan.columns.map((column, i) => {
    if (column === PLACED_AT) return placedSql(scan.placed!);
    if (column === DOCUMENT) return "octet_length(doc)";
    const other = instead?.(column, 2 + i);
    if (other !== undefined) return other;
    const name = quoted(column);
    if (column === "_topic" || types.get(column) === "REAL") return name;
    if (types.get(column) === "TEXT") return `substr(${name},1,${LONGEST_CELL})`;
    const safe = Number.MAX_SAFE_INTEGER;
    return `iif(${name} BETWEEN -${safe} AND ${safe}, ${name}, ${name}||'')`;
  });
  return `json_array(${["_id", quoted(scan.time), ...cells]})`;
}
