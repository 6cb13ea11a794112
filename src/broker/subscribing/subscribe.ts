import type { SessionStore, StoredSubscription } from "../../storage/contract.ts";
import type { Headers, Offset } from "../../storage/record.ts";
import type { Context } from "../context.ts";
import {
  FilterAdmission,
  type FilterRequest,
  isShared,
  SubscribeProtocolError,
} from "./filter_admission.ts";
import type { BroadcastLog } from "../broadcast/log.ts";
import { Reason, type ReasonCode, type Refusal } from "../refusals/reason.ts";
import { traceRefusal } from "../refusals/refusing.ts";
import type { Routes } from "../routes.ts";
import type { Session } from "../session/session.ts";
import type { Shares } from "../share/shares.ts";
import { sharedInner } from "../../topics/filter.ts";
import type { Channel } from "../channels/channel.ts";
import type { Grantable, Joins } from "./joins.ts";
import { FlushedBatch } from "./flushed_batch.ts";
import { filtersOf, type FirstWrite, SubscriptionWrites } from "./subscription_writes.ts";
import type { ConsumerGroups } from "../channels/groups/consumer_groups.ts";

export { type FilterRequest, SubscribeProtocolError } from "./filter_admission.ts";
import { admitsFilter, OUT_OF_MEMORY } from "../memory_use.ts";
import { QUEUE_FORM } from "../../topics/queue_filter.ts";

export interface SubscribeRequest {
  readonly filters: readonly FilterRequest[];
  readonly identifier: number | undefined;
  readonly userProperties: Headers | undefined;
  readonly answer: SubscribeAnswer;
}

/**
 * Sends the SUBACK. It gets one reason code for each filter, and the Reason String of the first
 * refusal.
 */
type SubscribeAnswer = (codes: readonly ReasonCode[], reason: string | undefined) => void;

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

/** What a session would hold with the filters that have been granted, but are not yet in effect. */
interface FilterTally {
  /** The number of slices of each. The existing filters are not copied, because there may be very many. */
  readonly granted: Map<string, number>;
  held: number;
  slices: number;
}

function tallyOf({ subscriptions, slices }: Session): FilterTally {
  return { granted: new Map(), held: subscriptions.size, slices };
}

function keepsOffset(replaced: StoredSubscription | undefined, qos: number): boolean {
  return replaced !== undefined && (replaced.qos > 0 || qos === 0);
}

/** Returns true if one of the requests' subscriptions may begin at the end of the broadcast log. */
export function beginsAtEnd(
  { subscriptions }: Session,
  requests: readonly SubscribeRequest[],
): boolean {
  return requests.some(({ filters }) =>
    filters.some(({ filter, qos }) => !keepsOffset(subscriptions.get(filter), qos))
  );
}

function isGranted(outcome: Grantable | Refusal): outcome is Grantable {
  return !("reason" in outcome);
}

/**
 * Handles SUBSCRIBE and UNSUBSCRIBE. It decides which filters are granted, and stores the change
 * before the client is answered.
 */
export class Subscriptions {
  readonly #admission: FilterAdmission;
  readonly #writes: SubscriptionWrites;
  readonly #tooMany: Refusal;
  /**
   * The sessions for which a "too many subscriptions" refusal has already been logged. The refusal
   * is not logged again until the session has added a subscription.
   */
  readonly #full = new WeakSet<Session>();

  /** @param synced true if any provider has `flushes` */
  constructor(
    private readonly context: Context,
    private readonly routes: Routes<Channel>,
    private readonly broadcastLog: BroadcastLog,
    private readonly shares: Shares,
    private readonly groups: ConsumerGroups,
    private readonly joins: Joins,
    store: SessionStore,
    private readonly synced: boolean,
  ) {
    this.#writes = new SubscriptionWrites(context, routes, shares, groups, store, joins.appends);
    this.#admission = new FilterAdmission(routes, context.limits, joins.system);
    this.#tooMany = {
      code: Reason.QuotaExceeded,
      reason: `more filters than limits.max_subscriptions (${context.limits.maxSubscriptions})`,
    };
  }

  // ------------------------------------------------------------------------------------ subscribe

  /** Returns true if the packets behind this one could share its flush or its replay. */
  gainsByBatch({ lifetime }: Session, added: readonly FilterRequest[]): boolean {
    return this.synced && (lifetime.stored || added.some(({ filter }) => isShared(filter))) ||
      added.some(({ filter }) => this.joins.appends.replays(filter));
  }

  /**
   * Carries out SUBSCRIBEs one after another. They share only their flush and their replay.
   * @param storeOlder stores the messages that were sent before they are in the broadcast log
   * @throws SubscribeProtocolError if the connection must be closed
   */
  async subscribe(
    session: Session,
    requests: readonly SubscribeRequest[],
    between: () => Promise<boolean>,
    storeOlder: () => Promise<unknown> | undefined,
  ): Promise<void> {
    if (session.link === undefined || session.ended) return;
    const batch = requests.length > 1 ? await this.#flushTogether(session, requests) : undefined;
    try {
      for (const [place, request] of requests.entries()) {
        if (place > 0 && !await between()) return;
        await this.#subscribe(session, request, storeOlder, batch);
      }
    } finally {
      if (batch !== undefined) await this.#endBatch(session, batch);
    }
  }

  /** Returns undefined if that fails. Each request then gets its own attempt, and its own answer. */
  async #flushTogether(
    session: Session,
    requests: readonly SubscribeRequest[],
  ): Promise<FlushedBatch | undefined> {
    const tally = tallyOf(session);
    const firsts = new Map<string, Grantable>();
    try {
      for (const request of requests) {
        for (const each of this.#decide(session, request, tally).filter(isGranted)) {
          if (!firsts.has(each.request.filter)) firsts.set(each.request.filter, each);
        }
      }
    } catch (error) {
      // That request throws again at its turn, when the earlier ones have their answers.
      if (!(error instanceof SubscribeProtocolError)) throw error;
    }
    if (firsts.size === 0) return undefined;
    const granted = [...firsts.values()];
    const starts = await this.#writes.starts(session, granted);
    this.joins.appends.expect(session, granted, starts);
    const write = await this.#writes.flushSubscriptions(session, granted, starts);
    const batch = new FlushedBatch(granted, starts, write);
    if (write.refusal === undefined) return batch;
    await this.#endBatch(session, batch);
    return undefined;
  }

  /** Takes back what was stored for requests that have not taken effect. */
  async #endBatch(session: Session, { unused, granted, write }: FlushedBatch): Promise<void> {
    const unlock = await this.shares.lock(unused.filter(isShared));
    try {
      if (unused.length > 0) await this.#writes.undo(session, unused, write);
    } finally {
      this.joins.appends.settle(session, granted);
      this.groups.opened(filtersOf(granted).filter(isShared));
      unlock();
    }
  }

  /**
   * Checks and stores the filters of a SUBSCRIBE. Then sends the SUBACK and activates the granted
   * subscriptions, both in one event-loop turn.
   */
  async #subscribe(
    session: Session,
    request: SubscribeRequest,
    storeOlder: () => Promise<unknown> | undefined,
    batch: FlushedBatch | undefined,
  ): Promise<void> {
    if (session.link === undefined || session.ended) return;
    const outcomes = this.#decide(session, request, tallyOf(session));
    let granted = outcomes.filter(isGranted);
    const flushed = batch?.covers(granted) ? batch : undefined;
    const starts = flushed?.starts ?? await this.#writes.starts(session, granted);
    this.joins.appends.expect(session, granted, starts);
    const names = filtersOf(granted).filter(isShared);
    const stores = granted.length > 0 && (session.lifetime.stored || names.length > 0);
    let first: FirstWrite = {};
    if (stores && this.synced) {
      first = flushed?.write ?? await this.#writes.flushSubscriptions(session, granted, starts);
      await storeOlder();
      granted = granted.map((each) => this.#fromNow(session, each));
    }
    let refused = first.refusal;
    const unlock = names.length > 0 ? await this.shares.lock(names) : undefined;
    // The first stored session that joins a shared group creates the group's cursor in the
    // broadcast log.
    const founded = session.lifetime.stored ? this.shares.missing(names) : [];
    try {
      if (stores && (names.length > 0 || !flushed?.isCurrent(granted))) {
        refused ??= await this.#writes.storeSubscriptions(session, granted, starts, founded, first);
      }
      if (refused === undefined) {
        this.shares.founded(founded);
        if (granted.some(({ fresh }) => fresh)) this.#full.delete(session);
      } else await this.#writes.undo(session, filtersOf(granted), first);
      if (refused === undefined || first.deletions !== undefined) batch?.used(filtersOf(granted));
      // If the connection was lost meanwhile, no SUBACK arrives, but the stored subscriptions still
      // apply.
      if (session.ended) return;
      this.#warn(session, request, outcomes, refused);
      this.#answer(outcomes, refused, request.answer);
      if (refused === undefined) {
        this.#warnOfQueue(session, names);
        this.joins.begin(session, request.userProperties, granted, starts);
      }
    } finally {
      if (refused !== undefined) this.joins.appends.settle(session, granted);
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

  #decide(
    session: Session,
    request: SubscribeRequest,
    tally: FilterTally,
  ): (Grantable | Refusal)[] {
    const declared = this.#admission.packet(request.userProperties);
    if ("code" in declared) return request.filters.map(() => declared);
    const declares = declared.partitions?.indices.length ?? 0;
    const { prefetch } = declared;
    const { maxSubscriptions } = this.context.limits;
    const most = Math.max(maxSubscriptions, MOST_AT_ONCE);
    return request.filters.map((asked, place) => {
      const decided = this.#admission.filter(session, asked, declared.partitions);
      if ("reason" in decided) return decided;
      const inner = sharedInner(asked.filter) ?? asked.filter;
      if (session.access?.rules.maySubscribe(inner, asked.filter) === false) {
        session.access.refusedFilter(inner);
        return NO_GRANT;
      }
      const before = session.subscriptions.get(asked.filter);
      const again = tally.granted.get(asked.filter);
      const fresh = before === undefined && again === undefined;
      if (place >= most || (fresh && tally.held >= maxSubscriptions)) return this.#tooMany;
      if (fresh && !admitsFilter(session, asked.filter)) return OUT_OF_MEMORY;
      const replaced = again ?? before?.partitions?.indices.length ?? 0;
      if (declares > replaced && tally.slices + declares - replaced > MOST_SLICES) {
        return TOO_MANY_SLICES;
      }
      tally.slices += declares - replaced;
      tally.granted.set(asked.filter, declares);
      if (fresh) tally.held++;
      const subscription: StoredSubscription = {
        filter: asked.filter,
        qos: decided.qos,
        noLocal: asked.noLocal,
        retainAsPublished: asked.retainAsPublished,
        retainHandling: asked.retainHandling,
        identifier: request.identifier,
        partitions: declared.partitions,
        logOffset: this.#owedFrom(before, decided.qos),
        ...prefetch !== undefined && asked.filter.startsWith(QUEUE_FORM) && { prefetch },
      };
      return { code: decided.qos as ReasonCode, subscription, request: asked, fresh };
    });
  }

  #fromNow({ subscriptions }: Session, granted: Grantable): Grantable {
    const logOffset = this.#owedFrom(
      subscriptions.get(granted.request.filter),
      granted.subscription.qos,
    );
    return { ...granted, subscription: { ...granted.subscription, logOffset } };
  }

  /**
   * Returns the offset of the first stored message that a new subscription may receive. Normally
   * that is the next message to be published.
   *
   * A subscription that replaces a QoS 1 or 2 subscription keeps the old offset. Otherwise a
   * restart would lose the old subscription's undelivered messages. A repeat at QoS 0 is owed nothing,
   * and keeps the offset so that it needs no write.
   */
  #owedFrom(replaced: StoredSubscription | undefined, qos: number): Offset {
    return keepsOffset(replaced, qos) ? replaced!.logOffset : this.broadcastLog.store.next();
  }

  // ---------------------------------------------------------------------------------- unsubscribe

  /** If the removal cannot be stored, the client stays subscribed. */
  unsubscribe(session: Session, filters: readonly string[]): Promise<ReasonCode[]> {
    return this.joins.appends.removing(session, filters, () => this.#unsubscribe(session, filters));
  }

  async #unsubscribe(session: Session, filters: readonly string[]): Promise<ReasonCode[]> {
    const held = filters.filter((filter) => session.subscriptions.has(filter));
    const shared = session.lifetime.stored ? held.filter(isShared) : [];
    const first = await this.#writes.flushRemoval(session, held);
    const unlock = await this.shares.lock(shared);
    try {
      const end = this.shares.lastOf(session, shared);
      if (first.refusal || !await this.#writes.storeRemoval(session, held, end, first)) {
        await this.#writes.undo(session, held, first);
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

  // ----------------------------------------------------------------------------------------- start

  refusalNow(session: Session, subscription: StoredSubscription): Refusal | undefined {
    return this.#admission.refusalNow(session, subscription);
  }
}
