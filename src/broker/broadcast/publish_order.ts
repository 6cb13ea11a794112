import { Fifo } from "../../platform/fifo.ts";
import { InOrder, type OrderSlot } from "../../platform/in_order.ts";
import type { Message, Offset, StoredRecord } from "../../storage/record.ts";
import type { Session } from "../session/session.ts";
import type { Provider } from "../../storage/contract.ts";

/** Retained publishes of all clients, and the subscriptions between them, share one order. */
const RETAINED = Symbol("retained");
/** The writes of retained values that were delivered ahead of them. */
const WRITES = Symbol("writes");

/** Whether a stored value is one that the subscription will not hear live. */
export type WasRetained = (record: StoredRecord) => boolean;

/** A session whose subscriptions wait for retained publishes that were accepted before them. */
interface Newcomer {
  waiting: number;
  /** Topics that reached it live meanwhile, through an older filter, and `#told` at that moment. */
  readonly heard: Map<string, number>;
}

/**
 * The order in which broadcasts reach subscribers, whatever each has to store first.
 *
 * 1. The publishes of one client keep their order (MQTT-4.6.0-5).
 * 2. Retained publishes keep the order in which they were accepted, so everybody ends on the stored value.
 * 3. A subscription has a place among them: what was accepted before it is a retained value, what was
 *    accepted after it comes live, and nothing is both.
 * 4. Nobody waits for `publish_commit_interval` but who is to be acknowledged. There a QoS 0 publish is
 *    delivered ahead of its write, and what it or a subscription has to follow is committed at once.
 * 5. The stores are handed broadcasts in that order too. Nothing passes a retained QoS 2 publish that
 *    waits for one provider before it goes to the next.
 */
export class PublishOrder {
  readonly #order = new InOrder<string | symbol>();
  readonly #newcomers = new Map<Session, Newcomer>();
  /** Those of them that heard something. */
  readonly #hearers = new Map<Session, Newcomer>();
  /** Retained publishes that had their place, and the offset after the highest of them. */
  #told = 0;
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

  /** Runs what hands a broadcast to its stores: at once, or in order when the bar is lifted. */
  handOver(submit: () => void): void {
    if (this.#barred || this.#behindBar.length > 0) this.#behindBar.push(submit);
    else submit();
  }

  /** Nothing is handed over until `liftBar`. */
  bar(): void {
    this.#barred = true;
    this.hurry();
  }

  liftBar(): void {
    this.#barred = false;
    while (!this.#barred && this.#behindBar.length > 0) this.#behindBar.shift()!();
    this.hurry();
  }

  /** A retained value goes ahead of its write. Returns what hears its offset, or 0 of a refusal. */
  writing(): (offset: Offset) => void {
    const place = this.#order.enter(WRITES);
    return (offset) => place(() => this.#end = Math.max(this.#end, offset + 1));
  }

  /** No retained value is on its way to the store. */
  get retainedSettled(): boolean {
    return this.#order.idle(RETAINED) && this.#order.idle(WRITES);
  }

  /** Undefined when `message` may be delivered at once. `stores`: something of it is written first. */
  publish({ clientId, retain }: Message, stores: boolean): OrderSlot | undefined {
    if (retain) return this.#order.enter(clientId, RETAINED);
    return stores || !this.#order.idle(clientId) ? this.#order.enter(clientId) : undefined;
  }

  /**
   * A retained publish has its place now and goes to `subscribers`. Returns who else must get it live:
   * whoever heard an older value of the topic, and so takes none from the store.
   */
  retained(topic: string, offset: Offset, subscribers: readonly Session[]): Session[] {
    const told = ++this.#told;
    this.#end = Math.max(this.#end, offset + 1);
    const others: Session[] = [];
    if (this.#newcomers.size === 0) return others;
    for (const session of subscribers) {
      const newcomer = this.#newcomers.get(session);
      if (newcomer === undefined) continue;
      newcomer.heard.set(topic, told);
      this.#hearers.set(session, newcomer);
    }
    for (const [session, { heard }] of this.#hearers) {
      if ((heard.get(topic) ?? told) === told) continue;
      heard.set(topic, told);
      others.push(session);
    }
    return others;
  }

  /**
   * A subscription begins while the retained store's next offset is `next`. `stored` is called when the
   * store has everything that was accepted before, which may be at once.
   */
  subscribe(session: Session, next: Offset, stored: (wasRetained: WasRetained) => void): void {
    const newcomer = this.#newcomers.get(session) ?? { waiting: 0, heard: new Map() };
    this.#newcomers.set(session, newcomer);
    newcomer.waiting++;
    const since = this.#told;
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
