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
  /** The proved identity; empty for none. */
  readonly user: string;
  /** `limits.session_queue_bytes`; half of it may be on the wire. */
  readonly queueBytes: number;
}

/**
 * A client's session: who it is, what it subscribed to, and its parts, each changed by one folder.
 * `lifetime` and `will` belong to `lifecycle/` and `outbox` to this folder. What `broadcast/` and
 * `publishing/` keep for it (waiting broadcasts, QoS 2 exchanges) is in slots that only they can read.
 */
export class Session {
  readonly clientId: string;
  readonly lifetime = new Lifetime();
  readonly will = new SessionWill();
  readonly outbox: Outbox;
  /** Read and written through a `SessionSlot`. */
  readonly slots = emptySlots();
  readonly #filters = new SessionFilters(this);
  #user: string;
  #access: SessionAccess | undefined;

  constructor(options: SessionOptions) {
    this.clientId = options.clientId;
    this.#user = options.user;
    this.outbox = new Outbox(options.queueBytes);
  }

  /** The owning connection; undefined while the client is away. */
  get link(): ClientLink | undefined {
    return this.outbox.link;
  }

  /** It outlives its connection. */
  get durable(): boolean {
    return this.lifetime.expiry > 0;
  }

  get ended(): boolean {
    return this.lifetime.ended;
  }

  /** The connection is gone; the session stays. */
  detach(): void {
    this.#filters.forget();
    this.outbox.detach();
  }

  // ------------------------------------------------------------------------------ subscriptions

  /** By filter; changed by `subscribe` and `unsubscribe` alone. */
  get subscriptions(): ReadonlyMap<string, StoredSubscription> {
    return this.#filters.subscriptions;
  }

  /** Those of them with a declared slice. */
  get partitioned(): number {
    return this.#filters.partitioned;
  }

  /** The slices that they declare, over all of them. */
  get slices(): number {
    return this.#filters.slices;
  }

  /** Moves with every change of `subscriptions`: a read begun before it is read again. */
  get filterVersion(): number {
    return this.#filters.version;
  }

  /** `several`: the filter reaches more than one channel. */
  subscribe(subscription: StoredSubscription, several: boolean): void {
    this.#filters.add(subscription, several);
  }

  /** False: it was not held. */
  unsubscribe(filter: string): boolean {
    return this.#filters.remove(filter);
  }

  /** What the session's own filters grant it of `message`, No Local applied; undefined for nothing. */
  grant(message: Message): SubscriptionGrant | undefined {
    const own = message.clientId === this.clientId && this.clientId !== "";
    const grants = this.grants(message.topic);
    return own ? grants.own : grants.others;
  }

  /** What they grant it of messages of `topic`: its own, and those of others. */
  grants(topic: string): TopicGrants {
    return this.#filters.grants(topic, this.link === undefined);
  }

  // -------------------------------------------------------------------------------- permissions

  /** The proved identity; empty for none. */
  get user(): string {
    return this.#user;
  }

  /** What an ACL file lets the client do; undefined without such a file: everything. */
  get access(): SessionAccess | undefined {
    return this.#access;
  }

  /** A CONNECT has proved who the client is. */
  identify(user: string, access: SessionAccess | undefined): void {
    this.#user = user;
    this.#access = access;
    this.#filters.forget();
  }

  /** Whether a message of `topic` may be delivered now; `channel` is the one that holds it, if any. */
  mayRead(topic: string, channel: string | undefined): boolean {
    return this.#access === undefined || this.#access.rules.mayRead(topic, channel);
  }

  /** The ACL file was read again: whoever was held at a record asks once more. */
  permissionsChanged(): void {
    this.#filters.changed();
    this.outbox.permissionsChanged();
  }
}
