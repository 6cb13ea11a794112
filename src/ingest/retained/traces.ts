/** Finds what earlier messages have left in a table and its rollups. Reads can throw a StorageFailure. */
import { columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import { EARLIEST } from "../../platform/time/buckets.ts";
import type { IngestedRow, IngestStore, RowChoice } from "../../storage/contract/ingest.ts";
import { RowValues } from "../../storage/tables/column_values.ts";
import { BUCKET } from "../../storage/tables/figures.ts";
import { topicLevel } from "../../topics/level.ts";
import { EVERY_ROW } from "../maintenance/removal.ts";
import type { KeptRollup } from "../rollups/rollup.ts";

/** The rows of a larger table are not counted. */
const MOST_COUNTED = 20_000;

/** Returns the time of receipt of each topic's last chosen row. */
export async function lastRowTimes(
  store: IngestStore,
  table: string,
  messages: readonly { readonly topic: string }[],
  choice = EVERY_ROW,
): Promise<Map<string, number>> {
  const times = new Map<string, number>();
  const topics = messages.map(({ topic }) => topic)
    .filter((topic) => choice.among.get("_topic")?.includes(topic) ?? true);
  if (topics.length === 0) return times;
  const among = new Map(choice.among).set("_topic", topics);
  const columns = ["_topic"];
  const scan = { ...choice, among, table, time: "_received_at", columns, newestBy: columns };
  for await (const rows of store.scan(scan)) {
    for (const [, at, topic] of rows) {
      times.set(`${topic}`, Math.max(at, times.get(`${topic}`) ?? at));
    }
  }
  return times;
}

/** Returns false if a rollup is known to count only rows that its table still has. */
export async function mayOutlastRows(store: IngestStore, kept: KeptRollup): Promise<boolean> {
  const { upTo } = await store.rollupState(kept.rollup.name);
  if (upTo > MOST_COUNTED) return true;
  const scan = { ...EVERY_ROW, table: kept.table.name, time: "_id", to: upTo + 1, columns: [] };
  let left = 0;
  for await (const rows of store.scan(scan)) left += rows.length;
  return left < upTo;
}

/**
 * Returns the topics whose messages a rollup may have counted. Their rows can have expired under a
 * shorter retention than today's.
 * @param messages of topics that have no rows
 */
export async function countedTopics(
  store: IngestStore,
  table: number,
  kept: KeptRollup,
  messages: readonly { readonly topic: string; readonly at: number }[],
): Promise<string[]> {
  if (messages.length === 0) return [];
  const { name, by, time } = kept.rollup;
  const levels = columnsOf(kept.table).flatMap(({ name, source }) =>
    "level" in source && by.includes(name) ? { name, level: source.level } : []
  );
  const columns = by.includes("_topic") ? ["_topic"] : levels.map(({ name }) => name);
  const groupOf = (topic: string) =>
    by.includes("_topic") ? [topic] : levels.map(({ level }) => topicLevel(topic, level));
  const groups = messages.map(({ topic }) => groupOf(topic));
  const among = new Map(columns.map((name, i) => [name, [...new Set(groups.map((it) => it[i]))]]));
  const byGroup = Map.groupBy(messages, (_, i) => JSON.stringify(groups[i]));
  // A time in the payload may lie anywhere before the receipt.
  const earliest = (at: number) => time === "_received_at" ? kept.buckets.start(at) : EARLIEST;
  const times = messages.map(({ at }) => at);
  const range = { from: earliest(Math.min(...times)), to: Math.max(...times) + 1 };
  const scan = { ...EVERY_ROW, ...range, among, table: name, time: BUCKET, columns };
  const inBuckets = new Map<string, number>();
  for await (const rows of store.scan(scan)) {
    for (const [, bucket, ...group] of rows) {
      for (const { topic, at } of byGroup.get(JSON.stringify(group)) ?? []) {
        if (bucket <= at && !inBuckets.has(topic) && bucket >= earliest(at)) {
          inBuckets.set(topic, at);
        }
      }
    }
    if (inBuckets.size === messages.length) break;
  }
  const counted = [];
  for (const [topic, at] of inBuckets) {
    // If the bucket mixes topics, an older row shows that retention has not come so far.
    const isMixed = kept.translate({ ...EVERY_ROW, filter: topic }) === undefined;
    const older = isMixed && await store.query({ table, to: at + 1, conditions: [], limit: 1 });
    if (!older || older.rows.length === 0) counted.push(topic);
  }
  return counted;
}

/** Returns true if a choice names a row by its values alone. Its topic filter is the caller's matter. */
export function isNamedBy(
  { among, conditions }: RowChoice,
  table: IngestTable,
  { topic, doc }: Pick<IngestedRow, "topic" | "doc">,
): boolean {
  const values = new RowValues(topic, doc, JSON.parse(doc));
  return conditions.length === 0 && among.entries().every(([name, allowed]) => {
    const column = columnsOf(table).find((each) => each.name === name);
    const cell = name === "_topic" ? topic : column && values.cell(column);
    return cell !== undefined && allowed.map(String).includes(String(cell));
  });
}
