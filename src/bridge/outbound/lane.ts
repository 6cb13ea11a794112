import { Fifo } from "../../platform/fifo.ts";
import type { Message } from "../../storage/record.ts";
import type { BridgeContext } from "../context.ts";
import { Retry } from "../retry.ts";
import { TurnoverMap } from "../../platform/turnover_map.ts";

/** A message that a bridge has queued for sending to the other broker (the peer). */
export interface Parcel {
  /** The message, with its topic already mapped to the peer's topic. */
  readonly message: Message;
  /**
   * True if the bridge drops the message when it expires before being sent. False for messages that
   * are stored in a channel, which are forwarded even after their expiry.
   */
  readonly perishable: boolean;
  /** Called once, when the peer has accepted the message or it was dropped and counted. */
  done(): void;
  /**
   * The previous message of the same topic. The bridge uses this link to keep the order when
   * several messages of one topic are in flight. It is set only if the remote broker is a saguin
   * broker.
   */
  ahead?: Parcel;
  /**
   * The sequence number with which the message was last sent. Only another saguin broker gets
   * sequence numbers, which it uses to keep each topic in order.
   */
  turn?: number;
  finished?: true;
}

/**
 * Returns the closest earlier message of the same topic that has been neither acknowledged nor
 * dropped.
 */
export function aheadOf(parcel: Parcel): Parcel | undefined {
  while (parcel.ahead?.finished) parcel.ahead = parcel.ahead.ahead;
  return parcel.ahead;
}

/** The queued and in-flight messages of one topic. */
interface TopicWindow {
  /**
   * The number of this topic's messages that are ready to send, in flight or waiting for a retry.
   * They all have the same QoS, because the remote broker keeps the order only within one QoS
   * level.
   */
  out: number;
  qos: number;
  /** The message of this topic that most recently became ready to send. */
  last: Parcel | undefined;
  /**
   * The messages of this topic that the remote broker refused while an earlier message was still
   * unacknowledged. To keep the order, they are resent only after the earlier message is
   * acknowledged or dropped.
   */
  bounced: Parcel[] | undefined;
  waiting: Fifo<Parcel> | undefined;
}

/**
 * A queue of messages that a bridge must send to the remote broker. The queue has no size limit, so
 * the caller must limit it.
 *
 * Messages of one topic are sent in order, and different topics are sent in parallel. If the remote
 * broker refuses a message that is also in local storage, the message is retried. Later messages of
 * its topic wait until the retry succeeds.
 */
export class BridgeLane {
  /**
   * The messages that may be sent to the peer now, because they do not have to wait for an earlier
   * message of their topic.
   */
  readonly ready = new Fifo<Parcel>();
  readonly retry: Retry;
  /**
   * The peer's reason for refusing a message of this queue. Undefined if no refused message is
   * waiting for a retry.
   */
  reason: string | undefined;
  readonly #lines = new TurnoverMap<string, TopicWindow>();
  readonly #refused = new Set<Parcel>();
  #due: Parcel[] = [];

  /**
   * Creates an empty queue of outgoing messages.
   * @param stored true if the messages are also in storage. If false, a message that the peer
   *   refuses is dropped instead of retried.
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
   * Schedules the resending of a message that the peer refused. The peer may have refused it only
   * because an earlier message of the topic had failed. The message is therefore resent when all
   * earlier messages of its topic are finished.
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
