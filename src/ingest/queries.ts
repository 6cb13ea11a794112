/**
 * Runs queries on ingest tables, the SQL tables that store published messages. Rows are read in
 * batches, so that one query neither occupies a database connection for long nor blocks the event
 * loop.
 */
import { Buckets, EARLIEST, LATEST } from "../platform/buckets.ts";
import type { Clock } from "../platform/clock.ts";
import type {
  Cell,
  IngestScan,
  IngestStore,
  RollupState,
  RowChoice,
  ScannedRow,
} from "../storage/ingest.ts";
import { BUCKET, figureColumns, type Figures, readFigures } from "../storage/tables/figures.ts";
import { type Figure, QueryLimitExceeded, type QueryResult, type TableQuery } from "./query.ts";
import type { KeptRollup } from "./rollup.ts";
import { Groups, Tally } from "./tally.ts";

const LONGEST_MS = 20_000;

/**
 * The size limit of one query result, in data points. A point is one column's value in one row, or
 * one column's aggregates in one time interval. A text counts as one more point for every 128
 * characters.
 */
const MOST_POINTS = 200_000;
const MOST_POINTS_OF_ALL = 600_000;
const CHARACTERS_OF_A_POINT = 128;

export class TableQueries {
  readonly #held = { points: 0 };

  constructor(
    private readonly store: IngestStore,
    private readonly rollups: readonly (readonly KeptRollup[])[],
    private readonly clock: Pick<Clock, "monotonic">,
  ) {}

  /**
   * Runs a query and passes its result to `use`. All running queries share one memory limit, and
   * the result counts against that limit until `use` has finished.
   * @throws QueryLimitExceeded, StorageFailure
   */
  async ask<T>(query: TableQuery, use: (answer: QueryResult) => Promise<T>): Promise<T> {
    using inquiry = new Inquiry(query, this.store, this.clock, this.#held);
    const { kind, every, table, zone } = query;
    if (kind === "last") return await use(await inquiry.last());
    if (every === undefined) return await use(await inquiry.readings());
    return await use(await inquiry.figures(new Buckets(every, zone), this.rollups[table]));
  }
}

class Inquiry implements Disposable {
  readonly #scan: IngestScan;
  readonly #deadline: number;
  #points = 0;

  constructor(
    private readonly query: TableQuery,
    private readonly store: IngestStore,
    private readonly clock: Pick<Clock, "monotonic">,
    private readonly held: { points: number },
  ) {
    const { choice, table, time, from, to, by, values } = query;
    this.#scan = {
      ...choice,
      table: store.tables[table].name,
      time,
      from,
      to,
      columns: [...by, ...values],
    };
    this.#deadline = clock.monotonic() + LONGEST_MS;
  }

  [Symbol.dispose](): void {
    this.#release();
  }

  async last(): Promise<QueryResult> {
    const { by, values, skipsNull } = this.query;
    const scans = skipsNull ? values.map((value) => [value]) : [values];
    const groups = new Groups<ScannedRow[]>(() => []);
    for (const [index, some] of scans.entries()) {
      const scan = {
        columns: [...by, ...some],
        newestBy: by,
        present: skipsNull ? some[0] : undefined,
      };
      await this.#read({ ...this.#scan, ...scan }, (row) => {
        const newest = groups.of(this.#groupOf(row));
        if (newest[index] === undefined) this.#charge(row, some.length);
        else if (inOrder(row, newest[index]) < 0) return;
        newest[index] = row;
      });
    }
    const rows = groups.sorted().values().map(([group, newest]) => {
      const time = Math.max(...newest.flatMap((row) => row[1]));
      const cells = scans.flatMap((_, index) => newest[index]?.slice(2 + by.length) ?? null);
      return [time, ...group, ...cells] as const;
    });
    return { source: this.#scan.table, columns: this.#scan.columns, rows };
  }

  async readings(): Promise<QueryResult> {
    const groups = new Groups<ScannedRow[]>(() => []);
    await this.#read(this.#scan, (row) => {
      this.#charge(row);
      groups.of(this.#groupOf(row)).push(row);
    });
    const rows = groups.sorted().values().flatMap(([, rows]) => rows.sort(inOrder)).map((
      [, ...row],
    ) => row);
    return { source: this.#scan.table, columns: this.#scan.columns, rows };
  }

  async figures(buckets: Buckets, rollups: readonly KeptRollup[]): Promise<QueryResult> {
    const { time, by, values, from, to } = this.query;
    for (const kept of rollups.toSorted((a, b) => b.buckets.widthMs - a.buckets.widthMs)) {
      const { rollup } = kept;
      const choice = kept.translate(this.query.choice);
      const serves = rollup.time === time && kept.buckets.widthMs <= buckets.widthMs &&
        by.every((column) => rollup.by.includes(column)) &&
        values.every((column) => rollup.values.includes(column));
      if (choice === undefined || !serves || kept.filling) continue;
      const tally = await kept.reading((state) => this.#fromRollup(buckets, kept, choice, state));
      if (tally !== undefined) return this.#answerOf(rollup.name, tally);
      this.#release();
    }
    const tally = new Tally((group) => this.#charge(group));
    await this.#read({ ...this.#scan, from, to }, this.#adding(tally, buckets));
    return this.#answerOf(this.#scan.table, tally);
  }

  /**
   * Answers an aggregate query from a rollup, a table of precomputed aggregates per time interval.
   * Returns undefined if the rollup cannot be used, for example if its intervals do not line up
   * with those of the query.
   *
   * Two parts of the result are still computed from the original table: the partial intervals at
   * both ends of the time range, and the rows inserted since the rollup's last update.
   */
  async #fromRollup(
    buckets: Buckets,
    { rollup, buckets: stored }: KeptRollup,
    choice: RowChoice,
    { upTo, since = EARLIEST }: RollupState,
  ): Promise<Tally | undefined> {
    const { time, by, values, from: first = EARLIEST, to: end = LATEST } = this.query;
    const from = first <= since ? since : stored.end(first - 1);
    const to = end >= LATEST ? LATEST : stored.start(end);
    if (from >= to) return undefined;
    const tally = new Tally((group) => this.#charge(group));
    const columns = [...by, ...figureColumns(values).map(({ name }) => name)];
    for await (
      const rows of this.#pieces({ ...choice, table: rollup.name, time: BUCKET, from, to, columns })
    ) {
      for (const row of rows) {
        const bucket = buckets.start(row[1]);
        if (bucket !== buckets.start(stored.end(row[1]) - 1)) return undefined;
        tally.addFigures({
          group: this.#groupOf(row),
          bucket,
          figures: readFigures(row.slice(2 + by.length)),
        });
      }
    }
    const add = this.#adding(tally, buckets);
    if (first < from) await this.#read({ ...this.#scan, to: from }, add);
    if (to < end) await this.#read({ ...this.#scan, from: to }, add);
    const fresh = {
      time: "_id",
      from: upTo + 1,
      to: undefined,
      columns: [time, ...this.#scan.columns],
    };
    await this.#read({ ...this.#scan, ...fresh }, ([id, , at, ...cells]) => {
      if (typeof at === "number" && at >= from && at < to) add([id, at, ...cells]);
    });
    return tally;
  }

  #adding(tally: Tally, buckets: Buckets): (row: ScannedRow) => void {
    const valuesAt = 2 + this.query.by.length;
    return (row) => {
      if (row[1] < EARLIEST || row[1] >= LATEST) return;
      tally.addRow(this.#groupOf(row), buckets.start(row[1]), row[0], row[1], row.slice(valuesAt));
    };
  }

  #answerOf(source: string, tally: Tally): QueryResult {
    const { by, values, figures: wanted } = this.query;
    return {
      source,
      columns: [...by, ...values.flatMap((value) => wanted.map((figure) => `${value}_${figure}`))],
      rows: tally.rows().map(({ bucket, group, figures }) =>
        [
          bucket,
          ...group,
          ...figures.flatMap((each) => wanted.map((name) => figureOf(each, name))),
        ] as const
      ),
    };
  }

  #groupOf(row: ScannedRow): Cell[] {
    return row.slice(2, 2 + this.query.by.length);
  }

  async #read(scan: IngestScan, take: (row: ScannedRow) => void): Promise<void> {
    for await (const rows of this.#pieces(scan)) for (const row of rows) take(row);
  }

  async *#pieces(scan: IngestScan): AsyncIterable<readonly ScannedRow[]> {
    for await (const rows of this.store.scan(scan)) {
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
      yield rows;
    }
  }

  #charge(cells: readonly Cell[], values = this.query.values.length): void {
    let points = values || 1;
    for (const cell of cells) {
      if (typeof cell === "string") points += Math.floor(cell.length / CHARACTERS_OF_A_POINT);
    }
    this.#points += points;
    this.held.points += points;
    if (this.#points > MOST_POINTS) {
      throw new QueryLimitExceeded(
        "size",
        `the answer has more than ${MOST_POINTS} points; ask for a shorter span, fewer series, or wider buckets with every`,
      );
    }
    if (this.held.points > MOST_POINTS_OF_ALL) {
      throw new QueryLimitExceeded(
        "room",
        "too many large answers are being made at once; ask again",
      );
    }
  }

  #release(): void {
    this.held.points -= this.#points;
    this.#points = 0;
  }
}

function inOrder(a: ScannedRow, b: ScannedRow): number {
  return a[1] - b[1] || a[0] - b[0];
}

function figureOf(figures: Figures | undefined, name: Figure): number | null {
  if (figures === undefined) return name === "count" ? 0 : null;
  return name === "avg" ? figures.sum / figures.count : figures[name];
}
