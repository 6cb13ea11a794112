/** The rule of `increase` in release 0.3.0, frozen, so that tests can show that no later one is worse. */

/** A counter that falls to this share of its value, or lower, has restarted or was misread. */
const RESTART_SHARE = 0.9;

/**
 * Takes the readings of one counter in the order of their times.
 *
 * - A rise counts at the time of the later reading.
 * - A fall of under a tenth counts nothing, as when a device has lost its last minutes in a power cut.
 * - A larger fall is a restart from zero. But if the next reading is back, it was a failed read.
 */
export class Rises {
  #base: number | undefined;
  #fall: readonly [at: number, value: number] | undefined;

  constructor(private readonly count: (at: number, use: number) => void) {}

  /** True while only the next reading can tell a restart from a failed read. */
  get isUndecided(): boolean {
    return this.#fall !== undefined;
  }

  add(at: number, value: number): void {
    if (this.#hasFallen(value)) this.end();
    this.#fall = this.#hasFallen(value) ? [at, value] : undefined;
    if (this.#fall !== undefined) return;
    this.count(at, Math.max(0, value - (this.#base ?? value)));
    this.#base = value;
  }

  /** Counts an undecided fall as a restart. */
  end(): void {
    if (this.#fall === undefined) return;
    const [at, value] = this.#fall;
    this.count(at, Math.max(0, value));
    [this.#base, this.#fall] = [value, undefined];
  }

  #hasFallen(value: number): boolean {
    return this.#base !== undefined && value < this.#base && value <= RESTART_SHARE * this.#base;
  }
}
