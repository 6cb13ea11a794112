import type { Nanoseconds } from "../../platform/clock.ts";
import { Serial } from "../../platform/serial.ts";
import type { Job } from "../contract.ts";
import type { Offset } from "../record.ts";

/** The maximum number of jobs that one summary covers. */
export const SUMMARY_JOBS = 512;

export interface JobSummary {
  readonly count: number;
  readonly last: Offset;
  /** The earliest time at which one of the jobs was received. */
  readonly oldest: Nanoseconds;
  readonly mostAttempts: number;
}

interface JobRange {
  readonly from: Offset;
  end: Offset;
  summary: JobSummary | undefined;
  /** True if a job in the range has changed since the summary was requested. */
  stale: boolean;
}

const OPEN_END = Number.MAX_SAFE_INTEGER;

/**
 * An index for finding overdue jobs. It splits a queue into offset ranges and keeps a summary of
 * each, so a search reads only the ranges that contain an overdue job.
 */
export class JobAges {
  readonly #stretches: JobRange[] = [{ from: 0, end: OPEN_END, summary: undefined, stale: true }];
  readonly #searches = new Serial();

  /** @param summarize returns a summary of the first `SUMMARY_JOBS` jobs in an offset range */
  constructor(private readonly summarize: (from: Offset, end: Offset) => Promise<JobSummary>) {}

  /**
   * Invalidates the summary of a job's range after the job was attempted or removed. The linear
   * search is short, because workers take the lowest offsets first.
   */
  changed(offset: Offset): void {
    this.#stretches.find(({ end }) => offset < end)!.stale = true;
  }

  /** Invalidates all summaries after the wall clock has jumped. */
  restamp(): void {
    for (const stretch of this.#stretches) stretch.stale = true;
  }

  /**
   * Finds overdue jobs as `JobRows.overdue` describes.
   * @param read returns the overdue jobs of one offset range
   */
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
