/**
 * Compares a rollup with the rows that remain in its source table, in SQLite or PostgreSQL. A
 * rollup may count more rows than the table has, because it is kept longer. If it counts fewer, it
 * has missed rows.
 */
import { quoted } from "../../config/ingest_names.ts";
import { Buckets, EARLIEST, LATEST, Zone } from "../../platform/buckets.ts";
import { BUCKET } from "../tables/figures.ts";
import type { CheckReport } from "./report.ts";

/** Selects the stored rollups. Pass each row to `RollupCheck.of`. */
export const STORED_ROLLUPS =
  "SELECT name, definition, up_to, since FROM saguin_rollups ORDER BY 1";

/**
 * The number of characters by which group keys are compared. It is less than the length to which a
 * rollup truncates long text.
 */
const COMPARED_CHARACTERS = 512;

type Row = readonly unknown[];

/**
 * The row counts of one time bucket. For each group and value column, it counts the rows that have
 * a number there.
 */
export interface CountedBucket {
  readonly start: number;
  readonly groups: Map<string, number[]>;
}

interface RollupDefinition {
  readonly of: string;
  readonly every: string;
  readonly time_zone: string;
  readonly time: string;
  readonly by: readonly string[];
  readonly values: readonly string[];
}

/**
 * Checks one rollup. The caller passes each row of `rowsSql` to `count`, and each completed bucket
 * to `compare`.
 */
export class RollupCheck {
  readonly #definition: RollupDefinition;
  readonly #buckets: Buckets;
  #current: CountedBucket | undefined;
  /** The start time of the bucket that contains the table's oldest row. */
  #oldest: number | undefined;
  #firstShort: number | undefined;
  #missing = 0;

  private constructor(
    readonly name: string,
    definition: string,
    private readonly upTo: number,
    private readonly since: number,
  ) {
    this.#definition = JSON.parse(definition);
    this.#buckets = new Buckets(this.#definition.every, new Zone(this.#definition.time_zone));
  }

  /**
   * Creates the check for a stored rollup. If its definition is damaged, it reports a note and
   * returns undefined.
   */
  static of([name, definition, upTo, since]: Row, report: CheckReport): RollupCheck | undefined {
    try {
      return new RollupCheck(`${name}`, `${definition}`, Number(upTo), Number(since ?? EARLIEST));
    } catch (error) {
      report.note(`rollup ${name} was not checked, because its definition is damaged: ${error}`);
      return undefined;
    }
  }

  get table(): string {
    return this.#definition.of;
  }

  /**
   * Returns true if both tables have all the needed columns. A rollup that is no longer configured
   * may have lost its table, its source table or a column.
   */
  canCompare(ofTable: readonly string[], ofRollup: readonly string[]): boolean {
    const { time, by, values } = this.#definition;
    return [time, ...by, ...values].every((column) => ofTable.includes(column)) &&
      [BUCKET, ...this.#storedColumns].every((column) => ofRollup.includes(column));
  }

  /**
   * Returns SQL that selects the source rows that the rollup has already processed, ordered by
   * time.
   */
  rowsSql(readable = "true"): string {
    const { of, time, by, values } = this.#definition;
    return `SELECT ${[time, ...by, ...values].map(quoted)} FROM ${quoted(of)} ` +
      `WHERE _id <= ${this.upTo} AND ${readable} ` +
      `AND ${quoted(time)} >= ${this.since} AND ${quoted(time)} < ${LATEST} ORDER BY 1`;
  }

  bucketSql({ start }: CountedBucket): string {
    const columns = this.#storedColumns.map(quoted);
    return `SELECT ${columns} FROM ${quoted(this.name)} WHERE ${BUCKET} = ${start}`;
  }

  /**
   * Counts a row. If the row starts a new bucket, it returns the previous bucket, which is now
   * complete.
   */
  count([time, ...cells]: Row): CountedBucket | undefined {
    const start = this.#buckets.start(Number(time));
    const before = this.#current;
    const bucket = this.#current = before?.start === start ? before : { start, groups: new Map() };
    this.#oldest ??= start;
    this.#add(bucket, cells, (value) => Number(Number.isFinite(Number(value ?? NaN))));
    return bucket === before ? undefined : before;
  }

  /**
   * The bucket of the last row. `count` never returns it, so the caller must compare it at the end.
   */
  get last(): CountedBucket | undefined {
    return this.#current;
  }

  /**
   * Compares a bucket's counts with the rollup's stored counts.
   * @param stored the rows that `bucketSql` selected
   */
  compare(bucket: CountedBucket, stored: readonly Row[]): void {
    for (const row of stored) this.#add(bucket, row, (count) => -Number(count));
    for (const counts of bucket.groups.values()) this.#missing += Math.max(0, ...counts);
    if (this.#missing > 0) this.#firstShort ??= bucket.start;
  }

  /**
   * Reports a note with repair instructions if the rollup has missed rows.
   * @param schema the PostgreSQL schema to use in the suggested SQL
   */
  end(report: CheckReport, schema?: string): void {
    if (this.#firstShort === undefined) return;
    const prefix = schema === undefined ? "" : `${quoted(schema)}.`;
    const date = (ms: number) => new Date(ms).toISOString();
    const rows = this.#missing === 1 ? "row" : "rows";
    report.note(
      `rollup ${this.name} counts ${this.#missing} fewer ${rows} than table ${this.table} still has, ` +
        `first in the bucket of ${
          date(this.#firstShort)
        }. To rebuild it, stop the broker and run: ` +
        `BEGIN; DELETE FROM ${prefix}${quoted(this.name)} WHERE ${BUCKET} >= ${this.#oldest}; ` +
        `UPDATE ${prefix}saguin_rollups SET up_to = 0 WHERE name = '${this.name}'; COMMIT; ` +
        `The next start computes the buckets from ${date(this.#oldest!)} on again, from the rows ` +
        "that the table still has. Older buckets stay; dropping the rollup's table would lose them.",
    );
  }

  get #storedColumns(): string[] {
    const { by, values } = this.#definition;
    return [...by, ...values.map((value) => `${value}_count`)];
  }

  #add({ groups }: CountedBucket, cells: Row, amountOf: (cell: unknown) => number): void {
    const { length } = this.#definition.by;
    const key = JSON.stringify(
      cells.slice(0, length).map((cell) =>
        cell === null ? null : `${cell}`.slice(0, COMPARED_CHARACTERS).split("\0")[0]
      ),
    );
    const counts = groups.get(key) ?? [];
    cells.slice(length).forEach((cell, i) => counts[i] = (counts[i] ?? 0) + amountOf(cell));
    groups.set(key, counts);
  }
}
