import { Fifo } from "../../platform/fifo.ts";
import { InOrder, type OrderSlot } from "../../platform/in_order.ts";
import type { Message, Offset, StoredRecord } from "../../storage/record.ts";
import type { Session } from "../session/session.ts";
import type { Provider } from "../../storage/contract.ts";

/**
 * The key that keeps retained publishes and new subscriptions in order, across all clients.
 * Operations with the same key run one after another.
 */
const RETAINED = Symbol("retained");
/**
 * The key that keeps certain storage writes in order: the writes of retained messages that were
 * already delivered. Operations with the same key run one after another.
 */
const WRITES = Symbol("writes");

/**
 * Returns true if a stored retained message must be sent to a new subscription.
 *
 * A retained message can be published just after the SUBSCRIBE. The subscriber then gets it as a
 * normal publish. In that case the result is false, so that the message does not arrive twice.
 */
export type WasRetained = (record: StoredRecord) => boolean;

/**
 * A session that has just subscribed, and waits until the retained messages published before its
 * SUBSCRIBE are stored.
 */
interface Newcomer {
  waiting: number;
  /**
   * The topics on which the session has already received a retained publish since its SUBSCRIBE.
   * Their retained messages must not be sent again. Each topic maps to the sequence number of that
   * publish.
   */
  readonly heard: Map<string, number>;
}

/**
 * Keeps ordinary (non-channel) messages in order for subscribers, although each message may wait
 * for different storage writes.
 *
 * 1. The publishes of one client keep their order (MQTT-4.6.0-5).
 * 2. Retained publishes keep the order in which they were accepted, so the last value that each
 *   subscriber gets is the stored one.
 * 3. A new subscription takes a position in that order. It gets earlier publishes as retained
 *   messages and later ones as normal publishes, and never gets one both ways.
 * 4. Only publishes that need an acknowledgement wait for the commit delay
 *   `publish_commit_interval`. With that setting, a QoS 0 publish is delivered before it is stored.
 *   A write that blocks a QoS 0 publish or a subscription is committed at once.
 * 5. Messages are passed to storage in delivery order. No message overtakes a retained QoS 2
 *   publish that is written to two storage providers, one after the other.
 */
export class PublishOrder {
  readonly #order = new InOrder<string | symbol>();
  readonly #newcomers = new Map<Session, Newcomer>();
  /**
   * The sessions that have just subscribed and have since received a retained publish. A session is
   * listed only until its new subscription starts to read the retained messages.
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
   * Calls `submit`, which passes a published message to storage. While submissions are blocked to
   * keep messages in order, the call is queued and runs later.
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
   * Makes new subscriptions wait for the storage write of a retained message that was already
   * delivered. Call the returned function when the write ends. Pass the message's offset, or 0 if
   * the write failed.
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
   * Records that a retained publish is delivered to `subscribers`. Returns any other sessions that
   * must get it too.
   *
   * Such a session has just subscribed, and has already received an earlier publish on this topic.
   * It will therefore skip the topic's retained message, and would otherwise miss the newest value.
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
   * Makes a new subscription wait until every earlier retained publish has been stored, and then
   * calls `stored`, possibly at once. `next` is the next offset of the retained message store.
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
