/** Extends a deletion of imported rows to those that have expired. */
import { timeColumnOf } from "../../config/ingest/table.ts";
import type { Provider } from "../../storage/contract.ts";
import {
  type Cell,
  IMPORTED_ID,
  type IngestCondition,
  type RowChoice,
} from "../../storage/ingest.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { EXPIRY_NOTED_FROM } from "../../storage/notes/table_kinds.ts";
import { Groups } from "../queries/tally.ts";
import type { BucketCounts, KeptRollup } from "../rollups/rollup.ts";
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
  const { table, buckets, rollup: { time, values } } = kept;
  // An import gives a row the same time in both columns.
  const same = ["_received_at", timeColumnOf(table)];
  const times = same.includes(time) ? same : [time];
  const { ofId = [], ofTime = [], conditions = [] } = Object.groupBy(
    choice.conditions,
    ({ column }) => column === "_id" ? "ofId" : times.includes(column) ? "ofTime" : "conditions",
  );
  const among = new Map([...choice.among].filter(([column]) => column !== "_message_id"));
  const own = kept.translate({ ...choice, among, conditions });
  const stored = await kept.storedBuckets(own ?? EVERY_ROW);
  const inTime = (bucket: number) => endsMeeting(ofTime, [bucket, buckets.end(bucket) - 1]);
  const found: BucketCounts = new Groups(() => new Map());
  // An older broker or a full storage lets rows expire without a note.
  const marks = await NoteStore.open(provider, EXPIRY_NOTED_FROM);
  const notedFrom = await marks.read(notedFromKey(table.name)) ?? Infinity;
  const mayBeUnnoted = notedFrom > 0 && endsMeeting(ofId, [0, notedFrom - 1]) > 0;
  const oldest = await oldestImported(provider, table.name);
  for (const [group, starts] of mayBeUnnoted ? stored.sorted() : []) {
    for (const bucket of starts) {
      if (buckets.end(bucket) > oldest && inTime(bucket) > 0) found.of(group).set(bucket, []);
    }
  }
  for await (const { items } of expiredIn(provider, kept)) {
    for (const [group, bucket, ids, counts] of items) {
      const ends = Math.min(endsMeeting(ofId, ids), inTime(bucket));
      if (ends === 0 || !stored.of(group).has(bucket)) continue;
      const before = found.of(group).get(bucket) ?? [];
      const sums = values.map((value, i) => (before[i] ?? 0) + (+counts[value] || 0));
      found.of(group).set(bucket, own !== undefined && ends === 2 ? sums : before);
    }
  }
  return found;
}

/** Returns 2 if a whole range meets the comparisons, 1 if a part of it may, and otherwise 0. */
function endsMeeting(conditions: readonly IngestCondition[], ends: readonly number[]): number {
  const meets = (end: number, { is, value }: IngestCondition) =>
    is.includes(end === Number(value) ? "=" : end < Number(value) ? "<" : ">");
  return Math.min(2, ...conditions.map((each) => ends.filter((end) => meets(end, each)).length));
}

/** Lets the files whose rows `choice` has all deleted be imported again. */
export async function forgetPasses(
  provider: Provider,
  table: string,
  { filter, among, conditions }: RowChoice,
): Promise<void> {
  if (filter || among.size > 1 || conditions.some(({ column }) => column !== "_id")) return;
  const isDeleted = ([first, last]: readonly number[]) =>
    conditions.every((it) => endsMeeting([it], [it.is === ">=" ? first : last]) > 0);
  for await (const { items, keep } of passesIn(provider, table)) {
    await keep(items.filter(({ ids = [0, Infinity] }) => !isDeleted(ids)));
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
