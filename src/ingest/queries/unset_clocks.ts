/**
 * Finds out whether an answer lacks rows because they are dated before 1975. It reads only the
 * witnesses, which are the rows that `UndatedSpans` names, so that a note never costs a scan.
 */
import type { IngestScan, ScannedRow } from "../../storage/contract/ingest.ts";
import { FIRST_VALID_TIME } from "../../storage/tables/times.ts";
import { EVERY_ROW } from "../maintenance/removal.ts";
import { inOrder } from "./collectors.ts";
import { groupOf } from "./figure_sink.ts";
import type { TableQuery } from "./query.ts";

export const NOTE_ON_UNSET_CLOCK =
  "This answer may lack readings from a device or gateway whose clock was not set. " +
  "They are dated far in the past, usually in 1970.";

export type ScanReader = (scan: IngestScan) => AsyncIterable<readonly ScannedRow[]>;

/** Returns false if the query's range has the times of unset clocks, or no later ones. */
export function mayLackUndatedRows({ kind, from = -Infinity, to = Infinity }: TableQuery): boolean {
  return to > FIRST_VALID_TIME && (kind === "last" || from > -Infinity);
}

/** Yields the witnesses that `scan` would choose if they had their right times. */
async function* chosenWitnesses(
  scan: IngestScan,
  witnesses: readonly number[],
  read: ScanReader,
): AsyncIterable<ScannedRow> {
  const asked = scan.among.get("_received_at")?.map(Number);
  const times = witnesses.filter((at) => asked?.includes(at) ?? true);
  if (times.length === 0) return;
  const among = new Map(scan.among).set("_received_at", times);
  const undated = { ...scan, among, from: undefined, to: FIRST_VALID_TIME };
  for await (const rows of read({ ...undated, newestBy: undefined, aggregated: undefined })) {
    yield* rows;
  }
}

/** @param scan the scan with which the query reads its table */
export async function rangeLacksUndatedRows(
  { values, from = -Infinity }: TableQuery,
  scan: IngestScan,
  witnesses: readonly number[],
  read: ScanReader,
): Promise<boolean> {
  const columns = ["_topic", "_received_at", ...values];
  /** By topic, the last row whose time of receipt is undated too. */
  const lastIds = new Map<string, number>();
  for await (const row of chosenWitnesses({ ...scan, columns }, witnesses, read)) {
    const [id, time, topic, received, ...cells] = row;
    const isEmpty = cells.length > 0 && cells.every((cell) => cell === null);
    if (time >= from || isEmpty) continue;
    if (Number(received) >= FIRST_VALID_TIME) return true;
    lastIds.set(`${topic}`, Math.max(id, lastIds.get(`${topic}`) ?? 0));
  }
  if (lastIds.size === 0) return false;
  // Such a row is not missed if it arrived before a row that is older than the range.
  const older = read({
    ...EVERY_ROW,
    table: scan.table,
    time: "_received_at",
    from: FIRST_VALID_TIME,
    to: from,
    among: new Map([["_topic", [...lastIds.keys()]]]),
    columns: ["_topic"],
    newestBy: ["_topic"],
  });
  for await (const rows of older) {
    for (const [id, , topic] of rows) if (id > lastIds.get(`${topic}`)!) lastIds.delete(`${topic}`);
  }
  return lastIds.size > 0;
}

/** Watches a scan for last values, which lacks an undated row that arrived after its series' last. */
export class LaterUndatedRows {
  readonly #series = new Map<string, { undatedId: number; newest?: ScannedRow }>();

  private constructor(private readonly groupColumns: number) {}

  static async of(
    scan: IngestScan,
    by: readonly string[],
    witnesses: readonly number[],
    read: ScanReader,
  ): Promise<LaterUndatedRows> {
    const later = new LaterUndatedRows(by.length);
    for await (const row of chosenWitnesses({ ...scan, columns: by }, witnesses, read)) {
      const key = later.#keyOf(row);
      later.#series.set(key, {
        undatedId: Math.max(row[0], later.#series.get(key)?.undatedId ?? 0),
      });
    }
    return later;
  }

  /** Takes each row of the scan. */
  add(row: ScannedRow): void {
    const series = this.#series.size === 0 ? undefined : this.#series.get(this.#keyOf(row));
    if (series !== undefined && inOrder(row, series.newest ?? row) >= 0) series.newest = row;
  }

  get exist(): boolean {
    return this.#series.values().some(({ undatedId, newest }) => undatedId > (newest?.[0] ?? 0));
  }

  #keyOf(row: ScannedRow): string {
    return JSON.stringify(groupOf(row, this.groupColumns));
  }
}
