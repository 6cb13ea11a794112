import { columnsOf, indexesOf } from "../../../config/ingest/table.ts";
import type { ScanCursor, ScanPiece } from "../tables/scan.ts";
import { rowsOfPiece } from "../tables/scan_rows.ts";
import { withLongDocuments } from "../../tables/long_documents.ts";
import { Serial } from "../../../platform/async/serial.ts";
import type { Clock } from "../../../platform/time/clock.ts";
import {
  type BucketSpan,
  DOCUMENT,
  type IndexProgress,
  type IngestAnswer,
  type IngestedRow,
  type IngestQuery,
  type IngestScan,
  type IngestStore,
  type IngestTable,
  type RollupChange,
  type RollupState,
  type ScannedRow,
} from "../../contract/ingest.ts";
import type { IngestPiece, RollupRead } from "../../database/requests/ingest_messages.ts";
import type { ReadPool } from "../../database/requests/read_pool.ts";
import type { WriteQueue } from "../../database/writes/queue.ts";
import { BackgroundReads } from "./background_reads.ts";

/** The maximum total length of the JSON payloads in one query result, in characters. */
const MOST_CHARACTERS = 4 * 1024 * 1024;

/** After this long a query returns the rows that it has found, with a cursor to continue from. */
const LONGEST_QUERY_MS = 2_000;

/**
 * The target duration of one step of a query. Queries run in short steps, because a running step
 * can delay other reads and the reuse of the write-ahead log.
 */
const PIECE_MS = 20;
const FIRST_SCAN = 500;
const LEAST_SCAN = 16;
const MOST_SCAN = 20_000;

/** The maximum number of queries that run at the same time. */
const LANES = 4;

const NO_INDEXES: ReadonlyMap<string, string> = new Map();

/**
 * Gives the main thread access to the ingest tables of a SQLite database. The work itself runs on
 * worker threads.
 */
export class SqliteIngest implements IngestStore {
  readonly #lanes = Array.from({ length: LANES }, () => new Serial());
  readonly #background: BackgroundReads;
  #queries = 0;

  constructor(
    public tables: readonly IngestTable[],
    private readonly writes: WriteQueue,
    private readonly reads: ReadPool,
    private readonly clock: Pick<Clock, "monotonic">,
  ) {
    this.#background = new BackgroundReads(reads);
  }

  trim(table: number, before: number, after?: number, from?: number): Promise<number> {
    return this.writes.write("maintenance", { op: "trimIngested", table, before, after, from });
  }

  hasBefore(table: number, before: number): Promise<boolean> {
    return this.writes.write("maintenance", { op: "hasIngestedBefore", table, before });
  }

  remove(table: string, ids: readonly number[]): Promise<number> {
    return this.writes.write("maintenance", { op: "removeIngested", table, ids });
  }

  lastIds(tables: readonly string[], background = false): Promise<number[]> {
    return this.#read({ op: "lastIds", tables }, background);
  }

  rollupState(rollup: string, background = false): Promise<RollupState> {
    return this.#read({ op: "rollupState", rollup }, background);
  }

  async #read<T>(read: RollupRead, background: boolean): Promise<T> {
    return (background ? await this.#background.read<T>(read) : undefined) ?? this.reads.read(read);
  }

  changeRollup(change: RollupChange): Promise<BucketSpan | undefined> {
    return this.writes.write("rollup", { op: "changeRollup", change });
  }

  buildIndexes(): Promise<IndexProgress | undefined> {
    return this.writes.write("maintenance", { op: "buildIndexes" });
  }

  async *scan(scan: IngestScan): AsyncIterable<readonly ScannedRow[]> {
    const { table, time, among } = scan;
    if (scan.background) {
      const { from, to, columns, placed } = scan;
      const read = { op: "fewRows", table, time, from, to, columns, placed } as const;
      const rows = await this.#background.read<string>(read);
      if (rows !== undefined) return yield JSON.parse(rows);
    }
    const configured = this.tables.find(({ name }) => name === table);
    const columns = configured &&
      columnsOf(configured).filter(({ name }) =>
        name === time || among.has(name) || scan.columns.includes(name)
      );
    let piece = await this.reads.read<ScanPiece>({
      op: "scanIngested",
      scan,
      cursor: undefined,
      columns,
    });
    const { laterKeys = [], cursor: { plan } } = piece;
    const withoutKeys = piece.cursor.keys === undefined
      ? scan
      : { ...scan, among: new Map(among).set(plan.leading[0], []) };
    const read = (cursor: ScanCursor) =>
      this.reads.read<ScanPiece>({ op: "scanIngested", scan: withoutKeys, cursor });
    for (;;) {
      const keys = piece.cursor.ended && laterKeys.shift();
      const cursor = keys ? { ...piece.cursor, keys, ended: false } : piece.cursor;
      const next = scan.readAhead && !cursor.ended ? read(cursor) : undefined;
      // A failure is thrown below, unless the caller has stopped by then.
      next?.catch(() => {});
      const rows = rowsOfPiece(piece);
      if (!scan.columns.includes(DOCUMENT)) yield rows;
      else {
        yield* withLongDocuments(rows, (ids) => this.reads.read({ op: "documents", table, ids }));
      }
      if (cursor.ended) return;
      piece = await (next ?? read(cursor));
    }
  }

  query(query: IngestQuery): Promise<IngestAnswer> {
    const lane = this.#lanes.find(({ idle }) => idle) ?? this.#lanes[this.#queries++ % LANES];
    return lane.run(() => this.#run(query));
  }

  async #run(query: IngestQuery): Promise<IngestAnswer> {
    const { clock, reads } = this;
    const table = this.tables[query.table];
    const began = clock.monotonic();
    const rows: IngestedRow[] = [];
    let indexes: ReadonlyMap<string, string> = new Map(
      indexesOf(table).map(({ columns, name }) => [columns.join(), name]),
    );
    let room = MOST_CHARACTERS;
    let scan = FIRST_SCAN;
    let { before } = query;
    for (;;) {
      const limit = query.limit - rows.length;
      const asked = clock.monotonic();
      const read = { ...query, table: table.name, before, limit, scan, room, indexes };
      const piece = await reads.read<IngestPiece>({ op: "ingested", read });
      const now = clock.monotonic();
      rows.push(...piece.rows);
      for (const { doc } of piece.rows) room -= doc.length;
      const enough = piece.full || rows.length === query.limit || room <= 0;
      if (piece.next === undefined || enough || now - began >= LONGEST_QUERY_MS) {
        return { rows, next: piece.next };
      }
      before = piece.next;
      indexes = NO_INDEXES;
      const fits = PIECE_MS / Math.max(now - asked, 0.5);
      scan = Math.min(MOST_SCAN, Math.max(LEAST_SCAN, Math.floor(scan * Math.min(fits, 4))));
    }
  }
}
