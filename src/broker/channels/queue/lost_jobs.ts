/** Raises the problem `lost_jobs`. Only a person knows whether workers had done them before the restore. */
import { type Problem, warning } from "../../../platform/problem.ts";
import { some } from "../../../platform/text/some.ts";

const SHOWN_MS = 3_600_000;

/** The jobs that a restored broker has lost, and that a gateway's refill does not make again. */
export class LostJobs {
  #count = 0;
  /** In monotonic ms, like `now` below. */
  #shownUntil = -Infinity;

  add(now: number): void {
    this.#count = now < this.#shownUntil ? this.#count + 1 : 1;
    this.#shownUntil = now + SHOWN_MS;
  }

  problem(queue: string, now: number): Problem | undefined {
    if (now >= this.#shownUntil) return undefined;
    const says = (jobs: string) =>
      `Queue ${queue} has lost ${jobs} of a gateway, as after a restore. ` +
      "If no worker had done them, seek the gateway's bridge back";
    const alert = { atOnce: true, text: says("jobs") };
    return { ...warning("lost_jobs", queue, says(some(this.#count, "job"))), alert };
  }
}
