/** Notes how many expired rows of imports each bucket counts, so that an undo can still judge it. */
import { type Provider, StorageFailure } from "../../storage/contract.ts";
import { type Cell, IMPORTED_ID, type ScannedRow } from "../../storage/contract/ingest.ts";
import { storeRows } from "../../storage/notes/rows.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { EXPIRED_ROWS, EXPIRING_IDS, EXPIRY_NOTED_FROM } from "../../storage/notes/table_kinds.ts";
import { Groups } from "../queries/tally.ts";
import type { KeptRollup } from "../rollups/rollup.ts";
import { isCounted } from "../rollups/source.ts";
import { listsIn, notedFromKey } from "./imported.ts";
import { EVERY_ROW, removeAll } from "./removal.ts";

const ROWS_A_NOTE = 5_000;

type ExpiredRows = [
  group: Cell[],
  bucket: number,
  ids: readonly [first: number, last: number],
  counts: Record<string, number>,
];

export function expiredIn(provider: Provider, { rollup }: KeptRollup) {
  return listsIn<ExpiredRows>(provider, EXPIRED_ROWS, `${rollup.name.toLowerCase()}/expired/+`);
}

/** Deletes the imported rows from before `to`, and notes them for each of the table's rollups. */
export async function expireImported(
  provider: Provider,
  rollups: readonly KeptRollup[],
  to: number,
): Promise<number> {
  const among = new Map([["_message_id", [IMPORTED_ID]]]);
  const columns = [...new Set(rollups.flatMap(columnsRead))];
  const table = rollups[0].table.name;
  const scan = { ...EVERY_ROW, among, table, time: "_received_at", to, columns };
  const rows: ScannedRow[] = [];
  let removed = 0;
  for await (const piece of provider.ingest().scan(scan)) {
    rows.push(...piece);
    if (rows.length < ROWS_A_NOTE) continue;
    removed += await expire(provider, rollups, columns, rows.splice(0));
  }
  return rows.length === 0 ? removed : removed + await expire(provider, rollups, columns, rows);
}

function columnsRead({ rollup: { time, by, values } }: KeptRollup): string[] {
  return [time, ...by, ...values];
}

async function expire(
  provider: Provider,
  rollups: readonly KeptRollup[],
  columns: readonly string[],
  rows: readonly ScannedRow[],
): Promise<number> {
  const store = provider.ingest();
  const table = rollups[0].table.name;
  const expiring = await NoteStore.open(provider, EXPIRING_IDS);
  const expired = new NoteStore(provider, EXPIRED_ROWS);
  const marks = new NoteStore(provider, EXPIRY_NOTED_FROM);
  // After a kill, some noted rows are still there, and must not be noted twice.
  const key = `${table.toLowerCase()}/expiring/ids`;
  const pending = new Set(await expiring.read(key));
  const fresh = rows.filter(([id]) => !pending.has(id));
  const ids = rows.map(([id]) => id);
  const writes = [expiring.row(key, [...pending.union(new Set(ids))])];
  for (const kept of rollups) {
    const { name, by, values } = kept.rollup;
    const { upTo, since } = await kept.reading((state) => Promise.resolve(state));
    const places = columnsRead(kept).map((column) => 2 + columns.indexOf(column));
    const groups = new Groups(() => new Map<number, ExpiredRows>());
    for (const row of fresh) {
      const id = row[0];
      const [at, ...group] = places.map((place) => row[place]);
      if (id > upTo || !isCounted(at, since)) continue;
      const cells = group.splice(by.length);
      const bucket = kept.buckets.start(at);
      const [, , range = [], counts = {}] = groups.of(group).get(bucket) ?? [];
      for (const [i, value] of values.entries()) {
        if (Number.isFinite(Number(cells[i] ?? NaN))) counts[value] = (+counts[value] || 0) + 1;
      }
      const wider = [Math.min(id, ...range), Math.max(id, ...range)] as const;
      groups.of(group).set(bucket, [group, bucket, wider, counts]);
    }
    const all = groups.sorted().flatMap(([, buckets]) => [...buckets.values()]);
    const topic = `${name.toLowerCase()}/expired/${fresh[0]?.[0]}`;
    if (all.length > 0) writes.push(expired.row(topic, all));
  }
  const isNoted = await storeRows(provider, writes).then(() => true, unlessFull);
  // A full storage can still delete the mark. It returns with the notes, if the rows make room.
  const mark = isNoted ? undefined : await marks.find(notedFromKey(table));
  if (mark?.note !== undefined) {
    await marks.remove([mark]);
    writes.push(marks.row(mark.topic, mark.note));
  }
  const removed = await removeAll(store, table, ids);
  const rest = expiring.row(key, [...pending.difference(new Set(ids))]);
  await storeRows(provider, isNoted ? [rest] : [rest, ...writes.slice(1)]).catch(unlessFull);
  return removed;
}

/** Drops the notes of buckets that are gone or `settled`, since other rows may fill them anew. */
export async function pruneExpired(
  provider: Provider,
  kept: KeptRollup,
  settled?: Groups<Set<number>>,
): Promise<void> {
  let stored: Groups<Set<number>> | undefined;
  for await (const { items, keep } of expiredIn(provider, kept)) {
    stored ??= await kept.storedBuckets(EVERY_ROW);
    await keep(
      items.filter(([group, bucket]) =>
        stored!.of(group).has(bucket) && !settled?.of(group).has(bucket)
      ),
    );
  }
}

/** A full storage must not stop a deletion, which is the way to make room. */
export function unlessFull(error: unknown): undefined {
  if (!(error instanceof StorageFailure && error.kind === "full")) throw error;
}
