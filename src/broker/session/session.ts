import type { StoredSubscription } from "../../storage/contract.ts";
import type { BorrowedMessage } from "../../storage/record.ts";
import type { SessionAccess } from "./access.ts";
import { SessionFilters, type SubscriptionGrant, type TopicGrants } from "./filters.ts";
import { Lifetime, SessionWill } from "./lifetime.ts";
import type { ClientLink } from "./link.ts";
import { Outbox } from "./outbox.ts";
import type { SubscriptionList } from "./packed_subscriptions.ts";
import { emptySlots } from "./slot.ts";
import { RowWriter } from "./row_writer.ts";
import type { StoredQueue } from "./log_rows.ts";
import type { RoomBudget } from "../room/budget.ts";

export type { SubscriptionGrant } from "./filters.ts";

interface SessionOptions {
  readonly clientId: string;
  /** The authenticated user name, or empty for an anonymous client. */
  readonly user: string;
  readonly queueBytes: number;
  readonly room?: RoomBudget | undefined;
}

/**
 * An MQTT client's session: its identity, its subscriptions and its delivery state.
 *
 * Only code in `lifecycle/` changes the fields `lifetime` and `will`, and only code in `session/`
 * changes `outbox`. Other modules keep their private state for a session, such as queued messages,
 * in the field `slots`.
 */
export class Session {
  readonly clientId: string;
  readonly lifetime = new Lifetime();
  readonly will = new SessionWill();
  readonly outbox: Outbox;
  readonly slots = emptySlots();
  readonly #filters = new SessionFilters(this);
  #user: string;
  #access: SessionAccess | undefined;
  #storedQueue: StoredQueue | undefined;
  #rows: RowWriter | undefined;

  constructor(options: SessionOptions) {
    this.clientId = options.clientId;
    this.#user = options.user;
    this.outbox = new Outbox(options.queueBytes, this.lifetime, options.room);
  }

  get link(): ClientLink | undefined {
    return this.outbox.link;
  }

  get durable(): boolean {
    return this.lifetime.expiry > 0;
  }

  get ended(): boolean {
    return this.lifetime.ended;
  }

  /** True if the session was promised to outlive its connection, and storage had no room for it. */
  get awaitsRoom(): boolean {
    return this.lifetime.unstored && this.durable && !this.ended;
  }

  detach(lost = false): void {
    this.#filters.forget();
    this.outbox.detach(lost);
  }

  /** Gives a stored session its queue in the broadcast log, before its first subscription. */
  useStoredQueue(queue: StoredQueue): void {
    this.#storedQueue = queue;
  }

  /** The writer of the in-flight rows, made on first use. A session that was never stored has none. */
  get rows(): RowWriter | undefined {
    return this.#rows ??= this.#storedQueue && new RowWriter(this, this.#storedQueue);
  }

  /** Like `rows`, but also undefined for an offline session that has nothing in flight. */
  get openRows(): RowWriter | undefined {
    return this.#rows;
  }

  /** True if the session's in-flight deliveries are stored, so that they survive a restart. */
  get keepsRows(): boolean {
    return this.#storedQueue !== undefined && this.durable && this.lifetime.stored;
  }

  /** Frees what only a connection needs. Each part is made again when it is used. */
  shrink(): void {
    this.#filters.pack();
    if (this.#rows?.idle) this.#rows = undefined;
  }

  get subscriptions(): SubscriptionList {
    return this.#filters.subscriptions;
  }

  /** The ACL is not checked. */
  subscriptionsFor(topic: string): StoredSubscription[] {
    return this.#filters.matching(topic);
  }

  get partitioned(): number {
    return this.#filters.partitioned;
  }

  get slices(): number {
    return this.#filters.slices;
  }

  get filterVersion(): number {
    return this.#filters.version;
  }

  subscribe(subscription: StoredSubscription, several: boolean): void {
    this.#filters.add(subscription, several);
  }

  /** Returns false if the session did not have it. */
  unsubscribe(filter: string): boolean {
    return this.#filters.remove(filter);
  }

  /** Returns undefined if no subscription matches. */
  grant(message: BorrowedMessage): SubscriptionGrant | undefined {
    const grants = this.grants(message.topic);
    return this.#published(message) ? grants.own : grants.others;
  }

  /** For a message that has a `grant`, returns that of only some of its subscriptions. */
  grantAmong(
    message: BorrowedMessage,
    counts: (filter: string) => boolean,
  ): SubscriptionGrant | undefined {
    const some = this.subscriptionsFor(message.topic).filter(({ filter }) => counts(filter));
    return this.#filters.combine(some, this.#published(message));
  }

  #published(message: BorrowedMessage): boolean {
    return message.clientId === this.clientId && this.clientId !== "";
  }

  grants(topic: string): TopicGrants {
    return this.#filters.grants(topic, this.link === undefined);
  }

  get user(): string {
    return this.#user;
  }

  /** Undefined if nothing can limit the session, and then everything is allowed. */
  get access(): SessionAccess | undefined {
    return this.#access;
  }

  identify(user: string, access: SessionAccess | undefined): void {
    this.#user = user;
    this.#access = access;
    this.#filters.unpack();
    this.#filters.forget();
  }

  mayRead(topic: string, channel: string | undefined): boolean {
    return this.#access === undefined || this.#access.rules.mayRead(topic, channel);
  }

  /** Like `mayRead`, but also true while a back end has yet to decide. It asks nothing. */
  mightRead(topic: string, channel: string | undefined): boolean {
    return this.#access?.rules.asked?.undecided(topic, channel) || this.mayRead(topic, channel);
  }

  permissionsChanged(): void {
    this.#filters.changed();
    this.outbox.permissionsChanged();
  }
}
