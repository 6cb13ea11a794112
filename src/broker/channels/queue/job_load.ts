import type { Offer } from "../../../storage/contract.ts";
import type { Worker } from "./worker.ts";

/** Returns how many jobs a connection may hold while it has this one, which counts too. */
export function mostJobsWith({ suspicion }: Offer): number {
  return suspicion?.mostJobs ?? Infinity;
}

/**
 * Counts the unfinished jobs of one connection in all queues, and keeps their number within what
 * its suspected jobs allow. The prefetch is a separate limit.
 */
export class JobLoad {
  size = 0;
  /** The lowest limit of the suspected jobs. It holds until all of them have ended. */
  #most = Infinity;
  #suspects = 0;
  /**
   * The worker whose next job waits for the number to fall. Meanwhile the connection takes no job of
   * another queue, or it might never fall.
   */
  #reserved: { readonly worker: Worker; readonly most: number } | undefined;
  readonly #waiting = new Set<Worker>();

  add(offer: Offer): void {
    this.size++;
    const most = mostJobsWith(offer);
    if (most === Infinity) return;
    this.#suspects++;
    this.#most = Math.min(this.#most, most);
  }

  remove(offer: Offer): void {
    this.size--;
    if (mostJobsWith(offer) !== Infinity && --this.#suspects === 0) this.#most = Infinity;
    this.#wake();
  }

  /** @param most the limit of the job that `worker` is to get */
  admits(worker: Worker, most = Infinity): boolean {
    if (this.size >= most || this.size >= this.#most) return false;
    const reserved = this.#reserved;
    return reserved === undefined || reserved.worker === worker && this.size < reserved.most;
  }

  /** The worker's queue is told when the connection admits it again. */
  wait(worker: Worker): void {
    this.#waiting.add(worker);
  }

  reserve(worker: Worker, most: number): void {
    this.#reserved = { worker, most };
    this.wait(worker);
  }

  release(worker: Worker): void {
    if (this.#reserved?.worker !== worker) return;
    this.#reserved = undefined;
    this.#wake();
  }

  #wake(): void {
    if (this.#waiting.size === 0) return;
    for (const worker of this.#waiting) {
      if (!this.admits(worker)) continue;
      this.#waiting.delete(worker);
      worker.jobs.terms.admitted(worker);
    }
  }
}
