/**
 * The values that a scan lists for the first column of its index, such as thousands of topics. Each
 * piece copies the scan and its cursor between threads, and a slow machine needs more pieces. So the
 * list stays on the main thread, and a cursor carries only the next few keys.
 */
import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../config/ingest/names.ts";
import type { IngestScan } from "../../contract/ingest.ts";
import { cached } from "../workers/connection/statements.ts";
import type { ScanPlan } from "./scan_plan.ts";
import type { SqlValue } from "./where.ts";

const KEYS_A_CURSOR = 100;

/** Returns the keys of one cursor after another, or nothing if the scan lists none. */
export function keyBatches(database: DatabaseSync, scan: IngestScan, plan: ScanPlan): SqlValue[][] {
  const listed = scan.among.get(plan.leading[0]);
  // One statement reads many ids.
  if (listed === undefined || plan.leading[0] === "_id") return [];
  const keys = distinct(topicsWithRows(database, scan, plan) ?? listed);
  const batches = [];
  do batches.push(keys.splice(0, KEYS_A_CURSOR)); while (keys.length > 0);
  return batches;
}

/** Returns what follows each listed value. The first follows undefined. */
export function successorsIn(listed: readonly SqlValue[]): Map<SqlValue | undefined, SqlValue> {
  const values = distinct(listed);
  return new Map(values.map((value, i) => [values[i - 1], value]));
}

function distinct(listed: readonly SqlValue[]): SqlValue[] {
  // A bigint and an equal number select the same rows, which must be read only once.
  const plain = listed.map((each) =>
    typeof each === "bigint" && BigInt(Number(each)) === each ? Number(each) : each
  );
  return [...new Set(plain)];
}

/** One statement spares the scan several for each topic that has been silent since `from`. */
function topicsWithRows(
  database: DatabaseSync,
  { table, time, from, among }: IngestScan,
  { index, leading, along }: ScanPlan,
): string[] | undefined {
  const topics = among.get("_topic");
  if (topics === undefined || from === undefined) return undefined;
  if (`${leading}` !== "_topic" || along !== time) return undefined;
  const sql = `SELECT key FROM json_each(?) j WHERE EXISTS (SELECT 1 FROM ${quoted(table)} t ` +
    `INDEXED BY ${quoted(index!)} WHERE t._topic = j.value AND t.${quoted(time)} >= ?)`;
  return cached(database, sql).all(JSON.stringify(topics), from).map(({ key }) =>
    `${topics[Number(key)]}`
  );
}
