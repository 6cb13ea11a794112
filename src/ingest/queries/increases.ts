/**
 * Computes the figure `increase`. A scan yields its rows in any order, so each counter's readings
 * are collected and sorted first.
 */
import { columnsOf, type IngestTable, type Rollup } from "../../config/ingest/table.ts";
import { EARLIEST, LATEST } from "../../platform/time/buckets.ts";
import type { Cell, IngestScan, RowChoice, ScannedRow } from "../../storage/ingest.ts";
import type { Figures } from "../../storage/tables/figures.ts";
import type { EveryRow } from "./collectors.ts";
import { QueryLimitExceeded, type TableQuery } from "./query.ts";
import type { ResultMemory } from "./result_memory.ts";
import { hasFallen, Rises } from "./rises.ts";
import { Groups } from "./tally.ts";

/** The search for a reading outside the range reads spans that grow from the first to the last. */
const FIRST_SPAN_MS = 900_000;
const GROWTH = 8;
const LAST_SPAN_MS = 400 * 86_400_000;

/** A search for more devices than this reads the rows of all. */
const MOST_LISTED = 500;

/** Counters cannot be moved to a temporary file, as their readings can. */
const MOST_COUNTERS = 100_000;

/**
 * Beyond each end of the range, a few readings show an outlier. Around a fall, the search goes on
 * until it has several different values, which show a dropout, or gives up.
 */
const [FEW_READINGS, SEVERAL_VALUES, MOST_READINGS] = [4, 6, 10_000];

/** These ids order the figures of a rollup's row, and put them before uncounted rows. */
const [FIRST_ID, MAX_ID, PEAK_ID, LAST_ID] = [-4, -3, -2, -1];

/** One column of one device. */
interface Counter {
  /** The cells of the device's columns, and then the position of the value in the query. */
  readonly key: readonly Cell[];
  isInRange: boolean;
  min: number;
  max: number;
}

/** Passes the readings of a span of time to `Increases`, at least those of the listed devices. */
export type SpanReader = (from: number, to: number, among: RowChoice["among"]) => Promise<void>;

export function narrowed(
  scan: IngestScan,
  ...[from, to, among]: Parameters<SpanReader>
): IngestScan {
  return { ...scan, from, to, among: new Map([...scan.among, ...among]) };
}

export function noteOnIncrease({ name, every }: Rollup): string {
  return `The increase comes from the first and last values that the rollup ${name} has for ` +
    `each ${every}, so a restart between two of them may be missed. ` +
    "A dropout may be taken for a restart.";
}

/** Returns the columns that tell one device's rows from another's. They begin with the query's `by`. */
export function deviceColumns(table: IngestTable, { by, choice, values }: TableQuery): string[] {
  const texts = columnsOf(table).filter(({ type, source }) => type === "TEXT" && "path" in source);
  const items = texts.map(({ name }) => name)
    .filter((name) => table.rollups?.some((rollup) => rollup.by.includes(name)));
  const listed = [...choice.among.keys()].filter((name) => !values.includes(name));
  return [...new Set([...by, "_topic", ...items, ...listed])];
}

/** Returns true if two topics that now send the query's values share the rows of a rollup. */
export async function mixesTopics(
  { by }: Rollup,
  scan: IngestScan,
  values: readonly string[],
  read: (scan: IngestScan) => AsyncIterable<readonly ScannedRow[]>,
): Promise<boolean> {
  if (by.includes("_topic")) return false;
  const topics = new Groups(() => new Set<Cell>());
  const columns = ["_topic", ...by, ...values];
  const newest = { time: "_received_at", from: undefined, to: undefined, newestBy: ["_topic"] };
  for await (const rows of read({ ...scan, ...newest, columns })) {
    for (const [, , topic, ...cells] of rows) {
      const hasValue = cells.splice(by.length).some((value) => value !== null);
      if (hasValue && topics.of(cells).add(topic).size > 1) return true;
    }
  }
  return false;
}

export class Increases {
  #count = 0;
  /** What a search has found so far, for each counter that needs more. */
  #sought: Map<Counter, { readings: number; values: Set<number> }> | undefined;
  readonly #counters = new Groups<Counter>((key) => {
    this.#count++;
    if (this.#count <= MOST_COUNTERS) {
      return { key, isInRange: false, min: Infinity, max: -Infinity };
    }
    throw new QueryLimitExceeded(
      "size",
      `an increase takes at most ${MOST_COUNTERS} counters; ask for fewer topics or values`,
    );
  });

  /** @param columns the columns that tell devices apart */
  constructor(
    readonly columns: readonly string[],
    private readonly from: number,
    private readonly to: number,
    private readonly memory: ResultMemory<Cell[], EveryRow>,
    private readonly now: number,
  ) {}

  /** Takes a row that has the cells of `columns`, and then the values. */
  addRow(row: ScannedRow, wanted: readonly boolean[]): void {
    const valuesAt = 2 + this.columns.length;
    for (let i = valuesAt; i < row.length; i++) {
      const value = Number(row[i] ?? NaN);
      if (!wanted[i - valuesAt] || !Number.isFinite(value)) continue;
      this.#add([...row.slice(2, valuesAt), i - valuesAt], row[1], row[0], value);
    }
  }

  /** Takes the readings that a rollup's row has kept. */
  addFigures(row: ScannedRow, figures: readonly (Figures | undefined)[]): void {
    const device = row.slice(2, 2 + this.columns.length);
    figures.forEach((each, i) => {
      if (each === undefined) return;
      const { first, last, max } = each;
      this.#add([...device, i], each.first_at, FIRST_ID, first);
      // The maximum shows how far the counter had come before it dropped out.
      if (last === 0 && max > first && (first === 0 || !hasFallen(max, first))) {
        this.#add([...device, i], each.last_at, first === 0 ? PEAK_ID : MAX_ID, max);
      }
      if (each.count > 1) this.#add([...device, i], each.last_at, LAST_ID, last);
    });
  }

  #add(key: readonly Cell[], at: number, id: number, value: number): void {
    const counter = this.#counters.of(key);
    if (this.#sought !== undefined) {
      const found = this.#sought.get(counter);
      if (found === undefined) return;
      found.readings++;
      if (found.values.size < SEVERAL_VALUES) found.values.add(value);
    }
    counter.isInRange ||= at > this.from && at <= this.to;
    counter.min = Math.min(counter.min, value);
    counter.max = Math.max(counter.max, value);
    this.memory.collector.add(counter.key, [id, at, ...key, value]);
  }

  /**
   * Call it after all readings of the range have been added.
   * @param count receives each use within the range, with the position of its value in the query
   */
  async finish(
    read: SpanReader,
    count: (device: readonly Cell[], value: number, at: number, use: number) => void,
    makeRoom: () => Promise<unknown>,
  ): Promise<void> {
    if (this.to < LATEST) await read(this.to, this.to + 1, new Map());
    const counters = this.#counters.sorted().map(([, each]) => each).filter((each) =>
      each.isInRange
    );
    await this.#search(counters, this.from, EARLIEST, read);
    if (this.to < this.now) await this.#search(counters, this.to + 1, this.now + 1, read);
    const all = new Groups((key) =>
      new Rises((at, use) => {
        if (at >= this.from && at < this.to) count(key, Number(key.at(-1)), at, use);
      })
    );
    for await (const entries of await this.memory.finish()) {
      for (const [key, at, id, [value]] of entries) {
        all.of(key).add(at, Number(value), id === PEAK_ID);
      }
      await makeRoom();
    }
    for (const { key } of counters) all.of(key).end();
  }

  /** Reads from one end of the range towards `bound`, until the counters have their readings there. */
  async #search(counters: Counter[], edge: number, bound: number, read: SpanReader): Promise<void> {
    const way = Math.sign(bound - edge);
    const sought = new Map(
      counters.map((each) => [each, { readings: 0, values: new Set<number>() }]),
    );
    this.#sought = sought;
    for (let near = edge, span = FIRST_SPAN_MS; near !== bound && sought.size > 0;) {
      const far = span > LAST_SPAN_MS || span > way * (bound - edge) ? bound : edge + way * span;
      const lists = this.columns.map((column, i) =>
        [column, [...new Set(sought.keys().map(({ key }) => key[i]))]] as const
      );
      const among = lists.filter(([, cells]) =>
        cells.length <= MOST_LISTED && !cells.includes(null)
      );
      await read(Math.min(near, far), Math.max(near, far), new Map(among));
      for (const [counter, { readings, values }] of sought) {
        const enough = hasFallen(counter.max, counter.min) ? MOST_READINGS : FEW_READINGS;
        if (readings >= enough || values.size >= SEVERAL_VALUES) sought.delete(counter);
      }
      [near, span] = [far, span * GROWTH];
    }
  }
}
