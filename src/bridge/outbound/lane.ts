import { Fifo } from "../../platform/fifo.ts";
import type { Message } from "../../storage/record.ts";
import type { BridgeContext } from "../context.ts";
import { Retry } from "../retry.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";

/** A message on its way out. */
export interface Parcel {
  /** With the topic that it has at the peer. */
  readonly message: Message;
  /** A broadcast, which its Message Expiry Interval ends. A record of a channel outlives it. */
  readonly perishable: boolean;
  /** Told once: the peer has it, or it was dropped and counted. */
  done(): void;
  /** The parcel of its topic that it did not wait for, in a chain. */
  ahead?: Parcel;
  /** The number of its last sending in a chain. */
  turn?: number;
  finished?: true;
}

/** The nearest parcel before it that the peer does not have yet. */
export function aheadOf(parcel: Parcel): Parcel | undefined {
  while (parcel.ahead?.finished) parcel.ahead = parcel.ahead.ahead;
  return parcel.ahead;
}

/** Parcels of one topic. */
interface TopicWindow {
  /** Those that are ready, in flight or refused, and their QoS. */
  out: number;
  qos: number;
  /** The newest of them. */
  last: Parcel | undefined;
  /** Those of them that came back with one ahead of them, and go again when that one is through. */
  bounced: Parcel[] | undefined;
  waiting: Fifo<Parcel> | undefined;
}

/**
 * The parcels of one source in the order in which they may leave: serial for each topic, parallel
 * across topics. One that is refused holds its topic until it is taken. The source bounds their number.
 */
export class BridgeLane {
  /** What the outbox may send now. */
  readonly ready = new Fifo<Parcel>();
  readonly retry: Retry;
  /** Why the peer does not take something; undefined while it takes everything. */
  reason: string | undefined;
  readonly #lines = new TurnoverMap<string, TopicWindow>();
  readonly #refused = new Set<Parcel>();
  #due: Parcel[] = [];

  /** `stored`: false for messages that exist in memory only, which a refusal drops. */
  constructor(
    private readonly deps: BridgeContext,
    private readonly filter: string,
    readonly stored: boolean,
    private readonly wake: (lane: BridgeLane) => void,
  ) {
    this.retry = new Retry(deps.settings, deps.context.timers, () => {
      for (const parcel of this.#due.splice(0)) this.ready.push(parcel);
      wake(this);
    });
  }

  get chained(): boolean {
    return this.stored && this.deps.chained;
  }

  add(parcel: Parcel): void {
    const { topic } = parcel.message;
    let line = this.#lines.get(topic);
    if (line === undefined) {
      line = { out: 0, qos: 0, last: undefined, bounced: undefined, waiting: undefined };
      this.#lines.set(topic, line);
      return this.#letOut(line, parcel);
    }
    (line.waiting ??= new Fifo()).push(parcel);
    this.#advance(line);
  }

  finish(parcel: Parcel): void {
    const { topic } = parcel.message;
    const line = this.#lines.get(topic)!;
    line.out--;
    parcel.finished = true;
    if (aheadOf(parcel) === undefined && line.bounced !== undefined) {
      for (const each of line.bounced) this.#offer(each);
      line.bounced = undefined;
    }
    if (this.#refused.delete(parcel) && this.#refused.size === 0) {
      this.reason = undefined;
      this.retry.reset();
      this.deps.warn("a bridge rule goes on", { filter: this.filter });
    }
    this.#advance(line);
    if (line.out === 0) this.#lines.delete(topic);
    parcel.done();
  }

  /** Refused in a chain, perhaps only for the one ahead. Its own verdict comes once it is the first. */
  bounce(parcel: Parcel): void {
    if (aheadOf(parcel) === undefined) this.#offer(parcel);
    else (this.#lines.get(parcel.message.topic)!.bounced ??= []).push(parcel);
  }

  refuse(parcel: Parcel, reason: string): void {
    const { topic } = parcel.message;
    if (!this.stored) {
      this.deps.notSent("broadcast_refused", topic, reason);
      return this.finish(parcel);
    }
    if (this.reason === undefined) {
      this.deps.warn("a bridge rule is held and tries again", {
        filter: this.filter,
        topic,
        reason,
      });
    }
    this.reason = `${topic}: ${reason}`;
    this.#refused.add(parcel);
    this.#due.push(parcel);
    this.retry.failed();
  }

  #advance(line: TopicWindow): void {
    // What is never tried again cannot be overtaken, so it need not wait for an answer.
    const most = this.stored && !this.chained ? this.deps.settings.inflightPerTopic : Infinity;
    for (let next; line.out < most && !line.bounced && (next = line.waiting?.peek());) {
      // A peer keeps the order only within one QoS.
      if (line.out > 0 && (next.message.qos !== line.qos || this.reason !== undefined)) return;
      this.#letOut(line, line.waiting!.shift()!);
    }
  }

  #letOut(line: TopicWindow, parcel: Parcel): void {
    line.out++;
    line.qos = parcel.message.qos;
    if (this.chained) parcel.ahead = line.last;
    line.last = parcel;
    this.#offer(parcel);
  }

  #offer(parcel: Parcel): void {
    this.ready.push(parcel);
    this.wake(this);
  }
}
