import { Fifo } from "../../platform/fifo.ts";
import { InOrder, type OrderSlot } from "../../platform/in_order.ts";
import type { Message, Offset, StoredRecord } from "../../storage/record.ts";
import type { Session } from "../session/session.ts";
import type { Provider } from "../../storage/contract.ts";

/** The ordering key that all retained publishes and all new subscriptions share, across clients. */
const RETAINED = Symbol("retained");
/**
 * The ordering key for the storage writes of retained messages that were delivered before being
 * written.
 */
const WRITES = Symbol("writes");

/**
 * Returns true if a new subscription must get this stored value as a retained message, because it
 * does not get it as a live publish.
 */
export type WasRetained = (record: StoredRecord) => boolean;

/** A session whose new subscriptions wait for retained publishes that were accepted earlier. */
interface Newcomer {
  waiting: number;
  /**
   * The topics on which the session got a live retained publish meanwhile, through an older filter.
   * Each maps to the value of `#sequence` at that moment.
   */
  readonly heard: Map<string, number>;
}

/**
 * Keeps broadcasts in order for subscribers, although each may have to wait for different storage
 * writes.
 *
 * 1. The publishes of one client keep their order (MQTT-4.6.0-5).
 * 2. Retained publishes keep the order in which they were accepted, so the last value that each
 *   subscriber gets is the stored one.
 * 3. A new subscription takes a position in that order. It gets earlier publishes as retained
 *   messages and later ones live, and never gets one both ways.
 * 4. Only publishes that need an acknowledgement wait for `publish_commit_interval`. With that
 *   setting, a QoS 0 publish is delivered before it is written, and any write that it or a
 *   subscription must wait for is committed at once.
 * 5. Broadcasts are submitted to the stores in the same order. None overtakes a retained QoS 2
 *   publish that waits for one provider before it is written to the next.
 */
export class PublishOrder {
  readonly #order = new InOrder<string | symbol>();
  readonly #newcomers = new Map<Session, Newcomer>();
  /** The sessions in `#newcomers` that have received a live retained publish while waiting. */
  readonly #hearers = new Map<Session, Newcomer>();
  /**
   * The number of retained publishes that have been delivered in order. `#end` is the offset after
   * the highest one stored.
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
   * Calls `submit`, which passes a broadcast to its stores. While submissions are blocked by `bar`,
   * the call is queued and runs in order after `liftBar`.
   */
  handOver(submit: () => void): void {
    if (this.#barred || this.#behindBar.length > 0) this.#behindBar.push(submit);
    else submit();
  }

  /** Blocks the submission of broadcasts to the stores until `liftBar` is called. */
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
   * Registers the write of a retained message that is delivered before it is stored. Returns a
   * callback to call with its offset, or with 0 if the write failed.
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
   * Reserves a position in the delivery order for `message`. Returns undefined if it may be
   * delivered at once. `stores` is true if it must wait for a storage write.
   */
  publish({ clientId, retain }: Message, stores: boolean): OrderSlot | undefined {
    if (retain) return this.#order.enter(clientId, RETAINED);
    return stores || !this.#order.idle(clientId) ? this.#order.enter(clientId) : undefined;
  }

  /**
   * Records that a retained publish is now delivered to `subscribers`. Returns the other sessions
   * that must also get it live: those that got an older value of the topic while waiting, and
   * therefore take none from the store.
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
   * Registers a new subscription in the order. `next` is the retained store's next offset. Calls
   * `stored`, possibly at once, when every retained publish that was accepted earlier has been
   * stored.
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
