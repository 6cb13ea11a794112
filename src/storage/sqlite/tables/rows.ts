import type { DatabaseSync, StatementSync } from "node:sqlite";
import { IngestStamps } from "./stamps.ts";
import type { IngestTable } from "../../ingest.ts";
import { documentOf } from "../../tables/document.ts";
import { beginsWith, indexesOf } from "../../../config/ingest_table.ts";
import type { TableWrite } from "../../database/ingest_messages.ts";
import { buildIndexes } from "./index_building.ts";
import { isInSchema } from "./index_list.ts";
import { changeRollup } from "./rollup_rows.ts";
import { pragma } from "../workers/connection.ts";
import { quoted } from "../../../config/ingest_names.ts";
import type { Unpacker } from "../../database/packing.ts";

/** Rows one trim takes in one transaction. */
const TRIM_ROWS = 1000;

/** Each index has a page in use for each device, and SQLite's 2 MiB do not hold those of one commit. */
const CACHE_KIB = 16 * 1024;

const NANOSECONDS_PER_MS = 1_000_000n;

/** Every write to the ingest tables. The transaction is the caller's. */
export class IngestRows {
  readonly stamps: IngestStamps;
  readonly #inserts: readonly StatementSync[];
  readonly #trims: readonly StatementSync[];
  /** Undefined after work on indexes, until that has been committed or undone. */
  #repeats: readonly (StatementSync | undefined)[] | undefined;

  constructor(
    private readonly database: DatabaseSync,
    private readonly tables: readonly IngestTable[],
  ) {
    this.stamps = new IngestStamps(database, tables);
    pragma(database, `cache_size=-${CACHE_KIB}`);
    // One row of VALUES: any other form makes SQLite copy every page it touches to a statement journal.
    this.#inserts = tables.map(({ name }) =>
      database.prepare(
        `INSERT INTO ${quoted(name)} (_topic, _received_at, _message_id, doc) VALUES ` +
          "(?1, ?2, ?3, iif(?5 OR json_valid(?4), ?4, json_object('payload', ?4)))",
      )
    );
    this.#trims = tables.map(({ name }) =>
      database.prepare(
        `DELETE FROM ${quoted(name)} WHERE _id IN (SELECT _id FROM ${quoted(name)} ` +
          `WHERE _received_at < ? ORDER BY _received_at LIMIT ${TRIM_ROWS})`,
      )
    );
  }

  /** Writes a row of a publish entry. */
  publish(row: Pick<Unpacker, "tag" | "topic" | "timestamp" | "messageId" | "payload">): void {
    const { tag, topic, timestamp, messageId, payload } = row;
    this.stamps.note(timestamp);
    const receivedAt = timestamp / NANOSECONDS_PER_MS;
    const id = messageId === "" ? null : messageId;
    const { doc, text } = documentOf(payload);
    const { lastInsertRowid } = this.#inserts[tag].run(
      topic,
      receivedAt,
      id,
      doc,
      Number(text === undefined),
    );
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
