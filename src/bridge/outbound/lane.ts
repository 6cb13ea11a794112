import { Fifo } from "../../platform/collections/fifo.ts";
import { TurnoverMap } from "../../platform/collections/turnover_map.ts";
import { type Message, type QoS, recordSize } from "../../storage/record.ts";
import { ALERT_TEST } from "../../topics/filter.ts";
import { PRESENCE_EVENTS } from "../../topics/filter.ts";
import { orderKeyOf } from "../../topics/presence_order.ts";
import type { BridgeContext } from "../context.ts";
import type { BackoffOwner, Parking, PeerRefusal, TopicBackoff } from "./parking.ts";
import { SparkplugOrder } from "./sparkplug_order.ts";
import { isSparkplug } from "./sparkplug_topics.ts";
import type { StreamStep } from "../../broker/peers/progress_format.ts";

/** The estimated memory for tracking one refused topic. */
export const BACKOFF_BYTES = 1_024;
export const BRIDGE_MEMORY = "bridge_messages";

/** A message with the topic that it has at the peer. `localTopic` is set if a rule renamed it. */
export interface AddressedMessage extends Message {
  readonly localTopic?: string;
}

export interface Parcel {
  readonly message: AddressedMessage;
  /**
   * True if the bridge drops the message when it expires before being sent. False for messages that
   * are stored in a channel, which are forwarded even after their expiry.
   */
  perishable: boolean;
  /** Called once, when the peer has accepted the message, or after its drop has been counted. */
  done(): void;
  /**
   * Tries to hand this unsent message back to its source, which will read it from storage again
   * later. Returns true on success. The caller must then remove the message from the send queue,
   * without calling the message's `done()` callback.
   * @param refusal why the remote broker refused this message, or undefined if the message was only
   *   queued behind a refused one
   */
  takeBack?(refusal: PeerRefusal | undefined): boolean;
  /**
   * Returns true, and counts any loss, if retention or a deletion has removed the stored message. The
   * caller must then finish it unsent.
   */
  dropIfRemoved?(): boolean;
  /** Counts the loss of a stored message that the peer will never take. A copy of a value has none. */
  refusedForGood?(): void;
  /** Returns the label by which a saguin peer notes the record, if it takes one. */
  step?(): StreamStep | undefined;
  /** True if the message was last sent with such a label. */
  hasStep?: boolean;
  /** True if the message refills only the peer's `append` channels and tables. */
  readonly isHistory?: boolean;
  /** Returns true if a newer value has replaced the message, so that a retry is pointless. */
  outdated?(): boolean;
  /**
   * Returns true if `later`, a newer message on the same topic, makes this message obsolete. This
   * method exists only on messages that are sent to correct a topic's value on the remote broker.
   */
  replacedBy?(later: Message): boolean;
  /** The previous message of the same topic, if the peer is a saguin or the message has a `rank`. */
  ahead?: Parcel;
  /** The previous message in the `SparkplugOrder`. */
  before?: Parcel;
  /** Its place in the `SparkplugOrder`, if it has one. */
  rank?: number;
  /**
   * The sequence number with which the message was last sent. Only another saguin broker gets
   * sequence numbers, which it uses to keep each topic in order.
   */
  turn?: number;
  /** How the remote broker refused this message earlier. It is set only for a retry. */
  heldFor?: PeerRefusal["kind"];
  /** Called when a busy peer refuses an unstored message, so that its source can add it anew. */
  tryLater?(): void;
  readonly unstored?: true;
  accepted?: true;
  /** True if it has left at QoS 0, for which the peer gives no answer. */
  sentAtQos0?: true;
  finished?: true;
}

/** Returns the closest earlier message of the same topic that is not finished. */
export function aheadOf(parcel: Parcel): Parcel | undefined {
  while (parcel.ahead?.finished) parcel.ahead = parcel.ahead.ahead;
  return parcel.ahead;
}

/** Returns a text that is equal for the messages of one topic, and for the events of one client. */
export function orderKeyIn({ message: { topic, localTopic = topic } }: Parcel): string {
  return localTopic.startsWith(PRESENCE_EVENTS) ? orderKeyOf(localTopic) : topic;
}

interface TopicWindow {
  /** What `orderKeyIn` returns for these messages. */
  readonly key: string;
  /** True if the messages leave in the lane's `SparkplugOrder` while the topic is not held. */
  readonly ranked: boolean;
  /**
   * The topic's messages that are ready to send or already sent, oldest first. They all leave at the
   * same QoS, because the remote broker keeps the order only within one QoS level.
   */
  readonly out: Fifo<Parcel>;
  /** The number of this topic's messages that are in flight or in `ready`. */
  open: number;
  waiting: Fifo<Parcel> | undefined;
  /**
   * True if an already sent message of this topic must be sent again. The topic first waits until
   * none of its messages is in flight. It then resends from its oldest unfinished message.
   */
  rewinding: boolean;
  refused: { readonly parcel: Parcel; readonly refusal: PeerRefusal } | undefined;
  /** Set only while the refused message waits in this in-memory queue. */
  backoff: TopicBackoff | undefined;
}

function takesTurns({ ranked, backoff }: TopicWindow): boolean {
  return ranked && backoff === undefined;
}

/**
 * A queue of messages that a bridge must send to the remote broker. The queue has no size limit, so
 * the caller must limit it.
 *
 * Messages of one topic are sent in order, and different topics are sent in parallel.
 * Stored Sparkplug messages also keep their order across topics. If one of
 * them must be sent again or is refused, all wait until none is in flight, and go on from the oldest
 * whose topic is not held.
 */
export class BridgeLane implements BackoffOwner {
  /** The messages that do not have to wait for an earlier message of their topic. */
  readonly ready = new Fifo<Parcel>();
  readonly backoffs = new Set<TopicBackoff>();
  readonly retry = { count: 0 };
  /**
   * True if one topic of this queue may fill the bridge's whole in-flight window, even if the
   * remote broker is not saguin. This is faster, but later messages can overtake one that the
   * remote broker refuses.
   */
  wholeWindow = false;
  /** The rule's `max_qos`, if it has one. */
  maxQos: QoS | undefined;
  readonly #lines = new TurnoverMap<string, TopicWindow>();
  readonly #sparkplug = new SparkplugOrder();
  /** The rewinding topics for which the Sparkplug messages wait. */
  readonly #draining = new Set<TopicWindow>();
  /** The messages of `addUnstored` whose stored copies are yet to come, by topic, oldest first. */
  readonly #unstored = new Map<string, { message: AddressedMessage; delivery: Promise<void> }[]>();

  /**
   * @param stored true if the messages are also in storage. If false, a message that the peer
   *   refuses is dropped instead of retried.
   */
  constructor(
    private readonly deps: BridgeContext,
    readonly parking: Parking,
    readonly filter: string,
    readonly stored: boolean,
    private readonly wake: (lane: BridgeLane) => void,
  ) {}

  /** The oldest held topic and why the peer refused it, or undefined if none is held. */
  get reason(): string | undefined {
    const [backoff] = this.backoffs;
    return backoff && `${backoff.topic}: ${backoff.refusal.reason}`;
  }

  /** The next message of the topic that has waited longest, unless that topic is held. */
  get first(): AddressedMessage | undefined {
    const [line] = this.#lines.values();
    return line?.out.peek()?.message;
  }

  get #chained(): boolean {
    return this.stored && this.deps.chained && this.maxQos !== 0;
  }

  get #chainsSparkplug(): boolean {
    return this.deps.toSaguin && this.maxQos !== 0;
  }

  /** Returns true if the peer is told which message is ahead of `parcel`. */
  chains({ rank }: Parcel): boolean {
    return rank === undefined ? this.#chained : this.#chainsSparkplug;
  }

  bytes(): number {
    let bytes = this.backoffs.size * BACKOFF_BYTES;
    for (const { out, waiting } of this.#lines.values()) {
      for (const queue of [out, waiting]) {
        for (let at = 0, each; (each = queue?.at(at)); at++) bytes += recordSize(each.message);
      }
    }
    return bytes;
  }

  get unfinished(): number {
    let count = 0;
    for (const { open, waiting } of this.#lines.values()) count += open + (waiting?.length ?? 0);
    return count;
  }

  /** Returns the number of messages that wait behind the in-flight ones of a parcel's topic. */
  waitingOn(parcel: Parcel): number {
    return this.#lines.get(orderKeyIn(parcel))?.waiting?.length ?? 0;
  }

  /** True while a message that its source has read is ready or in flight. */
  get sendsBacklog(): boolean {
    return this.#lines.values().some(({ out }) => out.length > 0 && !out.peek()!.unstored);
  }

  /** Sends a message before it is stored, in place of its stored copy. Resolves when it is done. */
  addUnstored(message: AddressedMessage): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#unstored.getOrInsert(message.topic, []).push({ message, delivery: promise });
    this.#enter({ message, perishable: false, unstored: true, done: resolve });
    return promise;
  }

  add(parcel: Parcel): void {
    const { topic, localTopic = topic, messageId, timestamp } = parcel.message;
    // Records of channels do not expire here, but a refused test must not stay parked for ever.
    if (localTopic === ALERT_TEST) parcel.perishable = true;
    const ahead = this.#unstored.size === 0 ? undefined : this.#unstored.get(topic);
    if (ahead === undefined) return this.#enter(parcel);
    const newest = ahead.at(-1)!.message;
    // A copy of the stored value would take the peer back to an older state.
    if (parcel.replacedBy && timestamp < newest.timestamp) {
      return this.#enter({ ...parcel, message: newest });
    }
    const index = ahead.findIndex(({ message }) => message.messageId === messageId);
    const delivery = ahead[index]?.delivery;
    ahead.splice(0, index + 1);
    // Another message may be an older one. The copies must then follow it, so that they come last.
    if (delivery === undefined || ahead.length === 0) this.#unstored.delete(topic);
    if (delivery === undefined) this.#enter(parcel);
    else void delivery.then(() => parcel.done());
  }

  #enter(parcel: Parcel): void {
    const key = orderKeyIn(parcel);
    let line = this.#lines.get(key);
    if (line === undefined) {
      line = {
        key,
        // The retry of a held topic will probably be refused, which must not disturb the others.
        ranked: parcel.heldFor === undefined && this.#keepsSparkplugOrder(parcel),
        out: new Fifo(),
        open: 0,
        waiting: undefined,
        rewinding: false,
        refused: undefined,
        backoff: undefined,
      };
      this.#lines.set(key, line);
      if (!line.ranked) return this.#letOut(line, parcel);
    }
    (line.waiting ??= new Fifo()).push(parcel);
    if (line.ranked) this.#sparkplug.add(parcel, line.backoff !== undefined);
    if (line.backoff !== undefined) this.#makeWay(line);
    this.#advance(line);
  }

  #keepsSparkplugOrder({ message }: Parcel): boolean {
    // A webhook has one request under way and no limit per topic, so nothing overtakes.
    return this.stored && this.deps.settings.webhook === undefined && isSparkplug(message);
  }

  /** The new connection may allow more in-flight messages per topic. */
  reconnected(): void {
    for (const line of this.#lines.values()) this.#advance(line);
  }

  /** Forgets all messages. The peer's answers to messages that are still in flight are ignored. */
  clear(): void {
    for (const { out } of this.#lines.values()) {
      while (out.length > 0) out.shift()!.finished = true;
    }
    for (const backoff of this.backoffs) this.parking.forget(backoff);
    this.#lines.clear();
    this.#draining.clear();
    this.#sparkplug.restart();
    this.#refillSparkplug();
    this.#unstored.clear();
    this.ready.clear();
  }

  /** Like `clear`, but counts the messages as dropped and tells their source. */
  dropAll(reason: string): void {
    const parcels = [...this.#lines.values()].flatMap(({ out, waiting }) =>
      [out, waiting].flatMap((queue) =>
        Array.from({ length: queue?.length ?? 0 }, (_, at) => queue!.at(at)!)
      )
    ).filter(({ finished }) => !finished);
    this.clear();
    for (const parcel of parcels) parcel.done();
    const count = parcels.filter(({ message }) => message.messageId !== "").length;
    if (count > 0) this.deps.notSent("broadcast_refused", this.filter, reason, count);
  }

  /** Call it when a message was accepted or dropped. The caller must count a dropped message. */
  finish(parcel: Parcel): void {
    if (parcel.finished) return;
    const line = this.#lines.get(orderKeyIn(parcel))!;
    parcel.finished = true;
    if (parcel.accepted) this.deps.trace?.ended(parcel.message, "taken");
    // Otherwise the newest message of a long backlog would keep all earlier ones in memory.
    parcel.ahead = aheadOf(parcel);
    while (line.out.peek()?.finished) line.out.shift();
    if (line.ranked) this.#sparkplug.finished(parcel);
    if (line.backoff !== undefined) {
      this.parking.release(line.backoff, parcel.accepted === true);
      this.#endBackoff(line);
    }
    this.#closed(line);
    parcel.done();
  }

  /** Sends a message again, after all in-flight messages of its topic have been answered. */
  resend(parcel: Parcel): void {
    if (parcel.finished) return;
    const line = this.#lines.get(orderKeyIn(parcel))!;
    if (!line.rewinding) this.#stop(line);
    this.#closed(line);
  }

  refuse(parcel: Parcel, refusal: PeerRefusal): void {
    if (parcel.finished) return;
    if (this.stored) return this.pause(parcel, refusal);
    if (refusal.kind === "busy") parcel.tryLater?.();
    this.deps.notSent("broadcast_refused", parcel.message.topic, refusal.reason);
    this.deps.trace?.ended(parcel.message, "dropped", refusal.reason);
    this.finish(parcel);
  }

  /** Pauses the topic of a message until a retry, even if the message is only in memory. */
  pause(parcel: Parcel, refusal: PeerRefusal): void {
    if (parcel.finished) return;
    const line = this.#lines.get(orderKeyIn(parcel))!;
    line.refused ??= { parcel, refusal };
    if (refusal.kind === "busy" && takesTurns(line) && this.#chainsSparkplug) {
      this.#sparkplug.slowDown();
    }
    this.resend(parcel);
  }

  /** Makes a topic rewind, and with it all that share its order. */
  #stop(line: TopicWindow): void {
    const lines = takesTurns(line)
      ? [...this.#lines.values()].filter((each) => takesTurns(each) && each.open > 0)
      : [line];
    this.#withdraw(new Map(lines.map((each) => [each.key, each])));
    for (const each of lines) {
      each.rewinding = true;
      if (takesTurns(each)) this.#draining.add(each);
    }
    for (const each of lines) if (each.open === 0) this.#rewind(each);
  }

  #withdraw(lines: ReadonlyMap<string, TopicWindow>): void {
    for (let left = this.ready.length; left > 0; left--) {
      const parcel = this.ready.shift()!;
      // A finished message is left over from before `clear`, so `line` does not count it.
      if (parcel.finished) continue;
      const line = lines.get(orderKeyIn(parcel));
      if (line !== undefined) line.open--;
      else this.ready.push(parcel);
    }
  }

  /** Continues a topic after one of its released messages has left flight. */
  #closed(line: TopicWindow): void {
    if (--line.open === 0 && line.rewinding) this.#rewind(line);
    if (line.backoff !== undefined) this.#makeWay(line);
    this.#advance(line);
    this.#forgetIfIdle(line);
  }

  #forgetIfIdle({ key, open, backoff, waiting }: TopicWindow): void {
    if (open === 0 && backoff === undefined && !waiting?.length) this.#lines.delete(key);
  }

  #rewind(line: TopicWindow): void {
    const { refused, out } = line;
    line.rewinding = false;
    line.refused = undefined;
    const taken = refused?.parcel.takeBack?.(refused.refusal) === true;
    const unsent = new Fifo<Parcel>();
    for (const queue of [out, line.waiting]) {
      for (let parcel; (parcel = queue?.shift());) {
        parcel.ahead = parcel.before = parcel.turn = undefined;
        if (parcel.finished) continue;
        if (taken && (parcel === refused.parcel || parcel.takeBack?.(undefined))) continue;
        unsent.push(parcel);
      }
    }
    line.waiting = unsent;
    if (refused !== undefined && !taken) this.#hold(line, refused.parcel, refused.refusal);
    else if (line.backoff !== undefined && !taken) this.#letOut(line, unsent.shift()!);
    else if (line.backoff !== undefined) {
      this.parking.forget(line.backoff);
      this.#endBackoff(line);
    }
    if (this.#draining.delete(line) && this.#draining.size === 0) {
      this.#sparkplug.restart();
      this.#refillSparkplug();
    }
  }

  #endBackoff(line: TopicWindow): void {
    line.backoff = undefined;
    if (line.ranked) this.#refillSparkplug();
  }

  #refillSparkplug(): void {
    const lines = [...this.#lines.values()].filter(takesTurns);
    this.#sparkplug.refill(lines.flatMap(({ waiting }) => [...waiting?.values() ?? []]));
  }

  #hold(line: TopicWindow, { message }: Parcel, refusal: PeerRefusal): void {
    if (line.backoff !== undefined) return this.parking.refused(line.backoff, refusal);
    line.backoff = this.parking.hold(this, message.topic, {
      count: () => line.open + line.waiting!.length,
      retry: () => {
        const first = line.waiting!.peek()!;
        if (first.outdated?.()) {
          this.deps.unsent.superseded++;
          return this.#giveUp(line, 1);
        }
        first.heldFor = line.backoff!.refusal.kind;
        this.#letOut(line, line.waiting!.shift()!);
      },
      skip: (all) => {
        const count = all ? line.waiting!.length : 1;
        this.#giveUp(line, count);
        return Promise.resolve(count);
      },
    }, refusal);
  }

  /**
   * Stops a refused repair message from blocking other topics. A repair message is a topic's last
   * message, sent again because the two brokers had different ones.
   *
   * While the repair message waits for a retry, later messages of its topic could fill the send
   * queue. If one of them replaces the repair message, the repair message is dropped. Otherwise the
   * later messages are removed from the queue, to be read from storage again later.
   */
  #makeWay(line: TopicWindow): void {
    const waiting = line.waiting!;
    const value = waiting.peek();
    if (line.open > 0 || value?.replacedBy === undefined) return;
    const behind = Array.from({ length: waiting.length - 1 }, (_, at) => waiting.at(at + 1)!);
    const { topic } = value.message;
    if (behind.some(({ message }) => message.topic === topic && value.replacedBy!(message))) {
      this.deps.unsent.superseded++;
      return this.#giveUp(line, 1);
    }
    if (!behind[0]?.takeBack?.(line.backoff!.refusal)) return;
    waiting.clear();
    waiting.push(value);
    for (const parcel of behind.slice(1)) if (!parcel.takeBack?.(undefined)) waiting.push(parcel);
  }

  #giveUp(line: TopicWindow, count: number): void {
    const parcels = Array.from({ length: count }, () => line.waiting!.shift()!);
    this.parking.release(line.backoff!, false);
    this.#endBackoff(line);
    this.#advance(line);
    this.#forgetIfIdle(line);
    for (const parcel of parcels) {
      parcel.finished = true;
      parcel.done();
    }
  }

  #advance(line: TopicWindow): void {
    if (line.ranked) return this.#advanceSparkplug();
    if (line.rewinding || line.backoff !== undefined) return;
    const most = this.#mostPerTopic;
    const isMqtt = this.deps.settings.webhook === undefined;
    for (let next; line.open < most && (next = line.waiting?.peek());) {
      // An MQTT peer preserves order only among messages of the same QoS.
      if (isMqtt && line.open > 0 && next.message.qos !== line.out.last()!.message.qos) return;
      this.#letOut(line, line.waiting!.shift()!);
    }
  }

  #advanceSparkplug(): void {
    if (this.#draining.size > 0) return;
    const order = this.#sparkplug;
    const most = this.#mostPerSparkplugTopic;
    // No more than a window is ready, so that other topics do not queue behind a backlog.
    for (let next; (next = order.next(this.deps.window));) {
      const line = this.#lines.get(orderKeyIn(next))!;
      if (line.open >= most || !this.#mayFollow(order.last, next)) return;
      order.letOut();
      this.#letOut(line, line.waiting!.shift()!);
    }
  }

  /** Returns true if the peer keeps `next` behind `last`, which it does only within one QoS. */
  #mayFollow(last: Parcel | undefined, next: Parcel): boolean {
    // A saguin gets all stored messages at QoS 1, and other brokers get those of QoS 0 at QoS 1.
    if (this.deps.toSaguin) return true;
    return last === undefined || (last.message.qos === 2) === (next.message.qos === 2);
  }

  /**
   * True if a limit of 1 holds up the Sparkplug order. Only then do most acknowledgements let nothing
   * out, because the next message waits for the one of its own topic.
   */
  get isHeldUp(): boolean {
    return this.#sparkplug.next(this.deps.window) !== undefined && this.ready.length === 0 &&
      this.#mostPerSparkplugTopic === 1;
  }

  get #mostPerSparkplugTopic(): number {
    const { perTopic, skipping, settings } = this.deps;
    if (skipping && !this.#chainsSparkplug) return 1;
    // A saguin keeps the order without the wait that a limit of 1 stands for.
    if (this.deps.chained || this.wholeWindow) return Infinity;
    // A printed configuration has the default of 1, and then `whole_window` says that it is one.
    const isWritten = !settings.wholeWindow || settings.inflightPerTopic > 1;
    return isWritten ? perTopic : Infinity;
  }

  get #mostPerTopic(): number {
    const { chained, perTopic, skipping } = this.deps;
    // Messages that are never retried cannot get out of order, so they need not wait for an
    // acknowledgement.
    if (!this.stored || chained) return Infinity;
    if (skipping) return 1;
    return this.wholeWindow ? Infinity : perTopic;
  }

  #letOut(line: TopicWindow, parcel: Parcel): void {
    line.open++;
    if (line.ranked || this.#chained) parcel.ahead = line.out.last();
    line.out.push(parcel);
    this.ready.push(parcel);
    this.wake(this);
  }
}
