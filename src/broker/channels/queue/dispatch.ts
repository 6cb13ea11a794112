import type { Timer } from "../../../platform/time/timers.ts";
import { RETRY_MS } from "../../../platform/async/retry.ts";
import type { Offer, QueueStore } from "../../../storage/contract.ts";
import { recordSize } from "../../../storage/record.ts";
import type { Context } from "../../context.ts";
import type { DeadLetterMoves } from "./dead_letter.ts";
import { mostJobsWith } from "./job_load.ts";
import { QueueWorker, type Worker, type Workers } from "./worker.ts";

interface DispatchOwner {
  readonly store: QueueStore;
  readonly moves: DeadLetterMoves;
  readonly workers: Workers;
  send(offer: Offer, worker: Worker, bytes: number): boolean;
  failed(error: unknown): void;
}

/**
 * Sends the waiting jobs of one queue to its idle workers. The dispatch runs when a job or a worker
 * becomes available. A timer runs only while an idle worker waits for the end of a retry delay, or
 * after a storage failure.
 */
export class JobDispatch {
  stopped = false;
  #serving = false;
  #search: Promise<void> | undefined;
  /** True if a job or a worker became available during the current search for a job. */
  #woken = false;
  #timer: Timer | undefined;
  #timerAt = Infinity;
  /**
   * After a storage failure, reading jobs is paused until this time, in ms on the monotonic clock.
   */
  #restUntil = -Infinity;

  constructor(private readonly owner: DispatchOwner, private readonly context: Context) {}

  wake(): void {
    this.#woken = true;
    if (!this.#serving && !this.stopped && this.owner.workers.someIdle) {
      this.#search = this.#serve();
    }
  }

  /** Resolves when the search for jobs to send stops. Undefined if no search is running. */
  get running(): Promise<void> | undefined {
    return this.#serving ? this.#search : undefined;
  }

  stop(): void {
    this.stopped = true;
    this.#wakeAt(Infinity);
  }

  get #resting(): boolean {
    return this.#restUntil > this.context.clock.monotonic();
  }

  async #serve(): Promise<void> {
    const { store, workers } = this.owner;
    this.#serving = true;
    try {
      while (!this.stopped && !this.#resting && workers.next() !== undefined) {
        this.#woken = false;
        const offer = await store.offer(this.context.clock.monotonic());
        if (offer !== undefined) await this.#placeMany(offer);
        else if (!this.#woken) break;
      }
    } catch (error) {
      this.#rest();
      this.owner.failed(error);
    }
    this.#serving = false;
    workers.endTurns();
    if (this.stopped || !workers.someIdle) return this.#wakeAt(Infinity);
    this.#wakeAt(this.#resting ? this.#restUntil : store.nextRetryAt());
  }

  /** Sets the timer to the monotonic time `at`. Infinity cancels the timer. */
  #wakeAt(at: number): void {
    if (at === this.#timerAt) return;
    this.#timer?.cancel();
    this.#timerAt = at;
    if (at === Infinity) return;
    const { clock, timers } = this.context;
    this.#timer = timers.after(Math.max(1, Math.ceil(at - clock.monotonic())), () => {
      this.#timerAt = Infinity;
      this.wake();
    });
  }

  #rest(): void {
    this.#restUntil = this.context.clock.monotonic() + RETRY_MS;
  }

  /**
   * Sends the job `first` to a worker, followed by the next jobs that are already in memory. All
   * are sent in one event-loop turn, so that they share one socket write.
   */
  async #placeMany(first: Offer): Promise<void> {
    const { moves, store, workers } = this.owner;
    const now = this.context.clock.monotonic();
    for (let offer: Offer | undefined = first; offer; offer = store.offerBuffered(now)) {
      if (moves.isTooLate(offer)) return await this.#moveOverdue(offer);
      if (!this.#handOver(offer)) return await this.putBack(offer, -Infinity);
      // An AMQP channel's prefetch is shared with other queues, which must get their turn.
      if (!(workers.next() instanceof QueueWorker)) return;
    }
  }

  async #moveOverdue(offer: Offer): Promise<void> {
    if (await this.owner.moves.moveOffered(offer)) return;
    this.#rest();
    await this.putBack(offer, this.#restUntil);
  }

  /** No delivery attempt is counted. */
  async putBack(offer: Offer, gapFrom: number): Promise<void> {
    const { redelivered, suspicion } = offer;
    const untouched = { spend: false, at: 0n, gapFrom, redelivered, suspicion };
    await this.owner.store.release(offer, untouched);
  }

  /** Returns false if no worker can take it now. */
  #handOver(offer: Offer): boolean {
    const { workers } = this.owner;
    const bytes = recordSize(offer.message);
    const most = mostJobsWith(offer);
    for (let worker = workers.next(); worker !== undefined; worker = workers.next()) {
      if (!worker.jobs.load.admits(worker, most)) workers.reserve(worker, most);
      else if (worker.fits(bytes)) return this.owner.send(offer, worker, bytes);
      else workers.block(worker, bytes);
    }
    return false;
  }
}
