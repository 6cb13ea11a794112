import type { DatabaseSync } from "node:sqlite";
import { FIXED_COLUMNS, quoted } from "../../../config/ingest/names.ts";
import { bigIntArraysOf } from "../../sqlite/workers/connection/statements.ts";
import { checkedRows, eachRow } from "./each_row.ts";
import { CheckFindings, type CheckReport } from "./report.ts";
import { type CountedBucket, RollupCheck, rollupScans, STORED_ROLLUPS } from "./rollups.ts";

/**
 * Checks the ingest tables and their rollups.
 *
 * Each row must have a receipt time, a topic without wildcards, and valid JSON. A row that breaks
 * these rules was not written by the broker. The check has no configuration file, so it recognizes
 * ingest tables by their first columns.
 *
 * @return the number of rows checked
 */
export function checkIngestTables(
  database: DatabaseSync,
  pagesDamaged: boolean,
  report: CheckReport,
): number {
  const tables = database.prepare(
    "SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY name",
  ).all().map(({ name }) => name as string).filter((name) => isIngestTable(database, name));
  let rows = 0;
  const sound = new Set(pagesDamaged ? [] : tables);
  for (const table of tables) {
    report.progress(`table ${table}`);
    const findings = new CheckFindings(report, `table ${table}`);
    const { n } = database.prepare(`SELECT count(*) AS n FROM ${quoted(table)}`)
      .get() as { n: number };
    rows += n;
    for (const [kind, wrong] of ROW_FAULTS) {
      const faulty = `SELECT _id FROM ${quoted(table)} WHERE ${wrong}`;
      for (const { _id } of checkedRows(database, faulty)) {
        findings.add(kind, `_id ${_id}`);
        sound.delete(table);
      }
    }
    findings.end();
  }
  checkRollups(database, sound, report);
  return rows;
}

/** @param sound the tables whose documents are all JSON, and whose indexes agree with the rows */
function checkRollups(
  database: DatabaseSync,
  sound: ReadonlySet<string>,
  report: CheckReport,
): void {
  if (columnsOf(database, "saguin_rollups").length === 0) return;
  const query = (sql: string) => {
    const statement = bigIntArraysOf(database, sql);
    return (...values: number[]) => statement.all(...values) as unknown as unknown[][];
  };
  const checks = query(STORED_ROLLUPS)()
    .flatMap((stored) => RollupCheck.of(stored, report) ?? [])
    .filter((check) =>
      check.canCompare(columnsOf(database, check.table), columnsOf(database, check.name))
    );
  const buckets = new Map(checks.map((check) => [check, query(check.bucketSql("?"))]));
  const compare = (check: RollupCheck, bucket: CountedBucket | undefined) =>
    bucket && check.compare(bucket, buckets.get(check)!(bucket.start));
  const from = (table: string, columns: readonly string[]) =>
    `${quoted(table)} ${
      sound.has(table) ? indexedBy(database, table, columns) : "WHERE json_valid(doc)"
    }`;
  for (const { sql, readers } of rollupScans(checks, from)) {
    for (const { check } of readers) report.progress(`rollup ${check.name}`);
    const stopped = eachRow(database, sql, [], (row) => {
      for (const { check, places } of readers) compare(check, check.count(row, places));
    });
    for (const { check } of stopped ? readers : []) {
      report.note(`rollup ${check.name} was not checked to its end: ${stopped}`);
    }
  }
  for (const check of checks) {
    compare(check, check.last);
    const untimed = check.untimedSql("json_valid(doc)");
    check.end(report, untimed && query(untimed)()[0][0]);
  }
}

/**
 * Names an index that has all of `columns`, if there is one. It holds the computed values, which
 * `integrity_check` has compared with the rows. SQLite would not choose it for generated columns.
 */
function indexedBy(database: DatabaseSync, table: string, columns: readonly string[]): string {
  const index = database.prepare(
    `SELECT name FROM pragma_index_list(?) AS list WHERE NOT partial AND NOT EXISTS (
       SELECT value FROM json_each(?) WHERE value <> '_id'
       EXCEPT SELECT name FROM pragma_index_info(list.name))`,
  ).get(table, JSON.stringify(columns));
  return index === undefined ? "" : `INDEXED BY ${quoted(`${index.name}`)}`;
}

export const ROW_FAULTS: readonly (readonly [kind: string, where: string])[] = [
  ["has documents that are no JSON", "NOT json_valid(doc)"],
  [
    "has rows of no topic",
    "typeof(_topic) <> 'text' OR _topic = '' OR instr(_topic, '+') OR instr(_topic, '#')",
  ],
  ["has rows without a time of receipt", "typeof(_received_at) <> 'integer'"],
];

export function isIngestTable(database: DatabaseSync, name: string): boolean {
  const columns = columnsOf(database, name);
  return FIXED_COLUMNS.every((column, i) => columns[i] === column);
}

export function columnsOf(database: DatabaseSync, table: string): string[] {
  return database.prepare("SELECT name FROM pragma_table_xinfo(?) ORDER BY cid").all(table)
    .map(({ name }) => name as string);
}
