import {
  type GroupImage,
  sessionReader,
  type SessionStore,
  StorageFailure,
  type StoredSubscription,
  type SubscriptionChange,
} from "../../storage/contract.ts";
import { allFlushed } from "../../storage/contract/flushes.ts";
import type { Headers, Offset } from "../../storage/record.ts";
import type { Standing } from "../channels/append/acknowledged.ts";
import type { AppendChannel } from "../channels/append/channel.ts";
import type { Context } from "../context.ts";
import { FilterAdmission, type FilterRequest, isPlain, isShared } from "./filter_admission.ts";
import type { BroadcastLog } from "../broadcast/log.ts";
import { Reason, type ReasonCode, type Refusal } from "../refusals/reason.ts";
import { traceRefusal } from "../refusals/refusing.ts";
import type { Routes } from "../routes.ts";
import type { Session } from "../session/session.ts";
import type { Shares } from "../share/shares.ts";
import { sharedInner } from "../../topics/filter.ts";
import type { Channel } from "../channels/channel.ts";
import type { Grantable, Joins } from "./joins.ts";
import type { ConsumerGroups } from "../channels/groups/consumer_groups.ts";

export { type FilterRequest, SubscribeProtocolError } from "./filter_admission.ts";
import { admitsFilter, OUT_OF_MEMORY } from "../memory_use.ts";
import { QUEUE_FORM } from "../../topics/queue_filter.ts";

export interface SubscribeRequest {
  readonly filters: readonly FilterRequest[];
  readonly identifier: number | undefined;
  readonly userProperties: Headers | undefined;
}

/**
 * Sends the SUBACK. It gets one reason code for each filter, and the Reason String of the first
 * refusal.
 */
export type SubscribeAnswer = (codes: readonly ReasonCode[], reason: string | undefined) => void;

const NO_GRANT: Refusal = {
  code: Reason.NotAuthorized,
  reason: "no grant to read everything that the filter matches",
};

/**
 * The maximum total number of partitions in one session's subscriptions.
 *
 * Each subscription stores its own list of partitions. Without this limit, one SUBSCRIBE with many
 * filters could store millions of entries.
 */
const MOST_SLICES = 100_000;
const TOO_MANY_SLICES: Refusal = {
  code: Reason.QuotaExceeded,
  reason: `more slices than the ${MOST_SLICES} that the filters of a session may declare together`,
};

/**
 * The maximum number of filters that are accepted from one SUBSCRIBE packet.
 * `limits.max_subscriptions` replaces this number if it is higher.
 *
 * A limit per packet is needed because `limits.max_subscriptions` counts only distinct filters. A 1
 * MB packet could repeat one filter 150,000 times.
 */
const MOST_AT_ONCE = 10_000;

/**
 * Handles SUBSCRIBE and UNSUBSCRIBE. It decides which filters are granted, and stores the change
 * before the client is answered.
 */
export class Subscriptions {
  readonly #admission: FilterAdmission;
  readonly #tooMany: Refusal;
  /**
   * The sessions for which a "too many subscriptions" refusal has already been logged. The refusal
   * is not logged again until the session has added a subscription.
   */
  readonly #full = new WeakSet<Session>();

  constructor(
    private readonly context: Context,
    private readonly routes: Routes<Channel>,
    private readonly broadcastLog: BroadcastLog,
    private readonly shares: Shares,
    private readonly groups: ConsumerGroups,
    private readonly joins: Joins,
    private readonly store: SessionStore,
  ) {
    this.#admission = new FilterAdmission(routes, context.limits, joins.system);
    this.#tooMany = {
      code: Reason.QuotaExceeded,
      reason: `more filters than limits.max_subscriptions (${context.limits.maxSubscriptions})`,
    };
  }

  // ------------------------------------------------------------------------------------ subscribe

  /**
   * Checks and stores the filters of a SUBSCRIBE. Then sends the SUBACK through `answer` and
   * activates the granted subscriptions, both in one event-loop turn.
   * @throws SubscribeProtocolError if the connection must be closed
   */
  async subscribe(
    session: Session,
    request: SubscribeRequest,
    answer: SubscribeAnswer,
  ): Promise<void> {
    if (session.link === undefined || session.ended) return;
    const outcomes = this.#decide(session, request);
    const granted = outcomes.filter((outcome): outcome is Grantable => !("reason" in outcome));
    const positions = await this.#positions(session, granted);
    const shared = granted.map(({ request }) => request).filter(({ filter }) => isShared(filter));
    const names = shared.map(({ filter }) => filter);
    const unlock = names.length > 0 ? await this.shares.lock(names) : undefined;
    // The first stored session that joins a shared group creates the group's cursor in the
    // broadcast log.
    const founded = session.lifetime.stored ? this.shares.missing(names) : [];
    try {
      const stores = session.lifetime.stored || shared.length > 0;
      const refused = stores
        ? await this.#storeStarts(session, positions) ?? await this.#openGroups(shared) ??
          await this.#save(session, granted, founded, positions)
        : undefined;
      if (refused === undefined) {
        this.shares.founded(founded);
        if (granted.some(({ fresh }) => fresh)) this.#full.delete(session);
      }
      // If the connection was lost meanwhile, no SUBACK arrives, but the stored subscriptions still
      // apply.
      if (session.ended) return;
      this.#warn(session, request, outcomes, refused);
      this.#answer(outcomes, refused, answer);
      if (refused === undefined) {
        this.#warnOfQueue(session, names);
        this.joins.begin(session, request.userProperties, granted, positions);
      }
    } finally {
      this.groups.opened(names);
      unlock?.();
    }
  }

  /**
   * Logs the first refused filter of a SUBSCRIBE, so that a packet causes at most one log line. A
   * refusal for too many subscriptions is not logged twice in a row for one session.
   */
  #warn(
    session: Session,
    { filters }: SubscribeRequest,
    outcomes: readonly (Grantable | Refusal)[],
    refused: Refusal | undefined,
  ): void {
    const refusals = outcomes.map((outcome) => "reason" in outcome ? outcome : refused);
    const at = refusals.findIndex((refusal) =>
      refusal !== undefined && (refusal !== this.#tooMany || !this.#full.has(session))
    );
    const refusal = refusals[at];
    if (refusal === undefined) return;
    if (refusal === this.#tooMany) this.#full.add(session);
    const { clientId, user } = session;
    traceRefusal(
      this.context,
      "subscription",
      { clientId, user, topic: filters[at].filter, address: session.link?.address },
      refusal,
    );
    this.context.log.warn("refused a subscription", {
      client: session.clientId,
      filter: filters[at].filter,
      code: refusal.code,
      reason: refusal.reason,
    });
  }

  /**
   * Messages of a queue go only to subscribers of `$saguin/queue/<name>`. One SUBSCRIBE causes at
   * most one warning.
   */
  #warnOfQueue(session: Session, shared: readonly string[]): void {
    for (const filter of shared) {
      const queue = this.routes.insideQueue(sharedInner(filter)!);
      if (queue === undefined) continue;
      this.context.log.warn("a shared subscription inside a queue gets no jobs", {
        client: session.clientId,
        filter,
        subscribe_to: QUEUE_FORM + queue.name,
      });
      return;
    }
  }

  #answer(
    outcomes: readonly (Grantable | Refusal)[],
    refused: Refusal | undefined,
    answer: SubscribeAnswer,
  ): void {
    const codes = outcomes.map((outcome) =>
      "reason" in outcome ? outcome.code : refused?.code ?? outcome.code
    );
    const reason = outcomes.find((outcome): outcome is Refusal => "reason" in outcome)?.reason ??
      refused?.reason;
    for (const code of codes) {
      if (code >= 0x80) this.context.counters.subscriptionsRefused.add(code);
    }
    answer(codes, reason);
  }

  #decide(session: Session, request: SubscribeRequest): (Grantable | Refusal)[] {
    const declared = this.#admission.packet(request.userProperties);
    if ("code" in declared) return request.filters.map(() => declared);
    // The filters granted from this packet. The existing ones are not copied, because there may be
    // very many.
    const granted = new Set<string>();
    let held = session.subscriptions.size;
    let { slices } = session;
    const declares = declared.partitions?.indices.length ?? 0;
    const { prefetch } = declared;
    const { maxSubscriptions } = this.context.limits;
    const most = Math.max(maxSubscriptions, MOST_AT_ONCE);
    return request.filters.map((asked, place) => {
      const decided = this.#admission.filter(session, asked, declared.partitions);
      if ("reason" in decided) return decided;
      const inner = sharedInner(asked.filter) ?? asked.filter;
      if (session.access?.rules.maySubscribe(inner, asked.filter) === false) return NO_GRANT;
      const before = session.subscriptions.get(asked.filter);
      const again = granted.has(asked.filter);
      const fresh = before === undefined && !again;
      if (place >= most || (fresh && held >= maxSubscriptions)) return this.#tooMany;
      if (fresh && !admitsFilter(session, asked.filter)) return OUT_OF_MEMORY;
      const replaced = again ? declares : before?.partitions?.indices.length ?? 0;
      if (declares > replaced && slices + declares - replaced > MOST_SLICES) {
        return TOO_MANY_SLICES;
      }
      slices += declares - replaced;
      granted.add(asked.filter);
      if (fresh) held++;
      const subscription: StoredSubscription = {
        filter: asked.filter,
        qos: decided.qos,
        noLocal: asked.noLocal,
        retainAsPublished: asked.retainAsPublished,
        retainHandling: asked.retainHandling,
        identifier: request.identifier,
        partitions: declared.partitions,
        logOffset: this.#owedFrom(before),
        ...prefetch !== undefined && asked.filter.startsWith(QUEUE_FORM) && { prefetch },
      };
      return { code: decided.qos as ReasonCode, subscription, request: asked, fresh };
    });
  }

  /**
   * Returns the offset of the first stored message that a new subscription may receive. Normally
   * that is the next message to be published.
   *
   * A subscription that replaces a QoS 1 or 2 subscription keeps the old offset. Otherwise a
   * restart would lose the old subscription's undelivered messages.
   */
  #owedFrom(replaced: StoredSubscription | undefined): Offset {
    return replaced !== undefined && replaced.qos > 0
      ? replaced.logOffset
      : this.broadcastLog.store.next();
  }

  /** A position is undefined if none was saved. */
  async #positions(
    session: Session,
    granted: readonly Grantable[],
  ): Promise<Map<AppendChannel, Standing | undefined>> {
    const positions = new Map<AppendChannel, Standing | undefined>();
    for (const { subscription: { filter } } of granted) {
      if (!isPlain(filter)) continue;
      for (const channel of this.routes.touched(filter)) {
        if (channel.kind !== "append" || positions.has(channel)) continue;
        if (channel.consumer(session) !== undefined) continue;
        const offset = session.lifetime.inherited?.get(channel.name) ??
          await this.#position(session, channel);
        positions.set(channel, offset === undefined ? undefined : { offset });
      }
    }
    return positions;
  }

  async #position(session: Session, channel: AppendChannel): Promise<Offset | undefined> {
    // A stored session that was resumed with an expiry of 0 still has its stored positions.
    if (!session.lifetime.hasPositions) return undefined;
    const stored = await channel.store.position(sessionReader(session.clientId));
    return stored?.offset;
  }

  /**
   * Saves the offset at which a persistent session starts to read each newly subscribed append
   * channel. This happens before the SUBACK. Otherwise a restart could choose a later start and
   * skip messages.
   */
  async #storeStarts(
    session: Session,
    positions: Map<AppendChannel, Standing | undefined>,
  ): Promise<Refusal | undefined> {
    if (!session.lifetime.stored) return undefined;
    const starts = [...positions].filter(([, position]) => position === undefined);
    try {
      await Promise.all(starts.map(([channel]) => {
        const start = channel.standingAt(channel.start);
        positions.set(channel, start);
        return channel.store.savePosition({
          reader: sessionReader(session.clientId),
          ...start,
          expiry: session.lifetime.expiry,
          lastSeen: this.context.clock.wall(),
        }, "answering");
      }));
      return undefined;
    } catch (error) {
      return this.#notStored(error);
    }
  }

  async #openGroups(shared: readonly FilterRequest[]): Promise<Refusal | undefined> {
    try {
      for (const { filter, retainHandling } of shared) {
        await this.groups.open(filter, retainHandling === 2);
      }
      return undefined;
    } catch (error) {
      return this.#notStored(error);
    }
  }

  #notStored(error: unknown): Refusal {
    if (!(error instanceof StorageFailure)) throw error;
    return {
      code: error.kind === "full" ? Reason.QuotaExceeded : Reason.ImplementationSpecificError,
      reason: error.message,
    };
  }

  /**
   * Stores the granted subscriptions, and the start positions of newly created shared
   * subscriptions, in one write. Then waits for the flush of all that the SUBACK promises.
   */
  async #save(
    session: Session,
    granted: readonly Grantable[],
    found: readonly GroupImage[],
    positions: ReadonlyMap<AppendChannel, unknown>,
  ): Promise<Refusal | undefined> {
    if (granted.length === 0) return undefined;
    const put = granted.map(({ subscription }) => subscription);
    const groupStarts = () => put.map(({ filter }) => this.groups.flushed(filter));
    try {
      if (!session.lifetime.stored) await allFlushed(groupStarts());
      else {
        const change = { clientId: session.clientId, put, drop: [], found, end: [] };
        await this.#change(session, change, () => [
          ...groupStarts(),
          ...positions.keys().map(({ provider }) => provider.flushes?.all()),
        ]);
      }
      return undefined;
    } catch (error) {
      return this.#notStored(error);
    }
  }

  /**
   * Stores a change of the session's subscriptions, and waits for its flush and for `others`. If a
   * flush fails, the change is undone.
   * @throws StorageFailure
   */
  async #change(
    session: Session,
    change: SubscriptionChange,
    others: () => (Promise<unknown> | undefined)[] = () => [],
  ): Promise<void> {
    const { store, store: { flushes } } = this;
    try {
      await store.resubscribe(change, "answering");
      if (flushes !== undefined && !isRepeat(session, change)) flushes.wrote(session);
    } catch (error) {
      const full = error instanceof StorageFailure && error.kind === "full";
      if (!full || !isRepeat(session, change)) throw error;
    }
    try {
      await allFlushed([flushes?.of(session), ...others()]);
    } catch (error) {
      await store.resubscribe(this.#undoing(session, change), "answering");
      flushes?.wrote(session);
      throw error;
    }
  }

  #undoing({ subscriptions }: Session, change: SubscriptionChange): SubscriptionChange {
    const filters = [...new Set([...change.put.map(({ filter }) => filter), ...change.drop])];
    return {
      clientId: change.clientId,
      put: filters.flatMap((filter) => subscriptions.get(filter) ?? []),
      drop: filters.filter((filter) => !subscriptions.has(filter)),
      found: change.end.map((name) => this.shares.image(name)),
      end: change.found.map(({ name }) => name),
    };
  }

  // ---------------------------------------------------------------------------------- unsubscribe

  /** If the removal cannot be stored, the client stays subscribed. */
  async unsubscribe(session: Session, filters: readonly string[]): Promise<ReasonCode[]> {
    const held = filters.filter((filter) => session.subscriptions.has(filter));
    const shared = session.lifetime.stored ? held.filter(isShared) : [];
    const unlock = await this.shares.lock(shared);
    try {
      const end = this.shares.lastOf(session, shared);
      if (!await this.#saveWithout(session, new Set(held), end)) {
        return filters.map(() => Reason.ImplementationSpecificError);
      }
      const codes = filters.map((filter) =>
        this.joins.forget(session, filter) ? Reason.Success : Reason.NoSubscriptionExisted
      );
      this.shares.ended(end);
      return codes;
    } finally {
      unlock();
    }
  }

  /**
   * Resolves to false if the write or its flush fails.
   * @param end the shared subscription groups to delete, because this session was their last
   *   persistent member
   */
  async #saveWithout(
    session: Session,
    gone: ReadonlySet<string>,
    end: readonly string[],
  ): Promise<boolean> {
    if (!session.lifetime.stored || gone.size === 0) return true;
    const { clientId } = session;
    try {
      await this.#change(session, { clientId, put: [], drop: [...gone], found: [], end });
      return true;
    } catch (error) {
      if (!(error instanceof StorageFailure)) throw error;
      return false;
    }
  }

  // ----------------------------------------------------------------------------------------- start

  refusalNow(session: Session, subscription: StoredSubscription): Refusal | undefined {
    return this.#admission.refusalNow(session, subscription);
  }
}

/** Most clients repeat their subscriptions at every connect, and those are stored already. */
function isRepeat({ subscriptions }: Session, { put, drop, found }: SubscriptionChange): boolean {
  return drop.length === 0 && found.length === 0 &&
    put.every((each) => isSameSubscription(each, subscriptions.get(each.filter)));
}

function isSameSubscription(
  asked: StoredSubscription,
  held: StoredSubscription | undefined,
): boolean {
  return held !== undefined && asked.qos === held.qos && asked.noLocal === held.noLocal &&
    asked.retainAsPublished === held.retainAsPublished && asked.identifier === held.identifier &&
    asked.prefetch === held.prefetch &&
    JSON.stringify(asked.partitions) === JSON.stringify(held.partitions);
}
