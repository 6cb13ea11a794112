import { endsWithin } from "../../../platform/async/waiting.ts";
import { errorText } from "../../../platform/log/log.ts";
import { RETRY_MS, retryDelay } from "../../../platform/async/retry.ts";
import { PendingWork } from "../../../platform/async/pending_work.ts";
import { isUnwritable, type Lease, type QueueStore } from "../../../storage/contract.ts";
import type { Offset } from "../../../storage/record.ts";
import type { Context } from "../../context.ts";
import type { DeadLetterMoves } from "./dead_letter.ts";
import { DeletionWait } from "./deletion_wait.ts";
import type { LeasedJob } from "./held_jobs.ts";

/** The counters of a queue's jobs since the broker started. */
export interface QueueStatistics {
  delivered: number;
  acknowledged: number;
  returned: number;
  redelivered: number;
}

const MOST_DELETIONS_AT_ONCE = 256;
const LAST_DELETION_MS = 2_000;

type LeaseEnd = "return" | "timeout" | "connection";

/**
 * Stores the outcome of each job that a worker has stopped processing. The job is either deleted as
 * done, put back in the queue, or moved to the dead-letter channel.
 */
export class JobOutcomes {
  readonly statistics: QueueStatistics = {
    delivered: 0,
    acknowledged: 0,
    returned: 0,
    redelivered: 0,
  };
  readonly #wait: DeletionWait;
  readonly #unsettled = new PendingWork();
  /** The finished jobs that storage could not delete. They keep their leases, so nobody gets them again. */
  readonly #undeleted = new Set<Lease>();

  constructor(
    private readonly name: string,
    private readonly store: QueueStore,
    private readonly moves: DeadLetterMoves,
    private readonly context: Context,
  ) {
    this.#wait = new DeletionWait(context);
  }

  /** @param mayWait true if the deletion may wait for those of the worker's next jobs */
  async resolve(held: LeasedJob, mayWait: boolean): Promise<void> {
    const { offset } = held.offer;
    const wait = this.#wait.add(held.worker, mayWait);
    if (wait !== undefined) await wait;
    try {
      if (!await this.store.resolve(held.offer)) return;
      this.statistics.acknowledged++;
      this.step("a job is done", held);
    } catch (error) {
      if (isUnwritable(error)) return this.#deleteLater(held.offer, error);
      this.report("cannot delete a finished job; a worker will get it again", offset, error);
      await this.giveBack(held, "return");
    }
  }

  #deleteLater({ offset, epoch }: Lease, error: unknown): void {
    if (this.#undeleted.add({ offset, epoch }).size > 1) return;
    this.report("finished jobs wait for their storage; a restart would repeat them", offset, error);
    void this.#deleteFinished();
  }

  /** While storage fails, it is asked for one write a second. The provider logs and counts failures. */
  async #deleteFinished(): Promise<void> {
    for (let fails = true; this.#undeleted.size > 0;) {
      if (fails) await retryDelay(this.context.timers);
      fails = !await this.#deleteSome(fails ? 1 : MOST_DELETIONS_AT_ONCE);
    }
  }

  /** Storage may have been repaired since the last try. A lock is not waited for. */
  async deleteBeforeStop(): Promise<void> {
    for (let most = 1; this.#undeleted.size > 0; most = MOST_DELETIONS_AT_ONCE) {
      const deleting = this.#deleteSome(most);
      if (!await endsWithin(deleting, LAST_DELETION_MS, this.context.timers) || !await deleting) {
        return;
      }
    }
  }

  /** Returns false if any deletion has failed. */
  async #deleteSome(most: number): Promise<boolean> {
    const leases = [...this.#undeleted.values().take(most)];
    const outcomes = await Promise.allSettled(leases.map((lease) => this.store.resolve(lease)));
    for (const [at, outcome] of outcomes.entries()) {
      this.#undeleted.delete(leases[at]);
      if (outcome.status === "rejected") this.#undeleted.add(leases[at]);
      else if (outcome.value) this.statistics.acknowledged++;
    }
    return outcomes.every(({ status }) => status === "fulfilled");
  }

  async giveBack(held: LeasedJob, loss: LeaseEnd): Promise<void> {
    const { offer } = held;
    const spend = loss !== "connection" || held.blame?.costsAttempt === true;
    if (this.moves.isOverdue(offer.message)) {
      const attempt = spend ? offer.attempt : undefined;
      if (await this.moves.moveHeld(offer, "expired", attempt)) return;
    }
    const outcome = await this.#release(held, loss, spend);
    if (outcome === "spent") {
      await this.moves.moveHeld(offer, "attempts_exhausted", undefined);
    } else if (outcome === "available") {
      // A job requeued by a closed connection counts as returned.
      if (loss === "timeout") this.statistics.redelivered++;
      else this.statistics.returned++;
      this.step("a job came back", held, loss);
    }
  }

  async #release(held: LeasedJob, loss: LeaseEnd, spend: boolean) {
    const { offer, offeredAt } = held;
    const { clock } = this.context;
    // The backoff starts when the worker returned the job, or otherwise when it was offered.
    const begin = loss === "return" ? clock.monotonic() : offeredAt;
    const gapFrom = held.blame?.suspicion.skipsPause ? -Infinity : begin;
    const redelivered = loss === "connection";
    const refund = held.blame?.costsAttempt === false;
    // A worker that returns a job has survived it.
    const suspicion = loss === "return" ? undefined : held.blame?.suspicion ?? offer.suspicion;
    const next = { at: clock.wall(), redelivered, suspicion };
    try {
      return await this.store.release(offer, { ...next, spend, refund, gapFrom });
    } catch (error) {
      this.report("cannot count an attempt of a job that came back", offer.offset, error);
      const later = clock.monotonic() + RETRY_MS;
      return await this.store.release(offer, { ...next, spend: false, gapFrom: later });
    }
  }

  /**
   * Returns a promise that resolves when all job outcomes that are pending now are stored, without
   * waiting for later ones. Returns undefined if none is pending.
   */
  settled(): Promise<void> | undefined {
    this.#wait.end();
    return this.#unsettled.finished();
  }

  track(work: Promise<void>): void {
    this.#unsettled.add(work, this.#failed);
  }

  readonly #failed = (error: unknown) =>
    this.report("a job could not be settled", undefined, error);

  step(msg: string, { offer, worker }: LeasedJob, why?: LeaseEnd): void {
    const { log } = this.context;
    if (!log.enabled("debug")) return;
    const { offset, attempt } = offer;
    log.debug(msg, { queue: this.name, offset, attempt, worker: worker.holder, why });
  }

  report(msg: string, offset: Offset | undefined, error: unknown): void {
    this.context.log.error(msg, { queue: this.name, offset, error: errorText(error) });
  }
}
