/** The evidence that a file gives for the order of day, month and year in its dates. */
import type { DateOrder } from "./reading.ts";

const HOUR_MS = 3_600_000;

/** A gap is longer than a night, and at least this many times the step before it. */
const GAP_FACTOR = 7;
const NIGHT_MS = 20 * HOUR_MS;

/** How steadily the times run under one order. */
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

  /** Returns the other orders that fit the file as well as this one. */
  rivals(all: readonly Steadiness[]): Steadiness[] {
    return all.filter((it) =>
      it !== this && it.#invalid <= this.#invalid && it.#nearness >= this.#nearness
    );
  }

  /** Returns true if the times run steadily under this order, and jump under the other. */
  isSteadierThan(other: Steadiness): boolean {
    return this.#nearness > Math.max(0, other.#nearness) &&
      this.#gaps + this.#invalid < other.#gaps + other.#invalid;
  }
}

/**
 * The order of dates such as `01.02.2025`. Nearly everybody who writes them puts the day first, so
 * only a date that cannot be read that way changes it. If a file has such dates for both orders,
 * the fewer are taken for slips of the pen.
 */
export class DottedOrder {
  #onlyDayFirst = 0;
  #onlyMonthFirst = 0;
  /** The first date that cannot begin with its day. */
  proof: string | undefined;

  static covers([, first, mark, second, year]: RegExpExecArray): boolean {
    return mark === "." && /^\d\d? \d\d? \d{4}$/.test(`${first} ${second} ${year}`);
  }

  add(written: string, existsAs: (order: DateOrder) => boolean): void {
    if (existsAs("dmy") === existsAs("mdy")) return;
    if (existsAs("dmy")) {
      this.#onlyDayFirst++;
    } else {
      this.#onlyMonthFirst++;
      this.proof ??= written;
    }
  }

  get order(): DateOrder {
    return this.#onlyMonthFirst > this.#onlyDayFirst ? "mdy" : "dmy";
  }
}
