import type { Cell, RollupRow } from "../../storage/contract/ingest.ts";
import { type Figures, merged } from "../../storage/tables/figures.ts";
import { type IncreaseFigure, INCREASES } from "./counters/kinds.ts";
import { HeldPieces, type WithPieces } from "./held_pieces.ts";

/**
 * A map whose key is the list of values in a row's GROUP BY columns. The last lookup is cached,
 * because the rows of one group usually arrive together.
 */
export class Groups<T> {
  readonly #all = new Map<Cell, readonly [group: readonly Cell[], kept: T]>();
  #last: readonly [group: readonly Cell[], kept: T] | undefined;

  constructor(private readonly make: (group: readonly Cell[]) => T) {}

  of(group: readonly Cell[]): T {
    const isOne = group.length === 1;
    if (!isOne && this.#last?.[0].every((cell, i) => cell === group[i])) return this.#last[1];
    const key = keyOf(group);
    this.#last = this.#all.get(key);
    if (this.#last === undefined) this.#all.set(key, this.#last = [group, this.make(group)]);
    return this.#last[1];
  }

  find(group: readonly Cell[]): T | undefined {
    return this.#all.size === 0 ? undefined : this.#all.get(keyOf(group))?.[1];
  }

  sorted(): (readonly [group: readonly Cell[], kept: T])[] {
    return [...this.#all.values()].sort(([a], [b]) => compareGroups(a, b));
  }
}

function keyOf(group: readonly Cell[]): Cell {
  return group.length === 1 ? group[0] : JSON.stringify(group);
}

/** Compares the values of two rows' GROUP BY columns in SQL order: NULL, numbers, texts. */
export function compareGroups(a: readonly Cell[], b: readonly Cell[]): number {
  for (let i = 0; i < a.length; i++) {
    if (a[i] !== b[i]) return rank(a[i]) - rank(b[i]) || (a[i]! < b[i]! ? -1 : 1);
  }
  return 0;
}

function rank(cell: Cell): number {
  return cell === null ? 0 : typeof cell === "number" ? 1 : 2;
}

/**
 * The aggregates of one time interval, with the ids of its first and last rows. The ids break ties
 * between rows that have the same time.
 */
export type Kept =
  & Figures
  & WithPieces
  & { firstId?: number; lastId?: number }
  & { [_ in IncreaseFigure]?: number };

/** Merging these changes nothing. */
const NO_FIGURES: Kept = {
  count: 0,
  sum: 0,
  min: Infinity,
  max: -Infinity,
  first: 0,
  first_at: Infinity,
  last: 0,
  last_at: -Infinity,
  held: 0,
  isEstimate: false,
};

export function combineFigures(into: (Kept | undefined)[], later: (Kept | undefined)[]): void {
  later.forEach((other, i) => {
    const kept = into[i];
    if (kept === undefined || other === undefined) {
      into[i] ??= other;
      return;
    }
    const startsFirst = other.first_at - kept.first_at ||
      (other.firstId ?? 0) - (kept.firstId ?? 0);
    const endsLast = other.last_at - kept.last_at || (other.lastId ?? 0) - (kept.lastId ?? 0);
    const { first, firstId } = startsFirst < 0 ? other : kept;
    const { last, lastId } = endsLast >= 0 ? other : kept;
    Object.assign(merged(kept, other)!, { first, firstId, last, lastId });
    for (const name of INCREASES) {
      if (other[name] !== undefined) kept[name] = (kept[name] ?? 0) + other[name];
    }
  });
}

/** Accumulates the aggregates of table rows in memory, for each group and bucket. */
export class Tally {
  /** The number of buckets that have aggregates, summed over all groups. */
  size = 0;
  readonly #groups = new Groups(() => new Map<number, (Kept | undefined)[]>());

  /**
   * @param grows called before a new time bucket is added to a group
   * @param pieces null if nobody needs the means over time
   */
  constructor(
    private readonly grows?: (group: readonly Cell[]) => void,
    private readonly pieces: HeldPieces | null = new HeldPieces(),
  ) {}

  get groups(): Groups<Map<number, (Kept | undefined)[]>> {
    this.pieces?.settle();
    return this.#groups;
  }

  /** @param start the position of the first value in `values` */
  addRow(
    group: readonly Cell[],
    bucket: number,
    id: number,
    at: number,
    values: readonly Cell[],
    start = 0,
  ): void {
    let all: (Kept | undefined)[] | undefined;
    for (let i = 0; i < values.length - start; i++) {
      const n = Number(values[start + i] ?? NaN);
      if (!Number.isFinite(n)) continue;
      all ??= this.#at(group, bucket, values.length - start);
      // This runs for each value of a plot, so it makes no object that it does not keep.
      const kept = all[i] ??= {
        count: 0,
        sum: 0,
        min: n,
        max: n,
        first: n,
        first_at: at,
        last: n,
        last_at: at,
        firstId: id,
        lastId: id,
        held: NaN,
        isEstimate: true,
        pieces: undefined,
      };
      this.pieces?.addReading(kept, kept.count === 0, id, at, n);
      kept.count++;
      kept.sum += n;
      kept.min = Math.min(kept.min, n);
      kept.max = Math.max(kept.max, n);
      if ((at - kept.first_at || id - (kept.firstId ?? 0)) < 0) {
        kept.first = n;
        kept.first_at = at;
        kept.firstId = id;
      }
      if ((at - kept.last_at || id - (kept.lastId ?? 0)) > 0) {
        kept.last = n;
        kept.last_at = at;
        kept.lastId = id;
      }
    }
  }

  addFigures({ group, bucket, figures }: RollupRow): void {
    if (!figures.some(Boolean)) return;
    const all = this.#at(group, bucket, figures.length);
    figures.forEach((each, i) => {
      if (each === undefined) return;
      const kept = all[i];
      this.pieces?.addSpan(kept ?? each, !kept?.count, each);
      all[i] = merged(kept, each);
    });
  }

  /** Adds the use of a counter, which is number `value` of `values`, to a bucket. */
  addIncrease(
    group: readonly Cell[],
    bucket: number,
    value: number,
    values: number,
    figure: IncreaseFigure,
    use: number,
  ): void {
    // The bucket's other figures may have been moved to a temporary file, and are merged in later.
    const kept = this.#at(group, bucket, values)[value] ??= { ...NO_FIGURES };
    kept[figure] = (kept[figure] ?? 0) + use;
  }

  /** Yields the aggregates, ordered by group and then by time. */
  *rows(): Generator<RollupRow> {
    for (const [group, buckets] of this.groups.sorted()) {
      for (const bucket of Float64Array.from(buckets.keys()).sort()) {
        yield { group, bucket, figures: buckets.get(bucket)! };
      }
    }
  }

  #at(group: readonly Cell[], bucket: number, values: number): (Kept | undefined)[] {
    const buckets = this.#groups.of(group);
    let all = buckets.get(bucket);
    if (all === undefined) {
      this.grows?.(group);
      this.size++;
      buckets.set(bucket, all = new Array(values).fill(undefined));
    }
    return all;
  }
}
