import type { BorrowedMessage, Message } from "../../storage/record.ts";
import { isAlert } from "../../topics/filter.ts";
import { SubscriptionTree } from "../../topics/tree.ts";
import type { Session, SubscriptionGrant } from "../session/session.ts";
import { type LogReader, logReaders } from "./log_reader.ts";
import { liveQueues } from "./live_queue.ts";
import { PublishOrder } from "./publish_order.ts";
import type { Provider } from "../../storage/contract.ts";
import { Outgoing } from "../session/outgoing.ts";

const CACHED_TOPICS = 8_192;
/** A cached subscriber takes eight bytes. */
const CACHED_SUBSCRIBERS = 500_000;

const NOBODY: readonly Session[] = [];
const NO_RECIPIENTS: readonly LogReader[] = [];

/**
 * The recipients of a message: those for which it is stored first, and the `live` ones, which get
 * it from memory. The lists can be long, so they are cached for each topic until a subscription
 * changes.
 */
export interface Audience {
  readonly recipients: readonly LogReader[];
  readonly live: readonly Session[];
}

interface RememberedAudience extends Audience {
  /**
   * The client ids of the subscribers that use No Local. When one of them publishes on the topic,
   * the cached recipients do not apply and are computed again.
   */
  apart?: ReadonlySet<string>;
}

function divide(
  subscribers: readonly Session[],
  granted: (session: Session) => SubscriptionGrant | undefined,
): RememberedAudience {
  let recipients: LogReader[] | undefined;
  let live: Session[] | undefined;
  for (let i = 0; i < subscribers.length; i++) {
    const session = subscribers[i];
    const reader = logReaders.of(session);
    if (reader !== undefined && (granted(session)?.qos ?? 0) > 0) {
      live ??= subscribers.slice(0, i);
      (recipients ??= []).push(reader);
    } else live?.push(session);
  }
  return recipients === undefined
    ? { recipients: NO_RECIPIENTS, live: subscribers }
    : { recipients, live: live! };
}

/**
 * Delivers broadcasts to the subscribed sessions.
 *
 * For persistent sessions, QoS 1 and 2 messages are stored before delivery. All other messages are
 * delivered from memory.
 */
export class Broadcast {
  readonly order: PublishOrder;
  readonly #tree = new SubscriptionTree<Session, Session>();
  readonly #subscribers = new Map<string, readonly Session[]>();
  readonly #audiences = new Map<string, RememberedAudience>();
  /** The total length of all cached lists of subscribers and recipients. */
  #remembered = 0;

  constructor(providers: readonly Provider[] = []) {
    this.order = new PublishOrder(providers);
  }

  add(filter: string, subscriber: Session): void {
    this.#tree.add(filter, subscriber, subscriber);
    this.forget();
  }

  remove(filter: string, subscriber: Session): void {
    this.#tree.remove(filter, subscriber);
    this.forget();
  }

  forget(): void {
    // Clearing allocates, even if the map is empty.
    if (this.#subscribers.size > 0) this.#subscribers.clear();
    if (this.#audiences.size > 0) this.#audiences.clear();
    this.#remembered = 0;
  }

  /** Each session appears once. */
  subscribers(topic: string): readonly Session[] {
    let subscribers = this.#subscribers.get(topic);
    if (subscribers === undefined) {
      const found = new Set<Session>();
      if (!this.#tree.isEmpty) this.#tree.match(topic, (subscriber) => found.add(subscriber));
      subscribers = found.size === 0 ? NOBODY : [...found];
      this.#remembered += subscribers.length;
      if (this.#subscribers.size >= CACHED_TOPICS || this.#remembered > CACHED_SUBSCRIBERS) {
        this.forget();
        this.#remembered = subscribers.length;
      }
      this.#subscribers.set(topic, subscribers);
    }
    return subscribers;
  }

  /** `subscribers` is all of the topic's, or none. Only an alert may go to some of them. */
  audience(message: BorrowedMessage, subscribers: readonly Session[]): Audience {
    if (message.qos === 0 || subscribers.length === 0) {
      return { recipients: NO_RECIPIENTS, live: subscribers };
    }
    const { topic, clientId } = message;
    let known = this.#audiences.get(topic);
    if (known === undefined) {
      const apart = new Set<string>();
      known = divide(subscribers, (session) => {
        const { own, others } = session.grants(topic);
        if (own !== others) apart.add(session.clientId);
        return others;
      });
      if (apart.size > 0) known.apart = apart;
      if (!isAlert(topic)) this.#rememberAudience(topic, known);
    }
    return known.apart?.has(clientId) === true
      ? divide(subscribers, (session) => session.grant(message))
      : known;
  }

  #rememberAudience(topic: string, audience: RememberedAudience): void {
    if (audience.recipients.length > 0) {
      this.#remembered += audience.recipients.length + audience.live.length;
      if (this.#remembered > CACHED_SUBSCRIBERS) return this.forget();
    }
    this.#audiences.set(topic, audience);
  }

  /** Delivers a message from memory. */
  deliver(message: Message, live: readonly Session[], bytes?: number): void {
    if (live.length > 0) this.#offer(new Outgoing(message, 0, bytes), live);
  }

  /** Like `deliver`, but each session first gets the stored messages that wait for it. */
  deliverBehindLog(message: Message, live: readonly Session[], bytes: number): void {
    const outgoing = new Outgoing(message, 0, bytes);
    outgoing.followsLog = true;
    this.#offer(outgoing, live);
  }

  /** Like `deliver`, but the payload is copied only if a session has to keep it. */
  deliverBorrowed(message: BorrowedMessage, live: readonly Session[]): void {
    this.#offer(Outgoing.ofBorrowed(message, live.length), live);
  }

  #offer(outgoing: Outgoing<BorrowedMessage>, live: readonly Session[]): void {
    outgoing.atOnce = true;
    for (const session of live) {
      if (session.link === undefined) continue;
      const grant = session.grant(outgoing.message);
      if (grant !== undefined) liveQueues.of(session)!.offer(outgoing, grant);
    }
  }
}
