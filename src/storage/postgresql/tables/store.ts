import { quoted } from "../../../config/ingest/names.ts";
import { columnsOf, typesOf } from "../../../config/ingest/table.ts";
import type { WriteQueue } from "../../database/writes/queue.ts";
import {
  type BucketSpan,
  DOCUMENT,
  type IndexProgress,
  type IngestAnswer,
  type IngestQuery,
  type IngestScan,
  type IngestStore,
  type IngestTable,
  type RollupChange,
  type RollupState,
  type ScannedRow,
} from "../../contract/ingest.ts";
import { withLongDocuments } from "../../tables/long_documents.ts";
import { chosenLevels, newestByTopic, newestLevels } from "../../tables/newest_by.ts";
import { stateOf } from "../../tables/rollup_definition.ts";
import { storageFailure } from "../client/failures.ts";
import type { Ownership } from "../ownership/ownership.ts";
import { cutAt } from "../reads/messages.ts";
import { PostgresqlReader } from "../reads/reader.ts";
import { piecesAlone, rowsOf, type Runner, type Statement } from "../client/statement.ts";
import { LONGEST_INDEXED } from "./cells.ts";
import { OWN_HELD_COLUMNS } from "./held_columns.ts";
import { documentsSelect, newestKeys, querySelect, scanSelect } from "./selects.ts";
import type { TableMaintenance } from "./maintenance.ts";

const ROWS_A_PIECE = 2_000;

/** The connections for queries are opened on demand and are not used for message delivery. */
const CONNECTIONS = 4;

/** Reads and maintains the ingest tables in a PostgreSQL database. */
export class PostgresqlIngest implements IngestStore, Runner {
  readonly longestIndexed = LONGEST_INDEXED;
  readonly #idle: PostgresqlReader[];
  readonly #waiting = new Set<(reader: PostgresqlReader) => void>();
  readonly #builder: PostgresqlReader;

  constructor(
    private maintenances: readonly TableMaintenance[],
    private readonly writes: WriteQueue,
    ownership: Ownership,
    private readonly place: string,
    private readonly timeoutMs: number,
  ) {
    const settings = {
      statement_timeout: timeoutMs,
      jit: "off",
      idle_in_transaction_session_timeout: 10 * timeoutMs,
    };
    this.#idle = Array.from(
      { length: CONNECTIONS },
      () => new PostgresqlReader(ownership, { settings, silenceMs: 2 * timeoutMs, prepare: false }),
    );
    this.#builder = new PostgresqlReader(ownership, {
      settings: { statement_timeout: 0 },
      prepare: false,
    });
  }

  add(maintenances: readonly TableMaintenance[]): void {
    this.maintenances = [...this.maintenances, ...maintenances];
  }

  get tables(): readonly IngestTable[] {
    return this.maintenances.map(({ table }) => table);
  }

  trim(table: number, before: number, after?: number, from?: number): Promise<number> {
    return this.writes.write("maintenance", { op: "trimIngested", table, before, after, from });
  }

  remove(table: string, ids: readonly number[]): Promise<number> {
    return this.writes.write("maintenance", { op: "removeIngested", table, ids });
  }

  changeRollup(change: RollupChange): Promise<BucketSpan | undefined> {
    return this.writes.write("maintenance", { op: "changeRollup", change });
  }

  async lastIds(tables: readonly string[]): Promise<number[]> {
    const ids = tables.map((table, i) => `(${i}, (SELECT max(_id) FROM ${quoted(table)}))`);
    return (await rowsOf(this, `VALUES ${ids} ORDER BY 1`)).map(([, id]) => id ?? 0);
  }

  async rollupState(rollup: string): Promise<RollupState> {
    const stored = `SELECT definition, ARRAY(${OWN_HELD_COLUMNS}), up_to, since
      FROM saguin_rollups WHERE name = $1`;
    const [[definition, columns, upTo, since]] = await rowsOf(this, stored, rollup);
    return stateOf(definition, columns, upTo, since);
  }

  get unfilled(): boolean {
    return this.maintenances.some(({ unfilled }) => unfilled.length > 0);
  }

  unreadable(name: string): string[] {
    const { unfilled, upgraded } = this.maintenances.find(({ table }) => table.name === name)!;
    return unfilled.filter((column) => !upgraded.includes(column));
  }

  async buildIndexes(): Promise<IndexProgress | undefined> {
    if (this.unfilled) {
      return this.writes.write("maintenance", { op: "buildIndexes" });
    }
    return await this.maintenances.find(({ missingIndex }) => missingIndex)?.build(
      this.#builder,
      this,
    )
      .catch(this.#fail);
  }

  async query(query: IngestQuery): Promise<IngestAnswer> {
    const maintenance = this.maintenances[query.table];
    this.#demandFilled(maintenance, query.conditions.map(({ column }) => column));
    const found = await rowsOf(this, ...querySelect(maintenance.table.name, query));
    const cut = cutAt(found);
    return {
      rows: found.map(([id, topic, receivedAt, messageId, doc]) => ({
        id,
        topic,
        receivedAt,
        messageId,
        doc,
        isJson: true,
      })),
      next: cut && { receivedAt: cut[2], id: cut[0] },
    };
  }

  async *scan(scan: IngestScan): AsyncIterable<readonly ScannedRow[]> {
    const { time, columns, among, conditions, present, newestBy = [] } = scan;
    const maintenance = this.maintenances.find(({ table }) => table.name === scan.table);
    const named = [
      time,
      ...columns,
      ...among.keys(),
      ...conditions.map(({ column }) => column),
      present,
      scan.placed?.name,
      ...newestBy,
    ];
    if (maintenance !== undefined) this.#demandFilled(maintenance, named);
    const hasDocuments = columns.includes(DOCUMENT);
    const select = await this.#selectOf(scan, maintenance);
    const reader = await this.#take();
    try {
      const read = async (ids: number[]) =>
        (await rowsOf(reader, ...documentsSelect(scan.table, ids))).map(([id, doc]) =>
          [id, doc] as const
        );
      for await (const piece of piecesAlone(reader, ROWS_A_PIECE, select)) {
        const rows = piece as unknown as ScannedRow[];
        if (!hasDocuments) {
          yield rows;
          continue;
        }
        for (const row of piece) {
          const size = row.pop();
          row[row.length - 1] ??= size;
        }
        yield* withLongDocuments(rows, read);
      }
    } catch (error) {
      this.#fail(error);
    } finally {
      await reader.rollBack();
      this.#giveBack(reader);
    }
  }

  async #selectOf(scan: IngestScan, maintenance: TableMaintenance | undefined): Promise<Statement> {
    if (maintenance === undefined) return scanSelect(scan, () => false, undefined, []);
    const { table, indexes } = maintenance;
    const types = typesOf(table);
    const columns = columnsOf(table);
    const isText = (column: string) => types.get(column) === "TEXT";
    let keys = newestKeys(scan, isText, indexes);
    const levels = newestLevels(scan, columns);
    if (keys === undefined && levels.length > 0 && scan.newestBy!.length > 0) {
      keys = newestKeys(newestByTopic(scan, levels), isText, indexes);
      if (keys !== undefined && !await this.#hasLongTopics(table.name)) keys = undefined;
    }
    const isCut = (column: string) => !scan.columns.includes(DOCUMENT) && isText(column);
    return scanSelect(scan, isCut, keys, chosenLevels(scan, columns));
  }

  /** The server's estimate is negative if a topic has fewer than ten rows on average. */
  async #hasLongTopics(table: string): Promise<boolean> {
    const short = await rowsOf(
      this,
      `SELECT 1 FROM pg_stats WHERE schemaname = current_schema() AND tablename = $1
        AND attname = '_topic' AND n_distinct < 0`,
      table,
    );
    return short.length === 0;
  }

  async run(statements: readonly Statement[]): ReturnType<Runner["run"]> {
    const reader = await this.#take();
    return reader.run(statements).catch(this.#fail).finally(() => this.#giveBack(reader));
  }

  /** A query on a column that is still being filled would give a wrong result. */
  #demandFilled({ table }: TableMaintenance, columns: readonly unknown[]): void {
    const column = this.unreadable(table.name).find((name) => columns.includes(name));
    if (column === undefined) return;
    this.#fail(new Error(`the new column ${column} of table ${table.name} is still being filled`));
  }

  #take(): PostgresqlReader | Promise<PostgresqlReader> {
    return this.#idle.pop() ?? new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        this.#waiting.delete(take);
        reject(storageFailure(new Error("every connection for queries stays busy"), this.place));
      }, this.timeoutMs);
      const take = (reader: PostgresqlReader) => {
        clearTimeout(timer);
        resolve(reader);
      };
      this.#waiting.add(take);
    });
  }

  #giveBack(reader: PostgresqlReader): void {
    const [next] = this.#waiting;
    if (this.#waiting.delete(next)) next(reader);
    else this.#idle.push(reader);
  }

  readonly #fail = (error: unknown): never => {
    throw storageFailure(error, this.place);
  };
}
