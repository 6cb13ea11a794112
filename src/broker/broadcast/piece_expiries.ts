import { Heap } from "../../platform/collections/heap.ts";
import type { Offset } from "../../storage/record.ts";
import type { LogExpiries } from "./expiries.ts";

/** No message expires before `at` in the chunk that has `offset`. */
interface PieceExpiry {
  readonly at: number;
  readonly offset: Offset;
  heapIndex: number;
}

/** No message of a chunk expires before this time. Equal queues share it with the chunk. */
const soonestOfPiece = new WeakMap<number[], number>();

/** Call it when a message is inserted into a chunk. */
export function forgetSoonest(piece: number[]): void {
  soonestOfPiece.delete(piece);
}

/**
 * Finds the chunks of one `OwedList` that may have expired messages, without a visit to the others. It
 * leaves out the last chunk, which still grows. An outdated entry only costs a needless search of a chunk.
 */
export class PieceExpiries {
  /** So many of the list's first chunks have been entered. */
  covered = 0;
  readonly #heap = new Heap<PieceExpiry>((a, b) => a.at < b.at);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get soonest(): number {
    return this.#heap.first?.at ?? Infinity;
  }

  add(at: number, offset: Offset): void {
    if (at === Infinity) return;
    this.#heap.add({ at, offset, heapIndex: -1 });
    this.#size++;
  }

  /** Enters the chunks that have ended since the last call. */
  cover(pieces: readonly number[][], expiries: LogExpiries): void {
    for (; this.covered < pieces.length - 1; this.covered++) {
      const piece = pieces[this.covered];
      this.add(soonestOf(piece, expiries), piece.at(-2)!);
    }
  }

  /** Removes an entry that is due by `now`, and returns its offset. */
  takeDue(now: number): Offset | undefined {
    const { first } = this.#heap;
    if (first === undefined || first.at > now) return undefined;
    this.#heap.remove(first);
    this.#size--;
    return first.offset;
  }
}

function soonestOf(piece: number[], expiries: LogExpiries): number {
  let soonest = soonestOfPiece.get(piece);
  if (soonest !== undefined) return soonest;
  soonest = Infinity;
  for (let at = 0; at < piece.length; at += 2) soonest = Math.min(soonest, expiries.of(piece[at]));
  soonestOfPiece.set(piece, soonest);
  return soonest;
}
