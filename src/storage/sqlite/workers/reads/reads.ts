import type { DatabaseSync, SQLInputValue, StatementSync } from "node:sqlite";
import { matches } from "../../../../topics/filter.ts";
import { SUMMARY_JOBS } from "../../../index/job_ages.ts";
import { NEVER } from "../../../index/value_summary.ts";
import { type IndexedLog, select, type Wanted, WORK_A_READ } from "../../../index/selector.ts";
import type { Offset } from "../../../record.ts";
import type {
  MatchingAnswer,
  Read,
  TopicsAnswer,
  WindowAnswer,
} from "../../../database/requests/messages.ts";
import { unlessDamaged } from "../../errors/damage.ts";
import { AmqpReads } from "./amqp.ts";
import { prepareAll, type Statements } from "../connection/connection.ts";
import { arraysOf, bigIntArraysOf, cached, iterate } from "../connection/statements.ts";
import { ShortReads } from "../../tables/short_reads.ts";
import { lastIds, rollupState } from "../../tables/rollup_rows.ts";
import { readDocuments, readScan, type ScanCursor } from "../../tables/scan.ts";
import { readIngested } from "../../tables/query.ts";
import {
  type MessageRow,
  packRows,
  PAGE_PAYLOAD_SQLITE,
  payloadLength,
  TOPIC_COLUMN,
} from "../../../database/requests/packing.ts";
import { CounterBehind, demandCounterOfLog, ValueOffsets } from "../bookkeeping/counters.ts";
import { LogGaps, upToGap } from "../bookkeeping/missing_records.ts";
import { SqliteSegments } from "../bookkeeping/segments.ts";
import { ValueReads } from "./values.ts";
import {
  channelPositionOf,
  HOLD_COLUMNS,
  holdOf,
  jobsOf,
  POSITION_COLUMNS,
  positionOf,
  type SelectedRow,
  SKETCH_COLUMNS,
  sketchOf,
} from "../../../database/columns/row_mappers.ts";
import { RECORD_CHECKSUM, VALUE_CHECKSUM } from "../../checksums/columns.ts";
import {
  checkedValue,
  nameOfHold,
  recordOrLost,
  reportFailedChecksum,
  rowPasses,
  soundJobs,
  soundRecords,
  withoutContent,
} from "../../checksums/rows.ts";
import { readDeletedTimes } from "../bookkeeping/deleted_times.ts";
import { COMMON_FIELDS, RECORD_FIELDS } from "../../../database/columns/message_fields.ts";
import { messageColumns } from "../../../database/columns/message_sql.ts";
import { WHOLE_POSITIONS, wholePositionOf } from "../../../database/columns/progress_column.ts";

/**
 * The maximum number of topics that one read of latest values examines, including topics that its
 * filter rejects. This limits how long the read occupies a reader thread.
 */
const VALUES_PER_SCAN = 4096;
const ROWS_PER_PAGE = 1024;
/**
 * The minimum number of messages to fetch at once for a read with topic filters. Some messages will
 * not match the filters, so even a read for one message fetches this many.
 */
const FEWEST_WALKED = 16;

const MESSAGE = messageColumns(COMMON_FIELDS);
const recordColumns = (payload: string) =>
  `${messageColumns(RECORD_FIELDS, payload)}, ${RECORD_CHECKSUM}`;
const RECORD = recordColumns("payload");
const PAGE_RECORD = recordColumns(PAGE_PAYLOAD_SQLITE);
const JOB =
  `${MESSAGE}, attempts, CAST(first_delivered AS TEXT), CAST(last_delivered AS TEXT), checksum`;
const POSITIONS = `SELECT ${POSITION_COLUMNS} FROM positions`;

const SQL = {
  begin: "BEGIN",
  // A COMMIT would fail after a read has gone around damage.
  end: "ROLLBACK",
  floor: "SELECT floor, next FROM channels WHERE name = ?",
  topics: "SELECT json_group_array(topic) AS topics FROM (SELECT topic FROM latest_values " +
    "WHERE channel = ? AND topic > ? AND length(payload) > 0 ORDER BY topic LIMIT ?)",
  jobSummary: "SELECT count(*) AS count, coalesce(max(offset), 0) AS last, " +
    "coalesce(max(attempts), 0) AS mostAttempts, " +
    "CAST(min(nullif(timestamp, 0)) AS TEXT) AS oldest FROM (SELECT offset, attempts, timestamp " +
    "FROM queue_items WHERE channel = ? AND offset >= ? AND offset < ? ORDER BY offset " +
    `LIMIT ${SUMMARY_JOBS})`,
};

const MESSAGES_SQL = {
  records: `SELECT offset, ${RECORD} FROM records WHERE channel = ? ` +
    "AND offset IN (SELECT value FROM json_each(?))",
  hold: `SELECT 0, ${MESSAGE}, checksum FROM held_publishes ` +
    "WHERE channel = ? AND client = ? AND packet = ?",
  value: `SELECT offset, ${MESSAGE}, ${VALUE_CHECKSUM} FROM latest_values ` +
    "WHERE channel = ? AND topic = ?",
  overdueJobs:
    `SELECT offset, ${JOB} FROM queue_items WHERE channel = ? AND offset >= ? AND offset < ? ` +
    "AND (timestamp > 0 AND timestamp < ? OR attempts >= ?) ORDER BY offset LIMIT ?",
};

/** These return rows with times, as arrays whose integers are BigInts. */
const TIMES_SQL = {
  oldest: "SELECT timestamp FROM records WHERE channel = ?1 AND " +
    "offset >= (SELECT floor FROM channels WHERE name = ?1) ORDER BY offset LIMIT 1",
  position: `${WHOLE_POSITIONS} WHERE channel = ? AND reader = ?`,
  lowestPositions: `${POSITIONS} WHERE channel = ? ORDER BY offset, reader LIMIT ?`,
  sessionPositions: `${POSITIONS} WHERE (channel, reader) > (?, ?) AND reader LIKE 'mqtt:%' ` +
    `ORDER BY channel, reader LIMIT ${ROWS_PER_PAGE}`,
  holds: `SELECT ${HOLD_COLUMNS} FROM held_publishes WHERE (channel, client, packet) > (?, ?, ?) ` +
    `ORDER BY channel, client, packet LIMIT ${ROWS_PER_PAGE}`,
  worstJobs: `SELECT ${SKETCH_COLUMNS} FROM queue_items WHERE channel = ? ` +
    "ORDER BY attempts DESC, offset LIMIT ?",
};

/**
 * Runs the reads of a SQLite database on one connection, with statements that are prepared once.
 * Each read is one transaction, so it sees a consistent snapshot.
 */
export class SqliteReads {
  readonly #sql: Statements<typeof SQL & typeof MESSAGES_SQL & typeof TIMES_SQL>;
  readonly #records: MessageRows;
  readonly #jobs: MessageRows;
  readonly #segments: SqliteSegments;
  readonly #gaps: LogGaps;
  readonly #values: ValueReads;
  readonly #valueOffsets: ValueOffsets;
  #amqp: AmqpReads | undefined;
  #short: ShortReads | undefined;
  #storeCount = 0;

  constructor(
    private readonly database: DatabaseSync,
    private readonly channels: readonly string[],
  ) {
    this.#sql = {
      ...prepareAll(database, SQL),
      ...prepareAll(database, MESSAGES_SQL, arraysOf),
      ...prepareAll(database, TIMES_SQL, bigIntArraysOf),
    };
    this.#records = new MessageRows(database, "records", PAGE_RECORD);
    this.#jobs = new MessageRows(database, "queue_items", JOB);
    this.#gaps = new LogGaps(database);
    this.#segments = new SqliteSegments(database, this.#gaps);
    this.#valueOffsets = new ValueOffsets(database);
    this.#values = new ValueReads(database, this.#valueOffsets);
  }

  read(read: Read): unknown {
    // A new store may have the name of a dropped one, whose index would hide its records.
    if (this.#storeCount !== this.channels.length) this.#segments.forgetAll();
    this.#storeCount = this.channels.length;
    switch (read.op) {
      case "amqp":
        this.#amqp ??= new AmqpReads(this.database);
        return this.#amqp.read(read.read);
      case "scanIngested":
        return this.#inTransaction(() =>
          readScan(this.database, read.scan, read.cursor as ScanCursor | undefined, read.columns)
        );
      case "shortReads":
        return this.#inTransaction(() =>
          (this.#short ??= new ShortReads(this.database)).answer(read.reads)
        );
      case "documents":
        return readDocuments(this.database, read.table, read.ids);
      case "tableNames":
        return cached(this.database, "SELECT name FROM sqlite_schema").all().map(({ name }) =>
          name
        );
      case "lastIds":
        return lastIds(this.database, read.tables);
      case "rollupState":
        return rollupState(this.database, read.rollup);
      case "ingested":
        return readIngested(this.database, read.read);
      case "window":
        return this.#inTransaction(() => this.#readWindow(read));
      case "records": {
        const channel = this.channels[read.store];
        const rows = rowsOf<MessageRow>(this.#sql.records, channel, JSON.stringify(read.offsets));
        return packRows(rows.map((row) => recordOrLost(channel, row)));
      }
      case "matching":
        return this.#inTransaction(() => this.#readMatching(read));
      case "firstAtOrAfter":
        return this.#inTransaction(() =>
          this.#segments.firstAtOrAfter(this.channels[read.store], read.time, read.from)
        );
      case "position":
        return rowsOf(this.#sql.position, this.channels[read.store], read.reader).map(
          wholePositionOf,
        )[0];
      case "lowestPositions":
        return rowsOf(this.#sql.lowestPositions, this.channels[read.store], read.max).map(
          positionOf,
        );
      case "hold":
        return packRows(this.#readHold(read));
      case "deletedTimes":
        return readDeletedTimes(this.database, this.channels[read.store]);
      case "oldest":
        // A damaged record passes for old here, so that the writer decides on it.
        return unlessDamaged(() => this.#sql.oldest.get(this.channels[read.store])?.[0], () => 1n);
      case "value": {
        const channel = this.channels[read.store];
        const rows = rowsOf<MessageRow>(this.#sql.value, channel, read.topic);
        const values = rows.map((row) => checkedValue(channel, row)).filter((row) => !!row);
        return packRows(this.#valueOffsets.see(channel, values));
      }
      case "values":
        return this.#inTransaction(() => this.#values.matching(this.channels[read.store], read));
      case "valueSets":
        return this.#inTransaction(() => this.#values.sets(this.channels[read.store], read));
      case "stamps":
        return this.#values.stamps(this.channels[read.store], read);
      case "topics":
        return this.#readTopics(read);
      case "dueValues":
        return this.#inTransaction(() => this.#values.due(this.channels[read.store], read));
      case "jobs": {
        const { store, from, max, maxBytes } = read;
        return this.#inTransaction(() => {
          const channel = this.channels[store];
          const rows = soundJobs(
            channel,
            from,
            max,
            (from, max) => this.#jobs.read(channel, from, Infinity, max, maxBytes),
          );
          return jobsOf(this.#take(rows, maxBytes));
        });
      }
      case "overdueJobs": {
        const { store, from, end, before, spentAttempts, max } = read;
        const channel = this.channels[store];
        const overdue = (from: Offset, max: number) =>
          rowsOf<MessageRow>(this.#sql.overdueJobs, channel, from, end, before, spentAttempts, max);
        return jobsOf([...soundJobs(channel, from, max, overdue)]);
      }
      case "jobSummary": {
        const row = this.#sql.jobSummary.get(this.channels[read.store], read.from, read.end)!;
        return { ...row, oldest: BigInt(row.oldest as string | null ?? NEVER) };
      }
      case "worstJobs":
        return rowsOf(this.#sql.worstJobs, this.channels[read.store], read.max).map(sketchOf);
      case "sessionPositions":
        return rowsOf(this.#sql.sessionPositions, ...read.after).map(channelPositionOf);
      case "holds":
        return rowsOf(this.#sql.holds, ...read.after).map(holdOf);
    }
  }

  #inTransaction<T>(run: () => T): T {
    // On the writer's connection, reads run between write transactions and never inside one.
    this.#sql.begin.run();
    try {
      return run();
    } finally {
      // After an I/O error, SQLite has ended the transaction itself.
      if (this.database.isTransaction) this.#sql.end.run();
    }
  }

  #readWindow(read: Extract<Read, { op: "window" }>): WindowAnswer {
    const channel = this.channels[read.store];
    const { from, max, maxBytes } = read;
    const { floor, next } = this.#sql.floor.get(channel) as Record<string, Offset>;
    if (from < floor) return { floor };
    const rows = upToGap(from, Infinity, (end) => {
      const stored = this.#records.read(channel, from, end, max, maxBytes);
      const rows = this.#take(soundRecords(channel, stored), maxBytes);
      // A page may end anywhere, but it has a record if the log has one.
      const reaches = rows.length === 0 && max > 0 ? next : from;
      this.#gaps.demandAll(channel, from, reaches, rows.map((row) => row[0]));
      return rows;
    });
    const last = rows.at(-1)?.[0] ?? 0;
    if (last >= next) throw new CounterBehind(channel, next, last);
    return { floor, records: packRows(rows) };
  }

  #readHold({ store, clientId, packetId }: Extract<Read, { op: "hold" }>): MessageRow[] {
    const channel = this.channels[store];
    const rows = rowsOf<MessageRow>(this.#sql.hold, channel, clientId, packetId);
    if (rows.every((row) => rowPasses(channel, row))) return rows;
    reportFailedChecksum(nameOfHold(channel, clientId));
    return [];
  }

  /** The first row is always included. */
  #take(rows: Iterable<MessageRow>, maxBytes: number): MessageRow[] {
    const taken: MessageRow[] = [];
    let bytes = 0;
    for (const row of rows) {
      bytes += payloadLength(row);
      if (taken.length > 0 && bytes > maxBytes) break;
      taken.push(row);
    }
    return taken;
  }

  #readMatching(read: Extract<Read, { op: "matching" }>): MatchingAnswer {
    const channel = this.channels[read.store];
    const { floor, next } = this.#sql.floor.get(channel) as Record<string, Offset>;
    const log = (
      { from, max, maxBytes, toErase }: Wanted,
      end: Offset,
    ): IndexedLog<MessageRow> => ({
      end,
      segment: (number, end) =>
        unlessDamaged(
          () => this.#segments.get(channel, number, end),
          () => this.#segments.part(channel, number, from, end),
        ),
      walk: (from, end, visit) => {
        const step = Math.max(max, FEWEST_WALKED);
        let expected = from;
        for (let at = from; at < end; at += step) {
          const rows = this.#records.read(channel, at, Math.min(at + step, end), step, maxBytes);
          for (const row of toErase ? rows : soundRecords(channel, rows)) {
            this.#gaps.demand(channel, expected, row[0]);
            expected = row[0] + 1;
            const found = toErase ? withoutContent(row) : row;
            if (!visit(found, row[0], found[TOPIC_COLUMN], payloadLength(row))) return;
          }
        }
        if (expected < end) this.#gaps.demand(channel, expected, end);
      },
    });
    const rows: MessageRow[][] = [];
    const nexts: Offset[] = [];
    let work = 0;
    for (const wanted of read.reads) {
      if (wanted.from >= next) demandCounterOfLog(this.database, channel, next);
      const found = wanted.from < floor
        ? { rows: [], next: floor, work: 0 }
        : upToGap(wanted.from, next, (end) => select(log(wanted, end), wanted));
      rows.push(found.rows);
      nexts.push(found.next);
      if ((work += found.work) >= WORK_A_READ) break;
    }
    return {
      floor,
      records: packRows(rows.flat()),
      counts: rows.map(({ length }) => length),
      nexts,
    };
  }

  /**
   * SQLite returns the names as one JSON array, which is five times as fast as one row per topic.
   */
  #readTopics({ store, outside, after, max }: Extract<Read, { op: "topics" }>): TopicsAnswer {
    const limit = Math.min(max, VALUES_PER_SCAN);
    const found = this.#sql.topics.get(this.channels[store], after, limit) as { topics: string };
    const examined: string[] = JSON.parse(found.topics);
    const topics = examined.filter((topic) => !outside.some((filter) => matches(filter, topic)));
    return { topics, after: examined.length === limit ? examined[limit - 1] : undefined };
  }
}

function rowsOf<Columns extends SelectedRow = SelectedRow>(
  statement: StatementSync,
  ...values: SQLInputValue[]
): Columns[] {
  return statement.all(...values) as unknown as Columns[];
}

/**
 * Reads the stored messages of a channel or queue in offset order. A first query measures the size
 * of the rows. If they are small, a second query fetches them all at once, which is twice as fast
 * as one by one. The caller must have a transaction open, so that both queries see the same data.
 */
class MessageRows {
  readonly #select: string;
  readonly #rows: StatementSync;
  readonly #weigh: StatementSync;

  constructor(private readonly database: DatabaseSync, table: string, columns: string) {
    const stretch =
      `FROM ${table} WHERE channel = ? AND offset >= ? AND offset < ? ORDER BY offset`;
    this.#select = `SELECT offset, ${columns} ${stretch}`;
    this.#rows = arraysOf(database, this.#select);
    // SQLite compiles a statement anew for each value of a bare `LIMIT ?`.
    this.#weigh = database.prepare(
      "SELECT max(offset) AS last, total(bytes) AS bytes " +
        `FROM (SELECT offset, length(payload) AS bytes ${stretch} LIMIT ? + 0)`,
    );
  }

  /**
   * @param maxBytes if the payloads total more than this, the rows are fetched one at a time as the
   * caller iterates, to save memory. The same rows are returned in both cases.
   */
  read(
    channel: string,
    from: Offset,
    end: Offset,
    max: number,
    maxBytes: number,
  ): Iterable<MessageRow> {
    let together = true;
    if (end > from + 1) {
      const { last, bytes } = this.#weigh.get(channel, from, end, max)!;
      if (last === null) return [];
      end = last as Offset + 1;
      together = bytes as number <= maxBytes;
    }
    return together
      ? this.#rows.all(channel, from, end) as unknown as MessageRow[]
      : iterate<MessageRow>(this.database, this.#select, [channel, from, end], "arrays");
  }
}
