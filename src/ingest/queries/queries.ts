/**
 * Runs queries on ingest tables. Rows are read in batches, so that one query neither occupies a
 * database connection for long nor blocks the event loop.
 */
import { Buckets, EARLIEST, LATEST } from "../../platform/time/buckets.ts";
import { type Clock, toMilliseconds } from "../../platform/time/clock.ts";
import type {
  Cell,
  IngestScan,
  IngestStore,
  IngestTable,
  RollupState,
  ScannedRow,
} from "../../storage/contract/ingest.ts";
import { BUCKET, figureColumns } from "../../storage/tables/figures.ts";
import { FIRST_VALID_TIME, MOST_AHEAD_MS } from "../../storage/tables/times.ts";
import type { AfterWills } from "../facts/after_wills.ts";
import type { KnownWill } from "../facts/known_wills.ts";
import type { WillNotes } from "../facts/wills.ts";
import { asSenders } from "./by_sender.ts";
import { changesIn } from "./changes.ts";
import { Aggregates, type Charge, type Collector, EveryRow, NewestRows } from "./collectors.ts";
import { type CounterGuess, isIncrease, noteOnGuesses } from "./counters/kinds.ts";
import { KeyReader } from "./document_keys.ts";
import { scanPlaced, withPlace } from "./early_times.ts";
import { FigureSink, groupOf } from "./figure_sink.ts";
import { FutureRows } from "./future_rows.ts";
import { assuming, notesOnRetention } from "./gaps.ts";
import {
  deviceColumns,
  Increases,
  mixesTopics,
  narrowed,
  noteOnIncrease,
  type SpanReader,
} from "./increases.ts";
import {
  type AnswerRow,
  type Figure,
  QueryLimitExceeded,
  type QueryResult,
  type TableQuery,
} from "./query.ts";
import { type HeldPoints, ResultMemory } from "./result_memory.ts";
import type { KeptRollup } from "../rollups/rollup.ts";
import { NEWEST, NEWEST_BEFORE, SeriesEnds } from "./series_ends.ts";
import type { Entry } from "./sorted_runs.ts";
import type { TableCounts } from "../table_counts.ts";
import type { Kept } from "./tally.ts";
import {
  LaterUndatedRows,
  mayLackUndatedRows,
  NOTE_ON_UNSET_CLOCK,
  rangeLacksUndatedRows,
} from "./unset_clocks.ts";

/** This limit restarts whenever a large query writes rows to its temporary file. */
const LONGEST_MS = 20_000;

type AggregateMemory = ResultMemory<(Kept | undefined)[], Aggregates>;

export class TableQueries {
  /** The retention period of each table, or undefined for a table that keeps all rows. */
  retentionPeriodsMs: readonly (number | undefined)[] = [];
  oldestImported = (_table: string) => Promise.resolve(Infinity);
  undatedDeletedBefore = (_table: string) => Promise.resolve(-Infinity);
  undatedWitnesses = (_query: TableQuery) => Promise.resolve<readonly number[]>([]);
  wills: WillNotes | undefined;
  readonly #held: HeldPoints = { points: 0 };

  /** @param folder the folder for temporary files, or undefined for the system's temporary folder */
  constructor(
    private readonly store: IngestStore,
    private readonly rollups: readonly (readonly KeptRollup[])[],
    private readonly clock: Pick<Clock, "monotonic" | "wall">,
    readonly folder: string | undefined,
    private readonly counts: readonly Pick<TableCounts, "earlyTimes">[] = [],
  ) {}

  /**
   * Runs a query and returns its result, which the caller must dispose. All results share one
   * memory limit.
   * @param progress is called whenever a large query has finished another part of its work
   * @throws QueryLimitExceeded, StorageFailure, TemporaryFileFailure
   */
  async ask(query: TableQuery, progress: () => void): Promise<QueryResult> {
    const { store } = this;
    const { kind, every, table, time, zone, from = EARLIEST } = query;
    const early = this.counts[table]?.earlyTimes.mayHave(store, store.tables[table], time) ?? true;
    const now = toMilliseconds(this.clock.wall());
    const cutoff = Math.max(EARLIEST, now - (this.retentionPeriodsMs[table] ?? Infinity));
    const inquiry = new Inquiry(
      query,
      store,
      early,
      cutoff,
      this.clock,
      this.#held,
      this.folder,
      progress,
    );
    try {
      const mayLack = now >= FIRST_VALID_TIME && mayLackUndatedRows(query);
      const witnesses = mayLack ? await this.undatedWitnesses(query) : [];
      if (kind === "last") return await inquiry.last(now + MOST_AHEAD_MS, witnesses, this.wills);
      const onClocks = await inquiry.lacksUndatedRows(witnesses) ? [NOTE_ON_UNSET_CLOCK] : [];
      const result = kind === "changes"
        ? await inquiry.changes(this.wills)
        : every === undefined
        ? await inquiry.readings()
        : await inquiry.figures(new Buckets(every, zone), this.rollups[table]);
      const { name } = this.store.tables[table];
      const onRetention = await notesOnRetention(
        this.store,
        name,
        inquiry.rowsFrom,
        cutoff,
        this.oldestImported,
      );
      const guesses = noteOnGuesses(inquiry.guesses);
      const notesOn = { increase: result.notes ?? [], guesses, retention: onRetention };
      if (result.source !== name && from < cutoff && onClocks.length === 0) {
        const deleted = await this.undatedDeletedBefore(name).catch(assuming(cutoff));
        if (from < deleted) onClocks.push(NOTE_ON_UNSET_CLOCK);
      }
      return {
        ...result,
        notesOn,
        notes: [...result.notes ?? [], ...guesses, ...onRetention, ...onClocks],
      };
    } catch (error) {
      inquiry.discard();
      throw error;
    }
  }
}

class Inquiry {
  /** The earliest time for which the query reads original rows instead of a rollup. */
  rowsFrom: number;
  /** What the use of the answer's counters rests on. */
  readonly guesses = new Set<CounterGuess>();
  readonly #table: IngestTable;
  readonly #scan: IngestScan;
  readonly #source: Pick<IngestStore, "scan">;
  #deadline: number;
  readonly #memories: (Disposable & { makeRoom(): Promise<boolean> })[] = [];

  constructor(
    private readonly query: TableQuery,
    store: IngestStore,
    private readonly mayHaveEarlyTimes: boolean,
    /** Retention deletes the rows from before this time. */
    private readonly cutoff: number,
    private readonly clock: Pick<Clock, "monotonic" | "wall">,
    private readonly held: HeldPoints,
    private readonly folder: string | undefined,
    private readonly progress: () => void,
  ) {
    const { choice, table, time, from, to, by, values, keys = [], every } = query;
    this.rowsFrom = from ?? EARLIEST;
    this.#table = store.tables[table];
    this.#source = keys.length === 0
      ? store
      : new KeyReader(store, table, keys, every === undefined ? [] : values);
    this.#scan = {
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

  lacksUndatedRows(witnesses: readonly number[]): Promise<boolean> {
    return rangeLacksUndatedRows(this.query, this.#scan, witnesses, (scan) => this.#pieces(scan));
  }

  discard(): void {
    for (const memory of this.#memories.splice(0)) memory[Symbol.dispose]();
  }

  /**
   * @param horizon the time at which "far in the future" begins; see `FutureRows`. It is ignored if
   *   the query has an end time.
   * @param witnesses see `UndatedSpans`
   */
  async last(
    horizon: number,
    witnesses: readonly number[],
    wills: WillNotes | undefined,
  ): Promise<QueryResult> {
    const { by, values, skipsNull, time, to } = this.query;
    if (to !== undefined || time === "_received_at") horizon = Infinity;
    const scans = skipsNull ? values.map((value) => [value]) : [values];
    const memory = this.#collect<ScannedRow[], NewestRows>(NewestRows);
    const undated: LaterUndatedRows[] = [];
    const afterWills: (AfterWills | undefined)[] = [];
    for (const [index, some] of scans.entries()) {
      const asked = {
        ...this.#scan,
        columns: [...by, ...some],
        newestBy: by,
        present: skipsNull ? some[0] : undefined,
      };
      afterWills.push(wills && await this.#applyWills(wills, asked));
      const scan = afterWills[index]?.scan ?? asked;
      undated.push(await LaterUndatedRows.of(scan, by, witnesses, (s) => this.#pieces(s)));
      let anyAhead = false;
      const future = new FutureRows(horizon);
      const add = (row: ScannedRow) => {
        const isAhead = row[1] >= horizon;
        anyAhead ||= isAhead;
        const group = this.#groupOf(row);
        future.add(group, row);
        undated[index].add(row);
        memory.collector.add(group, isAhead ? scans.length + index : index, row, afterWills[index]);
      };
      await this.#read(scan, add);
      if (!anyAhead) continue;
      await this.#read({ ...scan, to: horizon }, add);
      for await (const [group, id] of future.laterArrivals(scan, by, (s) => this.#pieces(s))) {
        memory.collector.add(group, 2 * scans.length + index, [id, id, ...group]);
      }
    }
    for (const each of afterWills) await each?.finish();
    const result = await resultOf(
      this.#scan.table,
      this.#scan.columns,
      memory,
      ([group, , , found]) => {
        const row: [time: number, ...Cell[]] = [-Infinity, ...group];
        for (let index = 0; index < scans.length; index++) {
          const plausible = found[index];
          const ahead = found[scans.length + index];
          const arrived = found[2 * scans.length + index] ?? plausible;
          const byTime = ahead && !(arrived?.[0] > ahead[0]) ? ahead : plausible;
          const newest = byTime && (afterWills[index]?.answer(group, byTime) ?? byTime);
          row[0] = Math.max(row[0], newest?.[1] ?? -Infinity);
          row.push(...newest?.slice(2 + by.length) ?? [null]);
        }
        return row;
      },
    );
    return { ...result, notes: undated.some(({ exist }) => exist) ? [NOTE_ON_UNSET_CLOCK] : [] };
  }

  #applyWills(wills: WillNotes, scan: IngestScan, only?: (will: KnownWill) => boolean) {
    const shown = this.query.bySender
      ? (rows: readonly ScannedRow[]) => asSenders(scan, rows)
      : undefined;
    return wills.appliedTo(this.#table, scan, (s) => this.#pieces(s, false), shown, only);
  }

  async readings(scans = [this.#scan]): Promise<QueryResult> {
    const { table, columns } = this.#scan;
    const memory = this.#collect<Cell[], EveryRow>(EveryRow);
    for (const scan of scans) {
      await this.#read(scan, (row) => memory.collector.add(this.#groupOf(row), row));
    }
    return await resultOf(
      table,
      columns,
      memory,
      ([group, time, , cells]) => [time, ...group, ...cells],
    );
  }

  /** Returns the rows in which the only value changes, after the state that each series began with. */
  async changes(wills: WillNotes | undefined): Promise<QueryResult> {
    const { by, values: [value], from, limit = Infinity, withRepeats, skipsNull } = this.query;
    const asked = { ...this.#scan, present: skipsNull ? value : undefined };
    const ends = wills && await SeriesEnds.of(
      asked,
      by,
      wills.of(asked.table),
      (scan, only) => this.#applyWills(wills, scan, only),
    );
    const scan = ends?.scan ?? asked;
    const before = from === undefined
      ? undefined
      : { ...scan, from: undefined, to: from, newestBy: by };
    const result = ends?.lastEarlyId
      ? await this.#readingsWithEnds(ends, before)
      : await this.readings(before ? [scan, before] : [scan]);
    if (withRepeats) return result;
    return { ...result, batches: changesIn(result.batches, from ?? EARLIEST, limit) };
  }

  /** The scans pass each series' newest row anyway, so the Wills are judged without another. */
  async #readingsWithEnds(ends: SeriesEnds, before: IngestScan | undefined): Promise<QueryResult> {
    const { table, columns } = this.#scan;
    const memory = this.#collect<Cell[], EveryRow>(EveryRow);
    const newest = this.#collect<ScannedRow[], NewestRows>(NewestRows);
    for (const scan of before ? [ends.scan, before] : [ends.scan]) {
      await this.#read(scan, (row) => {
        const group = this.#groupOf(row);
        memory.collector.add(group, row);
        newest.collector.add(group, NEWEST, row, ends);
        if (scan === before) newest.collector.add(group, NEWEST_BEFORE, row);
      });
    }
    await ends.finish(newest);
    this.#memories.pop()![Symbol.dispose]();
    for (const scan of before ? ends.scansForStarts(before) : []) {
      await this.#read(scan, (row) => memory.collector.add(this.#groupOf(row), row));
    }
    const result = await resultOf(
      table,
      columns,
      memory,
      ([group, time, id, cells]) => [time, ...group, ...cells, id],
    );
    return { ...result, batches: ends.placed(result.batches) };
  }

  /**
   * The first fitting rollup answers, or else the table. A value is taken from another
   * rollup if that one has older figures of it.
   */
  async figures(buckets: Buckets, rollups: readonly KeptRollup[]): Promise<QueryResult> {
    const { values } = this.query;
    const fitting = await this.#fitting(buckets, rollups);
    const first = fitting.find(({ rollup }) => values.every((v) => rollup.values.includes(v)));
    const others = fitting.filter((kept) => kept !== first);
    const oldest = others.length === 0 ? undefined : values.map(() => Infinity);
    let sources = values.map(() => first);
    let answer = await this.#fromSources(buckets, sources, oldest);
    if ("memory" in answer && oldest !== undefined) {
      for (const kept of others) {
        const older = await this.#findOlder(kept, (first ?? kept).buckets, oldest);
        sources = sources.map((source, i) => older.has(i) ? kept : source);
      }
      if (sources.some((kept) => kept !== first)) {
        answer = await this.#fromSources(buckets, sources);
      }
    }
    if ("unfit" in answer) {
      const { unfit } = answer;
      return await this.figures(buckets, fitting.filter((kept) => kept !== unfit));
    }
    const name = sources.find(Boolean)?.rollup.name ?? this.#scan.table;
    const used = this.#wantsIncrease ? [...new Set(sources)] : [];
    const notes = used.flatMap((kept) => kept ? noteOnIncrease(kept.rollup) : []);
    return { ...await this.#answerOf(name, answer.memory), notes };
  }

  get #wantsIncrease(): boolean {
    return this.query.figures.some(isIncrease);
  }

  /**
   * Returns the rollups that may have figures for the query. The longest buckets come first, since
   * they are the fastest. For an increase the shortest do, since they show the most restarts.
   */
  async #fitting(buckets: Buckets, rollups: readonly KeptRollup[]): Promise<KeptRollup[]> {
    const { time, by, values, choice } = this.query;
    const fitting = rollups.filter((kept) =>
      kept.rollup.time === time && kept.buckets.widthMs <= buckets.widthMs &&
      by.every((column) => kept.rollup.by.includes(column)) &&
      values.some((column) => kept.rollup.values.includes(column)) && kept.translate(choice)
    );
    for (const { ready } of fitting) await ready;
    const way = this.#wantsIncrease ? -1 : 1;
    return fitting.filter(({ filling }) => !filling)
      .sort((a, b) => way * (b.buckets.widthMs - a.buckets.widthMs));
  }

  /**
   * Returns the indexes of the values for which a rollup has figures before `oldest`, and lowers
   * those times. It looks only at whole `buckets` of the query's range.
   */
  async #findOlder(kept: KeptRollup, buckets: Buckets, oldest: number[]): Promise<Set<number>> {
    const { values, from: first = EARLIEST, to: end = LATEST } = this.query;
    const own = [...values.keys()].filter((i) => kept.rollup.values.includes(values[i]));
    const known = own.map((i) => oldest[i]).filter(Number.isFinite);
    const scan = {
      ...kept.translate(this.query.choice)!,
      table: kept.rollup.name,
      time: BUCKET,
      from: first <= EARLIEST ? first : buckets.end(first - 1),
      to: known.length > 0 ? Math.max(...known) : end >= LATEST ? end : buckets.start(end),
      columns: own.map((i) => `${values[i]}_first_at`),
    };
    const older = new Set<number>();
    await this.#read(scan, (row) =>
      own.forEach((i, n) => {
        const at = Number(row[2 + n] ?? Infinity);
        if (at >= oldest[i]) return;
        oldest[i] = at;
        older.add(i);
      }));
    return older;
  }

  /**
   * @param sources the rollup to read each value from, or undefined for the table
   * @param oldest gets the time of each value's oldest figure
   */
  async #fromSources(
    buckets: Buckets,
    sources: readonly (KeptRollup | undefined)[],
    oldest?: number[],
  ): Promise<{ memory: AggregateMemory } | { unfit: KeptRollup }> {
    const { by, figures, from = EARLIEST, to = LATEST } = this.query;
    this.discard();
    const memory: AggregateMemory = this.#collect(Aggregates);
    this.rowsFrom = Infinity;
    this.guesses.clear();
    const now = toMilliseconds(this.clock.wall());
    for (const kept of new Set(sources)) {
      const wanted = sources.map((source) => source === kept);
      const device = kept
        ? [...new Set([...by, ...kept.rollup.by])]
        : deviceColumns(this.#table, this.query);
      const increases = this.#wantsIncrease
        ? new Increases(
          device,
          figures.filter(isIncrease),
          { from, to, now },
          () => this.#collect<Cell[], EveryRow>(EveryRow),
        )
        : undefined;
      const sink = new FigureSink(memory.collector, buckets, by.length, wanted, oldest, increases);
      if (kept === undefined) {
        const rows = this.#rowsFor(sink);
        await this.#fromRows(rows, sink.addRow);
        await this.#finish(
          sink,
          (...span) => this.#read(narrowed(rows, ...span), sink.addNeighbour),
        );
      } else if (!await kept.reading((state) => this.#fromRollup(sink, kept, state))) {
        return { unfit: kept };
      }
    }
    return { memory };
  }

  #rowsFor({ increases }: FigureSink): IngestScan {
    const { by, values } = this.query;
    return { ...this.#scan, columns: [...increases?.columns ?? by, ...values] };
  }

  async #finish(sink: FigureSink, read: SpanReader): Promise<void> {
    if (sink.increases === undefined) return;
    await sink.finish(read, () => {
      this.#prolong();
      return this.#memories[0].makeRoom();
    });
    for (const guess of sink.increases.guesses) this.guesses.add(guess);
    for (const memory of this.#memories.splice(1)) memory[Symbol.dispose]();
  }

  #fromRows(scan: IngestScan, add: (row: ScannedRow) => void): Promise<void> {
    this.rowsFrom = Math.min(this.rowsFrom, scan.from ?? EARLIEST);
    return this.#read(scan, add);
  }

  /**
   * Returns false if the rollup cannot be used, for example if its intervals do not line up with
   * those of the query. Three parts of the result are computed from the original table: the partial
   * intervals at both ends of the time range, the rows inserted since the rollup's last update, and
   * the values that are still being filled.
   */
  async #fromRollup(
    sink: FigureSink,
    kept: KeptRollup,
    { upTo, since = EARLIEST, unfilled = [] }: RollupState,
  ): Promise<boolean> {
    const { time, by, values, from: first = EARLIEST, to: end = LATEST } = this.query;
    const { rollup, buckets: stored } = kept;
    const from = first <= since ? since : stored.end(first - 1);
    const to = end >= LATEST ? LATEST : stored.start(end);
    const choice = kept.translate(this.query.choice);
    if (from >= to || choice === undefined) return false;
    // A reload may have removed a value while the query waited.
    const isCounted = (value: string) => rollup.values.includes(value) && !unfilled.includes(value);
    const counted = sink.only((i) => isCounted(values[i]));
    const names = figureColumns(values.filter((_, i) => counted.wanted[i])).map(({ name }) => name);
    const rest = sink.only((i) => !counted.wanted[i]);
    const own = this.#rowsFor(sink);
    if (sink.increases !== undefined) {
      const read = (scan: IngestScan) => this.#pieces(scan);
      if (rest.wanted.includes(true) || await mixesTopics(rollup, own, values, read)) return false;
    }
    const columns = [...sink.increases?.columns ?? by, ...names];
    const scan = { ...choice, table: rollup.name, time: BUCKET, from, to, columns };
    for await (const rows of this.#pieces(scan)) {
      for (const row of rows) if (!counted.addFigures(row, stored.end(row[1]))) return false;
    }
    if (rest.wanted.includes(true)) {
      await this.#fromRows({ ...own, from, to }, (row) => row[0] > upTo || rest.addRow(row));
    }
    for (const edge of [{ from: first, to: from }, { from: to, to: end }]) {
      if (edge.from >= edge.to) continue;
      await this.#read({ ...own, ...edge }, sink.addRow);
      if (edge.from >= this.cutoff) continue;
      // No row is missing from a part of a bucket that never had any.
      let hadRows = edge.from < since;
      const bucket = { ...scan, from: stored.start(edge.from), to: edge.to };
      if (!hadRows) await this.#read(bucket, () => hadRows = true);
      if (hadRows) this.rowsFrom = Math.min(this.rowsFrom, edge.from);
    }
    // A counter's neighbouring readings come from the rows as far as the intervals that the range
    // touches, and from the rollup beyond them.
    const lowest = first <= since ? EARLIEST : stored.start(first);
    const highest = end >= LATEST ? LATEST : stored.end(end - 1);
    const fresh = { ...own, time: "_id", from: upTo + 1, to: undefined };
    await this.#read(withPlace(this.#table, time, fresh), ([id, , at, ...cells]) => {
      if (typeof at !== "number") return;
      if (at >= from && at < to) sink.addRow([id, at, ...cells]);
      else if (at < lowest || at >= highest) sink.addNeighbour([id, at, ...cells]);
    });
    await this.#finish(sink, async (near, far, among) => {
      const parts = [
        [own, Math.max(near, lowest), Math.min(far, highest), sink.addNeighbour],
        [scan, near, Math.min(far, lowest), sink.addNeighbourFigures],
        [scan, Math.max(near, highest), far, sink.addNeighbourFigures],
      ] as const;
      for (const [source, from, to, take] of parts) {
        if (from < to) await this.#read(narrowed(source, from, to, among), take);
      }
    });
    return true;
  }

  #answerOf(source: string, memory: AggregateMemory): Promise<QueryResult> {
    const { by, values, figures: wanted } = this.query;
    const columns = values.flatMap((value) => wanted.map((figure) => `${value}_${figure}`));
    return resultOf(source, [...by, ...columns], memory, ([group, bucket, , figures]) => [
      bucket,
      ...group,
      ...figures.flatMap((each) => wanted.map((name) => figureOf(each, name))),
    ]);
  }

  #collect<T, C extends Collector<T>>(kind: new (charge: Charge) => C): ResultMemory<T, C> {
    const { query, held, folder } = this;
    const memory = new ResultMemory<T, C>(
      kind,
      this.#scan.table,
      query.values.length,
      held,
      folder,
    );
    this.#memories.push(memory);
    return memory;
  }

  #groupOf(row: ScannedRow): Cell[] {
    return groupOf(row, this.query.by.length);
  }

  async #read(scan: IngestScan, take: (row: ScannedRow) => void): Promise<void> {
    for await (const rows of this.#pieces(scan)) for (const row of rows) take(row);
  }

  async *#pieces(
    asked: IngestScan,
    bySender = this.query.bySender,
  ): AsyncIterable<readonly ScannedRow[]> {
    const scan = { ...asked, readAhead: true };
    const source = this.#source;
    const placed = this.mayHaveEarlyTimes && scan.table === this.#table.name;
    for await (const rows of placed ? scanPlaced(source, this.#table, scan) : source.scan(scan)) {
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
    }
  }

  #prolong(): void {
    this.#deadline = this.clock.monotonic() + LONGEST_MS;
    this.progress();
  }
}

async function resultOf<T>(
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

function figureOf(figures: Kept | undefined, name: Figure): number | null {
  if (isIncrease(name)) return figures === undefined ? null : figures[name] ?? 0;
  // A bucket without readings has an increase if a reading on its end closes it.
  if (figures === undefined || figures.count === 0) return name === "count" ? 0 : null;
  return name === "avg" ? figures.sum / figures.count : figures[name];
}
