import {
  ageOf,
  fromMilliseconds,
  isUndated,
  type Nanoseconds,
} from "../../../platform/time/clock.ts";
import type { LatestStore, Provider, ValueStamp } from "../../../storage/contract.ts";
import {
  type BorrowedMessage,
  type Message,
  type Offset,
  ownedMessage,
  type StoredRecord,
} from "../../../storage/record.ts";
import { SubscriptionTree } from "../../../topics/tree.ts";
import type { Context } from "../../context.ts";
import type { Session } from "../../session/session.ts";
import type { OlderMessages } from "../older/older_messages.ts";
import { CommitOrder } from "./commit_order.ts";
import { type DeletionReaders, KeptDeletions } from "./kept_deletions.ts";
import { LatestView, type ViewRequest } from "./view.ts";
import { Outgoing } from "../../session/outgoing.ts";
import { FEW_READERS, SENT_AT_ONCE } from "../../destination.ts";
import { UndatedRetention } from "../../undated.ts";

const CACHED_TOPICS = 8_192;

/**
 * Gives a sequence number to a change that is not stored, such as deleting a topic that has no
 * value. A stored change uses its offset as its sequence number. An unstored change uses the newest
 * offset plus 0.5, so it sorts before the next stored change.
 */
const BETWEEN_OFFSETS = 0.5;

export interface LatestPolicy {
  readonly deliverExpired?: boolean;
  /** The age in ms at which a value is deleted, or undefined if values are kept forever. */
  readonly retentionPeriodMs: number | undefined;
  /**
   * The age in ms at which a stored deletion marker is removed unless a durable session lacks it,
   * or undefined if markers are kept forever.
   */
  readonly deletionRetentionPeriodMs: number | undefined;
}

/**
 * A `latest` channel at run time. It stores the newest value of each topic, and delivers the values
 * and their changes to the subscribed sessions.
 */
export class LatestChannel {
  readonly kind = "latest";
  published = 0;
  /**
   * The number of topic values that a subscriber never got, because a newer value of the same topic
   * replaced them in its send queue.
   */
  superseded = 0;
  retentionRemoved = 0;
  /**
   * The callbacks through which bridges learn of every new or deleted topic value in this channel.
   * `offset` is the storage offset of the change. It is 0 if the deleted topic had no value,
   * because nothing is stored then.
   */
  readonly watchers: ((offset: Offset, message: BorrowedMessage) => void)[] = [];
  readonly arrivals: CommitOrder;
  readonly deletions: KeptDeletions;
  older: OlderMessages | undefined;
  /** The topics whose value here is outdated by a message in a more specific channel. */
  readonly replaced = new Set<string>();
  readonly #sentBeforeStart = new WeakMap<Session, Set<Offset>>();
  readonly #views = new Map<Session, LatestView>();
  readonly #filters = new SubscriptionTree<LatestView, LatestView>();
  readonly #viewers = new Map<string, readonly LatestView[]>();

  /**
   * `provider` must already be open.
   * @param holds tells whether the channel's filter matches a topic. After the filter was narrowed, the
   *   store may keep values of other topics. Nothing updates those, so no reader may get them.
   */
  constructor(
    readonly name: string,
    readonly store: LatestStore,
    readonly provider: Provider,
    public policy: LatestPolicy,
    private readonly context: Context,
    readonly holds: (topic: string) => boolean,
    readers?: DeletionReaders,
  ) {
    this.arrivals = new CommitOrder(store.next());
    this.deletions = new KeptDeletions(this, readers, context);
  }

  get deliversExpired(): boolean {
    return this.policy.deliverExpired === true;
  }

  // -------------------------------------------------------------------------------------- changes

  /** Calls can arrive out of order, so a value is ignored if a newer one was already reported. */
  recorded(offset: Offset, message: BorrowedMessage): void {
    const { log } = this.context;
    if (message.payload.byteLength === 0 && log.enabled("debug")) {
      log.debug("deleted a value", { channel: this.name, topic: message.topic, offset });
    }
    if (this.arrivals.report(offset, message.topic)) this.#changed(offset, message, offset);
  }

  /** Delivers the deletion of a topic that had no value. Such a deletion is not stored. */
  deletedNothing(message: BorrowedMessage): void {
    this.#changed(0, message, this.arrivals.end - 1 + BETWEEN_OFFSETS);
  }

  #changed(offset: Offset, message: BorrowedMessage, order: number): void {
    this.older?.published(message.topic);
    for (const watcher of this.watchers) watcher(offset, message);
    if (this.#views.size === 0) return;
    const viewers = this.#viewersOf(message.topic);
    if (viewers.length === 0) return;
    const record: StoredRecord = { offset, message: ownedMessage(message) };
    const outgoing = Outgoing.ofChannel(record, order);
    for (const view of viewers) view.changed(record, outgoing);
  }

  passOn(message: Message): void {
    for (const view of this.#viewersOf(message.topic)) view.passOn(message);
  }

  deliveryCost(topic: string): number {
    return this.#views.size < FEW_READERS ? 0 : SENT_AT_ONCE * this.#viewersOf(topic).length;
  }

  #viewersOf(topic: string): readonly LatestView[] {
    let viewers = this.#viewers.get(topic);
    if (viewers === undefined) {
      const found = new Set<LatestView>();
      this.#filters.match(topic, (view) => found.add(view));
      viewers = [...found];
      if (this.#viewers.size >= CACHED_TOPICS) this.#viewers.clear();
      this.#viewers.set(topic, viewers);
    }
    return viewers;
  }

  // -------------------------------------------------------------------------------------- viewers

  view(session: Session): LatestView | undefined {
    return this.#views.get(session);
  }

  /**
   * Earlier filters stay active. Call this after the subscriptions were added to the session and
   * the SUBACK was written.
   */
  join(session: Session, requests: readonly ViewRequest[]): LatestView {
    let view = this.#views.get(session);
    if (view === undefined) {
      view = new LatestView(this, session, this.context, this.#sentBeforeStart.get(session));
      this.#sentBeforeStart.delete(session);
      this.#views.set(session, view);
      session.outbox.addSource(view);
    }
    this.#forgetUnsubscribed(view, session);
    for (const { filter } of requests) {
      view.filters.add(filter);
      this.#filters.add(filter, view, view);
    }
    this.#viewers.clear();
    view.join(requests);
    return view;
  }

  /**
   * Joins a session by the subscriptions that it already has. It gets the whole state, and the deletions
   * from an offset on.
   */
  joinUnasked(session: Session, filters: readonly string[], deletionsFrom: Offset): void {
    const requests = filters.map((filter) => ({ filter, stateScan: false, deletions: false }));
    this.join(session, requests).catchUp(deletionsFrom);
  }

  /**
   * Remembers which values were in flight to `session` at QoS 2 when the broker restarted. These
   * values are skipped when delivery resumes, so that the client gets no duplicates.
   */
  sentBeforeStart(session: Session, offsets: readonly Offset[]): void {
    this.#sentBeforeStart.set(session, new Set(offsets));
  }

  /** Leftover filters cause no deliveries, so the cleanup is not urgent. */
  #forgetUnsubscribed(view: LatestView, session: Session): void {
    if (view.filters.size < 2 * session.subscriptions.size) return;
    for (const filter of view.filters) {
      if (session.subscriptions.has(filter)) continue;
      view.filters.delete(filter);
      this.#filters.remove(filter, view);
    }
  }

  leave(session: Session): void {
    const view = this.#views.get(session);
    if (view === undefined) return;
    this.#views.delete(session);
    session.outbox.removeSource(view);
    for (const filter of view.filters) this.#filters.remove(filter, view);
    this.#viewers.clear();
    view.close();
  }

  // ------------------------------------------------------------------------------------ retention

  isPast(message: Message | ValueStamp): boolean {
    const { retentionPeriodMs, deletionRetentionPeriodMs } = this.policy;
    const bytes = "payload" in message ? message.payload.byteLength : message.payloadBytes;
    const periodMs = bytes === 0 ? deletionRetentionPeriodMs : retentionPeriodMs;
    if (periodMs === undefined || message.timestamp === 0n) return false;
    const now = this.context.clock.wall();
    return !isUndated(message.timestamp, now) &&
      ageOf(message.timestamp, now) > fromMilliseconds(periodMs);
  }

  /** @throws StorageFailure; the next sweep tries again */
  async sweep(now: Nanoseconds): Promise<void> {
    const { retentionPeriodMs, deletionRetentionPeriodMs } = this.policy;
    const undated = new UndatedRetention(this.provider, this.context);
    const values = await undated.trimLatest(this.store, "values", now, retentionPeriodMs);
    const markers = await this.deletions.sweep(now, deletionRetentionPeriodMs);
    const removed = values.removed + markers.removed;
    if (removed === 0) return;
    this.retentionRemoved += removed;
    this.context.log.info("retention removed values of a channel", {
      channel: this.name,
      removed,
      bytes: values.freed + markers.freed,
    });
  }
}
