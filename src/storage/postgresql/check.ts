/**
 * Checks that the tables of a schema are consistent with each other. The check reads one snapshot
 * and writes nothing.
 */
import type { ChannelCounters } from "../channels/channel_data.ts";
import { VHOST_PREFIX } from "../contract/amqp.ts";
import { TABLE_OF_KIND } from "../database/columns/message_fields.ts";
import { IN_BROADCAST_LOG } from "../sessions/in_flight.ts";
import { quoted } from "../../config/ingest/names.ts";
import { DEAD_LETTER_SUFFIX } from "../../topics/dead_letter.ts";
import { rangesEnd, readRanges } from "../sessions/acknowledged_ranges.ts";
import { OffsetCheck } from "../damage/check/entries.ts";
import { NoteCheck } from "../damage/check/notes.ts";
import { FAULT, type Fault, faultSql, IN_LOG, none } from "../damage/check/faults.ts";
import {
  type CheckedCounts,
  CheckFindings,
  type CheckReport,
  countChannels,
} from "../damage/check/report.ts";
import {
  type CountedBucket,
  RollupCheck,
  rollupScans,
  STORED_ROLLUPS,
} from "../damage/check/rollups.ts";
import { checkReference, referenceIn, referencesSql } from "../damage/check/shared_payloads.ts";
import { BROADCAST_LOG, RETAINED } from "../contract.ts";
import { BRIDGE_NOTES, holdsNotes } from "../notes/rows.ts";
import { parseHeaders, parseProperties } from "../database/columns/message_text.ts";
import { parseWill, storedLogin } from "../database/columns/session_text.ts";
import { ERASED_TOPIC } from "../logs/erased.ts";
import { Segment, SEGMENT_RECORDS, segmentOf } from "../index/segment.ts";
import { SELECT_NOTES } from "../notes/catalogue.ts";
import { recordSize } from "../record.ts";
import { findServer, placeOf, type Target } from "./client/connection.ts";
import { storageFailure } from "./client/failures.ts";
import { hasTables, storedVersion } from "./schema/schema.ts";
import { piecesOf, type ResultRow, rowsOf, type Runner } from "./client/statement.ts";
import { ingestTablesIn } from "./tables/schema.ts";
import { REFUSE_UNFINISHED } from "./schema/unfinished.ts";
import { reportProgressFaults } from "../damage/check/filter_progress.ts";
import { repairsOf, STORED_PROGRESS } from "../database/start/progress_repairs.ts";

const PIECE = 5_000;
const NOTES_A_PIECE = 256;

const LOG_NEXT = `(SELECT next FROM channels WHERE name = '${BROADCAST_LOG}')`;
const noExchange = (column: string) =>
  `regexp_replace(${column}, '^${VHOST_PREFIX}[^/]*/', '') !~ '^amq[.]' AND ${
    none(`amqp_exchange WHERE name = ${column}`)
  }`;

/** A row with the `fault` is reported, unless `wrong` is given and returns false for it. */
type TableFinding = readonly [
  kind: string,
  shown: string,
  fault: Fault,
  wrong?: (row: ResultRow) => boolean,
];

const FINDINGS: readonly TableFinding[] = [
  ...[...Object.entries(TABLE_OF_KIND), ["append", "positions"], ["%", "held_publishes"]].map((
    [kind, table],
  ): TableFinding => [
    "has rows of no channel of its type",
    "DISTINCT channel",
    [table, none(`channels WHERE name = channel AND kind LIKE '${kind}'`)],
  ]),
  ["holds a retained value that says nothing", "topic", [
    "latest_values",
    `channel = '${RETAINED}' AND length(payload) = 0`,
  ]],
  ["has jobs with an impossible history", 'channel, "offset"', [
    "queue_items",
    "attempts < 0 OR (attempts > 0) <> (first_delivered > 0) OR (attempts > 0) <> (last_delivered > 0)",
  ]],
  ["has jobs that are dead letters too", 'channel, "offset"', [
    "queue_items",
    `(channel || '${DEAD_LETTER_SUFFIX}', "offset"::text) IN
      (SELECT channel, substring(headers FROM '"saguin-dlq-offset","([0-9]+)"') FROM records WHERE headers IS NOT NULL)`,
  ]],
  [
    "has positions outside their channel",
    'channel, reader, "offset", beyond, (SELECT next FROM channels WHERE name = channel)',
    ["positions", "true"],
    ([, , offset, acknowledgedRanges, next]) =>
      offset < 1 || rangesEnd(offset, readRanges(acknowledgedRanges).acknowledgedRanges) > next,
  ],
  ["has cursors of no session", "reader", FAULT.cursorOfNoSession],
  ["has sessions without a cursor in the broadcast log", "client", FAULT.sessionWithoutCursor],
  ["has more in flight than a window", "client", [
    "sessions",
    '"window" < (SELECT count(*) FROM session_inflight WHERE client = t.client)',
  ]],
  [
    "has a damaged Will or login",
    "client, '', will, login",
    ["sessions", "true"],
    ([client, , will, login]) =>
      isDamaged(() => [parseWill(will), login && storedLogin(client, login)]),
  ],
  [
    "has damaged subscriptions",
    "client, filter, options",
    ["saguin_subscriptions", "true"],
    ([, , options]) => isDamaged(() => JSON.parse(options)),
  ],
  ["has messages of no session", "client, packet", FAULT.inFlightOfNoSession],
  ["has impossible messages", "client, packet", [
    "session_inflight",
    "qos NOT IN (1, 2) OR state NOT IN ('sent', 'received')",
  ]],
  ["has cursors past the broadcast log", "name, cursor", ["share_groups", `cursor > ${LOG_NEXT}`]],
  ["has groups without a member", "name", [
    "share_groups",
    none("saguin_subscriptions WHERE filter = name"),
  ]],
  ["has messages of no group, or past the log", "*", [
    "share_returned",
    `"offset" >= ${LOG_NEXT} OR ${none("share_groups WHERE name = share_group")}`,
  ]],
  ["has messages of no queue", "queue_id, seq", FAULT.messageOfNoQueue],
  ["has impossible messages", "queue_id, seq", [
    "amqp_msg",
    "length(props) < 2 OR priority NOT BETWEEN 0 AND 255 OR ttl_ms < 0",
  ]],
  ["has bindings without an end", "exchange, queue_id", ["amqp_bind", noExchange("exchange")]],
  ["has bindings without an end", "exchange, destination", [
    "saguin_amqp_exchange_bind",
    `${noExchange("exchange")} OR ${noExchange("destination")}`,
  ]],
];

/** Finds deliveries past the end of the log, and those without a record if `tampered` is true. */
function inFlightFinding(tampered: boolean): TableFinding {
  const missing = tampered
    ? none(`records WHERE ${IN_LOG} AND "offset" = t.offset`)
    : `"offset" >= coalesce(${LOG_NEXT}, 0)`;
  const fault: Fault = ["session_inflight", `${IN_BROADCAST_LOG} AND ${missing}`];
  return ["has in flight what the log does not hold", "client, packet", fault];
}

/** For the tables and columns that schema version 2 added. */
const FINDINGS_SINCE_2: readonly TableFinding[] = [
  ["has messages without their body", "queue_id, seq", FAULT.messageWithoutBody],
  ["has bodies of no message", "id", FAULT.bodyOfNoMessage],
];

/**
 * The check also works on a replica, and while a broker is using the schema.
 * @throws StorageFailure
 */
export async function checkPostgresql(target: Target, report: CheckReport): Promise<CheckedCounts> {
  let connection;
  try {
    connection = await findServer(target, {
      anyRole: true,
      prepare: false,
      settings: { statement_timeout: 0 },
    });
    await rowsOf(connection, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY");
    if (!await hasTables(connection)) {
      throw new Error("has no tables of a broker; name another with --schema");
    }
    await connection.run([REFUSE_UNFINISHED]);
    const checked = await check(connection, report);
    await checkRollups(connection, target.schema, report);
    return checked;
  } catch (error) {
    throw storageFailure(error, placeOf(target));
  } finally {
    await connection?.end();
  }
}

async function check(runner: Runner, report: CheckReport): Promise<CheckedCounts> {
  const count = async (table: string) =>
    (await rowsOf(runner, `SELECT count(*) FROM ${quoted(table)}`))[0][0];
  const channels = await rowsOf(
    runner,
    "SELECT name, kind, next, floor, bytes, entries FROM channels ORDER BY 1",
  );
  let entries = 0;
  // `CheckedLog` says what this means.
  let tampered = false;
  for (const row of channels) {
    const checked = await checkChannel(runner, row, report);
    if (!holdsNotes(row[0] as string)) entries += checked.entries;
    if (row[0] === BROADCAST_LOG) tampered = !checked.bytesAgree;
  }
  const sought = [
    ...FINDINGS,
    inFlightFinding(tampered),
    ...await storedVersion(runner) >= 2 ? FINDINGS_SINCE_2 : [],
  ];
  for (const table of await ingestTablesIn(runner)) {
    entries += await count(table);
    sought.push(["has rows of no topic", "_id", [table, "_topic ~ '^$|[+#]'"]]);
  }
  for (const [kind, shown, fault, wrong = () => true] of sought) {
    const [table] = fault;
    report.progress(`table ${table}`);
    const findings = new CheckFindings(report, `table ${table}`);
    for await (const rows of piecesOf(runner, PIECE, faultSql(fault, shown))) {
      for (const row of rows.filter(wrong)) findings.add(kind, row.slice(0, 2).join(" ").trim());
    }
    findings.end();
  }
  await checkSharedPayloads(runner, tampered, report);
  await checkNotes(runner, report);
  await checkProgress(runner, report);
  const names = channels.map(([name]) => String(name));
  return { channels: countChannels(names), entries, sessions: await count("sessions") };
}

async function checkProgress(runner: Runner, report: CheckReport): Promise<void> {
  const repairs = [];
  for await (const rows of piecesOf(runner, NOTES_A_PIECE, STORED_PROGRESS)) {
    repairs.push(...rows.flatMap(repairsOf));
  }
  reportProgressFaults(repairs, report);
}

async function checkNotes(runner: Runner, report: CheckReport): Promise<void> {
  const check = new NoteCheck(report, "table latest_values");
  for await (const rows of piecesOf(runner, NOTES_A_PIECE, SELECT_NOTES)) {
    for (const [store, topic, payload] of rows) check.see(store, { topic, payload });
  }
  check.end();
}

async function checkSharedPayloads(
  runner: Runner,
  tampered: boolean,
  report: CheckReport,
): Promise<void> {
  const digits = "encode(r.payload, 'escape')";
  const sql = referencesSql(digits, `substring(${digits} FROM '^[0-9]{1,18}$')::bigint`);
  const findings = new CheckFindings(report, `channel ${BROADCAST_LOG}`);
  for await (const rows of piecesOf(runner, PIECE, sql)) {
    for (const row of rows) checkReference(referenceIn(row), tampered, findings);
  }
  findings.end();
}

async function checkRollups(runner: Runner, schema: string, report: CheckReport): Promise<void> {
  const columnsOf = async (table: string) =>
    (await rowsOf(
      runner,
      "SELECT attname::text FROM pg_attribute WHERE attrelid = to_regclass(quote_ident($1))",
      table,
    )).map(([name]) => name);
  if ((await columnsOf("saguin_rollups")).length === 0) return;
  const checks: RollupCheck[] = [];
  for (const stored of await rowsOf(runner, STORED_ROLLUPS)) {
    const check = RollupCheck.of(stored, report);
    if (check?.canCompare(await columnsOf(check.table), await columnsOf(check.name))) {
      checks.push(check);
    }
  }
  const compare = async (check: RollupCheck, bucket: CountedBucket | undefined) =>
    bucket && check.compare(bucket, await rowsOf(runner, check.bucketSql(bucket.start)));
  for (const { sql, readers } of rollupScans(checks)) {
    for (const { check } of readers) report.progress(`rollup ${check.name}`);
    for await (const rows of piecesOf(runner, PIECE, sql)) {
      for (const row of rows) {
        for (const { check, places } of readers) await compare(check, check.count(row, places));
      }
    }
  }
  for (const check of checks) {
    await compare(check, check.last);
    const untimed = check.untimedSql();
    check.end(report, untimed && (await rowsOf(runner, untimed))[0][0], schema);
  }
}

/** A stored note of this kind may state its first size. That size counts against no limit. */
function mayHaveStaleSize(channel: string, topic: string): boolean {
  return channel === BRIDGE_NOTES && topic.endsWith("/sent");
}

async function checkChannel(
  runner: Runner,
  [name, kind, next, floor, storedBytes, storedEntries]: ResultRow,
  report: CheckReport,
): Promise<{ entries: number; bytesAgree: boolean }> {
  const channel: ChannelCounters = { name, kind, next, floor };
  const findings = new CheckFindings(report, `channel ${name}`);
  if (!Object.hasOwn(TABLE_OF_KIND, kind)) {
    findings.add("is of no known type", kind);
    return { entries: 0, bytesAgree: true };
  }
  const offsets = new OffsetCheck(channel, findings);
  const select =
    `SELECT "offset", topic, timestamp, message_id, headers, props, length(payload), size
    FROM ${TABLE_OF_KIND[channel.kind]} WHERE channel = $1 ORDER BY 1`;
  let entries = 0;
  let bytes = 0;
  for await (const rows of piecesOf(runner, SEGMENT_RECORDS, select, name)) {
    report.progress(`channel ${name}, ${entries += rows.length} entries so far`);
    for (const [offset, topic, , messageId, headers, props, byteLength, size] of rows) {
      offsets.see(offset);
      bytes += size;
      const damaged = isDamaged(() => {
        parseProperties(props ?? "");
        const counted = recordSize({
          topic,
          messageId,
          headers: parseHeaders(headers ?? ""),
          payload: { byteLength },
        });
        if (counted !== size && !mayHaveStaleSize(name, topic)) {
          findings.add("has entries of another size than they state", `offset ${offset}`);
        }
      });
      if (damaged) findings.add("has damaged headers or properties", `at offset ${offset}`);
    }
    if (kind === "append") await checkSegments(runner, name, rows, findings);
  }
  offsets.end();
  if (kind !== "latest" && storedBytes !== bytes) {
    findings.add("counts its bytes wrongly", `${storedBytes}, not ${bytes}`);
  }
  if (kind !== "append" && storedEntries !== entries) {
    findings.add("counts its entries wrongly", `${storedEntries}, not ${entries}`);
  }
  findings.end();
  return { entries, bytesAgree: storedBytes === bytes };
}

/** Messages after the end of the stored index are skipped, because they may not be indexed yet. */
async function checkSegments(
  runner: Runner,
  channel: string,
  records: ResultRow[],
  findings: CheckFindings,
): Promise<void> {
  for (const [number, own] of Map.groupBy(records, ([offset]) => segmentOf(offset))) {
    const [stored] = await rowsOf(
      runner,
      "SELECT segment, newest, levels FROM saguin_segments WHERE channel = $1 AND segment >= $2 ORDER BY 1 LIMIT 1",
      channel,
      number,
    );
    if (stored === undefined) return;
    const segment = stored[0] === number ? Segment.decode(number, stored[2]) : undefined;
    for (const [offset, topic, time] of own) {
      if (topic === ERASED_TOPIC || time <= stored[1] && segment?.has(offset, topic)) continue;
      findings.add("has records that its index does not find", `offset ${offset}`);
    }
  }
}

function isDamaged(read: () => unknown): boolean {
  try {
    read();
    return false;
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof TypeError) return true;
    throw error;
  }
}
