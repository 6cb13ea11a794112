import {
  type AcknowledgedRanges,
  MOST_STRETCHES,
  rangesField,
} from "../../storage/acknowledged_ranges.ts";
import type { Offset } from "../../storage/record.ts";

/** Where a reader stands, as it is stored. */
export interface Standing {
  readonly offset: Offset;
  readonly acknowledgedRanges?: AcknowledgedRanges;
}

export function sameStanding(a: Standing, b: Standing): boolean {
  return a.offset === b.offset &&
    String(a.acknowledgedRanges ?? "") === String(b.acknowledgedRanges ?? "");
}

/** Returns `standing` with the records at `offsets` done as well. */
export function withDone(standing: Standing, offsets: readonly Offset[]): Standing {
  const done = [...doneStretches(standing), ...offsets.map((at): Stretch => [at, at + 1])]
    .sort(([a], [b]) => a - b);
  const acknowledgedRanges: number[] = [];
  let { offset } = standing;
  let end = offset;
  for (const [from, to] of done) {
    if (to <= end) continue;
    if (from > end) acknowledgedRanges.push(from - end, to - from);
    else if (acknowledgedRanges.length > 0) {
      acknowledgedRanges[acknowledgedRanges.length - 1] += to - end;
    } else offset = to;
    end = to;
  }
  return { offset, ...rangesField(acknowledgedRanges) };
}

/** The offsets from `from` up to, and without, `to`. */
type Stretch = readonly [from: Offset, to: Offset];

function doneStretches({ offset, acknowledgedRanges = [] }: Standing): Stretch[] {
  const stretches: Stretch[] = [];
  for (let i = 0; i < acknowledgedRanges.length; i += 2) {
    const from = offset + acknowledgedRanges[i];
    offset = from + acknowledgedRanges[i + 1];
    stretches.push([from, offset]);
  }
  return stretches;
}

/** What a reader of an append channel has acknowledged out of order, in this run or in an earlier one. */
export class Acknowledged {
  /** Stretches of an earlier run that the reader has not passed yet, the nearest last. */
  readonly #ahead: Stretch[];
  /** The offset after the highest one that is done. */
  #end: Offset;
  /** The offset after the last stretch that the constructor was given. */
  readonly #restoredEnd: Offset;

  constructor(standing: Standing = { offset: 0 }) {
    this.#ahead = doneStretches(standing).reverse();
    this.#end = this.#restoredEnd = this.#ahead[0]?.[1] ?? 0;
  }

  /** The first offset from `offset` on that an earlier run left open. Asked in ascending order. */
  skip(offset: Offset): Offset {
    const ahead = this.#ahead;
    while (ahead.length > 0 && ahead[ahead.length - 1][0] <= offset) {
      offset = Math.max(offset, ahead.pop()![1]);
    }
    return offset;
  }

  /** True if an earlier run acknowledged `offset`, and `skip` has not passed it yet. */
  covers(offset: Offset): boolean {
    return this.#ahead.some(([from, to]) => from <= offset && offset < to);
  }

  note(offset: Offset): void {
    if (offset >= this.#end) this.#end = offset + 1;
  }

  /** How many offsets from `next` on are done already. */
  countFrom(next: Offset): number {
    return this.#ahead.reduce((sum, [from, to]) => sum + Math.max(0, to - Math.max(from, next)), 0);
  }

  /** The standing of a reader that has read up to `next` and is done with all but `open`, ascending. */
  standing(open: Iterable<Offset>, next: Offset, limit?: number): Standing {
    // Open and acknowledged stretches by turns, each given by where it begins.
    const edges: Offset[] = [];
    const edge = (at: Offset) => edges.at(-1) === at ? edges.pop() : edges.push(at);
    // Restored stretches may hold finished QoS 2 records, so the default limit applies only past them.
    let most = limit ?? (next < this.#restoredEnd ? Infinity : MOST_STRETCHES);
    for (const offset of open) {
      if (offset < this.#restoredEnd) most = limit ?? Infinity;
      if (offset >= this.#end || edges.length > 2 * most) {
        next = offset;
        break;
      }
      edge(offset);
      edge(offset + 1);
    }
    edge(next);
    for (const [from, to] of this.#ahead.toReversed()) {
      if (to <= next) continue;
      edge(Math.max(from, next));
      edge(to);
    }
    const acknowledgedRanges = edges.slice(1, 2 * most + 1).map((at, i) => at - edges[i]);
    return acknowledgedRanges.length === 0
      ? { offset: edges[0] }
      : { offset: edges[0], acknowledgedRanges };
  }
}
