import { type Beyond, MOST_STRETCHES } from "../../storage/beyond.ts";
import type { Offset } from "../../storage/record.ts";

/** Where a reader stands, as it is stored. */
export interface Standing {
  readonly offset: Offset;
  readonly beyond?: Beyond;
}

export function sameStanding(a: Standing, b: Standing): boolean {
  return a.offset === b.offset && String(a.beyond ?? "") === String(b.beyond ?? "");
}

/** What a reader of an append channel has acknowledged out of order, in this run or in an earlier one. */
export class Acknowledged {
  /** Stretches of an earlier run that the reader has not passed yet, the nearest last. */
  readonly #ahead: (readonly [from: Offset, to: Offset])[] = [];
  /** The offset after the highest one that is done. */
  #end: Offset = 0;

  constructor({ offset, beyond = [] }: Standing = { offset: 0 }) {
    for (let i = 0; i < beyond.length; i += 2) {
      const from = offset + beyond[i];
      offset = from + beyond[i + 1];
      this.#ahead.push([from, offset]);
      this.#end = offset;
    }
    this.#ahead.reverse();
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
  standing(open: Iterable<Offset>, next: Offset, most = MOST_STRETCHES): Standing {
    // Open and acknowledged stretches by turns, each given by where it begins.
    const edges: Offset[] = [];
    const edge = (at: Offset) => edges.at(-1) === at ? edges.pop() : edges.push(at);
    for (const offset of open) {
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
    const beyond = edges.slice(1, 2 * most + 1).map((at, i) => at - edges[i]);
    return beyond.length === 0 ? { offset: edges[0] } : { offset: edges[0], beyond };
  }
}
