/** Compares how steadily a file's times run under each order of day, month and year. */
import { type DateOrder, ImportStopped } from "./reading.ts";

const HOUR_MS = 3_600_000;

/** A gap is longer than a night, and at least this many times the step before it. */
const GAP_FACTOR = 7;
const NIGHT_MS = 20 * HOUR_MS;

export class Steadiness {
  #invalid = 0;
  #gaps = 0;
  /** The changes of date by a week at most, less those by more. */
  #nearness = 0;
  #last = NaN;
  #step = Infinity;
  /** A meter's sheet may already list the rest of the year. */
  readonly #latest = Date.now() + 366 * 24 * HOUR_MS;

  constructor(readonly order: DateOrder) {}

  /** @param at is NaN if the date does not exist under this order */
  add(at: number, isNewDate: boolean): void {
    if (isNewDate && !(at < this.#latest)) this.#invalid++;
    const step = Math.abs(at - this.#last);
    this.#last = at;
    if (!(step > 0)) return;
    if (isNewDate) this.#nearness += step <= 7 * 24 * HOUR_MS + NIGHT_MS ? 1 : -1;
    if (step > NIGHT_MS && step >= GAP_FACTOR * this.#step) this.#gaps++;
    this.#step = step;
  }

  /**
   * Returns the other orders that fit the file as well as this one.
   * @throws ImportStopped if the times run steadily only under one of them
   */
  rivals(all: readonly Steadiness[]): DateOrder[] {
    const rivals = all.filter((it) =>
      it !== this && it.#invalid <= this.#invalid && it.#nearness >= this.#nearness
    );
    const better = rivals.find((it) =>
      it.#nearness > Math.max(0, this.#nearness) &&
      it.#gaps + it.#invalid < this.#gaps + this.#invalid
    );
    if (better === undefined) return rivals.map(({ order }) => order);
    throw new ImportStopped(
      `its dates run steadily as ${better.order}, and jump as ${this.order}; ` +
        `add --date-order ${better.order}, or --date-order ${this.order} if the jumps are right`,
    );
  }
}
