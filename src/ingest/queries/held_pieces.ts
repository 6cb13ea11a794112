/**
 * Keeps the readings and the rollup rows of each bucket until their mean over time is needed. They
 * come in any order, and none has a weight before its successor is known.
 */
import { extend, type HeldSpan } from "../../storage/tables/held.ts";

/** Beyond this many, the pieces so far are joined. One that then falls among them gives an estimate. */
export const MOST_PIECES = 400_000;

/**
 * A piece is this many numbers in a list: its first and last time, its last value, its mean, and
 * its row's id. A span has one of the two marks below in place of an id.
 */
const WIDTH = 5;
export const BYTES_OF_A_PIECE = 8 * WIDTH;
const EXACT = -1;
const ESTIMATE = -2;

export type WithPieces = HeldSpan & { pieces?: number[] };

export class HeldPieces {
  count = 0;
  /** True if one of the means that `settle` has computed is an estimate. */
  hasEstimate = false;
  readonly #unsettled: WithPieces[] = [];

  /** Call it before `kept` counts the reading. `isNew` says that it has counted none yet. */
  addReading(kept: WithPieces, isNew: boolean, id: number, at: number, value: number): void {
    this.#piecesOf(kept, isNew).push(at, at, value, value, id);
  }

  addSpan(kept: WithPieces, isNew: boolean, span: Readonly<HeldSpan>): void {
    pushSpan(this.#piecesOf(kept, isNew), span);
  }

  #piecesOf(kept: WithPieces, isNew: boolean): number[] {
    if (this.count++ >= MOST_PIECES) this.settle();
    if (kept.pieces !== undefined) return kept.pieces;
    this.#unsettled.push(kept);
    kept.pieces = [];
    if (!isNew) pushSpan(kept.pieces, kept);
    return kept.pieces;
  }

  /** Gives each bucket its mean, and forgets the pieces. */
  settle(): void {
    if (this.#unsettled.length === 0) return;
    for (const kept of this.#unsettled.splice(0)) {
      const { held, isEstimate } = joined(kept.pieces!);
      kept.held = held;
      kept.isEstimate = isEstimate;
      kept.pieces = undefined;
      this.hasEstimate ||= isEstimate;
    }
    this.count = 0;
  }
}

function pushSpan(pieces: number[], span: Readonly<HeldSpan>): void {
  pieces.push(
    span.first_at,
    span.last_at,
    span.last,
    span.held,
    span.isEstimate ? ESTIMATE : EXACT,
  );
}

function joined(pieces: readonly number[]): HeldSpan {
  const compare = (a: number, b: number) => pieces[a] - pieces[b] || pieces[a + 4] - pieces[b + 4];
  let isSorted = true;
  for (let at = WIDTH; isSorted && at < pieces.length; at += WIDTH) {
    isSorted = compare(at - WIDTH, at) <= 0;
  }
  const length = pieces.length / WIDTH;
  const order = isSorted ? undefined : Array.from({ length }, (_, i) => i * WIDTH).sort(compare);
  const read = (i: number, span: HeldSpan) => {
    const at = order?.[i] ?? i * WIDTH;
    span.first_at = pieces[at];
    span.last_at = pieces[at + 1];
    span.last = pieces[at + 2];
    span.held = pieces[at + 3];
    span.isEstimate = pieces[at + 4] === ESTIMATE;
    return span;
  };
  const whole = read(0, emptySpan());
  const next = emptySpan();
  for (let i = 1; i < length; i++) extend(whole, read(i, next));
  return whole;
}

function emptySpan(): HeldSpan {
  return { first_at: 0, last_at: 0, last: 0, held: 0, isEstimate: false };
}
