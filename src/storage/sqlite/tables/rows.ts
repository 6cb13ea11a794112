import type { DatabaseSync, StatementSync } from "node:sqlite";
import { IngestStamps } from "./stamps.ts";
import type { IngestTable } from "../../ingest.ts";
import { documentOf } from "../../tables/document.ts";
import { beginsWith, indexesOf } from "../../../config/ingest_table.ts";
import type { TableWrite } from "../../database/ingest_messages.ts";
import { buildIndexes } from "./index_building.ts";
import { isInSchema } from "./index_list.ts";
import { changeRollup } from "./rollup_rows.ts";
import { epochOf } from "../../../platform/stepping_clock.ts";
import { pragma } from "../workers/connection.ts";
import { quoted } from "../../../config/ingest_names.ts";
import type { Unpacker } from "../../database/packing.ts";

/** Rows one trim takes in one transaction. */
const TRIM_ROWS = 1000;

/** Each index has a page in use for each device, and SQLite's 2 MiB do not hold those of one commit. */
const CACHE_KIB = 16 * 1024;

/** Rows of one INSERT. A statement sets up every column and index, which is half of what a lone row costs. */
const ROWS_AT_ONCE = 32;

type IngestedMessage = Pick<Unpacker, "tag" | "topic" | "timestamp" | "messageId" | "payload">;
type Values = [topic: string, receivedAt: number, messageId: string | null, doc: string];

const NANOSECONDS_PER_MS = 1_000_000n;

/** Every write to the ingest tables. The transaction is the caller's. */
export class IngestRows {
  readonly stamps: IngestStamps;
  readonly #inserts: readonly StatementSync[];
  readonly #batchInserts: readonly StatementSync[];
  /** Rows that are not inserted yet, by table. */
  readonly #queued: readonly Values[][];
  #epoch: bigint | undefined;
  readonly #trims: readonly StatementSync[];
  /** Undefined after work on indexes, until that has been committed or undone. */
  #repeats: readonly (StatementSync | undefined)[] | undefined;

  constructor(
    private readonly database: DatabaseSync,
    private readonly tables: readonly IngestTable[],
  ) {
    this.stamps = new IngestStamps(database, tables);
    pragma(database, `cache_size=-${CACHE_KIB}`);
    // A statement of several rows keeps a copy of each page that it changes, otherwise in a file.
    pragma(database, "temp_store=MEMORY");
    const into = (name: string) =>
      `INSERT INTO ${quoted(name)} (_topic, _received_at, _message_id, doc)`;
    const batch = new Array(ROWS_AT_ONCE).fill("(?, ?, ?, ?)");
    this.#inserts = tables.map(({ name }) =>
      database.prepare(`${into(name)} VALUES (?1, ?2, ?3, iif(?5, ?4, ${asJson("?4")}))`)
    );
    this.#batchInserts = tables.map(({ name }) =>
      database.prepare(
        `${into(name)} SELECT column1, column2, column3, ${
          asJson("column4")
        } FROM (VALUES ${batch})`,
      )
    );
    this.#queued = tables.map(() => []);
    this.#trims = tables.map(({ name }) =>
      database.prepare(
        `DELETE FROM ${quoted(name)} WHERE _id IN (SELECT _id FROM ${quoted(name)} ` +
          `WHERE _received_at < ? ORDER BY _received_at LIMIT ${TRIM_ROWS})`,
      )
    );
  }

  /** Writes a row at once. */
  publish(row: IngestedMessage): void {
    const { doc, text } = documentOf(row.payload);
    this.#insert(row.tag, this.#valuesOf(row, doc), text === undefined);
  }

  /** Writes a row by the next `flush`, which comes before the commit. */
  queue(row: IngestedMessage): void {
    const { tag, payload } = row;
    if (this.tables[tag].unique !== undefined) return this.publish(row);
    const queued = this.#queued[tag];
    if (queued.push(this.#valuesOf(row, documentOf(payload).doc)) < ROWS_AT_ONCE) return;
    this.#batchInserts[tag].run(...([] as Values[number][]).concat(...queued.splice(0)));
  }

  flush(): void {
    for (const [tag, queued] of this.#queued.entries()) {
      for (const values of queued.splice(0)) this.#insert(tag, values, false);
    }
  }

  /** Forgets what was not inserted, after a failure. */
  drop(): void {
    for (const queued of this.#queued) queued.length = 0;
  }

  #valuesOf({ topic, timestamp, messageId }: IngestedMessage, doc: string): Values {
    if (epochOf(timestamp) !== this.#epoch) {
      // The ids tell which rows came before a step of the clock.
      this.flush();
      this.stamps.note(timestamp);
      this.#epoch = epochOf(timestamp);
    }
    return [topic, Number(timestamp / NANOSECONDS_PER_MS), messageId || null, doc];
  }

  #insert(tag: number, values: Values, madeHere: boolean): void {
    const { lastInsertRowid } = this.#inserts[tag].run(...values, Number(madeHere));
    this.#repeats ??= this.tables.map((table) => this.#repeatFinder(table));
    if (this.#repeats[tag]?.get(lastInsertRowid)) {
      this.#remove(this.tables[tag].name, [Number(lastInsertRowid)]);
    }
  }

  /** Without its index the search would read the whole table for each publish. */
  #repeatFinder(table: IngestTable): StatementSync | undefined {
    const { unique } = table;
    const index = unique &&
      indexesOf(table).find(({ name, columns }) =>
        beginsWith(columns, unique) && isInSchema(this.database, name)
      );
    if (index === undefined) return undefined;
    const same = unique!.map(quoted).map((column) => `old.${column} = new.${column}`).join(" AND ");
    return this.database.prepare(
      `SELECT 1 FROM ${quoted(table.name)} new CROSS JOIN ${quoted(table.name)} old ` +
        `WHERE new._id = ? AND +old._id <> new._id AND ${same}`,
    );
  }

  run(write: TableWrite): unknown {
    switch (write.op) {
      case "removeIngested":
        return this.#remove(write.table, write.ids);
      case "changeRollup": {
        const rollups = this.tables.flatMap(({ rollups }) => rollups ?? []);
        return changeRollup(
          this.database,
          rollups.find(({ name }) => name === write.change.rollup)!,
          write.change,
        );
      }
      case "buildIndexes":
        this.#repeats = undefined;
        return buildIndexes(this.database, this.tables);
    }
  }

  #remove(table: string, ids: readonly number[]): number {
    const remove = this.database.prepare(`DELETE FROM ${quoted(table)} WHERE _id = ?`);
    return ids.reduce((removed, id) => removed + Number(remove.run(id).changes), 0);
  }

  /** Deletes the oldest rows received before `before`, at most `TRIM_ROWS`; how many. */
  trim(table: number, before: number, after?: number): number {
    const old = Number(this.#trims[table].run(before).changes);
    return old > 0 || after === undefined ? old : this.stamps.trimFuture(table, after);
  }
}

/** What the runtime takes for JSON and SQLite does not is kept as text. */
function asJson(doc: string): string {
  return `iif(json_valid(${doc}), ${doc}, json_object('payload', ${doc}))`;
}
