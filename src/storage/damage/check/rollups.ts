/**
 * Checks that a rollup has counted every row of its source table. A count that is too low means
 * that rows were missed. A higher count is normal, because aggregates are kept longer than source
 * rows. The check works in SQLite and PostgreSQL.
 */
import { quoted } from "../../../config/ingest/names.ts";
import { Buckets, EARLIEST, LATEST, Zone } from "../../../platform/time/buckets.ts";
import { BUCKET } from "../../tables/figures.ts";
import type { RollupDefinition } from "../../tables/rollup_definition.ts";
import type { CheckReport } from "./report.ts";

export const STORED_ROLLUPS =
  "SELECT name, definition, up_to, since FROM saguin_rollups ORDER BY 1";

/**
 * The check compares only this many leading characters of each GROUP BY value. A table of
 * aggregates truncates long values, so they would differ from those in the source table. Keep this
 * number below the truncation length.
 */
const COMPARED_CHARACTERS = 512;

type Row = readonly unknown[];

/**
 * The row counts of one time bucket in the source table.
 *
 * `groups` has one entry for each GROUP BY key. The entry has one count for each aggregated column.
 * For example, `[10, 8]` means that 10 rows have a number in the first column, and 8 rows in the
 * second.
 */
export interface CountedBucket {
  readonly start: number;
  readonly groups: Map<string, number[]>;
}

/** One pass over a table, which serves all its rollups that use the same time column. */
interface RollupScan {
  /** Selects the rows in the order of their time. Each begins with that time and its `_id`. */
  readonly sql: string;
  /** `places` says where a row has the columns that the check needs. */
  readonly readers: readonly { readonly check: RollupCheck; readonly places: readonly number[] }[];
}

/**
 * SQLite computes a generated column from the document each time that a query names it, which is
 * most of the check's work. So a scan names each column once, and `count` tests the time.
 * @param from returns the FROM clause for reading the given columns of a table
 */
export function rollupScans(
  checks: readonly RollupCheck[],
  from: (table: string, columns: readonly string[]) => string = quoted,
): RollupScan[] {
  const groups = Map.groupBy(checks, ({ table, time }) => JSON.stringify([table, time]));
  return [...groups.values()].map((group) => {
    const { table, time } = group[0];
    const columns = [time, "_id", ...new Set(group.flatMap(({ columns }) => columns))];
    return {
      sql: `SELECT ${columns.map(quoted)} FROM ${from(table, columns)} ORDER BY 1`,
      readers: group.map((check) => ({
        check,
        places: check.columns.map((column) => columns.indexOf(column)),
      })),
    };
  });
}

/** The caller runs the SQL queries and passes their results to this class. */
export class RollupCheck {
  readonly #definition: RollupDefinition;
  readonly #buckets: Buckets;
  #current: CountedBucket | undefined;
  /** The start of the time bucket that contains the oldest row of the source table. */
  #oldest: number | undefined;
  #firstShort: number | undefined;
  #missing = 0;

  private constructor(
    readonly name: string,
    definition: string,
    private readonly upTo: number,
    private readonly since: number,
  ) {
    const stored: RollupDefinition = JSON.parse(definition);
    const values = stored.values.filter((value) => !stored.unfilled?.includes(value));
    this.#definition = { ...stored, values };
    this.#buckets = new Buckets(this.#definition.every, new Zone(this.#definition.time_zone));
  }

  /** If the rollup's definition is damaged, reports a warning and returns undefined. */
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

  get time(): string {
    return this.#definition.time;
  }

  /** The columns of the source table that the rollup groups by, and then those that it counts. */
  get columns(): string[] {
    return [...this.#definition.by, ...this.#definition.values];
  }

  /**
   * An operator may have dropped a table or column after removing the rollup from the
   * configuration.
   */
  canCompare(ofTable: readonly string[], ofRollup: readonly string[]): boolean {
    return this.#definition.values.length > 0 &&
      [this.time, ...this.columns].every((column) => ofTable.includes(column)) &&
      [BUCKET, ...this.#storedColumns].every((column) => ofRollup.includes(column));
  }

  /** Selects the rollup's rows of one bucket. `start` is a time or a parameter. */
  bucketSql(start: number | "?"): string {
    const columns = this.#storedColumns.map(quoted);
    return `SELECT ${columns} FROM ${quoted(this.name)} WHERE ${BUCKET} = ${start}`;
  }

  /**
   * Counts one row of a scan in its time bucket, if the rollup should already have it. If the row
   * starts a new bucket, the previous bucket is complete and is returned.
   */
  count(row: Row, places: readonly number[]): CountedBucket | undefined {
    const time = Number(row[0] ?? NaN);
    if (!(time >= this.since && time < LATEST && Number(row[1]) <= this.upTo)) return undefined;
    const start = this.#buckets.start(time);
    const before = this.#current;
    const bucket = this.#current = before?.start === start ? before : { start, groups: new Map() };
    this.#oldest ??= start;
    this.#add(bucket, row, places, oneIfNumber);
    return bucket === before ? undefined : before;
  }

  /**
   * The time bucket that `count` is currently filling.
   *
   * The caller passes each finished bucket to `compare`, which checks it against the stored
   * aggregates. `count` returns a bucket only when the next bucket begins, so it never returns the
   * final bucket. The caller gets the final bucket here.
   */
  get last(): CountedBucket | undefined {
    return this.#current;
  }

  compare(bucket: CountedBucket, stored: readonly Row[]): void {
    const places = this.columns.map((_, i) => i);
    for (const row of stored) this.#add(bucket, row, places, (count) => -Number(count));
    for (const counts of bucket.groups.values()) this.#missing += Math.max(0, ...counts);
    if (this.#missing > 0) this.#firstShort ??= bucket.start;
  }

  /**
   * If the rollup needs a repair, returns the query for `end`: the receipt of the oldest row without
   * a time. The rollup may count that row there, so the repair must not begin later.
   */
  untimedSql(readable = "true"): string | undefined {
    if (this.#firstShort === undefined) return undefined;
    const { of, time } = this.#definition;
    return `SELECT min(_received_at) FROM ${quoted(of)} WHERE ${readable} AND ${
      quoted(time)
    } IS NULL`;
  }

  /**
   * If the rollup has missed source rows, reports a warning with the SQL that repairs the table.
   * @param untimed the result of `untimedSql`
   * @param schema the PostgreSQL schema to use in the suggested SQL
   */
  end(report: CheckReport, untimed: unknown, schema?: string): void {
    if (this.#firstShort === undefined) return;
    const oldest = this.#buckets.start(Math.min(this.#oldest!, Number(untimed ?? Infinity)));
    const prefix = schema === undefined ? "" : `${quoted(schema)}.`;
    const date = (ms: number) => new Date(ms).toISOString();
    const rows = this.#missing === 1 ? "row" : "rows";
    report.note(
      `rollup ${this.name} counts ${this.#missing} fewer ${rows} than table ${this.table} still has, ` +
        `first in the bucket of ${
          date(this.#firstShort)
        }. To rebuild it, stop the broker and run: ` +
        `BEGIN; DELETE FROM ${prefix}${quoted(this.name)} WHERE ${BUCKET} >= ${oldest}; ` +
        `UPDATE ${prefix}saguin_rollups SET up_to = 0 WHERE name = '${this.name}'; COMMIT; ` +
        `The next start computes the buckets from ${date(oldest)} on again, from the rows ` +
        "that the table still has. Older buckets stay; dropping the rollup's table would lose them.",
    );
  }

  get #storedColumns(): string[] {
    const { by, values } = this.#definition;
    return [...by, ...values.map((value) => `${value}_count`)];
  }

  #add(
    { groups }: CountedBucket,
    row: Row,
    places: readonly number[],
    amountOf: (cell: unknown) => number,
  ): void {
    const { length } = this.#definition.by;
    let key = "";
    for (let i = 0; i < length; i++) key += keyPart(row[places[i]]);
    const counts = groups.getOrInsertComputed(key, () => new Array(places.length - length).fill(0));
    for (let i = 0; i < counts.length; i++) counts[i] += amountOf(row[places[length + i]]);
  }
}

function oneIfNumber(cell: unknown): number {
  return Number.isFinite(Number(cell ?? NaN)) ? 1 : 0;
}

/** A text counts up to its first NUL, so that character can end each part of a key. */
function keyPart(cell: unknown): string {
  if (cell === null) return "\0";
  const text = `${cell}`.slice(0, COMPARED_CHARACTERS);
  const end = text.indexOf("\0");
  return `=${end < 0 ? text : text.slice(0, end)}\0`;
}
