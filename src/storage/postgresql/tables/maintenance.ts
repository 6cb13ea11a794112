import { setTimeout as sleep } from "node:timers/promises";
import { quoted } from "../../../config/ingest/names.ts";
import {
  columnsOf,
  indexesOf,
  type IngestTable,
  type TableIndex,
} from "../../../config/ingest/table.ts";
import type { IndexProgress } from "../../contract/ingest.ts";
import { catchUpIds } from "../schema/sequences.ts";
import { rowsOf, type Runner, type Statement, transposed, unnest } from "../client/statement.ts";
import type { PostgresqlTransactions } from "../client/transactions.ts";
import type { Plan } from "../writes/plan.ts";
import { cellMaker, LONGEST_INDEXED, SQL_TYPES } from "./cells.ts";
import { createIndex, indexName, storedIndexes } from "./schema.ts";
import { tableBehind } from "./wide_rollup.ts";

/**
 * The start fills the new columns and builds the indexes of a table up to this size. For a larger
 * table, that work runs in the background.
 */
const ROWS_AT_START = 10_000;
const ROWS_A_PIECE = 500;
const BYTES_A_PIECE = 2 * 1024 * 1024;
const REPORT_EVERY_MS = 500;

/**
 * Fills the new columns and builds the missing indexes of one ingest table, so that it matches its
 * configuration.
 */
export class TableMaintenance {
  /** The newly added columns whose values have not yet been computed for all existing rows. */
  unfilled: readonly string[] = [];
  /**
   * The columns whose values are still being recomputed after a broker upgrade. Queries may read
   * the old values in the meantime.
   */
  upgraded: readonly string[] = [];
  /** The table's indexes that are completely built, so that queries can use them. */
  indexes: TableIndex[] = [];
  #upTo = 0;
  #building: Promise<void> | undefined;

  #ids = { lowest: 0, highest: 0 };
  /** The highest id when the table was opened. The rows up to it are from earlier runs. */
  highestId = 0;

  private constructor(public table: IngestTable) {}

  /** The table must already have its configured columns. */
  static async load(runner: Runner, table: IngestTable): Promise<TableMaintenance> {
    const maintenance = new TableMaintenance(table);
    await maintenance.read(runner);
    maintenance.highestId = maintenance.#ids.highest;
    return maintenance;
  }

  /** Reads what is left to do, and advances the id sequences past the ids already used. */
  async read(runner: Runner): Promise<void> {
    const { table } = this;
    const [[[[lowest, highest]], unfilled], indexes] = await Promise.all([
      runner.run([
        [`SELECT coalesce(min(_id), 0), coalesce(max(_id), 0) FROM ${quoted(table.name)}`],
        [
          `SELECT name, unfilled, definition LIKE '%"upgraded":true}' FROM saguin_columns
          WHERE of_table = $1 AND unfilled > 0`,
          table.name,
        ],
        catchUpIds(table.name),
        // Removed values can make a rollup wide, so the configuration does not say which it is.
        ...(table.rollups ?? []).flatMap(({ name }) => [
          catchUpIds(name),
          catchUpIds(name, tableBehind(name)),
        ]),
      ]),
      storedIndexes(runner, table.name),
    ]);
    this.#ids = { lowest, highest };
    this.unfilled = unfilled.map(([name]) => name);
    this.upgraded = unfilled.filter(([, , upgraded]) => upgraded).map(([name]) => name);
    this.#upTo = Math.max(0, ...unfilled.map(([, id]) => id));
    this.indexes = indexes;
  }

  async finishIfSmall(transactions: PostgresqlTransactions): Promise<void> {
    if (this.#ids.highest - this.#ids.lowest > ROWS_AT_START) return;
    while (this.unfilled.length > 0) {
      const piece = await this.fill(transactions);
      piece.value!(await transactions.transact(piece.statements));
    }
    for (let index; (index = this.missingIndex) !== undefined; this.indexes.push(index)) {
      await transactions.atLength(this.#indexing(index, ""), []);
    }
  }

  get missingIndex(): TableIndex | undefined {
    return indexesOf(this.table).find(({ columns }) =>
      !this.indexes.some((stored) => `${stored.columns}` === `${columns}`)
    );
  }

  /**
   * Returns the statements that fill newly added columns in one batch of existing rows. The newest
   * rows are filled first.
   */
  async fill(runner: Runner): Promise<Plan> {
    const { table, unfilled } = this;
    const { lowest, highest } = this.#ids;
    const columns = columnsOf(table).filter(({ name }) => unfilled.includes(name));
    const rows = await rowsOf(
      runner,
      `SELECT _id, _topic, doc::text FROM (SELECT *, sum(octet_length(doc::text))
        OVER (ORDER BY _id DESC ROWS UNBOUNDED PRECEDING) - octet_length(doc::text) AS "before it"
        FROM ${quoted(table.name)} WHERE _id <= $1 ORDER BY _id DESC LIMIT ${ROWS_A_PIECE}) AS piece
      WHERE "before it" < ${BYTES_A_PIECE} ORDER BY _id DESC`,
      this.#upTo,
    );
    const upTo = (rows.at(-1)?.[0] ?? 1) - 1;
    const cells = cellMaker(table, columns);
    const names = columns.map(({ name }) => quoted(name));
    return {
      statements: [
        [
          `UPDATE ${quoted(table.name)} t SET ${names.map((name) => `${name} = given.${name}`)}
          FROM ${
            unnest(1, ["bigint", ...columns.map(({ type }) => SQL_TYPES[type])])
          } AS given (_id, ${names})
          WHERE t._id = given._id AND t._id BETWEEN $1[cardinality($1)] AND $1[1]
            AND (${names.map((name) => `t.${name}`)}) IS DISTINCT FROM (${
              names.map((name) => `given.${name}`)
            })`,
          ...transposed(
            rows.map(([id, topic, doc]) => [id, ...cells(topic, doc)]),
            1 + names.length,
          ),
        ],
        [
          "UPDATE saguin_columns SET unfilled = $2 WHERE of_table = $1 AND unfilled > 0",
          table.name,
          upTo,
        ],
      ],
      value: (): IndexProgress => {
        this.#upTo = upTo;
        if (upTo === 0) this.unfilled = [];
        const done = upTo === 0 ? 1 : (highest - upTo) / (highest - lowest + 2);
        return { table: table.name, index: `values of ${unfilled}`, done };
      },
    };
  }

  /**
   * Builds one missing index without blocking publishes, and returns the progress. Call this again
   * until the index is done. The connection `builder` runs CREATE INDEX CONCURRENTLY, and
   * `onlooker` reads the progress.
   */
  async build(builder: Runner, onlooker: Runner): Promise<IndexProgress> {
    const index = this.missingIndex!;
    const about = { table: this.table.name, index: index.name };
    this.#building ??= (async () => {
      for (const statement of this.#indexing(index, "CONCURRENTLY")) await builder.run([statement]);
    })();
    const ended = Promise.allSettled([this.#building]);
    if (await Promise.race([ended, sleep(REPORT_EVERY_MS, undefined, { ref: false })])) {
      await this.#building.finally(() => this.#building = undefined);
      this.indexes.push(index);
      return { ...about, done: 1 };
    }
    const [row] = await rowsOf(
      onlooker,
      `SELECT CASE WHEN phase ^@ 'building index: scanning' THEN 0.5 * blocks_done / (blocks_total + 1)
        WHEN phase ^@ 'building' THEN 0.5 + 0.4 * tuples_done / (tuples_total + 1)
        WHEN phase ~ 'validation|snapshots' THEN 0.9 END
      FROM pg_stat_progress_create_index WHERE relid = quote_ident($1)::regclass`,
      about.table,
    );
    return { ...about, done: row?.[0] ?? 0 };
  }

  #indexing(index: TableIndex, how: string): Statement[] {
    const { table } = this;
    const texts = columnsOf(table).filter(({ name, type }) =>
      type === "TEXT" && index.columns.includes(name)
    );
    return [
      ...texts.map(({ name }): Statement => [
        `UPDATE ${quoted(table.name)} SET ${quoted(name)} = NULL WHERE octet_length(${
          quoted(name)
        }) > ${LONGEST_INDEXED}`,
      ]),
      // A build that was interrupted leaves an index that is not valid.
      [`DROP INDEX ${how} IF EXISTS ${quoted(indexName(index.name))}`],
      createIndex(table.name, index, how),
    ];
  }
}
