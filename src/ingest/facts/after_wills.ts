/**
 * Applies Wills to a query for last values. A Will outranks what arrived before it, and the sender's
 * next message outranks the Will. So if a series' newest row by time is not later than its sender's
 * last Will by arrival, the row that arrived last is the answer.
 */
import { columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import type { Cell, IngestScan, ScannedRow } from "../../storage/ingest.ts";
import { matches } from "../../topics/filter.ts";
import { inOrder } from "../queries/collectors.ts";
import type { ScanReader } from "../queries/unset_clocks.ts";
import type { KnownWill, TableWills } from "./wills.ts";

/** A longer list of topics is no faster than a walk through all of them. */
const MOST_LISTED = 500;

/** Returns the row that answers for a series, given its newest row by time. */
export type Outranking = (group: readonly Cell[], newest: ScannedRow) => ScannedRow;

/**
 * @param wills with their ids
 * @param scan the query's scan for the newest rows by time
 */
export async function outranking(
  wills: TableWills,
  table: IngestTable,
  scan: IngestScan,
  read: ScanReader,
): Promise<Outranking | undefined> {
  const { newestBy: by = [], present, filter, time, to = Infinity } = scan;
  const ofPayload = columnsOf(table).filter(({ source }) => "path" in source).map(({ name }) =>
    name
  );
  const devices = by.filter((name) => ofPayload.includes(name));
  const needed = ofPayload.filter((name) => name === present || devices.includes(name));
  // A death ends all values of its sender. Any other Will speaks only of those that it has.
  const applies = ({ id, receivedAt, topic, note: { isDeath, columns } }: KnownWill) =>
    Boolean(id) && receivedAt < to &&
    (isDeath || matches(filter ?? topic, topic) && needed.every((name) => columns.includes(name)));
  const all = [...wills.values().filter(applies)];
  if (all.length === 0) return undefined;

  // Where devices share a topic, its last Will stands for the earlier ones of the other devices.
  const isShared = (will: KnownWill) => devices.length > 0 && !will.note.isDeath;
  const isListed = all.length <= MOST_LISTED && !all.some(({ note }) => note.isDeath) &&
    !scan.among.has("_topic");
  const earliest = all.reduce((at, { receivedAt }) => Math.min(at, receivedAt), Infinity);
  const arrivals: IngestScan = {
    ...scan,
    among: isListed ? new Map(scan.among).set("_topic", all.map(({ topic }) => topic)) : scan.among,
    time: "_received_at",
    from: all.some(isShared) ? undefined : earliest,
    columns: [...scan.columns, "_topic", time],
    newestBy: [...new Set(["_topic", ...by])],
  };
  const series = new Map<string, { last: ScannedRow; willId: number }>();
  for await (const rows of read(arrivals)) {
    for (const row of rows) {
      const will = wills.ofSender(row.at(-2) as string);
      if (will === undefined || !applies(will) || row[0] < will.id! && !isShared(will)) continue;
      if (Number(row.at(-1)) >= to) continue;
      const key = JSON.stringify(row.slice(2, 2 + by.length));
      const { last = row, willId = 0 } = series.get(key) ?? {};
      series.set(key, {
        last: inOrder(row, last) > 0 ? row : last,
        willId: Math.max(willId, will.id!),
      });
    }
  }
  return (group, newest) => {
    const found = series.get(JSON.stringify(group));
    if (found === undefined || newest[0] > found.willId) return newest;
    const [id, receivedAt, ...cells] = found.last;
    const own = cells.at(-1);
    return [id, typeof own === "number" ? own : receivedAt, ...cells.slice(0, -2)];
  };
}
