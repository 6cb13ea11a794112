import type { DatabaseSync, SQLInputValue } from "node:sqlite";
import { DEAD_LETTER_SUFFIX } from "../../../topics/dead_letter.ts";
import type { ChannelCounters } from "../../channels/channel_data.ts";
import { BROADCAST_LOG, RETAINED, type StoreKind } from "../../contract.ts";
import { TABLE_OF_KIND } from "../../database/columns/message_fields.ts";
import { SQLITE_NOTADB, sqliteCode } from "../../sqlite/errors/result_codes.ts";
import type { Offset } from "../../record.ts";
import { openToInspect } from "../../sqlite/workers/connection/connection.ts";
import { parseHeaders, parseProperties } from "../../database/columns/message_text.ts";
import { exactSize } from "../../sqlite/workers/connection/opening.ts";
import { cached } from "../../sqlite/workers/connection/statements.ts";
import {
  rangesColumn,
  schemaFault,
  schemaVersion,
  tableNames,
} from "../../sqlite/workers/schema/schema.ts";
import { AMQP_TABLES } from "../../sqlite/workers/schema/amqp_schema.ts";
import { partFault } from "../../sqlite/workers/schema/upgrade.ts";
import { type CheckedLog, movedMessageOf, OffsetCheck } from "./entries.ts";
import { checkAmqpTables } from "./amqp_tables.ts";
import { checkedRows, eachRow } from "./each_row.ts";
import { checkIngestTables } from "./ingest_tables.ts";
import { holdsNotes } from "../../notes/rows.ts";
import { checkNoteRows, NoteCheck } from "./notes.ts";
import { type CheckedCounts, CheckFindings, type CheckReport, countChannels } from "./report.ts";
import { SegmentCheck } from "./segment_rows.ts";
import { checkSessionRows } from "./session_rows.ts";
import { rangesEnd, readRanges } from "../../sessions/acknowledged_ranges.ts";
import { SALVAGE_ADVICE, showsDamage } from "../../sqlite/errors/damage.ts";
import { checkChecksums } from "./checksums.ts";
import { reportProgressFaults } from "./filter_progress.ts";
import { neededProgressRepairs } from "../../sqlite/workers/bookkeeping/progress_repairs.ts";

const MOST_PAGE_FAULTS = 20;
const ENTRIES_PER_REPORT = 10_000;

/**
 * Checks the consistency of a SQLite database within one read transaction. It only reads, so it
 * works on the file of a running broker or on a copy.
 *
 * @throws Error if the file cannot be opened
 */
export function checkDatabase(
  path: string,
  report: CheckReport,
  { checksums = true } = {},
): CheckedCounts {
  using database = openToInspect(path);
  try {
    return new DatabaseCheck(database, path, report).run(checksums);
  } catch (error) {
    const code = sqliteCode(error);
    const tooLarge = (error as { code?: unknown }).code === "ERR_OUT_OF_RANGE";
    if (code === undefined && !tooLarge) throw error;
    report.failed?.(error);
    const says = code === SQLITE_NOTADB
      ? "is not a SQLite database"
      : `cannot be read to its end: ${(error as Error).message}`;
    report.finding(`${path} ${says}`);
    if (showsDamage(error)) report.note(SALVAGE_ADVICE);
    return { channels: 0, entries: 0, sessions: 0 };
  }
}

class DatabaseCheck {
  #entries = 0;
  #pagesDamaged = false;
  #offsetsBroken = false;
  #log: CheckedLog | undefined;

  constructor(
    private readonly database: DatabaseSync,
    private readonly path: string,
    private readonly report: CheckReport,
  ) {}

  run(checksums: boolean): CheckedCounts {
    const fault = schemaFault(this.database) ?? partFault(this.database, AMQP_TABLES);
    const none = { channels: 0, entries: 0, sessions: 0 };
    if (fault === "new") return none;
    if (fault !== undefined) {
      this.report.finding(`${this.path}: ${fault}`);
      return none;
    }
    this.database.prepare("BEGIN").run();
    this.#checkPages();
    const channels = this.#channels();
    for (const channel of channels) this.#checkChannel(channel);
    for (const table of [...Object.values(TABLE_OF_KIND), "positions", "held_publishes"]) {
      this.#checkOwners(table);
    }
    const notes = new NoteCheck(this.report);
    // A backup with a garbled user would not start.
    const hasFailed = checkChecksums(this.database, this.report, notes, !checksums);
    this.#checkDeadLetters(channels);
    reportProgressFaults(neededProgressRepairs(this.database), this.report);
    checkNoteRows(this.database, notes);
    checkAmqpTables(this.database, this.report);
    this.#entries += checkIngestTables(this.database, this.#pagesDamaged, this.report);
    this.report.progress("sessions");
    const sessions = checkSessionRows(this.database, this.#log, this.report, checksums);
    if (this.#pagesDamaged || this.#offsetsBroken || hasFailed) this.report.note(SALVAGE_ADVICE);
    const names = channels.map(({ name }) => name);
    return { channels: countChannels(names), entries: this.#entries, sessions };
  }

  #all(sql: string, ...values: SQLInputValue[]): Record<string, unknown>[] {
    return this.database.prepare(sql).all(...values);
  }

  #checkPages(): void {
    this.report.progress("pages");
    const findings = new CheckFindings(this.report, "the file");
    for (const row of this.#all(`PRAGMA integrity_check(${MOST_PAGE_FAULTS})`)) {
      const says = Object.values(row)[0] as string;
      if (says === "ok") continue;
      this.#pagesDamaged = true;
      findings.add("is damaged", says);
    }
    for (const { table, rowid, parent } of this.#all("PRAGMA foreign_key_check")) {
      findings.add("has a row without its owner", `${table} ${rowid}, none in ${parent}`);
    }
    const tables = this.#all("SELECT name FROM sqlite_schema WHERE type = 'table'")
      .map(({ name }) => name as string);
    for (const name of tableNames(schemaVersion(this.database))) {
      if (!tables.includes(name)) findings.add("lacks a table", name);
    }
    findings.end();
  }

  #channels(): ChannelCounters[] {
    const select = "SELECT name, kind, next, floor FROM channels ORDER BY name";
    const channels: ChannelCounters[] = [];
    for (const row of cached(this.database, select, "bigints").all()) {
      const name = row.name as string;
      const kind = row.kind as StoreKind;
      const findings = new CheckFindings(this.report, `channel ${name}`);
      if (!(kind in TABLE_OF_KIND)) findings.add("is of no known type", kind);
      else if ((row.next as bigint) > Number.MAX_SAFE_INTEGER) {
        findings.add("has an offset out of range", `${row.next}`);
      } else channels.push({ name, kind, next: Number(row.next), floor: Number(row.floor) });
    }
    return channels;
  }

  #checkChannel(channel: ChannelCounters): void {
    const { name, kind } = channel;
    const findings = new CheckFindings(this.report, `channel ${name}`);
    const offsets = new OffsetCheck(channel, findings);
    const segments = new SegmentCheck(this.database, channel);
    const isCounted = !holdsNotes(name);
    let bytes = 0;
    const stopped = eachRow<EntryRow>(this.database, entriesSql(kind), [name], (row) => {
      const [at, topic, messageId, headers, props, qos, length, time] = row;
      const offset = Number(at);
      offsets.see(offset);
      if (isCounted && ++this.#entries % ENTRIES_PER_REPORT === 0) {
        this.report.progress(`channel ${name}, ${this.#entries} entries so far`);
      }
      try {
        bytes += exactSize({ topic, messageId, headers, payloadBytes: Number(length) });
        parseProperties(props ?? "");
      } catch (error) {
        if (!(error instanceof SyntaxError)) throw error;
        findings.add("has damaged headers or properties", `at offset ${offset}`);
      }
      if (qos < 0n || qos > 2n) findings.add("has a QoS that is none", `${qos}`);
      if (kind === "queue") checkHistory(row, findings);
      if (kind === "append") segments.see(offset, topic, time);
      if (name === RETAINED && length === 0n) {
        findings.add("holds a value that says nothing", `of topic ${topic}`);
      }
    });
    if (stopped) this.report.note(`channel ${name} was not checked to its end: ${stopped}`);
    offsets.end();
    this.#offsetsBroken ||= offsets.areBroken;
    const stored = this.#all("SELECT bytes FROM channels WHERE name = ?", name)[0].bytes as number;
    const counted = kind === "append" ? bytes : 0;
    if (stored !== counted) findings.add("counts its bytes wrongly", `${stored}, not ${counted}`);
    if (name === BROADCAST_LOG) this.#log = { next: channel.next, tampered: stored !== counted };
    for (const [other, table] of Object.entries(TABLE_OF_KIND)) {
      if (other === kind || this.#count(table, name) === 0) continue;
      findings.add(`is of type ${kind} and has rows elsewhere`, table);
    }
    this.#checkPositions(channel, findings);
    segments.end(findings, this.#pagesDamaged);
    findings.end();
  }

  #count(table: string, channel: string): number {
    return this.#all(`SELECT count(*) AS n FROM ${table} WHERE channel = ?`, channel)[0]
      .n as number;
  }

  #checkPositions({ name, kind, next }: ChannelCounters, findings: CheckFindings): void {
    const rows = this.#all(
      `SELECT reader, offset, expiry, ${
        rangesColumn(this.database)
      } FROM positions WHERE channel = ?`,
      name,
    );
    if (kind !== "append" && rows.length > 0) {
      findings.add(`is of type ${kind} and has positions`, `${rows.length}`);
    }
    for (const { reader, offset, expiry, beyond: text } of rows as unknown as PositionRow[]) {
      if (offset < 1 || offset > next) {
        findings.add(`has positions past its end ${next}`, `${reader} at ${offset}`);
      }
      if (!/^(mqtt|bridge|group):/.test(reader)) findings.add("has a reader of no scheme", reader);
      const { acknowledgedRanges } = readRanges(text);
      if (
        text !== null &&
        (acknowledgedRanges === undefined || rangesEnd(offset, acknowledgedRanges) > next)
      ) {
        findings.add("has a position with impossible acknowledgements", reader);
      }
      if (expiry < 0) findings.add("has a position with an impossible expiry", reader);
    }
  }

  #checkOwners(table: string): void {
    const findings = new CheckFindings(this.report, `table ${table}`);
    const rows = this.#all(
      `SELECT channel, count(*) AS n FROM ${table} WHERE channel NOT IN (SELECT name FROM channels) ` +
        "GROUP BY channel",
    );
    for (const { channel, n } of rows) {
      findings.add("has rows of a channel without counters", `${n} of ${channel}`);
    }
    findings.end();
  }

  #checkDeadLetters(channels: readonly ChannelCounters[]): void {
    const job = this.database.prepare("SELECT 1 FROM queue_items WHERE channel = ? AND offset = ?");
    for (const { name, kind, next } of channels) {
      if (kind !== "queue") continue;
      const findings = new CheckFindings(this.report, `channel ${name}${DEAD_LETTER_SUFFIX}`);
      const deadLetters = checkedRows<DeadLetterRow>(
        this.database,
        "SELECT offset, headers FROM records WHERE channel = ? AND headers LIKE '%saguin-dlq-offset%'",
        [name + DEAD_LETTER_SUFFIX],
      );
      for (const { offset, headers } of deadLetters) {
        const of = movedMessageOf(parseHeaders(headers));
        if (of === undefined) continue;
        if (of >= next) {
          findings.add("has dead letters of jobs that never were", `${offset} of ${of}`);
        } else if (job.get(name, of) !== undefined) {
          findings.add("has dead letters of jobs that are still queued", `${offset} of ${of}`);
        }
      }
      findings.end();
    }
  }
}

function entriesSql(kind: StoreKind): string {
  const history = kind === "queue" ? ", attempts, first_delivered, last_delivered" : "";
  return "SELECT offset, topic, message_id, headers, props, qos, length(payload), timestamp" +
    `${history} FROM ${TABLE_OF_KIND[kind]} WHERE channel = ? ORDER BY offset`;
}

type EntryRow = readonly [
  offset: bigint,
  topic: string,
  messageId: string,
  headers: string | null,
  props: string | null,
  qos: bigint,
  payloadBytes: bigint,
  timestamp: bigint,
  ...history: bigint[],
];

interface PositionRow {
  readonly reader: string;
  readonly beyond: string | null;
  readonly offset: Offset;
  readonly expiry: number;
}

interface DeadLetterRow {
  readonly offset: Offset;
  readonly headers: string;
}

/**
 * A message with delivery attempts must have the times of its first and last delivery. A message
 * without attempts must have neither.
 */
function checkHistory(row: EntryRow, findings: CheckFindings): void {
  const [offset, , , , , , , , attempts, first, last] = row;
  const delivered = attempts > 0n;
  if (attempts >= 0n && first > 0n === delivered && last > 0n === delivered) return;
  findings.add("has jobs with an impossible history", `offset ${offset}, attempts ${attempts}`);
}
