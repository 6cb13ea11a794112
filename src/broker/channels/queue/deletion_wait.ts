import type { Timer } from "../../../platform/time/timers.ts";
import type { Context } from "../../context.ts";

export const LONGEST_WAIT_MS = 2;
/** Many client libraries allow 20 unacknowledged publishes. */
export const JOBS_A_WAIT = 16;
/** A worker counts as quick while its answers are closer than this. */
const QUICK_MS = 0.75;
const MOST_SKIPPED = 4_096;

/**
 * Lets the jobs of a lone, quick worker that takes one at a time share the commit that deletes them.
 * Other jobs share commits anyway, because they finish while the previous commit runs.
 *
 * A worker may not go on before its answer is confirmed, and a wait then only slows it. So after each
 * wait in which it has paused, more and more jobs are deleted without one.
 */
export class DeletionWait {
  #open: PromiseWithResolvers<void> | undefined;
  #timer: Timer | undefined;
  #jobs = 0;
  #worker: unknown;
  #lastAt = -Infinity;
  /** The number of jobs that the worker has finished in quick succession. */
  #streak = 0;
  #skips = 0;
  #misses = 0;

  constructor(private readonly context: Pick<Context, "clock" | "timers">) {}

  /**
   * Call it for each finished job. Returns what its deletion must wait for, if anything.
   * @param isFollowed true if the worker takes one job at a time, and another is waiting for it
   */
  add(worker: unknown, isFollowed: boolean): Promise<void> | undefined {
    const { clock, timers } = this.context;
    const now = clock.monotonic();
    const goesOn = isFollowed && worker === this.#worker &&
      now - this.#lastAt < QUICK_MS;
    this.#streak = goesOn ? this.#streak + 1 : 0;
    this.#worker = worker;
    this.#lastAt = now;
    if (this.#open === undefined) {
      if (this.#streak < JOBS_A_WAIT || --this.#skips >= 0) return undefined;
      this.#open = Promise.withResolvers();
      this.#timer = timers.after(LONGEST_WAIT_MS, this.#runOut);
    }
    const { promise } = this.#open;
    if (++this.#jobs === JOBS_A_WAIT) this.#misses >>= 1;
    if (this.#jobs === JOBS_A_WAIT || !goesOn) this.end();
    return promise;
  }

  end(): void {
    this.#timer?.cancel();
    this.#open?.resolve();
    this.#open = this.#timer = undefined;
    this.#jobs = 0;
  }

  readonly #runOut = () => {
    if (this.context.clock.monotonic() - this.#lastAt < QUICK_MS) this.#misses >>= 1;
    else {
      this.#skips = this.#misses;
      this.#misses = Math.min(4 * this.#misses + JOBS_A_WAIT, MOST_SKIPPED);
    }
    this.end();
  };
}
