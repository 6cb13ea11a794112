import { ageOf, fromMilliseconds, type Nanoseconds } from "../../platform/clock.ts";
import type { LatestStore, Provider } from "../../storage/contract.ts";
import {
  type Message,
  type Offset,
  ownedMessage,
  type StoredRecord,
} from "../../storage/record.ts";
import { SubscriptionTree } from "../../topics/tree.ts";
import type { Context } from "../context.ts";
import { FEW_READERS, SENT_AT_ONCE } from "../publishing/reach.ts";
import type { Session } from "../session/session.ts";
import { Arrivals } from "./arrivals.ts";
import { LatestView, type ViewRequest } from "./latest_view.ts";

/**
 * The maximum number of topics whose matching views are cached. The cache is cleared when a session
 * joins or leaves.
 */
const CACHED_TOPICS = 8_192;

/**
 * A deletion that used no offset is ordered this far after the newest offset, so that it falls
 * between two real offsets.
 */
const BETWEEN_OFFSETS = 0.5;

export interface LatestPolicy {
  /** The age in ms at which a value is deleted, or undefined if values are kept forever. */
  readonly retentionPeriodMs: number | undefined;
  /**
   * The age in ms at which a stored deletion marker is removed, or undefined if markers are kept
   * forever.
   */
  readonly deletionRetentionPeriodMs: number | undefined;
}

/**
 * A running `latest` channel. It holds the store with the newest value of each topic, and one view
 * for each subscribed session.
 */
export class LatestChannel {
  readonly kind = "latest";
  /** The number of accepted publishes. */
  published = 0;
  /** The number of values that were replaced by a newer value while they waited to be sent. */
  superseded = 0;
  /** The number of values and deletion markers that retention has removed. */
  retentionRemoved = 0;
  /**
   * The callbacks of readers that are not sessions. They are called for every change, with offset 0
   * for the deletion of a topic that had no value.
   */
  readonly watchers: ((offset: Offset, message: Message) => void)[] = [];
  readonly arrivals: Arrivals;
  readonly #sentBeforeStart = new WeakMap<Session, Set<Offset>>();
  readonly #views = new Map<Session, LatestView>();
  readonly #filters = new SubscriptionTree<LatestView, LatestView>();
  readonly #viewers = new Map<string, readonly LatestView[]>();

  /** The storage provider of `store` must already be open. */
  constructor(
    readonly name: string,
    readonly store: LatestStore,
    readonly provider: Provider,
    readonly policy: LatestPolicy,
    private readonly context: Context,
  ) {
    this.arrivals = new Arrivals(store.next());
  }

  // -------------------------------------------------------------------------------------- changes

  /**
   * Called when a change has been committed. An empty payload is a stored deletion. Every offset is
   * reported once, roughly in commit order, and a change that is reported after a newer change of
   * its topic is ignored.
   */
  recorded(offset: Offset, message: Message): void {
    const { log } = this.context;
    if (message.payload.byteLength === 0 && log.enabled("debug")) {
      log.debug("deleted a value", { channel: this.name, topic: message.topic, offset });
    }
    if (this.arrivals.report(offset, message.topic)) this.#changed(offset, message, offset);
  }

  /** Delivers an empty publish to a topic that had no value. Nothing was stored for it. */
  deletedNothing(message: Message): void {
    this.#changed(0, message, this.arrivals.end - 1 + BETWEEN_OFFSETS);
  }

  #changed(offset: Offset, message: Message, order: number): void {
    for (const watcher of this.watchers) watcher(offset, message);
    if (this.#views.size === 0) return;
    const viewers = this.#viewersOf(message.topic);
    if (viewers.length === 0) return;
    const record: StoredRecord = { offset, message: ownedMessage(message) };
    for (const view of viewers) view.changed(record, order);
  }

  /** Sends a QoS 0 publish that a full disk refused to the connected subscribers, without an offset. */
  passOn(message: Message): void {
    for (const view of this.#viewersOf(message.topic)) view.passOn(message);
  }

  /**
   * Returns the fan-out cost of delivering a change of `topic`, in the unit of
   * `PublishEntry.reach`.
   */
  reach(topic: string): number {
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

  get views(): ReadonlyMap<Session, LatestView> {
    return this.#views;
  }

  /**
   * Adds filters to the session's view of the channel, and creates the view if needed. The session
   * must already hold these subscriptions, and their SUBACK must be written. An offline session is
   * served when it reconnects.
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
   * Records at startup that the session has unfinished QoS 2 exchanges for the values at `offsets`,
   * so that they are not sent again as current state.
   */
  sentBeforeStart(session: Session, offsets: readonly Offset[]): void {
    this.#sentBeforeStart.set(session, new Set(offsets));
  }

  /**
   * Removes unsubscribed filters from a view once there are many of them. They cause no deliveries
   * and only use memory.
   */
  #forgetUnsubscribed(view: LatestView, session: Session): void {
    if (view.filters.size < 2 * session.subscriptions.size) return;
    for (const filter of view.filters) {
      if (session.subscriptions.has(filter)) continue;
      view.filters.delete(filter);
      this.#filters.remove(filter, view);
    }
  }

  /**
   * Removes the session's view and its pending changes, after the session has ended or has removed
   * its last filter on this channel.
   */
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

  /** Returns true if a value or deletion marker is older than its retention period. */
  isPast(message: Message): boolean {
    const { retentionPeriodMs, deletionRetentionPeriodMs } = this.policy;
    const periodMs = message.payload.byteLength === 0
      ? deletionRetentionPeriodMs
      : retentionPeriodMs;
    if (periodMs === undefined || message.timestamp === 0n) return false;
    return ageOf(message.timestamp, this.context.clock.wall()) > fromMilliseconds(periodMs);
  }

  /**
   * Removes the values and deletion markers that are older than their retention period.
   * @throws StorageFailure; the next sweep tries again
   */
  async sweep(now: Nanoseconds): Promise<void> {
    const { retentionPeriodMs, deletionRetentionPeriodMs } = this.policy;
    if (retentionPeriodMs === undefined && deletionRetentionPeriodMs === undefined) return;
    const { removed, freed } = await this.store.trim(
      cutoff(now, retentionPeriodMs),
      cutoff(now, deletionRetentionPeriodMs),
    );
    if (removed === 0) return;
    this.retentionRemoved += removed;
    this.context.log.info("retention removed values of a channel", {
      channel: this.name,
      removed,
      bytes: freed,
    });
  }
}

/** Returns the time before which a record is older than `periodMs`, or 0n if there is no period. */
function cutoff(now: Nanoseconds, periodMs: number | undefined): Nanoseconds {
  if (periodMs === undefined) return 0n;
  const before = now - fromMilliseconds(periodMs);
  return before > 0n ? before : 0n;
}
