import { quoted } from "../../../config/ingest/names.ts";
import { beginsWith, columnsOf, type IngestTable } from "../../../config/ingest/table.ts";
import { toMilliseconds } from "../../../platform/time/clock.ts";
import { epochOf } from "../../../platform/time/stepping_clock.ts";
import type { Write } from "../../database/requests/messages.ts";
import { RESTAMP_ROWS } from "../../database/columns/stamp_columns.ts";
import type { RollupChange } from "../../contract/ingest.ts";
import { CONTINUES, IS_DOCUMENT } from "../../database/requests/ingest_messages.ts";
import { documentOf } from "../../tables/document.ts";
import { BUCKET, ChangedRows } from "../../tables/figures.ts";
import { definitionAfter } from "../../tables/rollup_definition.ts";
import { GatheringRunner } from "../client/gathering.ts";
import { type Runner, type Statement, transposed, unnest } from "../client/statement.ts";
import type { PostgresqlTransactions } from "../client/transactions.ts";
import { counting, type Plan, plan } from "../writes/plan.ts";
import { cellMaker, SQL_TYPES, storableGroup } from "./cells.ts";
import { dropTable } from "./drop.ts";
import type { TableMaintenance } from "./maintenance.ts";
import { changesOf } from "./schema.ts";
import { PostgresqlWhere } from "./where.ts";
import type { PackedRow } from "../../database/requests/packing.ts";

const TRIM_ROWS = 1000;

/** Builds the statements for all writes to ingest tables and their rollups. */
export class TableWrites {
  /**
   * For each jump of the system clock, the highest row id that each table had at the time of the
   * jump. The rows up to that id need their timestamps corrected. The key is the jump's sequence
   * number.
   */
  readonly #beforeEpoch = new Map<bigint, number[]>();
  #inserts: readonly ((rows: PackedRow[]) => Statement)[];

  constructor(
    private maintenances: readonly TableMaintenance[],
    private readonly runner: Runner,
  ) {
    this.#inserts = maintenances.map(inserter);
  }

  add(maintenances: readonly TableMaintenance[]): void {
    this.maintenances = [...this.maintenances, ...maintenances];
    this.#inserts = this.maintenances.map(inserter);
    for (const ids of this.#beforeEpoch.values()) {
      for (const { highestId } of maintenances) ids.push(highestId);
    }
  }

  /** Gives an open table its new columns and rollups. No batch of writes may run meanwhile. */
  async grow(transactions: PostgresqlTransactions, table: IngestTable): Promise<void> {
    const maintenance = this.maintenances.find((each) => each.table.name === table.name)!;
    await transactions.atLength(await changesOf(new GatheringRunner(transactions), table), []);
    // Every later row needs the new columns, also if one of the next steps fails.
    maintenance.table = table;
    this.#inserts = this.maintenances.map(inserter);
    await maintenance.read(new GatheringRunner(transactions));
    await maintenance.finishIfSmall(transactions);
  }

  nameOf(index: number): string {
    return this.maintenances[index].table.name;
  }

  async insert(rows: readonly PackedRow[]): Promise<Statement[]> {
    if (rows.length === 0) return [];
    await this.#before(epochOf(rows[0].timestamp));
    return [...Map.groupBy(rows, (row) => row.tag)].map(([table, own]) =>
      this.#inserts[table](own)
    );
  }

  /** Returns undefined if `write` is not for an ingest table. */
  async plan(write: Write): Promise<Plan | undefined> {
    switch (write.op) {
      case "trimIngested": {
        const { table, highestId } = this.maintenances[write.table];
        const some = (test: string) =>
          `ARRAY(SELECT _id FROM ${
            quoted(table.name)
          } WHERE ${test} ORDER BY _received_at LIMIT ${TRIM_ROWS})`;
        return counting(
          `DELETE FROM ${quoted(table.name)} WHERE _id = ANY(${
            some("_received_at >= $4 AND _received_at < $1")
          } || ${some("_received_at > $2 AND _id + 0 <= $3")})`,
          Math.ceil(write.before),
          write.after && Math.floor(write.after),
          highestId,
          write.from ?? Number.MIN_SAFE_INTEGER,
        );
      }
      case "removeIngested":
        return counting(`DELETE FROM ${quoted(write.table)} WHERE _id = ANY($1)`, write.ids);
      case "dropTable":
        return dropTable(this.runner, write.table, write.rollups);
      case "changeRollup":
        return this.#changeRollup(write.change);
      case "buildIndexes":
        return this.maintenances.find(({ unfilled }) => unfilled.length > 0)!.fill(this.runner);
      case "restampIngested": {
        const { table, highestId } = this.maintenances[write.table];
        const { epoch, by, rowsFrom: from = write.step.from } = write.step;
        const after = Math.max(write.at, highestId);
        const end = (await this.#before(epoch + 1n))[write.table];
        const last = Math.min(end, after + RESTAMP_ROWS);
        const update = `UPDATE ${quoted(table.name)} SET _received_at = _received_at + $1
          WHERE _id > $2 AND _id <= $3 AND _received_at + 0 >= $4`;
        return {
          statements: [[update, toMilliseconds(by), after, last, toMilliseconds(from)]],
          value: () => last < end ? last : undefined,
        };
      }
    }
  }

  async #before(epoch: bigint): Promise<number[]> {
    if (!this.#beforeEpoch.has(epoch)) {
      // The sequences are read instead of the tables, because another user may have locked a table.
      const last = "pg_sequence_last_value(pg_get_serial_sequence($1, '_id'))";
      const ids = await this.runner.run(
        this.maintenances.map(({ table }) => [`SELECT coalesce(${last}, 0)`, quoted(table.name)]),
      );
      this.#beforeEpoch.set(epoch, ids.flat(2));
    }
    return this.#beforeEpoch.get(epoch)!;
  }

  async #changeRollup(change: RollupChange): Promise<Plan> {
    const { rollup, rows, state } = change;
    const { by, values } = this.maintenances.flatMap(({ table }) => table.rollups ?? []).find((
      { name },
    ) => name === rollup)!;
    const table = quoted(rollup);
    const changed = new ChangedRows(values, change);
    const columns = changed.layout.columns.map(quoted);
    const named = [BUCKET, ...by];
    const keys = rows.map(({ bucket, group }) => [bucket, ...storableGroup(by, group)]);
    const selects = keys.map((key): Statement => {
      const where = key.reduce(
        (where, cell, i) => where.among(named[i], [cell]),
        new PostgresqlWhere(),
      );
      return [`SELECT _id, ${columns} FROM ${table} WHERE ${where}`, ...where.values];
    });
    const [[[definition]], ...stored] = await this.runner.run([
      ["SELECT definition FROM saguin_rollups WHERE name = $1", rollup],
      ...selects,
    ]);
    const all = [...named.map(quoted), ...columns];
    const insert = `INSERT INTO ${table} (${all}) VALUES (${all.map((_, i) => `$${i + 1}`)})`;
    const update = `UPDATE ${table} SET ${
      columns.map((column, i) => `${column} = $${i + 2}`)
    } WHERE _id = $1`;
    const { statements } = plan(
      ...rows.map((row, i): Statement => {
        const [id, ...old] = stored[i][0] ?? [];
        const cells = changed.cellsOf(row, old);
        if (cells === undefined) return [`DELETE FROM ${table} WHERE _id = $1`, id ?? null];
        if (id === undefined) return [insert, ...keys[i], ...cells];
        return [update, id, ...cells];
      }),
      [
        "UPDATE saguin_rollups SET up_to = $2, since = $3, definition = $4 WHERE name = $1",
        rollup,
        state.upTo,
        state.since,
        definitionAfter(definition, change),
      ],
    );
    return { statements, value: () => changed.estimated };
  }
}

function inserter(maintenance: TableMaintenance): (rows: PackedRow[]) => Statement {
  const { table } = maintenance;
  const { unique = [] } = table;
  const columns = columnsOf(table);
  const cells = cellMaker(table);
  const names = [
    "_topic",
    "_received_at",
    "_message_id",
    "doc",
    ...columns.map(({ name }) => name),
  ];
  const types = ["text", "bigint", "text", "json", ...columns.map(({ type }) => SQL_TYPES[type])];
  const insert = `INSERT INTO ${quoted(table.name)} (${names.map(quoted)})
    SELECT * FROM ${unnest(1, types)} AS given (${names.map(quoted)})`;
  const same = unique.map(quoted).map((name) => `t.${name} = given.${name}`).join(" AND ");
  const insertNew = `${insert} WHERE NOT EXISTS (SELECT FROM ${
    quoted(table.name)
  } t WHERE ${same} OFFSET 0)`;
  return (packed) => {
    const rows = packed.map(({ topic, timestamp, messageId, payload, extra }) => {
      const { doc } = documentOf(payload, (extra & IS_DOCUMENT) !== 0);
      return [topic, toMilliseconds(timestamp), messageId || null, doc, ...cells(topic, doc)];
    });
    // Skip the duplicate check until its index exists, or every publish would scan the whole table.
    if (
      unique.length === 0 || !maintenance.indexes.some((index) => beginsWith(index.columns, unique))
    ) {
      return [insert, ...transposed(rows, names.length)];
    }
    // Maps each key to the first message that has the key. Rows of one message are no duplicates.
    const owners = new Map<string, number>();
    let message = 0;
    const firsts = rows.filter((row, i) => {
      if ((packed[i].extra & CONTINUES) === 0) message = i;
      const key = unique.map((name) => row[names.indexOf(name)]);
      if (key.includes(null)) return true;
      const text = JSON.stringify(key);
      if (!owners.has(text)) owners.set(text, message);
      return owners.get(text) === message;
    });
    return [insertNew, ...transposed(firsts, names.length)];
  };
}
