import type { DatabaseSync, StatementSync } from "node:sqlite";
import { quoted } from "../../../config/ingest/names.ts";
import type { RangeScan, ShortRead } from "../../database/requests/ingest_messages.ts";
import { lastIds, rollupState } from "./rollup_rows.ts";
import { rowSql, storedTypes } from "./row_sql.ts";

/** No further read of a request begins after this time, because publishes wait meanwhile. */
const TURN_MS = 5;

/** A scan within these limits takes a few milliseconds. */
const MOST_CELLS = 2_500;
const MOST_DOCUMENT_BYTES = 128 * 1024;

/** Answers the small reads of rollups on the write connection. */
export class ShortReads {
  /** Each rollup has its own scans, so many rollups would overflow the connection's cache. */
  readonly #scans = new Map<string, FewRows>();

  constructor(private readonly database: DatabaseSync) {}

  /**
   * Returns the answers to the first reads, and at least one. An answer is undefined if a query
   * thread must do that read. The caller manages the transaction.
   */
  answer(reads: readonly ShortRead[]): unknown[] {
    const until = performance.now() + TURN_MS;
    const answers = [];
    do {
      try {
        answers.push(this.#read(reads[answers.length]));
      } catch {
        // The query thread meets a lasting error again, and reports it for this read alone.
        return [...answers, undefined];
      }
    } while (answers.length < reads.length && performance.now() < until);
    return answers;
  }

  #read(read: ShortRead): unknown {
    const { database } = this;
    if (read.op === "lastIds") return lastIds(database, read.tables);
    if (read.op === "rollupState") return rollupState(database, read.rollup);
    const { table, time, placed, columns, from = -Infinity, to = Infinity } = read;
    const key = `${table} ${time} ${placed?.name} ${columns}`;
    return this.#scans.getOrInsertComputed(key, () => new FewRows(database, read)).read(from, to);
  }
}

class FewRows {
  readonly #mostRows: number;
  readonly #range: string;
  readonly #measure: StatementSync;
  #select: StatementSync | undefined;

  constructor(private readonly database: DatabaseSync, private readonly scan: RangeScan) {
    const time = quoted(scan.time);
    this.#mostRows = Math.floor(MOST_CELLS / (2 + scan.columns.length));
    this.#range = `FROM ${quoted(scan.table)} WHERE ${time} >= ? AND ${time} < ? ` +
      `ORDER BY ${time} LIMIT ${this.#mostRows + 1}`;
    const bytes = scan.columns.length > 0 ? "octet_length(doc) + octet_length(_topic)" : "0";
    this.#measure = database.prepare(
      `SELECT count(*) AS count, total(size) AS bytes FROM (SELECT ${bytes} AS size ${this.#range})`,
    );
  }

  /** Returns the rows as a JSON array, or undefined if they are too many or too large. */
  read(from: number, to: number): string | undefined {
    const { database, scan } = this;
    const { count, bytes } = this.#measure.get(from, to) as Record<string, number>;
    if (count === 0) return "[]";
    if (count > this.#mostRows || bytes > MOST_DOCUMENT_BYTES) return undefined;
    this.#select ??= database.prepare(
      "SELECT group_concat(row) AS rows FROM " +
        `(SELECT ${rowSql(scan, storedTypes(database, scan.table))} AS row ${this.#range})`,
    );
    return `[${this.#select.get(from, to)!.rows}]`;
  }
}
