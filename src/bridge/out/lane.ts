import { Fifo } from "../../platform/fifo.ts";
import type { Message } from "../../storage/record.ts";
import type { Parts } from "../parts.ts";
import { Retry } from "../retry.ts";

/** A message on its way out. */
export interface Parcel {
  /** With the topic that it has at the peer. */
  readonly message: Message;
  /** A broadcast, which its Message Expiry Interval ends. A record of a channel outlives it. */
  readonly perishable: boolean;
  /** Told once: the peer has it, or it was dropped and counted. */
  done(): void;
}

/** Parcels of one topic. */
interface Line {
  /** Those that are ready, in flight or refused, and their QoS. */
  out: number;
  qos: number;
  readonly waiting: Fifo<Parcel>;
}

/**
 * The parcels of one source in the order in which they may leave: serial for each topic, parallel
 * across topics. One that is refused holds its topic until it is taken. The source bounds their number.
 */
export class Lane {
  /** What the outbox may send now. */
  readonly ready = new Fifo<Parcel>();
  readonly retry: Retry;
  /** Why the peer does not take something; undefined while it takes everything. */
  reason: string | undefined;
  readonly #lines = new Map<string, Line>();
  readonly #refused = new Set<Parcel>();
  #due: Parcel[] = [];

  /** `stored`: false for messages that exist in memory only, which a refusal drops. */
  constructor(
    private readonly parts: Parts,
    private readonly filter: string,
    readonly stored: boolean,
    private readonly wake: (lane: Lane) => void,
  ) {
    this.retry = new Retry(parts.settings, parts.context.timers, () => {
      for (const parcel of this.#due.splice(0)) this.ready.push(parcel);
      wake(this);
    });
  }

  add(parcel: Parcel): void {
    const { topic } = parcel.message;
    let line = this.#lines.get(topic);
    if (line === undefined) this.#lines.set(topic, line = { out: 0, qos: 0, waiting: new Fifo() });
    line.waiting.push(parcel);
    this.#advance(line);
  }

  finish(parcel: Parcel): void {
    const { topic } = parcel.message;
    const line = this.#lines.get(topic)!;
    line.out--;
    if (this.#refused.delete(parcel) && this.#refused.size === 0) {
      this.reason = undefined;
      this.retry.reset();
      this.parts.warn("a bridge rule goes on", { filter: this.filter });
    }
    this.#advance(line);
    if (line.out === 0) this.#lines.delete(topic);
    parcel.done();
  }

  refuse(parcel: Parcel, reason: string): void {
    const { topic } = parcel.message;
    if (!this.stored) {
      this.parts.notSent("broadcast_refused", topic, reason);
      return this.finish(parcel);
    }
    if (this.reason === undefined) {
      this.parts.warn("a bridge rule is held and tries again", {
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

  #advance(line: Line): void {
    // What is never tried again cannot be overtaken, so it need not wait for an answer.
    const most = this.stored ? this.parts.settings.inflightPerTopic : Infinity;
    for (let next; line.out < most && (next = line.waiting.peek());) {
      // A peer keeps the order only within one QoS.
      if (line.out > 0 && (next.message.qos !== line.qos || this.reason !== undefined)) return;
      line.out++;
      line.qos = next.message.qos;
      this.ready.push(line.waiting.shift()!);
      this.wake(this);
    }
  }
}
