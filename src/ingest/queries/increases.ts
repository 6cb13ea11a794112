/**
 * Computes `increase` and its two declared kinds. A scan yields its rows in any order, so each counter's readings
 * are collected and sorted first.
 */
import { columnsOf, type IngestTable, type Rollup } from "../../config/ingest/table.ts";
import { type Buckets, EARLIEST, LATEST } from "../../platform/time/buckets.ts";
import type { Cell, IngestScan, RowChoice, ScannedRow } from "../../storage/contract/ingest.ts";
import type { Figures } from "../../storage/tables/figures.ts";
import type { EveryRow } from "./collectors.ts";
import type { CounterGuess, IncreaseFigure } from "./counters/kinds.ts";
import type { CounterNeed } from "./counters/needs.ts";
import { hasFallen } from "./counters/readings.ts";
import { QueryLimitExceeded, type TableQuery } from "./query.ts";
import type { ResultMemory } from "./result_memory.ts";
import { MOST_KEPT, Rises, type UseListener } from "./rises.ts";
import type { Entry } from "./sorted_runs.ts";
import { Groups } from "./tally.ts";

/** The search for a reading outside the range reads spans that grow from the first to the last. */
const FIRST_SPAN_MS = 900_000;
const GROWTH = 8;
const LAST_SPAN_MS = 400 * 86_400_000;

/** A search for more devices than this reads the rows of all. */
const MOST_LISTED = 500;

/** Counters cannot be moved to a temporary file, as their readings can. */
const MOST_COUNTERS = 100_000;

/** Beyond each end of the range, this many readings show an outlier. */
const FEW_READINGS = 4;

/**
 * A counter whose zeros are in doubt is read for a day and a half around the range, and then
 * further, until it has shown its kind or a side has given the most readings.
 */
const FIRST_EVIDENCE_MS = 36 * 3_600_000;
const EVIDENCE_GROWTH = 3;
const LAST_EVIDENCE_MS = FIRST_EVIDENCE_MS * EVIDENCE_GROWTH ** 2;
const MOST_READINGS = 10_000;

/** These ids order the figures of a rollup's row, and put them before uncounted rows. */
const FIRST_ID = -5;
const NEAR_MAX_ID = -4;
const MAX_ID = -3;
const MIN_ID = -2;
const LAST_ID = -1;

const SIDES = ["before", "after"] as const;
type SearchSide = typeof SIDES[number];
const WAYS = { before: -1, after: 1 };

type ReadingMemory = ResultMemory<Cell[], EveryRow>;

/** One column of one device. */
interface Counter {
  /** The cells of the device's columns, and then the position of the value in the query. */
  readonly key: readonly Cell[];
  isInRange: boolean;
  min: number;
  max: number;
  readonly before: SearchedSide;
  readonly after: SearchedSide;
}

/** How far one side of the range has been read, and how many readings that gave. */
interface SearchedSide {
  edge: number;
  found: number;
  zeros: number;
  /** The times of the latest reading that was found, and of the latest one above zero. */
  latest: number;
  latestPositive: number;
}

const unsearched = (edge: number): SearchedSide => ({
  edge,
  found: 0,
  zeros: 0,
  latest: -Infinity,
  latestPositive: -Infinity,
});

function showsLostReading({ first_at, last_at, max }: Figures, side: SearchedSide): boolean {
  return last_at > side.latest ||
    max > 0 && first_at >= side.edge && first_at > side.latestPositive;
}

/** Passes the readings of a span of time to `Increases`, at least those of the listed devices. */
export type SpanReader = (from: number, to: number, among: RowChoice["among"]) => Promise<void>;

/** A rollup that may still have the readings before the range when their source has lost them. */
export interface CoarserReadings {
  readonly buckets: Buckets;
  read(
    span: Parameters<SpanReader>,
    take: (device: readonly Cell[], figures: readonly (Figures | undefined)[]) => void,
  ): Promise<void>;
}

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

/** Gets each use within the range, with the position of its value in the query. */
type UseCounter = (
  device: readonly Cell[],
  value: number,
  figure: IncreaseFigure,
  at: number,
  use: number,
) => void;

export class Increases {
  readonly guesses = new Set<CounterGuess>();
  #count = 0;
  readonly #leftOut: { values: ReadonlySet<number>; from: number; to: number }[] = [];
  #memory: ReadingMemory;
  /** The counters for which a search is reading, or undefined while the range is read. */
  #sought: ReadonlySet<Counter> | undefined;
  readonly #counters = new Groups<Counter>((key) => {
    this.#count++;
    if (this.#count <= MOST_COUNTERS) {
      const { from, to } = this.range;
      const before = unsearched(from);
      const after = unsearched(to + 1);
      return { key, isInRange: false, min: Infinity, max: -Infinity, before, after };
    }
    throw new QueryLimitExceeded(
      "size",
      `an increase takes at most ${MOST_COUNTERS} counters; ask for fewer topics or values`,
    );
  });

  /**
   * @param columns the columns that tell devices apart
   * @param newMemory gives room for readings. The caller disposes what is left of it.
   */
  constructor(
    readonly columns: readonly string[],
    private readonly figures: readonly IncreaseFigure[],
    private readonly range: { readonly from: number; readonly to: number; readonly now: number },
    private readonly newMemory: () => ReadingMemory,
  ) {
    this.#memory = newMemory();
  }

  /** Counts no use of these values in a span, because another source does. Its readings still help to judge. */
  leaveOut(values: ReadonlySet<number>, from: number, to: number): void {
    this.#leftOut.push({ values, from, to });
  }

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
    figures.forEach((each, i) => each && this.#addBucket([...device, i], each));
  }

  #addBucket(key: readonly Cell[], each: Figures): void {
    const { first, last, min, max, last_at } = each;
    this.#add(key, each.first_at, FIRST_ID, first);
    // The maximum shows how far the counter had come before it restarted or dropped out.
    if (max > first && hasFallen(max, last)) {
      const isNearFirst = last === 0 && !hasFallen(max, first);
      this.#add(key, last_at, isNearFirst ? NEAR_MAX_ID : MAX_ID, max);
    }
    if (min === 0 && first > 0 && last > 0) this.#add(key, last_at, MIN_ID, min);
    if (each.count > 1) this.#add(key, last_at, LAST_ID, last);
  }

  #add(key: readonly Cell[], at: number, id: number, value: number): void {
    const counter = this.#counters.of(key);
    const { from, to } = this.range;
    if (this.#sought !== undefined) {
      if (!this.#sought.has(counter)) return;
      const side = at < from ? counter.before : counter.after;
      side.found++;
      if (value === 0) side.zeros++;
      side.latest = Math.max(side.latest, at);
      if (value > 0) side.latestPositive = Math.max(side.latestPositive, at);
    }
    counter.isInRange ||= at > from && at <= to;
    counter.min = Math.min(counter.min, value);
    counter.max = Math.max(counter.max, value);
    this.#memory.collector.add(counter.key, [id, at, ...key, value]);
  }

  /** Call it after all readings of the range have been added. */
  async finish(
    read: SpanReader,
    count: UseCounter,
    makeRoom: () => Promise<unknown>,
    coarser?: CoarserReadings,
  ): Promise<void> {
    const { to } = this.range;
    if (to < LATEST) await read(to, to + 1, new Map());
    const all = this.#counters.sorted().map(([, each]) => each).filter((each) => each.isInRange);
    await this.#findNeighbours(all, "before", read);
    if (coarser !== undefined) await this.#findLostNeighbours(all, coarser);
    await this.#findNeighbours(all.filter(({ min, max }) => min < max), "after", read);
    for (let span = FIRST_EVIDENCE_MS;; span *= EVIDENCE_GROWTH) {
      const open = await this.#countSettled(span, count, makeRoom);
      if (open.before.length + open.after.length === 0) return;
      for (const side of SIDES) await this.#widen(open[side], side, span, read);
    }
  }

  /** Reads beyond one end of the range, until the counters have a few readings there. */
  async #findNeighbours(counters: Counter[], side: SearchSide, read: SpanReader): Promise<void> {
    for (let span = FIRST_SPAN_MS; counters.length > 0; span *= GROWTH) {
      await this.#widen(counters, side, span, read);
      counters = counters.filter((each) =>
        this.#lacksNeighbours(each, side) && !this.#isExhausted(each, side)
      );
    }
  }

  /**
   * Adds the buckets that show later readings before the range than were found. The first rise
   * would otherwise be missed, or be counted from a reading that is too old.
   */
  async #findLostNeighbours(counters: Counter[], { buckets, read }: CoarserReadings) {
    const { from } = this.range;
    if (from <= EARLIEST || buckets.start(from) !== from) return;
    let near = from;
    for (let span = FEW_READINGS * buckets.widthMs; counters.length > 0; span *= GROWTH) {
      const far = span > LAST_SPAN_MS ? EARLIEST : buckets.start(from - span);
      const found = new Map(counters.map((each) => [each, { ...each.before }]));
      this.#sought = new Set(counters);
      await read(
        [far, near, this.#devicesOf(counters)],
        (device, figures) =>
          figures.forEach((each, i) => {
            const counter = this.#counters.find([...device, i]);
            const side = counter && found.get(counter);
            if (each && side && showsLostReading(each, side)) this.#addBucket(counter.key, each);
          }),
      );
      near = far;
      counters = counters.filter(({ before }) =>
        Math.max(before.edge, before.latestPositive) < far
      );
    }
  }

  /** A counter that leaves zero may go on from its value before the zeros, however many they are. */
  #lacksNeighbours(counter: Counter, side: SearchSide): boolean {
    const { found, zeros } = counter[side];
    if (found < FEW_READINGS) return true;
    if (side === "after" || counter.max <= 0 || found - zeros >= FEW_READINGS) return false;
    return this.figures.includes("increase_total") ||
      this.figures.includes("increase") && found < MOST_READINGS;
  }

  /**
   * Counts the use of each counter that has the readings it needs. The others keep their readings,
   * and are returned by the side on which to search next, up to `span` from the range.
   */
  async #countSettled(span: number, count: UseCounter, makeRoom: () => Promise<unknown>) {
    const open: Record<SearchSide, Counter[]> = { before: [], after: [] };
    using memory = this.#memory;
    this.#memory = this.newMemory();
    let current: { counter: Counter; rises: Rises; entries: Entry<Cell[]>[] } | undefined;
    const close = () => {
      if (!current?.counter.isInRange) return;
      const { counter, rises, entries } = current;
      // A longer history is evidence enough, and `Rises` has counted a part of it.
      const mayWiden = entries.length < MOST_KEPT &&
        !SIDES.every((side) => this.#isExhausted(counter, side));
      const needs = mayWiden ? rises.needs() : [];
      const sides = SIDES.filter((side) =>
        needs.some((need) => this.#mayFind(need, counter, side, span))
      );
      if (sides.length === 0) return rises.end();
      for (const side of sides) open[side].push(counter);
      for (const [key, at, id, [value]] of entries) {
        this.#memory.collector.add(key, [id, at, ...key, value]);
      }
    };
    for await (const entries of await memory.finish()) {
      for (const entry of entries) {
        const [key, at, id, [value]] = entry;
        const counter = this.#counters.of(key);
        if (counter !== current?.counter) {
          close();
          current = { counter, rises: this.#risesOf(key, count), entries: [] };
        }
        const isRepeat = current.rises.add(at, Number(value), id === MAX_ID || id === MIN_ID);
        if (current.entries.length >= MOST_KEPT) continue;
        if (isRepeat) current.entries.pop();
        current.entries.push(entry);
      }
      await makeRoom();
      await this.#memory.makeRoom();
    }
    close();
    return open;
  }

  #risesOf(key: readonly Cell[], count: UseCounter): Rises {
    const value = Number(key.at(-1));
    const spans = this.#leftOut.filter(({ values }) => values.has(value));
    const isOwn = (at: number) => !spans.some(({ from, to }) => at >= from && at < to);
    const listener: UseListener = {
      count: (figure, at, use) => isOwn(at) && count(key, value, figure, at, use),
      guess: (what, at) => isOwn(at) && this.guesses.add(what),
    };
    return new Rises(this.figures, listener, this.range.from, this.range.to);
  }

  /** Returns true if it is worth reading one side up to `span` from the range. */
  #mayFind(need: CounterNeed, counter: Counter, side: SearchSide, span: number): boolean {
    if (this.#isExhausted(counter, side)) return false;
    return counter[side].found < MOST_READINGS && (need === "movement" || span <= LAST_EVIDENCE_MS);
  }

  #boundOf(side: SearchSide): number {
    return side === "before" ? EARLIEST : this.range.now + 1;
  }

  #isExhausted(counter: Counter, side: SearchSide): boolean {
    return WAYS[side] * (this.#boundOf(side) - counter[side].edge) <= 0;
  }

  /** Reads what the counters lack of one side, up to `span` from the range. */
  async #widen(counters: Counter[], side: SearchSide, span: number, read: SpanReader) {
    const way = WAYS[side];
    const bound = this.#boundOf(side);
    const start = side === "before" ? this.range.from : this.range.to + 1;
    const far = span > LAST_SPAN_MS || span > way * (bound - start) ? bound : start + way * span;
    for (const [near, some] of Map.groupBy(counters, (each) => each[side].edge)) {
      if (way * (far - near) <= 0) continue;
      this.#sought = new Set(some);
      await read(Math.min(near, far), Math.max(near, far), this.#devicesOf(some));
      for (const counter of some) counter[side].edge = far;
    }
  }

  #devicesOf(counters: readonly Counter[]): RowChoice["among"] {
    const lists = this.columns.map((column, i) =>
      [column, [...new Set(counters.map(({ key }) => key[i]))]] as const
    );
    return new Map(
      lists.filter(([, cells]) => cells.length <= MOST_LISTED && !cells.includes(null)),
    );
  }
}
