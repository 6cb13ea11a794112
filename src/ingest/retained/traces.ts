/** Finds what earlier messages have left in a table and its rollups. Reads can throw a StorageFailure. */
import { columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import type { IngestedRow, IngestStore, RowChoice } from "../../storage/contract/ingest.ts";
import { RowValues } from "../../storage/tables/column_values.ts";
import { BUCKET } from "../../storage/tables/figures.ts";
import { EVERY_ROW } from "../maintenance/removal.ts";
import type { KeptRollup } from "../rollups/rollup.ts";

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

/**
 * Returns true if a rollup may have counted a message of a topic that has no rows. Its row can have
 * expired under a shorter retention than today's.
 */
export async function mayBeCounted(
  store: IngestStore,
  table: number,
  kept: KeptRollup,
  topic: string,
  receivedAt: number,
): Promise<boolean> {
  const own = kept.translate({ ...EVERY_ROW, filter: topic });
  const from = kept.rollup.time === "_received_at" ? kept.buckets.start(receivedAt) : undefined;
  const buckets = { table: kept.rollup.name, time: BUCKET, from, to: receivedAt + 1, columns: [] };
  for await (const rows of store.scan({ ...own ?? EVERY_ROW, ...buckets })) {
    if (rows.length === 0) continue;
    if (own !== undefined) return true;
    // The bucket mixes topics. Retention would have taken an older row too.
    const older = await store.query({ table, to: receivedAt + 1, conditions: [], limit: 1 });
    return older.rows.length === 0;
  }
  return false;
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
