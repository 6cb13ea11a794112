/**
 * One pass through a table, from its newest rows back. No index may have the columns of `by`, so such a
 * table is read in slices of time, and its recent devices are listed at once.
 */

const FIRST_SLICE_MS = 3_600_000;

/** A slice should take this long to read, and the next is at most `mostGrowth` times as wide. */
export const SLICE = { aimMs: 200, mostGrowth: 8 };

/** After so much reading, the devices that only older rows have are left out. */
const LONGEST_PASS_MS = 20_000;

export class BackwardPass {
  /** The devices that the pass has met. */
  readonly keys = new Set<string>();
  tookMs = 0;
  /** The times of receipt that are to be read next. */
  range: { readonly from?: number; readonly to?: number } | undefined;
  #widthMs = FIRST_SLICE_MS;

  constructor(nowMs: number, isSliced: boolean) {
    this.range = isSliced ? { from: nowMs - FIRST_SLICE_MS } : {};
  }

  get isGivenUp(): boolean {
    return this.range !== undefined && this.tookMs > LONGEST_PASS_MS;
  }

  /** Notes that `range` has been read. It is undefined after the last slice. */
  advance(tookMs: number): void {
    const to = this.range?.from;
    this.tookMs += tookMs;
    this.#widthMs = Math.ceil(this.#widthMs * Math.min(SLICE.mostGrowth, SLICE.aimMs / tookMs));
    this.range = to === undefined
      ? undefined
      : { from: to > this.#widthMs ? to - this.#widthMs : undefined, to };
  }
}
