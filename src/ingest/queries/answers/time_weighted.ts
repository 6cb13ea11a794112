/** Computes the figure `twa`: the mean over a whole bucket, with the value that was held into it. */
import { type Buckets, EARLIEST, LATEST } from "../../../platform/time/buckets.ts";
import { toMilliseconds } from "../../../platform/time/clock.ts";
import type { Cell } from "../../../storage/contract/ingest.ts";
import { BUCKET } from "../../../storage/tables/figures.ts";
import { type HeldSpan, LONGEST_HOLD_MS, weighted } from "../../../storage/tables/held.ts";
import type { KeptRollup } from "../../rollups/rollup.ts";
import { compareGroups, Groups } from "../tally.ts";
import type { Inquiry } from "./inquiry.ts";

/** The value before the range is sought this far back. */
const LOOK_BACK_MS = 31 * 86_400_000;

export const NOTE_ON_ESTIMATE = "The mean over time is an estimate in some buckets: a rollup " +
  "has not kept it for them, or their readings overlap, as those of several devices do.";

type Reading = readonly [at: number, id: number, value: number];

export class TimeWeighted {
  readonly #before = new Groups<(Reading | undefined)[]>(() => []);
  #group: readonly Cell[] | undefined;
  /** The latest reading of each value of `#group`. */
  #latest: (Reading | undefined)[] = [];
  readonly #from: number;
  readonly #to: number;

  constructor(private readonly inquiry: Inquiry, private readonly buckets: Buckets) {
    const { from = EARLIEST, to = LATEST } = inquiry.query;
    this.#from = from;
    this.#to = Math.min(to, toMilliseconds(inquiry.clock.wall()));
  }

  /** @param sources the rollup of each value, which may have a reading that the table has lost */
  async readBefore(sources: readonly (KeptRollup | undefined)[]): Promise<void> {
    const { inquiry, inquiry: { query: { by, values, choice } } } = this;
    const to = this.#from;
    if (to <= EARLIEST) return;
    const span = { from: to - LOOK_BACK_MS, to, newestBy: by };
    for (const [i, value] of values.entries()) {
      const take = (group: Cell[], at: number, id: number, cell: Cell) => {
        const all = this.#before.of(group);
        const [knownAt, knownId] = all[i] ?? [-Infinity, 0];
        const isNewer = (at - knownAt || id - knownId) > 0;
        if (isNewer && at < to && Number.isFinite(Number(cell))) all[i] = [at, id, Number(cell)];
      };
      await inquiry.read(
        { ...inquiry.scan, ...span, columns: [...by, value], present: value },
        (row) => take(inquiry.groupOf(row), row[1], row[0], row.at(-1)!),
      );
      const kept = sources[i];
      const translated = kept?.translate(choice);
      if (kept === undefined || translated === undefined) continue;
      const [present, time] = [`${value}_last`, `${value}_last_at`];
      const scan = { ...translated, ...span, table: kept.rollup.name, time: BUCKET, present };
      await inquiry.read(
        { ...scan, to: kept.buckets.start(to), columns: [...by, time, present] },
        (row) => take(inquiry.groupOf(row), Number(row.at(-2)), 0, row.at(-1)!),
      );
    }
  }

  /** Call it once for each value of each bucket with readings, in the order of the answer. */
  next(group: readonly Cell[], bucket: number, value: number, own: Readonly<HeldSpan>): number {
    if (this.#group === undefined || compareGroups(this.#group, group) !== 0) {
      this.#group = group;
      this.#latest = [...this.#before.find(group) ?? []];
    }
    const before = this.#latest[value];
    const { first_at, last_at } = own;
    this.#latest[value] = [last_at, 0, own.last];
    const end = Math.max(last_at, Math.min(this.#to, this.buckets.end(bucket)));
    const mean = weighted(own.held, last_at - first_at, own.last, end - last_at);
    if (before === undefined || first_at - before[0] > LONGEST_HOLD_MS) return mean;
    return weighted(mean, end - first_at, before[2], first_at - Math.max(bucket, this.#from));
  }
}
