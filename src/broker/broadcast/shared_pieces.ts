/**
 * Lets the queues of one topic's subscribers share their chunks, so that a thousand equal backlogs
 * take little more memory than one. A chunk alternates offsets and sizes.
 */
import type { Offset } from "../../storage/record.ts";

/** A message is queued for all its recipients in turn. So many different chunks are compared. */
const MOST_CANDIDATES = 16;
const LONGEST_PIECE = 256;

/** The number of queues that hold a chunk, which must not change while there are several. */
const holders = new WeakMap<number[], number>();
let candidates: number[][] = [];
let candidatesBefore: Offset = -1;

/**
 * Returns true if `next` begins a new chunk. A hash chooses one offset in 64, so that queues agree on
 * the boundaries wherever they began.
 */
export function isBoundary(piece: readonly number[], next: Offset): boolean {
  return Math.imul(next, 0x9e3779b1) >>> 26 === 0 || piece.length >= 2 * LONGEST_PIECE;
}

/** Returns the chunk to hold in place of `piece`, which has ended before the offset `next`. */
export function sharePiece(piece: number[], next: Offset): number[] {
  if (next !== candidatesBefore) [candidates, candidatesBefore] = [[], next];
  const equal = candidates.find((each) => areEqual(each, piece));
  if (equal !== undefined) holders.set(equal, holdersOf(equal) + 1);
  else if (candidates.length < MOST_CANDIDATES) candidates.push(piece);
  return equal ?? piece;
}

/** What the last queue that took messages out of a chunk has kept of it. */
const remainders = new WeakMap<number[], number[]>();

/** Returns the chunk to hold for `kept`, which is what remains of `piece`. Equal queues stay shared. */
export function shareRemainder(piece: number[], kept: number[]): number[] {
  const known = remainders.get(piece);
  if (known === undefined || !areEqual(known, kept)) {
    if (holdersOf(piece) > 1) remainders.set(piece, kept);
    return kept;
  }
  holders.set(known, holdersOf(known) + 1);
  return known;
}

function areEqual(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((number, at) => number === b[at]);
}

export function releasePiece(piece: number[]): void {
  const count = holdersOf(piece);
  if (count > 1) holders.set(piece, count - 1);
}

export function holdersOf(piece: number[]): number {
  return holders.get(piece) ?? 1;
}
