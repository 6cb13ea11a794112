import type { Nanoseconds } from "../../platform/clock.ts";
import { Serial } from "../../platform/serial.ts";
import type { Job } from "../contract.ts";
import type { Offset } from "../record.ts";

/** Jobs that one summary is made for. */
export const SUMMARY_JOBS = 512;

export interface JobSummary {
  readonly count: number;
  readonly last: Offset;
  /** The earliest receipt time. */
  readonly oldest: Nanoseconds;
  readonly mostAttempts: number;
}

interface JobRange {
  readonly from: Offset;
  end: Offset;
  summary: JobSummary | undefined;
  /** One of its jobs has changed since its summary was asked for. */
  stale: boolean;
}

const OPEN_END = Number.MAX_SAFE_INTEGER;

/** The jobs of a queue in stretches with a summary each, so that a sweep reads only where one is overdue. */
export class JobAges {
  readonly #stretches: JobRange[] = [{ from: 0, end: OPEN_END, summary: undefined, stale: true }];
  readonly #searches = new Serial();

  /** @param summarize of the first `SUMMARY_JOBS` jobs of a stretch */
  constructor(private readonly summarize: (from: Offset, end: Offset) => Promise<JobSummary>) {}

  /** A job was attempted or removed. Workers take the lowest first, so the search is short. */
  changed(offset: Offset): void {
    this.#stretches.find(({ end }) => offset < end)!.stale = true;
  }

  /** The clock has stepped. */
  restamp(): void {
    for (const stretch of this.#stretches) stretch.stale = true;
  }

  /** `JobRows.overdue`, given how to read the overdue jobs of one stretch. */
  overdue(
    { before, spentAttempts, from, max }: {
      before: Nanoseconds;
      spentAttempts: number;
      from: Offset;
      max: number;
    },
    read: (from: Offset, end: Offset, max: number) => Promise<readonly Job[]>,
  ): Promise<Job[]> {
    return this.#searches.run(async () => {
      const jobs: Job[] = [];
      for (let at = 0; at < this.#stretches.length && jobs.length < max; at++) {
        const stretch = this.#stretches[at];
        if (stretch.end <= from) continue;
        const known = stretch.stale || stretch.end === OPEN_END ? undefined : stretch.summary;
        const { count, oldest, mostAttempts } = known ?? await this.#refresh(stretch);
        if (count === 0 && stretch.end !== OPEN_END) this.#stretches.splice(at--, 1);
        else if (oldest < before || mostAttempts >= spentAttempts) {
          jobs.push(...await read(Math.max(from, stretch.from), stretch.end, max - jobs.length));
        }
      }
      return jobs;
    });
  }

  async #refresh(stretch: JobRange): Promise<JobSummary> {
    stretch.stale = false;
    stretch.summary = undefined;
    const summary = stretch.summary = await this.summarize(stretch.from, stretch.end);
    if (stretch.end === OPEN_END && summary.count === SUMMARY_JOBS) {
      stretch.end = summary.last + 1;
      this.#stretches.push({ from: stretch.end, end: OPEN_END, summary: undefined, stale: true });
    }
    return summary;
  }
}
