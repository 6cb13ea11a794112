/**
 * The reads, the memory and the time limit of one running query. Rows are read in batches, so that
 * a query neither occupies a database connection for long nor blocks the event loop.
 */
import { TemporaryFileFailure } from "../../../platform/temporary_file.ts";
import { EARLIEST } from "../../../platform/time/buckets.ts";
import type { Clock } from "../../../platform/time/clock.ts";
import { StorageFailure } from "../../../storage/contract.ts";
import type {
  Cell,
  IngestScan,
  IngestStore,
  IngestTable,
  ScannedRow,
} from "../../../storage/contract/ingest.ts";
import type { KnownWill } from "../../facts/known_wills.ts";
import type { WillNotes } from "../../facts/wills.ts";
import { asSenders } from "../by_sender.ts";
import type { Charge, Collector } from "../collectors.ts";
import type { CounterGuess } from "../counters/kinds.ts";
import { KeyReader } from "../document_keys.ts";
import { scanPlaced } from "../early_times.ts";
import { groupOf } from "../figure_sink.ts";
import { type AnswerRow, QueryLimitExceeded, type QueryResult, type TableQuery } from "../query.ts";
import { type HeldPoints, isCrowded, ResultMemory } from "../result_memory.ts";
import type { Entry } from "../sorted_runs.ts";
import { rangeLacksUndatedRows } from "../unset_clocks.ts";

/** This limit restarts whenever a large query writes rows to its temporary file. */
const LONGEST_MS = 20_000;

export class Inquiry implements Disposable {
  /** The earliest time for which the query reads original rows instead of a rollup. */
  rowsFrom: number;
  /** What the use of the answer's counters rests on. */
  readonly guesses = new Set<CounterGuess>();
  readonly table: IngestTable;
  readonly scan: IngestScan;
  readonly #source: Pick<IngestStore, "scan">;
  #deadline: number;
  /** Only an optional part has this time limit, which never restarts. */
  #givesUpAt: number | undefined;
  readonly #memories: (Disposable & { makeRoom(): Promise<boolean> })[] = [];

  constructor(
    readonly query: TableQuery,
    private readonly store: IngestStore,
    private readonly mayHaveEarlyTimes: boolean,
    /** Retention deletes the rows from before this time. */
    readonly cutoff: number,
    readonly clock: Pick<Clock, "monotonic" | "wall">,
    private readonly held: HeldPoints,
    private readonly folder: string | undefined,
    private readonly progress: () => void,
  ) {
    const { choice, table, time, from, to, by, values, keys = [], every } = query;
    this.rowsFrom = from ?? EARLIEST;
    this.table = store.tables[table];
    this.#source = keys.length === 0
      ? store
      : new KeyReader(store, table, keys, every === undefined ? [] : values);
    this.scan = {
      ...choice,
      table: store.tables[table].name,
      time,
      from,
      to,
      columns: [...by, ...values],
      aggregated: every === undefined ? undefined : values,
    };
    this.#deadline = clock.monotonic() + LONGEST_MS;
  }

  /**
   * Returns a further query, without which this one can still answer. It gives up at the monotonic
   * time `deadline`, or when other queries need its memory. Its time does not count for this one.
   */
  optionalPart(change: Partial<TableQuery>, deadline: number): Inquiry {
    const part = new Inquiry(
      { ...this.query, ...change },
      this.store,
      this.mayHaveEarlyTimes,
      this.cutoff,
      this.clock,
      this.held,
      this.folder,
      () => this.#prolong(),
    );
    part.#givesUpAt = deadline;
    return part;
  }

  /** Runs the work of an optional part. Returns undefined if it gives up or cannot read. */
  async attempt<T>(work: () => Promise<T>): Promise<T | undefined> {
    this.progress();
    try {
      this.#giveUpIfDue();
      return await work();
    } catch (error) {
      const expected = [QueryLimitExceeded, StorageFailure, TemporaryFileFailure];
      if (expected.some((kind) => error instanceof kind)) return undefined;
      throw error;
    } finally {
      this.progress();
    }
  }

  #giveUpIfDue(): void {
    if (this.#givesUpAt === undefined) return;
    if (isCrowded(this.held)) throw new QueryLimitExceeded("room", "other queries need the memory");
    if (this.clock.monotonic() <= this.#givesUpAt) return;
    throw new QueryLimitExceeded("time", "an optional part of the query took too long");
  }

  [Symbol.dispose](): void {
    this.discard();
  }

  lacksUndatedRows(witnesses: readonly number[]): Promise<boolean> {
    return rangeLacksUndatedRows(this.query, this.scan, witnesses, (scan) => this.pieces(scan));
  }

  discard(): void {
    for (const memory of this.#memories.splice(0)) memory[Symbol.dispose]();
  }

  /** Frees every memory but the answer's. */
  discardScratch(): void {
    for (const memory of this.#memories.splice(1)) memory[Symbol.dispose]();
  }

  /** For long work that reads no rows. It also restarts the time limit. */
  makeRoomForAnswer(): Promise<boolean> {
    this.#giveUpIfDue();
    this.#prolong();
    return this.#memories[0].makeRoom();
  }

  applyWills(wills: WillNotes, scan: IngestScan, only?: (will: KnownWill) => boolean) {
    const shown = this.query.bySender
      ? (rows: readonly ScannedRow[]) => asSenders(scan, rows)
      : undefined;
    return wills.appliedTo(this.table, scan, (s) => this.pieces(s, false), shown, only);
  }

  /** The first memory is the answer's, and any further one is scratch space. */
  collect<T, C extends Collector<T>>(kind: new (charge: Charge) => C): ResultMemory<T, C> {
    const { query, held, folder } = this;
    const memory = new ResultMemory<T, C>(
      kind,
      this.scan.table,
      query.values.length,
      held,
      folder,
    );
    this.#memories.push(memory);
    return memory;
  }

  groupOf(row: ScannedRow): Cell[] {
    return groupOf(row, this.query.by.length);
  }

  async read(scan: IngestScan, take: (row: ScannedRow) => void): Promise<void> {
    for await (const rows of this.pieces(scan)) for (const row of rows) take(row);
  }

  async *pieces(
    asked: IngestScan,
    bySender = this.query.bySender,
  ): AsyncIterable<readonly ScannedRow[]> {
    const scan = { ...asked, readAhead: true };
    const source = this.#source;
    const placed = this.mayHaveEarlyTimes && scan.table === this.table.name;
    for await (const rows of placed ? scanPlaced(source, this.table, scan) : source.scan(scan)) {
      if (this.clock.monotonic() > this.#deadline) {
        const { choice, by, time, values } = this.query;
        const index = [...new Set([...choice.among.keys(), ...by, time, ...values])].join(", ");
        throw new QueryLimitExceeded(
          "time",
          `the query was given up after ${
            LONGEST_MS / 1000
          } s; ask for a shorter span, or give the table the index [${index}] or a rollup`,
        );
      }
      yield bySender ? asSenders(scan, rows) : rows;
      for (const memory of this.#memories) if (await memory.makeRoom()) this.#prolong();
      this.#giveUpIfDue();
    }
  }

  #prolong(): void {
    this.#deadline = this.clock.monotonic() + LONGEST_MS;
    this.progress();
  }
}

export async function resultOf<T>(
  source: string,
  columns: readonly string[],
  memory: ResultMemory<T, Collector<T>>,
  rowOf: (entry: Entry<T>) => AnswerRow,
): Promise<QueryResult> {
  const entries = await memory.finish();
  async function* batches() {
    for await (const batch of entries) yield batch.map(rowOf);
  }
  return {
    source,
    columns,
    batches: batches(),
    large: memory.large,
    [Symbol.dispose]: () => memory[Symbol.dispose](),
  };
}
