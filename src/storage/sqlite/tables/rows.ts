import type { DatabaseSync, StatementSync } from "node:sqlite";
import { IngestStamps } from "./stamps.ts";
import type { IngestTable } from "../../contract/ingest.ts";
import { documentOf } from "../../tables/document.ts";
import { beginsWith, indexesOf } from "../../../config/ingest/table.ts";
import {
  CONTINUES,
  IS_DOCUMENT,
  type TableWrite,
} from "../../database/requests/ingest_messages.ts";
import { buildIndexes } from "./index_building.ts";
import { isInSchema } from "./index_list.ts";
import { keyRewriter } from "./indexed_keys.ts";
import { RollupRows } from "./rollup_rows.ts";
import { epochOf } from "../../../platform/time/stepping_clock.ts";
import { pragma } from "../workers/connection/connection.ts";
import { quoted } from "../../../config/ingest/names.ts";
import type { Unpacker } from "../../database/requests/packing.ts";
import { cached } from "../workers/connection/statements.ts";

const TRIM_ROWS = 1000;

/**
 * The size of SQLite's page cache when messages are also stored in SQL tables. In each index of
 * those tables, a commit changes about one page per publishing device. With many devices, those
 * pages do not fit in the default 2 MiB.
 */
const CACHE_KIB = 16 * 1024;

/**
 * The number of rows in one multi-row INSERT. Rows are batched because half the time of a
 * single-row INSERT is a fixed cost per statement.
 */
const ROWS_AT_ONCE = 32;

type IngestedMessage = Pick<
  Unpacker,
  "tag" | "extra" | "topic" | "timestamp" | "messageId" | "payload"
>;
type Values = [topic: string, receivedAt: number, messageId: string | null, doc: string];

interface TableStatements {
  readonly insert: StatementSync;
  /** Prepared at its first use, which most tables never have. */
  insertMany?: StatementSync;
  readonly trim: StatementSync;
  readonly rewrite: (doc: string) => string;
}

const NANOSECONDS_PER_MS = 1_000_000n;

/** Performs all writes to the ingest tables. The caller manages the transaction. */
export class IngestRows {
  readonly stamps: IngestStamps;
  #tables: readonly IngestTable[] = [];
  readonly #statements: TableStatements[] = [];
  readonly #rollups = new Map<string, RollupRows>();
  /** The rows that wait to be inserted, by table. */
  readonly #queued = new Map<number, Values[]>();
  #epoch: bigint | undefined;
  /**
   * The id of the first row of the message that is being inserted. One message can produce several
   * table rows.
   */
  #firstOfMessage: number | bigint = 0;
  /**
   * The statements that find duplicates depend on indexes, so they are prepared again after each
   * step of an index build.
   */
  readonly #repeats = new Map<number, StatementSync | undefined>();

  constructor(private readonly database: DatabaseSync, tables: readonly IngestTable[]) {
    this.stamps = new IngestStamps(database);
    pragma(database, `cache_size=-${CACHE_KIB}`);
    // A multi-row statement saves a copy of each page that it changes. Keep those copies in memory,
    // not in a temporary file.
    pragma(database, "temp_store=MEMORY");
    this.adopt(tables, tables);
  }

  /**
   * Changes nothing if it throws.
   * @param tables the known tables in their order, and then the new ones
   * @param changed those of them that are new or have another definition
   */
  adopt(tables: readonly IngestTable[], changed: readonly IngestTable[]): void {
    const prepared = new Map(changed.map((table) => [table, statementsOf(this.database, table)]));
    this.stamps.add(tables.slice(this.#tables.length));
    this.#tables = tables;
    for (const [tag, table] of tables.entries()) {
      if (!prepared.has(table)) continue;
      this.#statements[tag] = prepared.get(table)!;
      this.#repeats.delete(tag);
      for (const rollup of table.rollups ?? []) {
        this.#rollups.set(rollup.name, new RollupRows(this.database, rollup));
      }
    }
  }

  publish(row: IngestedMessage): void {
    const { doc, text } = documentOf(row.payload, (row.extra & IS_DOCUMENT) !== 0);
    this.#insert(
      row.tag,
      this.#valuesOf(row, doc),
      text === undefined,
      (row.extra & CONTINUES) !== 0,
    );
  }

  /** Queues a row for a batched insert. The caller must call `flush` before it commits. */
  queue(row: IngestedMessage): void {
    const { tag, payload } = row;
    if (this.#tables[tag].unique !== undefined) return this.publish(row);
    const { doc } = documentOf(payload, (row.extra & IS_DOCUMENT) !== 0);
    const values = this.#valuesOf(row, doc);
    const queued = this.#queued.getOrInsertComputed(tag, () => []);
    if (queued.push(values) < ROWS_AT_ONCE) return;
    const insert = this.#statements[tag].insertMany ??= this.database.prepare(
      insertOfMany(this.#tables[tag]),
    );
    insert.run(...([] as Values[number][]).concat(...queued.splice(0)));
  }

  flush(): void {
    if (this.#queued.size === 0) return;
    // A user's triggers can see the order of the tables.
    for (const [tag, queued] of [...this.#queued].sort(([a], [b]) => a - b)) {
      for (const values of queued) this.#insert(tag, values, false);
    }
    this.drop();
  }

  drop(): void {
    this.#queued.clear();
  }

  #valuesOf({ tag, topic, timestamp, messageId }: IngestedMessage, doc: string): Values {
    if (epochOf(timestamp) !== this.#epoch) {
      // Row ids show which rows were written before a clock step, so insert the queued rows first.
      this.flush();
      this.stamps.note(timestamp);
      this.#epoch = epochOf(timestamp);
    }
    return [
      topic,
      Number(timestamp / NANOSECONDS_PER_MS),
      messageId || null,
      this.#statements[tag].rewrite(doc),
    ];
  }

  #insert(tag: number, values: Values, madeHere: boolean, continues = false): void {
    const { lastInsertRowid } = this.#statements[tag].insert.run(...values, Number(madeHere));
    if (!this.#repeats.has(tag)) this.#repeats.set(tag, this.#repeatFinder(this.#tables[tag]));
    if (!continues) this.#firstOfMessage = lastInsertRowid;
    if (this.#repeats.get(tag)?.get(lastInsertRowid, this.#firstOfMessage)) {
      this.#remove(this.#tables[tag].name, [Number(lastInsertRowid)]);
    }
  }

  /**
   * Rows of different messages are duplicates if they are equal in the table's `unique` columns.
   * Returns undefined if those columns have no index yet, because each check would then scan the
   * whole table.
   */
  #repeatFinder(table: IngestTable): StatementSync | undefined {
    const { unique } = table;
    const index = unique &&
      indexesOf(table).find(({ name, columns }) =>
        beginsWith(columns, unique) && isInSchema(this.database, name)
      );
    if (index === undefined) return undefined;
    const same = unique!.map(quoted).map((column) => `old.${column} = new.${column}`).join(" AND ");
    return cached(
      this.database,
      `SELECT 1 FROM ${quoted(table.name)} new CROSS JOIN ${quoted(table.name)} old ` +
        `WHERE new._id = ? AND +old._id NOT BETWEEN ? AND new._id AND ${same}`,
    );
  }

  run(write: TableWrite): unknown {
    switch (write.op) {
      case "removeIngested":
        return this.#remove(write.table, write.ids);
      case "changeRollup":
        return this.#rollups.get(write.change.rollup)!.change(write.change);
      case "buildIndexes":
        this.#repeats.clear();
        return buildIndexes(this.database, this.#tables);
    }
  }

  #remove(table: string, ids: readonly number[]): number {
    const remove = cached(this.database, `DELETE FROM ${quoted(table)} WHERE _id = ?`);
    return ids.reduce((removed, id) => removed + Number(remove.run(id).changes), 0);
  }

  /**
   * Deletes one batch of expired rows from a table, and returns the number deleted.
   *
   * A wrong clock in an earlier run may have dated rows in the future, so that they would not
   * expire on time. Once no expired rows remain, this method deletes those rows too. Rows written
   * since startup never count as wrongly dated.
   * @param before rows received before this time are expired
   * @param after rows with a timestamp after this time count as wrongly dated
   */
  trim(table: number, before: number, after?: number, from = -Infinity): number {
    const old = Number(this.#statements[table].trim.run(from, before).changes);
    return old > 0 || after === undefined ? old : this.stamps.trimFuture(table, after);
  }

  hasBefore(table: number, before: number): boolean {
    const select = `SELECT 1 FROM ${
      quoted(this.#tables[table].name)
    } WHERE _received_at < ? LIMIT 1`;
    return this.database.prepare(select).all(before).length > 0;
  }
}

function statementsOf(database: DatabaseSync, table: IngestTable): TableStatements {
  const name = quoted(table.name);
  return {
    insert: database.prepare(`${into(table)} VALUES (?1, ?2, ?3, iif(?5, ?4, ${asJson("?4")}))`),
    trim: database.prepare(
      `DELETE FROM ${name} WHERE _id IN (SELECT _id FROM ${name} ` +
        `WHERE _received_at >= ? AND _received_at < ? ORDER BY _received_at LIMIT ${TRIM_ROWS})`,
    ),
    rewrite: keyRewriter(table),
  };
}

function insertOfMany(table: IngestTable): string {
  const cells = `column1, column2, column3, ${asJson("column4")}`;
  const rows = new Array(ROWS_AT_ONCE).fill("(?, ?, ?, ?)");
  return `${into(table)} SELECT ${cells} FROM (VALUES ${rows})`;
}

function into({ name }: IngestTable): string {
  return `INSERT INTO ${quoted(name)} (_topic, _received_at, _message_id, doc)`;
}

/**
 * Returns SQL that yields `doc` if SQLite accepts it as JSON, and `{"payload": "<doc as text>"}` if
 * not. SQLite rejects some JSON that JavaScript accepts.
 */
function asJson(doc: string): string {
  return `iif(json_valid(${doc}), ${doc}, json_object('payload', ${doc}))`;
}
