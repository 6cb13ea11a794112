/** What the clients sent and received. The rules know nothing else about the broker. */
import type { Filter } from "./histories.ts";

export interface Moment {
  /** Puts all events of a history in order, since the clock may stand still. */
  readonly tick: number;
  readonly ms: number;
  /** An index into the session's connections. */
  readonly connection: number;
}

export const NEVER: Moment = { tick: Infinity, ms: Infinity, connection: Infinity };

/** A request takes effect at some time between these two moments. */
export interface Exchange {
  readonly sent: Moment;
  answered: Moment;
}

export interface Message {
  /** It is the payload, and the same for a message and its twin. */
  readonly number: number;
  readonly topic: string;
  readonly qos: number;
  readonly by: string;
  /** Its Message Expiry Interval, or Infinity. */
  readonly lifeMs: number;
  readonly publish: Exchange;
}

/** One filter, from the SUBSCRIBE that added it to its UNSUBSCRIBE. */
export interface Subscription {
  readonly filter: string;
  /** The SUBSCRIBE that added the filter, and each one that repeated it. */
  readonly versions: (Filter & { readonly subscribe: Exchange })[];
  readonly beginning: Beginning;
  unsubscribe?: Exchange;
}

/** A SUBSCRIBE of a session that had no subscription. */
export interface Beginning {
  readonly subscribe: Exchange;
  /** The UNSUBSCRIBE of its last filter, if it had any before. */
  readonly left: Exchange | undefined;
}

export interface Arrival {
  readonly at: Moment;
  readonly qos: number;
  readonly dup: boolean;
  readonly retain: boolean;
  readonly identifiers: readonly number[];
}

export class Journal {
  readonly connections: { opened: Moment; ended: Moment; killed: boolean }[] = [];
  readonly subscriptions: Subscription[] = [];
  /** By the message's number, in the order of first arrival. */
  readonly arrivals = new Map<number, Arrival[]>();
  /** The messages that need not come again. One at QoS 1 counts once the client has acknowledged it. */
  readonly finished = new Set<number>();
  /** When the reader had had nothing to acknowledge for a second or more. */
  readonly idle: Moment[] = [];
  #beginning!: Beginning;
  #left: Exchange | undefined;

  get subscribed(): Subscription[] {
    return this.subscriptions.filter(({ unsubscribe }) => unsubscribe === undefined);
  }

  subscribe(filters: readonly Filter[], subscribe: Exchange): void {
    if (this.subscribed.length === 0) this.#beginning = { subscribe, left: this.#left };
    for (const options of filters) {
      const [{ filter }, version] = [options, { ...options, subscribe }];
      const known = this.subscribed.find((each) => each.filter === filter);
      if (known !== undefined) known.versions.push(version);
      else this.subscriptions.push({ filter, versions: [version], beginning: this.#beginning });
    }
  }

  unsubscribe(subscriptions: readonly Subscription[], unsubscribe: Exchange): void {
    for (const each of subscriptions) each.unsubscribe = unsubscribe;
    this.#left = unsubscribe;
  }
}
