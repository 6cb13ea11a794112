/** Collects the values of one field of a channel's records for a plot, in limited memory. */
import { StateRuns } from "./state_runs.ts";
import { Thinning } from "./thinning.ts";
import { LONGEST_STATE, numberOf, type PayloadValue } from "./values.ts";

/** So many times of the newest values show whether the next one is overdue. */
const LAST_TIMES = 32;

export class FieldSeries {
  readonly #thinning: Thinning;
  readonly #changes: [at: number, state: string][] = [];
  readonly #lastTimes: number[] = [];
  readonly #runs: StateRuns | undefined;
  #min = Infinity;
  #max = -Infinity;
  #sum = 0;

  constructor(
    private readonly most: number,
    end: number,
    private readonly hasChanges: boolean,
    hasRuns = false,
  ) {
    this.#runs = hasRuns ? new StateRuns(most) : undefined;
    this.#thinning = new Thinning(most, end);
  }

  add(at: number, value: PayloadValue): void {
    if (this.hasChanges) this.#addState(at, String(value).slice(0, LONGEST_STATE));
    const number = numberOf(value);
    if (number === undefined) return;
    this.#thinning.add([at, number]);
    this.#min = Math.min(this.#min, number);
    this.#max = Math.max(this.#max, number);
    this.#sum += number;
  }

  #addState(at: number, state: string): void {
    if (state !== this.#changes.at(-1)?.[1]) this.#changes.push([at, state]);
    if (this.#changes.length > 2 * this.most) this.#changes.splice(0, this.most);
    this.#runs?.add(at, state);
    this.#lastTimes.push(at);
    if (this.#lastTimes.length > LAST_TIMES) this.#lastTimes.shift();
  }

  answer() {
    const { count, thinned } = this.#thinning;
    const points = this.#thinning.points();
    return {
      count,
      ...count > 0 && { min: this.#min, max: this.#max, avg: this.#sum / count },
      thinned,
      times: points.map(([time]) => time),
      values: points.map(([, value]) => value),
      ...this.hasChanges &&
        { changes: this.#changes.slice(-this.most), last_times: this.#lastTimes },
      ...this.#runs && {
        // Only these runs can end in a silence, and a measurement has a run for each value.
        pauses: this.#runs.runs().flatMap(({ lastAt, silentAfterMs }, i, all) => {
          const to = all[i + 1]?.from ?? null;
          const mayBeSilence = silentAfterMs && (to ?? Infinity) - lastAt > silentAfterMs;
          return mayBeSilence ? { from: lastAt, to, silent_after_ms: silentAfterMs } : [];
        }),
      },
    };
  }
}
