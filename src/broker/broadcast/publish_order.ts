import { Fifo } from "../../platform/fifo.ts";
import { InOrder, type OrderSlot } from "../../platform/in_order.ts";
import type { Message, Offset, StoredRecord } from "../../storage/record.ts";
import type { Session } from "../session/session.ts";
import type { Provider } from "../../storage/contract.ts";

/**
 * The key that puts all retained publishes and new subscriptions into one sequence, so that all
 * clients see them in the same order. `InOrder` runs operations with the same key one after
 * another.
 */
const RETAINED = Symbol("retained");
/**
 * The key under which unfinished storage writes of retained messages are tracked. A retained
 * message can be delivered before it is stored. A new subscription must wait for these writes
 * before it reads the retained messages.
 */
const WRITES = Symbol("writes");

/**
 * Decides whether to send a stored retained message to a new subscription. Returns false if the
 * subscriber gets the message as a normal publish, because it was published after the SUBSCRIBE.
 * This keeps the message from arriving twice.
 */
export type WasRetained = (record: StoredRecord) => boolean;

/**
 * A session that has just subscribed, and waits until the retained messages published before its
 * SUBSCRIBE are stored.
 */
interface Newcomer {
  waiting: number;
  /**
   * The topics on which the session has received a retained publish since its SUBSCRIBE, each with
   * the sequence number of that publish. The stored retained messages of these topics are not sent,
   * to avoid duplicates.
   */
  readonly heard: Map<string, number>;
}

/**
 * Keeps ordinary MQTT messages in order, although some wait for storage writes and others do not.
 * It guarantees the following:
 *
 * 1. The publishes of one client keep their order (MQTT-4.6.0-5).
 * 2. Retained publishes are delivered in the order in which they were accepted. So the last value
 *   that a subscriber gets is the stored one.
 * 3. A new subscription gets earlier retained publishes as retained messages, and later ones as
 *   normal publishes. It never gets one both ways.
 * 4. The commit delay `publish_commit_interval` never holds up a QoS 0 publish or a subscription.
 *   With that setting, a QoS 0 publish is delivered before it is stored, and any write that blocks
 *   it or a subscription is committed at once.
 * 5. Messages are passed to storage in delivery order. If a retained QoS 2 publish needs two
 *   successive writes to different storage providers, later messages wait for it.
 */
export class PublishOrder {
  readonly #order = new InOrder<string | symbol>();
  readonly #newcomers = new Map<Session, Newcomer>();
  /**
   * The sessions that have just subscribed and have received a retained publish before reading the
   * stored retained messages. A session is removed when it may start that read.
   */
  readonly #hearers = new Map<Session, Newcomer>();
  /**
   * The number of retained publishes that have been delivered so far. It gives each of them a
   * sequence number.
   */
  #sequence = 0;
  #end: Offset = 0;
  readonly #lingering: readonly Provider[];
  #barred = false;
  readonly #behindBar = new Fifo<() => void>();

  constructor(providers: readonly Provider[]) {
    this.#lingering = providers.filter(({ hurry }) => hurry !== undefined);
  }

  goesAhead({ qos }: Message): boolean {
    return qos === 0 && this.#lingering.length > 0;
  }

  hurry(): void {
    for (const provider of this.#lingering) provider.hurry!();
  }

  /**
   * Calls `submit`, which passes a published message to storage. If `bar` has paused storage writes
   * to keep messages in order, the call is queued until `liftBar`.
   */
  handOver(submit: () => void): void {
    if (this.#barred || this.#behindBar.length > 0) this.#behindBar.push(submit);
    else submit();
  }

  /**
   * Stops passing published messages to storage, so that they cannot overtake an earlier message.
   * Call `liftBar` to continue.
   */
  bar(): void {
    this.#barred = true;
    this.hurry();
  }

  liftBar(): void {
    this.#barred = false;
    while (!this.#barred && this.#behindBar.length > 0) this.#behindBar.shift()!();
    this.hurry();
  }

  /**
   * Registers the storage write of a retained message that was delivered before being stored. New
   * subscriptions wait for this write, so that they do not miss the message.
   * @return a function to call when the write ends, with the message's offset, or with 0 if the
   *   write failed
   */
  writing(): (offset: Offset) => void {
    const place = this.#order.enter(WRITES);
    return (offset) => place(() => this.#end = Math.max(this.#end, offset + 1));
  }

  /** True if no retained message is waiting to be stored. */
  get retainedSettled(): boolean {
    return this.#order.idle(RETAINED) && this.#order.idle(WRITES);
  }

  /**
   * Reserves a position in the delivery order for a published message. Returns undefined if the
   * message may be delivered at once. `stores` is true if the message must first be written to
   * storage.
   */
  publish({ clientId, retain }: Message, stores: boolean): OrderSlot | undefined {
    if (retain) return this.#order.enter(clientId, RETAINED);
    return stores || !this.#order.idle(clientId) ? this.#order.enter(clientId) : undefined;
  }

  /**
   * Records that a retained publish on `topic` is delivered to `subscribers`. Returns other
   * sessions that must also get this publish.
   *
   * These are new subscribers that have already received an earlier retained publish on `topic`.
   * The broker does not send them the topic's stored retained message, to avoid a duplicate.
   * Without this delivery, they would miss the newest value.
   */
  retained(topic: string, offset: Offset, subscribers: readonly Session[]): Session[] {
    const sequence = ++this.#sequence;
    this.#end = Math.max(this.#end, offset + 1);
    const others: Session[] = [];
    if (this.#newcomers.size === 0) return others;
    for (const session of subscribers) {
      const newcomer = this.#newcomers.get(session);
      if (newcomer === undefined) continue;
      newcomer.heard.set(topic, sequence);
      this.#hearers.set(session, newcomer);
    }
    for (const [session, { heard }] of this.#hearers) {
      if ((heard.get(topic) ?? sequence) === sequence) continue;
      heard.set(topic, sequence);
      others.push(session);
    }
    return others;
  }

  /**
   * Delays the sending of retained messages to a new subscription until every earlier retained
   * publish has been stored.
   * @param next the offset that the retained message store will assign next
   * @param stored called when the wait ends, which may be at once
   */
  subscribe(session: Session, next: Offset, stored: (wasRetained: WasRetained) => void): void {
    const newcomer = this.#newcomers.get(session) ?? { waiting: 0, heard: new Map() };
    this.#newcomers.set(session, newcomer);
    newcomer.waiting++;
    const since = this.#sequence;
    if (!this.retainedSettled) this.hurry();
    this.#order.enter(RETAINED, WRITES)(() => {
      if (--newcomer.waiting === 0) {
        this.#newcomers.delete(session);
        this.#hearers.delete(session);
      }
      const end = Math.max(next, this.#end);
      stored(({ offset, message }) =>
        offset < end && (newcomer.heard.get(message.topic) ?? 0) <= since
      );
    });
  }
}
