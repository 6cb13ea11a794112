import type { Timer, Timers } from "../../platform/timers.ts";
import { JobOrder } from "../../broker/channels/held_jobs.ts";
import type { ConsumerSource } from "../queues/source.ts";

/** The longest time that other queues wait while a job queue reads a job from storage. */
const LONGEST_TURN_MS = 250;

/** The parts of a consumer that decide which queue delivers next. */
export interface TurnTaker {
  readonly source: ConsumerSource;
  readonly hasCapacity: boolean;
  /** The number of the consumer's last delivery, counted over the whole connection. */
  servedAt: number;
}

/**
 * Lets the queues of one connection deliver in turns. Their consumers compete for a global prefetch
 * limit, for `broker.amqp.max_unacked` and for the socket. Without turns, the first queue would take
 * all capacity that becomes free.
 */
export class QueueTurns {
  /** The order in which the job queues have delivered the unfinished jobs of the connection. */
  readonly jobOrder = new JobOrder();
  /** The queues that have messages and wait for their turn, each with its consumers. */
  readonly #waiting = new Map<ConsumerSource, Set<TurnTaker>>();
  /** The queue that may deliver now. */
  #current: ConsumerSource | undefined;
  /** The timer that ends the turn of a job queue. It is undefined unless a job queue has its turn. */
  #timer: Timer | undefined;
  #deliveries = 0;

  constructor(
    private readonly host: { readonly timers: Timers; schedule(work: { pump(): void }): void },
  ) {}

  /** Returns true if `source` must wait for its turn before it delivers to this connection. */
  holdsBack(source: ConsumerSource): boolean {
    return this.#waiting.size > 0 && source !== this.#current && this.#waiting.has(source);
  }

  /** Records a delivery to `taker`. The delivery ends the turn of a job queue. */
  served(taker: TurnTaker): void {
    taker.servedAt = ++this.#deliveries;
    if (this.#timer !== undefined && taker.source === this.#current) this.#endJobTurn();
  }

  /** Resumes delivery to consumers whose shared capacity has become free. */
  wake(takers: Iterable<TurnTaker>): void {
    const waiting = this.#waiting;
    for (const taker of takers) {
      const { source } = taker;
      if (source.messageCount === 0) source.wake();
      else waiting.set(source, (waiting.get(source) ?? new Set()).add(taker));
    }
    if (waiting.size > 1) this.host.schedule(this);
    else if (this.#timer === undefined) this.#dismissAll();
  }

  /** Delivers one message from each queue in turn. The queue that has waited longest begins. */
  pump(): void {
    if (this.#timer !== undefined) return;
    let round = [...this.#waiting]
      .map(([source, takers]) => ({ source, servedAt: lastServed(takers) }))
      .sort((a, b) => a.servedAt - b.servedAt)
      .map(({ source }) => source);
    while (round.length > 1) {
      for (const source of round) {
        this.#current = source;
        if (source.deliverOne?.()) continue;
        if (this.#beginJobTurn(source)) return;
        this.#dismiss(source);
      }
      round = round.filter((source) => this.#waiting.has(source));
    }
    this.#current = undefined;
    this.#dismissAll();
  }

  /** Lets a job queue look for a job. Returns true if the other queues must wait for the result. */
  #beginJobTurn(source: ConsumerSource): boolean {
    const hasCapacity = this.#waiting.get(source)!.values().some((taker) => taker.hasCapacity);
    const search = hasCapacity ? source.offerJobs?.() : undefined;
    if (search === undefined) return false;
    const giveUp = () => {
      if (this.#timer !== timer) return;
      this.#dismiss(source);
      this.#endJobTurn();
    };
    const timer = this.#timer = this.host.timers.after(LONGEST_TURN_MS, giveUp);
    void search.then(giveUp);
    return true;
  }

  #endJobTurn(): void {
    this.#timer!.cancel();
    this.#timer = this.#current = undefined;
    this.host.schedule(this);
  }

  /** Removes a queue from the waiting queues, so that the queue may deliver at any time again. */
  #dismiss(source: ConsumerSource): void {
    this.#waiting.delete(source);
    source.wake();
  }

  #dismissAll(): void {
    for (const source of this.#waiting.keys()) this.#dismiss(source);
  }
}

function lastServed(takers: Set<TurnTaker>): number {
  return takers.values().reduce((last, { servedAt }) => Math.max(last, servedAt), 0);
}
