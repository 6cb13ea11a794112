/** Extends a deletion of imported rows to those that have expired. */
import { timeColumnOf } from "../../config/ingest/table.ts";
import type { Provider } from "../../storage/contract.ts";
import {
  type Cell,
  IMPORTED_ID,
  type IngestCondition,
  type RowChoice,
} from "../../storage/contract/ingest.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { EXPIRY_NOTED_FROM } from "../../storage/notes/table_kinds.ts";
import { Groups } from "../queries/tally.ts";
import type { BucketCounts, KeptRollup } from "../rollups/rollup.ts";
import { coverageOf } from "./coverage.ts";
import { expiredIn } from "./expired_imports.ts";
import { notedFromKey, oldestImported, passesIn } from "./imported.ts";
import { EVERY_ROW } from "./removal.ts";

/** Adjacent buckets of one group that may still count imported rows. `to` is excluded. */
export interface KeptSpan {
  readonly rollup: string;
  readonly group: readonly Cell[];
  readonly from: string;
  to: string;
}

export function isUndo({ among }: RowChoice): boolean {
  return `${among.get("_message_id")}` === IMPORTED_ID && !among.has("_id");
}

/** Returns the buckets that may count expired rows of `choice`, and how many they surely count. */
export async function expiredOf(
  provider: Provider,
  kept: KeptRollup,
  choice: RowChoice,
): Promise<BucketCounts> {
  const { table, buckets, rollup: { values } } = kept;
  const { ofId, ofTime, others } = sortedConditions(kept, choice);
  const among = new Map([...choice.among].filter(([column]) => column !== "_message_id"));
  // It is undefined if the rollup's groups cannot tell which rows the choice means.
  const ofGroups = kept.translate({ ...choice, among, conditions: others });
  const stored = await kept.storedBuckets(ofGroups ?? EVERY_ROW);
  const timeCoverage = (bucket: number) => coverageOf(ofTime, [bucket, buckets.end(bucket) - 1]);
  const found: BucketCounts = new Groups(() => new Map());

  const mayBeUnnoted = await mayHaveExpiredUnnoted(provider, table.name, ofId);
  const oldest = await oldestImported(provider, table.name);
  if (mayBeUnnoted) {
    for (const [group, starts] of stored.sorted()) {
      for (const bucket of starts) {
        const mayCountThem = buckets.end(bucket) > oldest && timeCoverage(bucket) !== "none";
        if (mayCountThem) found.of(group).set(bucket, []);
      }
    }
  }

  for await (const { items } of expiredIn(provider, kept)) {
    for (const [group, bucket, ids, counts] of items) {
      const byId = coverageOf(ofId, ids);
      const byTime = timeCoverage(bucket);
      if (byId === "none" || byTime === "none" || !stored.of(group).has(bucket)) continue;
      const areAllChosen = ofGroups !== undefined && byId === "whole" && byTime === "whole";
      const before = found.of(group).get(bucket) ?? [];
      const sums = values.map((value, i) => (before[i] ?? 0) + (+counts[value] || 0));
      found.of(group).set(bucket, areAllChosen ? sums : before);
    }
  }
  return found;
}

/** The notes of expired rows know their ids and buckets, so those conditions are judged apart. */
function sortedConditions(
  { table, rollup: { time } }: KeptRollup,
  { conditions }: RowChoice,
): Record<"ofId" | "ofTime" | "others", IngestCondition[]> {
  // An import gives a row the same time in both columns.
  const same = ["_received_at", timeColumnOf(table)];
  const times = same.includes(time) ? same : [time];
  const { ofId = [], ofTime = [], others = [] } = Object.groupBy(conditions, ({ column }) => {
    if (column === "_id") return "ofId";
    return times.includes(column) ? "ofTime" : "others";
  });
  return { ofId, ofTime, others };
}

/** An older broker or a full storage lets rows expire without a note. */
async function mayHaveExpiredUnnoted(
  provider: Provider,
  table: string,
  ofId: readonly IngestCondition[],
): Promise<boolean> {
  const marks = await NoteStore.open(provider, EXPIRY_NOTED_FROM);
  const notedFrom = await marks.read(notedFromKey(table)) ?? Infinity;
  return notedFrom > 0 && coverageOf(ofId, [0, notedFrom - 1]) !== "none";
}

/** Lets the files whose rows `choice` has all deleted be imported again. */
export async function forgetPasses(
  provider: Provider,
  table: string,
  { filter, among, conditions }: RowChoice,
): Promise<void> {
  const isOnlyById = !filter && among.size <= 1 &&
    conditions.every(({ column }) => column === "_id");
  if (!isOnlyById) return;
  // A run that found only duplicates has an empty range, such as 6-5, which its undo names exactly.
  const asked = conditions.map(({ is, value }) => is + value).join();
  const isUndone = (ids: readonly [number, number]) =>
    coverageOf(conditions, ids) === "whole" || asked === `>=${ids[0]},<=${ids[1]}`;
  for await (const { items, keep } of passesIn(provider, table)) {
    await keep(items.filter(({ ids = [0, Infinity] }) => !isUndone(ids)));
  }
}

export function spansOf({ rollup, buckets }: KeptRollup, mixed: Groups<Set<number>>): KeptSpan[] {
  const spans: KeptSpan[] = [];
  for (const [group, starts] of mixed.sorted()) {
    for (const start of Float64Array.from(starts).sort()) {
      const [from, to] = [start, buckets.end(start)].map((at) => new Date(at).toISOString());
      const last = spans.at(-1);
      if (last?.group === group && last.to === from) last.to = to;
      else spans.push({ rollup: rollup.name, group, from, to });
    }
  }
  return spans;
}
