/**
 * Corrects a scan's plan by a sample of the table's rows. An index that lacks a needed column sends
 * the scan to the table for each row, and that pays only if few rows are wanted.
 */
import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../config/ingest/names.ts";
import type { Column, TableIndex } from "../../../config/ingest/table.ts";
import type { IngestScan } from "../../contract/ingest.ts";
import { BUCKET } from "../../tables/figures.ts";
import { chosenLevels } from "../../tables/newest_by.ts";
import { cached } from "../workers/connection/statements.ts";
import type { StoredIndex } from "./index_list.ts";
import { passesTopic, type ScanPlan, TABLE_ORDER } from "./scan_plan.ts";
import { Where } from "./where.ts";

const SAMPLE_ROWS = 64;
const FEWEST_ROWS = 16;
/** Deleted rows leave gaps between the ids, so more ids are tried than rows are needed. */
const TRIED_IDS = 1_024;

/** Rough costs of reaching a row and of testing it. The unit is a step to the table's next row. */
const COST_OF_A_NEAR_ROW = 1.5;
const COST_OF_A_FAR_ROW = 8;
const COST_OF_A_FILTER = 1.5;
const COST_OF_A_LEVEL = 2.5;
const COST_OF_A_TIMESTAMP = 10;

/** Finding a topic's newest row costs as much as reading about this many rows in the table's order. */
const COST_OF_A_TOPIC = 32;

type SampledRow = [id: number, time: number | null, topic: string, isAmong: number | null];

/** @param declared the table's configured columns, or none for a rollup */
export function revisedPlan(
  database: DatabaseSync,
  scan: IngestScan,
  guessed: ScanPlan,
  indexes: readonly StoredIndex[],
  declared: readonly Column[],
): ScanPlan {
  const { time, from = -Infinity, to = Infinity, among } = scan;
  const hasOneKey = guessed.leading.some((column) => among.get(column)?.length === 1);
  if (time === "_id" || scan.early || guessed.newestOnly || guessed.covering || hasOneKey) {
    return guessed;
  }
  if (["_id", "_received_at"].includes(guessed.leading[0])) return guessed;
  // If rows of a rollup are merged, their order decides between equal first and last times.
  const staysApart = guessed.along === time &&
    guessed.leading.every((column) => scan.columns.includes(column));
  if (time === BUCKET && !staysApart) return guessed;
  const byTopic = indexes.find(({ columns }) => `${columns}` === `_topic,${time}`);
  const sample = sampleOf(database, scan, guessed, indexes.some(beginsWithTopic));
  if (sample.length < FEWEST_ROWS) return guessed;
  const share = (test: (row: SampledRow, i: number) => unknown) =>
    Math.max(0.5, sample.filter(test).length) / sample.length;
  const inRange = share(([, at]) => at !== null && at >= from && at < to);
  const rising = share(([, at], i) => i === 0 || at! >= sample[i - 1][1]!);
  const timestamp = declared.some(({ name }) => name === time) ? COST_OF_A_TIMESTAMP : 0;

  const candidates = [guessed, TABLE_ORDER];
  const byTime = indexes.find(({ columns, lastDescending }) =>
    columns[0] === time && lastDescending === 0
  );
  if (byTime !== undefined) candidates.push(alongTime(byTime, 0));
  const levels = chosenLevels(scan, declared);
  // If no topic occurs twice in the sample, there may be too many to take one after another.
  const topicsRepeat = new Set(sample.map(([, , topic]) => topic)).size < sample.length;
  const ofLevels = byTopic ?? indexes.find(beginsWithTopic);
  if (levels.length > 0 && topicsRepeat && ofLevels !== undefined) {
    candidates.push({ ...alongTime(ofLevels, 1), levels });
  }
  const costOf = (plan: ScanPlan) => {
    const { index, leading, along } = plan;
    const read = along === time ? inRange : 1;
    const tests = (along === time ? 0 : timestamp) +
      (scan.filter === undefined || leading.includes("_topic") ? 0 : COST_OF_A_FILTER) +
      (plan.levels === undefined && levels.length > 0 ? COST_OF_A_LEVEL : 0);
    if (index === undefined) return 1 + tests;
    if (leading.length === 0 && along === time) {
      return read * ((rising > 0.8 ? COST_OF_A_NEAR_ROW : COST_OF_A_FAR_ROW) + tests);
    }
    const chosen = share(([, , topic, isAmong]) =>
      (plan !== guessed || isAmong) &&
      (!leading.includes("_topic") || passesTopic(topic, scan, plan))
    );
    return read * chosen * (COST_OF_A_FAR_ROW + tests);
  };
  return candidates.reduce((best, plan) => costOf(plan) < costOf(best) ? plan : best);
}

/** Returns true if few topics have so few rows that reading the whole table would be faster. */
export function hasLongTopics(database: DatabaseSync, name: string): boolean {
  const table = quoted(name);
  const { share } = cached(
    database,
    `${DRAWS} SELECT avg(1.0 / (SELECT count(*) FROM (SELECT 1 FROM ${table}
      WHERE _topic = "a.drawn"._topic LIMIT ${2 * COST_OF_A_TOPIC}))) AS share
    FROM (SELECT _topic FROM ${drawnRows(table)} LIMIT ${FEWEST_ROWS}) "a.drawn"`,
  ).get()!;
  return Number(share) * COST_OF_A_TOPIC < 1 + COST_OF_A_LEVEL;
}

/** The ids are pseudorandom, because even steps could meet the same device each time. */
const DRAWS = `WITH RECURSIVE "a.draws"("a.n") AS (SELECT 1 UNION ALL
  SELECT "a.n" * 48271 % 2147483647 FROM "a.draws" LIMIT ${TRIED_IDS})`;

function drawnRows(table: string): string {
  return `"a.draws" CROSS JOIN ${table} ON _id = (SELECT min(_id) FROM ${table}) +
    "a.n" % ((SELECT max(_id) FROM ${table}) - (SELECT min(_id) FROM ${table}) + 1)`;
}

function beginsWithTopic({ columns, lastDescending }: StoredIndex): boolean {
  return columns[0] === "_topic" && columns.length > 1 && lastDescending <= 1;
}

function alongTime({ name, columns }: TableIndex, depth: number): ScanPlan {
  return {
    index: name,
    leading: columns.slice(0, depth),
    along: columns[depth],
    trailing: [...columns.slice(depth + 1), "_id"],
    newestOnly: false,
  };
}

/** Returns rows from all over the table, in the order of their ids. */
function sampleOf(
  database: DatabaseSync,
  scan: IngestScan,
  { leading }: ScanPlan,
  hasTopics: boolean,
): SampledRow[] {
  const table = quoted(scan.table);
  const keys = new Where().add("1");
  for (const [column, values] of scan.among) {
    if (leading.includes(column)) keys.among(column, values);
  }
  const rows = cached(
    database,
    `${DRAWS} SELECT _id + 0.0, ${quoted(scan.time)} + 0.0, ${hasTopics ? "_topic" : "''"},
      ${keys.test} FROM ${drawnRows(table)} LIMIT ${SAMPLE_ROWS}`,
    "arrays",
  ).all(...keys.values) as unknown as SampledRow[];
  return rows.sort(([a], [b]) => a - b);
}
