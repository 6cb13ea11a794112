import { Fifo } from "../../platform/fifo.ts";
import type { Message } from "../../storage/record.ts";
import type { BridgeContext } from "../context.ts";
import { Retry } from "../retry.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";

/** A message that is queued for the peer. */
export interface Parcel {
  /** The message, with its topic already mapped to the peer's topic. */
  readonly message: Message;
  /**
   * True if the message is dropped when its Message Expiry Interval ends. This applies to
   * broadcasts, but not to the records of a channel.
   */
  readonly perishable: boolean;
  /** Called once, when the peer has accepted the message or it was dropped and counted. */
  done(): void;
  /**
   * The previous message of the same topic. It is set only in chained mode, where a message is sent
   * before the previous one is acknowledged.
   */
  ahead?: Parcel;
  /** In chained mode, the sequence number with which the message was last sent. */
  turn?: number;
  finished?: true;
}

/** Returns the nearest earlier message of the same topic that is still unfinished. */
export function aheadOf(parcel: Parcel): Parcel | undefined {
  while (parcel.ahead?.finished) parcel.ahead = parcel.ahead.ahead;
  return parcel.ahead;
}

/** The queued and in-flight messages of one topic. */
interface TopicWindow {
  /** The number of messages that are ready, in flight or refused. They all have the QoS `qos`. */
  out: number;
  qos: number;
  /** The newest message that was released for sending. */
  last: Parcel | undefined;
  /**
   * Messages that the peer refused while an earlier one was unfinished. They are resent when the
   * earlier one finishes.
   */
  bounced: Parcel[] | undefined;
  waiting: Fifo<Parcel> | undefined;
}

/**
 * Orders the outgoing messages of one source. Messages of one topic are sent in order, and
 * different topics in parallel. A refused message blocks its topic until the peer accepts it. The
 * source limits how many messages are queued.
 */
export class BridgeLane {
  /** The messages that the outbox may send now. */
  readonly ready = new Fifo<Parcel>();
  readonly retry: Retry;
  /** Why the peer refuses a message of this lane, or undefined if it refuses none. */
  reason: string | undefined;
  readonly #lines = new TurnoverMap<string, TopicWindow>();
  readonly #refused = new Set<Parcel>();
  #due: Parcel[] = [];

  /**
   * @param stored false if the messages exist only in memory; a refused one is then dropped instead
   *   of retried
   */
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

  /**
   * Requeues a chained message that the peer refused, perhaps only because it refused an earlier
   * one. The message is resent once it is the oldest of its topic.
   */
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
    // Messages that are never retried cannot get out of order, so they need not wait for an
    // acknowledgement.
    const most = this.stored && !this.chained ? this.deps.settings.inflightPerTopic : Infinity;
    for (let next; line.out < most && !line.bounced && (next = line.waiting?.peek());) {
      // A peer preserves order only among messages of the same QoS.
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
