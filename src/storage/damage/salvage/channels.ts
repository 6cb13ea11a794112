/** Works out each channel's counters from all that has survived, and fills the gaps of its log. */
import { DEAD_LETTER_SUFFIX } from "../../../topics/dead_letter.ts";
import { rangesEnd, readRanges } from "../../sessions/acknowledged_ranges.ts";
import { BROADCAST_LOG, type StoreKind } from "../../contract.ts";
import { lost } from "../../logs/erased.ts";
import { ownGapsOf } from "../../logs/gaps.ts";
import { IN_BROADCAST_LOG } from "../../sessions/in_flight.ts";
import { FIRST_OFFSET, type Offset } from "../../record.ts";
import { FURTHEST_READER, LOG_BYTES } from "../../sqlite/workers/bookkeeping/missing_records.ts";
import { cached, iterate } from "../../sqlite/workers/connection/statements.ts";
import { WILD_OFFSET } from "./sound_rows.ts";
import { MISSING, namesOf, type Salvaging } from "./table_copy.ts";
import { insertWithChecksum } from "../../sqlite/checksums/tables.ts";
import {
  columnNames,
  messageCells,
  RECORD_FIELDS,
  TABLE_OF_KIND,
} from "../../database/columns/message_fields.ts";

/** No record with its index entry is smaller, which bounds the length of a log. */
const LEAST_RECORD_BYTES = 32;

const STORED_LAST = "SELECT next - 1 AS offset FROM channels WHERE name = ?1";
const STORED_FLOOR = "SELECT floor AS offset FROM channels WHERE name = ?1";

const MISSING_OFFSETS =
  `SELECT b AS offset FROM ${MISSING} WHERE of IN ('records', 'queue_items') ` +
  `AND a = ?1 AND typeof(b) = 'integer' AND b BETWEEN 1 AND ${WILD_OFFSET}`;

/** The offsets of channel ?1 that other rows show as used. */
const USED = `SELECT saguin_end_of(offset, beyond) - 1 AS offset FROM positions WHERE channel = ?1
  UNION ALL SELECT offset FROM session_inflight WHERE iif(${IN_BROADCAST_LOG},
    ?1 = '${BROADCAST_LOG}', instr(share_group || '/', '$channel/' || ?1 || '/') = 1)
  UNION ALL SELECT cursor - 1 FROM share_groups WHERE ?1 = '${BROADCAST_LOG}'
  UNION ALL SELECT offset FROM share_returned WHERE ?1 = '${BROADCAST_LOG}'`;

const DEAD_JOBS = "SELECT CAST(value ->> 1 AS INTEGER) AS offset " +
  "FROM records, json_each(iif(json_valid(headers), headers, NULL)) " +
  `WHERE channel = ?1 || '${DEAD_LETTER_SUFFIX}' ` +
  "AND iif(type = 'array', value ->> 0, NULL) = 'saguin-dlq-offset'";

/**
 * Retention leaves behind the rows that damage keeps it from deleting. A record just below the floor
 * suggests a garbled floor instead, so then they stay.
 */
const DELETE_PASSED = `DELETE FROM records WHERE channel = ?1 AND offset < (
  SELECT floor FROM channels WHERE name = ?1 AND floor <= next
  AND NOT EXISTS (SELECT 1 FROM records WHERE channel = ?1 AND offset = floor - 1))`;

export function repairChannels(salvaging: Salvaging): void {
  const { target } = salvaging;
  target.function(
    "saguin_end_of",
    (offset, beyond) => rangesEnd(offset as Offset, readRanges(beyond).acknowledgedRanges),
  );
  removeStrays(salvaging);
  for (const [name, kind] of findChannels(salvaging)) repairChannel(salvaging, name, kind);
}

/** A channel's own row may be lost, so other rows can name it too. The first source says its kind. */
function findChannels({ target, losses }: Salvaging): Map<string, StoreKind> {
  const kinds = new Map<string, StoreKind>();
  const add = (kind: string, select: string) => {
    for (const name of namesOf(target, select)) {
      if (!kinds.has(name)) kinds.set(name, kind as StoreKind);
    }
  };
  for (const kind in TABLE_OF_KIND) add(kind, `SELECT name FROM channels WHERE kind = '${kind}'`);
  for (const [kind, table] of Object.entries(TABLE_OF_KIND)) {
    add(kind, `SELECT DISTINCT channel AS name FROM ${table}`);
    if (!losses.touches("channels")) continue;
    add(kind, `SELECT DISTINCT a AS name FROM ${MISSING} WHERE of = '${table}' AND a GLOB '?*'`);
  }
  add("append", "SELECT DISTINCT channel AS name FROM positions");
  add("append", `SELECT '${BROADCAST_LOG}' AS name FROM sessions LIMIT 1`);
  // An empty queue may have left only its dead letters.
  for (const name of [...kinds.keys()].filter((name) => name.endsWith(DEAD_LETTER_SUFFIX))) {
    const queue = name.slice(0, -DEAD_LETTER_SUFFIX.length);
    if (!kinds.has(queue) && cached(target, DEAD_JOBS).get(queue)) kinds.set(queue, "queue");
  }
  return kinds;
}

/** A row is garbled or long deleted if both the counters and the old index speak against it. */
function removeStrays({ file, target, losses }: Salvaging): void {
  for (const table of [TABLE_OF_KIND.append, TABLE_OF_KIND.queue]) {
    const indexed = `SELECT 1 FROM ${table} WHERE channel = ? AND offset = ?`;
    target.function("saguin_is_stray", (channel, offset) => {
      // An index that cannot be read speaks against no row.
      const isStray = file.unlessUnreadable(() =>
        !cached(file.database, indexed).get(channel, offset)
      );
      return isStray ? 1 : 0;
    });
    const { changes } = target.prepare(
      `DELETE FROM ${table} WHERE rowid IN (SELECT t.rowid FROM ${table} t ` +
        "LEFT JOIN channels ON name = channel " +
        "WHERE iif(offset >= floor AND offset < next, 0, saguin_is_stray(channel, offset)))",
    ).run();
    if (changes > 0) losses.unsure.add(table);
  }
}

interface SalvagedChannel {
  readonly name: string;
  readonly kind: StoreKind;
  readonly table: string;
  /** True for an `append` channel or a bridge's buffer, whose lost records get placeholders. */
  readonly isLog: boolean;
  /** The SQL condition for an `offset` that is not garbled. */
  readonly possible: string;
}

interface RepairedCounters {
  readonly next: Offset;
  readonly floor: Offset;
  /** Below this offset, a gap in a log is no loss. */
  readonly gaplessFrom: Offset;
  /** True if the stored `next` was missing or garbled. */
  readonly wereLost: boolean;
}

function repairChannel(salvaging: Salvaging, name: string, kind: StoreKind): void {
  const { target, losses } = salvaging;
  const table = TABLE_OF_KIND[kind];
  const isLog = kind === "append" && name !== BROADCAST_LOG;
  cached(target, DELETE_PASSED).run(name);
  const [least, most] = isLog ? possibleOffsets(salvaging, name) : [0, WILD_OFFSET];
  const channel = { name, kind, table, isLog, possible: `offset BETWEEN ${least} AND ${most}` };
  removeWrongRows(salvaging, channel);

  const { next, floor, gaplessFrom, wereLost } = countersOf(salvaging, channel);
  if (wereLost) losses.withoutCounters.push(name);
  if (isLog) {
    fillGaps(salvaging, name, gaplessFrom, next);
  } else {
    countMissing(salvaging, channel);
    const wasUsed = next > FIRST_OFFSET || wereLost;
    if (wasUsed && losses.unsure.has(table)) losses.doubtChannel(name);
  }
  cached(target, `DELETE FROM ${MISSING} WHERE of = ? AND a = ?`).run(table, name);
  const bytes = kind === "append" ? LOG_BYTES : 0;
  cached(target, `REPLACE INTO channels VALUES (?1, ?2, ?3, ?4, (${bytes}))`)
    .run(name, kind, next, floor);
}

/** Removes the rows with garbled offsets, and the jobs that are dead letters already. */
function removeWrongRows({ target }: Salvaging, channel: SalvagedChannel): void {
  const { name, kind, table, possible } = channel;
  const wrong = [`NOT ${possible}`];
  if (kind === "queue") wrong.push(`offset IN (${DEAD_JOBS})`);
  cached(target, `DELETE FROM ${table} WHERE channel = ?1 AND (${wrong.join(" OR ")})`).run(name);
}

function countersOf({ target, losses }: Salvaging, channel: SalvagedChannel): RepairedCounters {
  const { name, kind, table, isLog, possible } = channel;
  /** Returns undefined if `select` has no possible offset. */
  const find = (end: "min" | "max", select: string): Offset | undefined => {
    const sql = `SELECT ${end}(offset) AS n FROM (${select}) WHERE ${possible}`;
    return cached(target, sql).get(name)!.n as Offset | null ?? undefined;
  };
  const rows = `SELECT offset FROM ${table} WHERE channel = ?1`;
  const lastCounted = find("max", STORED_LAST);
  const lastRow = find("max", rows);
  const wereLost = lastCounted === undefined;

  // No offset may be given out twice, so every trace of one counts.
  const used = [lastCounted, lastRow, find("max", USED)];
  if (wereLost) used.push(find("max", MISSING_OFFSETS));
  if (kind === "queue") used.push(find("max", DEAD_JOBS));
  const next = Math.max(0, ...known(used)) + 1;

  const hasAllRows = isLog && !losses.unsure.has(table) &&
    !cached(target, MISSING_OFFSETS).get(name);
  // A bridge's buffer has itself deleted what is missing below its reader.
  const deletesSent = hasAllRows && ownGapsOf(name) === "behind readers";
  const sentUpTo = (deletesSent ? find("max", FURTHEST_READER) : undefined) ?? -Infinity;
  // Counters that went back have an older floor too, and retention has deleted what lay above it.
  const wentBack = hasAllRows && !wereLost && lastRow !== undefined && lastRow > lastCounted;

  // The floor lies below the first row only if records in between may be lost.
  let floor = Math.min(next, find("min", rows) ?? next);
  if (wereLost && kind !== "append") {
    floor = FIRST_OFFSET;
  } else if (!wentBack && name !== BROADCAST_LOG) {
    const formerFloors = [find("min", STORED_FLOOR)];
    if (wereLost) formerFloors.push(find("min", MISSING_OFFSETS));
    for (const former of known(formerFloors)) floor = Math.min(floor, Math.max(former, sentUpTo));
  }
  return { next, floor, gaplessFrom: Math.max(floor, sentUpTo), wereLost };
}

function known(offsets: readonly (Offset | undefined)[]): Offset[] {
  return offsets.filter((offset) => offset !== undefined);
}

/** Counts the lost records that an index has named. That of a `latest` channel has no offsets. */
function countMissing({ target, losses }: Salvaging, { name, kind, table }: SalvagedChannel): void {
  if (kind === "latest") {
    const select = `SELECT 1 FROM ${MISSING} WHERE of = ? AND a = ?`;
    for (const _ of iterate(target, select, [table, name])) losses.addRecords(name, 1);
    return;
  }
  for (const { offset } of iterate(target, `${MISSING_OFFSETS} ORDER BY 1`, [name])) {
    losses.addRecords(name, 1, offset as Offset);
  }
}

/** An offset is garbled if the file could not hold all records from there to the log's middle. */
function possibleOffsets({ file, target }: Salvaging, name: string): [Offset, Offset] {
  const records = "FROM records WHERE channel = ?1";
  const middle = cached(
    target,
    `SELECT coalesce(
      (SELECT next FROM channels WHERE name = ?1 AND next - floor BETWEEN 0 AND ?2),
      (SELECT offset ${records} ORDER BY 1 LIMIT 1 OFFSET (SELECT (count(*) - 1) / 2 ${records})),
      (SELECT floor FROM channels WHERE name = ?1), (${MISSING_OFFSETS}),
      (SELECT max(offset) FROM positions WHERE channel = ?1), 0) AS n`,
  );
  const reach = Math.ceil(file.bytes / LEAST_RECORD_BYTES);
  const offset = middle.get(name, reach)!.n as Offset;
  return [offset - reach, offset + reach];
}

function fillGaps(salvaging: Salvaging, name: string, floor: Offset, next: Offset): void {
  const { target, losses } = salvaging;
  const first = (where: string, from: Offset) =>
    cached(
      target,
      `SELECT offset, timestamp FROM records r WHERE channel = ?1 AND ${where} LIMIT 1`,
      "bigints",
    ).get(name, from) as { offset: bigint; timestamp: bigint } | undefined;
  const endsRun = "NOT EXISTS (SELECT 1 FROM records WHERE channel = ?1 AND offset = r.offset + 1)";
  const names = ["channel", "offset", ...columnNames(RECORD_FIELDS)];
  const insert = cached(target, `INSERT ${insertWithChecksum(target, "records", names)}`);
  let timeBefore = BigInt(Date.now()) * 1_000_000n;
  for (let at = floor; at < next;) {
    const after = first("offset >= ?2 ORDER BY offset", at);
    const end = Number(after?.offset ?? next);
    const placeholder = messageCells(RECORD_FIELDS, lost(after?.timestamp ?? timeBefore));
    if (at < end) losses.addRecords(name, end - at, at);
    losses.placeholders += end - at;
    for (; at < end; at++) insert.run(name, at, ...placeholder);
    const last = first(`offset >= ?2 AND ${endsRun} ORDER BY offset`, at);
    if (last === undefined) return;
    at = Number(last.offset) + 1;
    timeBefore = last.timestamp;
  }
}
