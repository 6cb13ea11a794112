import type { StoredSubscription } from "../../storage/contract.ts";
import type { Message } from "../../storage/record.ts";
import type { SessionAccess } from "./access.ts";
import { SessionFilters, type SubscriptionGrant, type TopicGrants } from "./filters.ts";
import { Lifetime } from "./lifetime.ts";
import type { ClientLink } from "./link.ts";
import { Outbox } from "./outbox.ts";
import { SessionWill } from "./will.ts";
import { emptySlots } from "./slot.ts";

export type { SubscriptionGrant } from "./filters.ts";

export interface SessionOptions {
  readonly clientId: string;
  /** The authenticated user name, or empty for an anonymous client. */
  readonly user: string;
  /** The value of `limits.session_queue_bytes`. At most half of that may be in flight. */
  readonly queueBytes: number;
}

/**
 * An MQTT client's session: its identity, its subscriptions and its delivery state. Each part is
 * changed by one folder only: `lifetime` and `will` by `lifecycle/`, and `outbox` by this folder.
 * `broadcast/` and `publishing/` keep their own state for a session (queued broadcasts, QoS 2
 * exchanges) in slots that only they can read.
 */
export class Session {
  readonly clientId: string;
  readonly lifetime = new Lifetime();
  readonly will = new SessionWill();
  readonly outbox: Outbox;
  /**
   * The state that other modules keep for this session. Use a `SessionSlot` to read or write it.
   */
  readonly slots = emptySlots();
  readonly #filters = new SessionFilters(this);
  #user: string;
  #access: SessionAccess | undefined;

  constructor(options: SessionOptions) {
    this.clientId = options.clientId;
    this.#user = options.user;
    this.outbox = new Outbox(options.queueBytes);
  }

  /** The session's current connection, or undefined while the client is offline. */
  get link(): ClientLink | undefined {
    return this.outbox.link;
  }

  /** True if the session continues to exist after its connection closes. */
  get durable(): boolean {
    return this.lifetime.expiry > 0;
  }

  get ended(): boolean {
    return this.lifetime.ended;
  }

  /** Detaches the closed connection from the session, and frees the cache of topic matches. */
  detach(): void {
    this.#filters.forget();
    this.outbox.detach();
  }

  // ------------------------------------------------------------------------------ subscriptions

  /**
   * The session's subscriptions by topic filter. Only `subscribe` and `unsubscribe` change them.
   */
  get subscriptions(): ReadonlyMap<string, StoredSubscription> {
    return this.#filters.subscriptions;
  }

  /** The number of subscriptions that declare partition slices. */
  get partitioned(): number {
    return this.#filters.partitioned;
  }

  /** The total number of partition slices that the subscriptions declare. */
  get slices(): number {
    return this.#filters.slices;
  }

  /**
   * Increases whenever the subscriptions or permissions change. A reader repeats a storage read
   * that began under an older version.
   */
  get filterVersion(): number {
    return this.#filters.version;
  }

  /**
   * Adds or replaces a subscription. `several` is true if its filter covers more than one channel.
   */
  subscribe(subscription: StoredSubscription, several: boolean): void {
    this.#filters.add(subscription, several);
  }

  /** Removes a subscription. Returns false if the session did not have it. */
  unsubscribe(filter: string): boolean {
    return this.#filters.remove(filter);
  }

  /**
   * Returns the combined options of the subscriptions that match `message`, taking No Local into
   * account. Returns undefined if none matches.
   */
  grant(message: Message): SubscriptionGrant | undefined {
    const own = message.clientId === this.clientId && this.clientId !== "";
    const grants = this.grants(message.topic);
    return own ? grants.own : grants.others;
  }

  /**
   * Returns the combined options of the subscriptions that match `topic`, both for the session's
   * own messages and for those of other clients.
   */
  grants(topic: string): TopicGrants {
    return this.#filters.grants(topic, this.link === undefined);
  }

  // -------------------------------------------------------------------------------- permissions

  /** The authenticated user name, or empty for an anonymous client. */
  get user(): string {
    return this.#user;
  }

  /**
   * The client's permissions from the ACL file. Undefined if there is no ACL file, and then
   * everything is allowed.
   */
  get access(): SessionAccess | undefined {
    return this.#access;
  }

  /** Sets the user and the permissions after a CONNECT has been authenticated. */
  identify(user: string, access: SessionAccess | undefined): void {
    this.#user = user;
    this.#access = access;
    this.#filters.forget();
  }

  /**
   * Returns true if the client may currently receive a message on `topic`. `channel` is the name of
   * the channel that the topic belongs to, if any.
   */
  mayRead(topic: string, channel: string | undefined): boolean {
    return this.#access === undefined || this.#access.rules.mayRead(topic, channel);
  }

  /**
   * Called after a reload of the ACL file. Clears the cached topic matches, and lets readers that
   * stopped at a forbidden record check the permission again.
   */
  permissionsChanged(): void {
    this.#filters.changed();
    this.outbox.permissionsChanged();
  }
}
