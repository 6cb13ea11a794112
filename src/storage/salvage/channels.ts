/** Works out each channel's counters from all that has survived, and fills the gaps of its log. */
import { DEAD_LETTER_SUFFIX } from "../../topics/dead_letter.ts";
import { rangesEnd, readRanges } from "../acknowledged_ranges.ts";
import { BROADCAST_LOG, type StoreKind } from "../contract.ts";
import { lost } from "../erased.ts";
import { ownGapsOf } from "../gaps.ts";
import { IN_BROADCAST_LOG } from "../in_flight.ts";
import { TABLES } from "../check/check_database.ts";
import { columns } from "../migrate/database_import.ts";
import { FIRST_OFFSET, type Offset } from "../record.ts";
import { FURTHEST_READER, LOG_BYTES } from "../sqlite/workers/missing_records.ts";
import { MESSAGE_COLUMNS } from "../sqlite/workers/schema.ts";
import { cached, iterate } from "../sqlite/workers/statements.ts";
import { unlessUnreadable } from "./key_ranges.ts";
import { WILD_OFFSET } from "./sound_rows.ts";
import { MISSING, namesOf, type Salvaging } from "./table_copy.ts";
import { insertWithChecksum } from "../sqlite/checksums/tables.ts";

/** No record with its index entry is smaller, which bounds the length of a log. */
const LEAST_RECORD_BYTES = 32;

const MISSING_OFFSETS =
  `SELECT b AS offset FROM ${MISSING} WHERE of IN ('records', 'queue_items') ` +
  `AND a = ?1 AND typeof(b) = 'integer' AND b BETWEEN 1 AND ${WILD_OFFSET}`;

/** The offsets of channel ?1 that other rows show as used. */
const USED = `SELECT saguin_end_of(offset, beyond) - 1 AS offset FROM positions WHERE channel = ?1
  UNION ALL SELECT offset FROM session_inflight WHERE iif(${IN_BROADCAST_LOG},
    ?1 = '${BROADCAST_LOG}', instr(share_group || '/', '$channel/' || ?1 || '/') = 1)
  UNION ALL SELECT cursor - 1 FROM share_groups WHERE ?1 = '${BROADCAST_LOG}'
  UNION ALL SELECT offset FROM share_returned WHERE ?1 = '${BROADCAST_LOG}'`;

const DEAD_JOBS =
  "SELECT CAST(value ->> 1 AS INTEGER) AS offset FROM records, json_each(headers) " +
  `WHERE channel = ?1 || '${DEAD_LETTER_SUFFIX}' AND value ->> 0 = 'saguin-dlq-offset'`;

/**
 * Retention leaves behind the rows that damage keeps it from deleting. A record just below the floor
 * suggests a garbled floor instead, so then they stay.
 */
const DELETE_PASSED = `DELETE FROM records WHERE channel = ?1 AND offset < (
  SELECT floor FROM channels WHERE name = ?1 AND floor <= next
  AND NOT EXISTS (SELECT 1 FROM records WHERE channel = ?1 AND offset = floor - 1))`;

export function repairChannels(salvaging: Salvaging): void {
  const { target, losses } = salvaging;
  target.function(
    "saguin_end_of",
    (offset, beyond) => rangesEnd(offset as Offset, readRanges(beyond).acknowledgedRanges),
  );
  removeStrays(salvaging);
  const kinds = new Map<string, StoreKind>();
  const add = (kind: string, select: string) => {
    for (const name of namesOf(target, select)) {
      if (!kinds.has(name)) kinds.set(name, kind as StoreKind);
    }
  };
  for (const kind in TABLES) add(kind, `SELECT name FROM channels WHERE kind = '${kind}'`);
  for (const [kind, table] of Object.entries(TABLES)) {
    add(kind, `SELECT DISTINCT channel AS name FROM ${table}`);
    if (!losses.touches("channels")) continue;
    add(kind, `SELECT DISTINCT a AS name FROM ${MISSING} WHERE of = '${table}' AND a GLOB '?*'`);
  }
  add("append", "SELECT DISTINCT channel AS name FROM positions");
  add("append", `SELECT '${BROADCAST_LOG}' AS name FROM sessions LIMIT 1`);
  for (const name of [...kinds.keys()].filter((name) => name.endsWith(DEAD_LETTER_SUFFIX))) {
    const queue = name.slice(0, -DEAD_LETTER_SUFFIX.length);
    if (!kinds.has(queue) && cached(target, DEAD_JOBS).get(queue)) kinds.set(queue, "queue");
  }
  for (const [name, kind] of kinds) repairChannel(salvaging, name, kind);
}

/** A row is garbled or long deleted if both the counters and the old index speak against it. */
function removeStrays({ file, target, losses }: Salvaging): void {
  for (const table of [TABLES.append, TABLES.queue]) {
    const indexed = `SELECT 1 FROM ${table} WHERE channel = ? AND offset = ?`;
    target.function(
      "saguin_is_stray",
      (channel, offset) =>
        Number(
          unlessUnreadable(() => !cached(file.database, indexed).get(channel, offset)) ?? false,
        ),
    );
    const { changes } = target.prepare(
      `DELETE FROM ${table} WHERE rowid IN (SELECT t.rowid FROM ${table} t ` +
        "LEFT JOIN channels ON name = channel " +
        "WHERE iif(offset >= floor AND offset < next, 0, saguin_is_stray(channel, offset)))",
    ).run();
    if (changes > 0) losses.unsure.add(table);
  }
}

function repairChannel(salvaging: Salvaging, name: string, kind: StoreKind): void {
  const { target, losses } = salvaging;
  const table = TABLES[kind];
  const isLog = kind === "append" && name !== BROADCAST_LOG;
  const rows = `SELECT offset FROM ${table} WHERE channel = ?1`;
  const counter = (sql: string) => `SELECT ${sql} AS offset FROM channels WHERE name = ?1`;
  cached(target, DELETE_PASSED).run(name);
  const [least, most] = isLog ? possibleOffsets(salvaging, name) : [0, WILD_OFFSET];
  const possible = `offset BETWEEN ${least} AND ${most}`;
  const find = (end: "min" | "max", selects: string[]) =>
    selects.flatMap((select) =>
      cached(target, `SELECT ${end}(offset) AS n FROM (${select}) WHERE ${possible}`)
        .get(name)!.n as Offset | null ?? []
    );
  const dead = kind === "queue" ? [DEAD_JOBS] : [];
  const wrong = [`NOT ${possible}`, ...dead.map((jobs) => `offset IN (${jobs})`)].join(" OR ");
  cached(target, `DELETE FROM ${table} WHERE channel = ?1 AND (${wrong})`).run(name);
  const counted = find("max", [counter("next - 1")]);
  if (counted.length === 0) losses.withoutCounters.push(name);
  const missing = counted.length === 0 ? [MISSING_OFFSETS] : [];
  const next = Math.max(0, ...counted, ...find("max", [rows, USED, ...missing, ...dead])) + 1;
  const hasAllRows = isLog && !losses.unsure.has(table) &&
    !cached(target, MISSING_OFFSETS).get(name);
  // Counters that went back have an older floor too, and retention has deleted what lay above it.
  const wentBack = hasAllRows && counted.length > 0 && find("max", [rows])[0] > counted[0];
  const sent = hasAllRows && ownGapsOf(name) === "behind readers"
    ? find("max", [FURTHEST_READER])
    : [];
  const stored = wentBack ? [] : find("min", [counter("floor"), ...missing]);
  const lowest = Math.min(next, ...find("min", [rows]));
  const floors = name === BROADCAST_LOG ? [] : stored.map((floor) => Math.max(floor, ...sent));
  const unknown = kind !== "append" && counted.length === 0;
  const floor = unknown ? FIRST_OFFSET : Math.min(lowest, ...floors);
  if (isLog) fillGaps(salvaging, name, Math.max(floor, ...sent), next);
  else if (kind === "latest") {
    const select = `SELECT 1 FROM ${MISSING} WHERE of = ? AND a = ?`;
    for (const _ of iterate(target, select, [table, name])) losses.addRecords(name, 1);
  } else {
    for (const { offset } of iterate(target, `${MISSING_OFFSETS} ORDER BY 1`, [name])) {
      losses.addRecords(name, 1, offset as Offset);
    }
  }
  const wasUsed = next > FIRST_OFFSET || counted.length === 0;
  if (!isLog && wasUsed && losses.unsure.has(table)) losses.doubtChannel(name);
  cached(target, `DELETE FROM ${MISSING} WHERE of = ? AND a = ?`).run(table, name);
  const bytes = kind === "append" ? LOG_BYTES : 0;
  cached(target, `REPLACE INTO channels VALUES (?1, ?2, ?3, ?4, (${bytes}))`)
    .run(name, kind, next, floor);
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
  const names = `channel, offset, topic, ${MESSAGE_COLUMNS}, group_copy`.split(", ");
  const insert = cached(target, `INSERT ${insertWithChecksum(target, "records", names)}`);
  let timeBefore = BigInt(Date.now()) * 1_000_000n;
  for (let at = floor; at < next;) {
    const after = first("offset >= ?2 ORDER BY offset", at);
    const end = Number(after?.offset ?? next);
    const placeholder = lost(after?.timestamp ?? timeBefore);
    if (at < end) losses.addRecords(name, end - at, at);
    losses.placeholders += end - at;
    for (; at < end; at++) insert.run(name, at, placeholder.topic, ...columns(placeholder), 0);
    const last = first(`offset >= ?2 AND ${endsRun} ORDER BY offset`, at);
    if (last === undefined) return;
    at = Number(last.offset) + 1;
    timeBefore = last.timestamp;
  }
}
