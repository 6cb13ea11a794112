import {
  failureOfWrite,
  type GroupImage,
  sessionReader,
  type SessionStore,
  StorageFailure,
  type StoredSubscription,
  type SubscriptionChange,
} from "../../storage/contract.ts";
import { allFlushed } from "../../storage/contract/flushes.ts";
import type { Offset } from "../../storage/record.ts";
import type { Standing } from "../channels/append/acknowledged.ts";
import type { AppendChannel } from "../channels/append/channel.ts";
import type { Channel } from "../channels/channel.ts";
import type { ConsumerGroups } from "../channels/groups/consumer_groups.ts";
import type { Context } from "../context.ts";
import { Reason, type Refusal } from "../refusals/reason.ts";
import type { Routes } from "../routes.ts";
import type { Session } from "../session/session.ts";
import type { Shares } from "../share/shares.ts";
import { isPlain, isShared } from "./filter_admission.ts";
import type { Grantable } from "./joins.ts";

/** Where a session begins in each channel. A position is undefined if none was saved. */
type Starts = Map<AppendChannel, Standing | undefined>;

/**
 * Stores what a SUBSCRIBE or UNSUBSCRIBE changes.
 *
 * With `acknowledge: synced`, a change is written twice. The first write is flushed while no group is
 * locked and nothing has taken effect, so many requests share the flush, and a failed one is easy to
 * undo. The second is the usual write. It has the offsets of the moment at which the change takes
 * effect, so that a restart does not owe the session what was published during the flush.
 */
export class SubscriptionWrites {
  /**
   * The sessions whose current request has been written once, and has yet to take effect. Each has the
   * number of deletions of groups at that time.
   */
  readonly #writtenAhead = new WeakMap<Session, number>();

  constructor(
    private readonly context: Context,
    private readonly routes: Routes<Channel>,
    private readonly shares: Shares,
    private readonly groups: ConsumerGroups,
    private readonly store: SessionStore,
  ) {}

  async starts(session: Session, granted: readonly Grantable[]): Promise<Starts> {
    const starts: Starts = new Map();
    for (const { subscription: { filter } } of granted) {
      if (!isPlain(filter)) continue;
      for (const channel of this.routes.touched(filter)) {
        if (channel.kind !== "append" || starts.has(channel)) continue;
        if (channel.consumer(session) !== undefined) continue;
        const offset = session.lifetime.inherited?.get(channel.name) ??
          await this.#position(session, channel);
        starts.set(channel, offset === undefined ? undefined : { offset });
      }
    }
    return starts;
  }

  async #position(session: Session, channel: AppendChannel): Promise<Offset | undefined> {
    // A stored session that was resumed with an expiry of 0 still has its stored positions.
    if (!session.lifetime.hasPositions) return undefined;
    const stored = await channel.store.position(sessionReader(session.clientId));
    return stored?.offset;
  }

  /** Puts all that the SUBACK will promise on the disks of the providers that are `synced`. */
  async flushSubscriptions(
    session: Session,
    granted: readonly Grantable[],
    starts: Starts,
  ): Promise<Refusal | undefined> {
    const { stored } = session.lifetime;
    const names = filtersOf(granted).filter(isShared);
    try {
      const unlock = await this.shares.lock(names);
      try {
        await this.#storeStarts(session, granted, starts);
        const change = changeOf(session, granted, stored ? this.shares.missing(names) : []);
        if (!isRepeat(session, change)) await this.#writeAhead(session, change);
      } finally {
        unlock();
      }
      await allFlushed([
        stored ? this.store.flushes?.of(session) : undefined,
        ...stored ? starts.keys().map(({ provider }) => provider.flushes?.all()) : [],
        ...names.map((name) => this.groups.flushed(name)),
      ]);
      return undefined;
    } catch (error) {
      return refusalFor(error);
    }
  }

  /**
   * Stores the starts in channels, and then in one write the subscriptions and the groups that they
   * create. The caller holds the locks of those groups.
   */
  async storeSubscriptions(
    session: Session,
    granted: readonly Grantable[],
    starts: Starts,
    found: readonly GroupImage[],
  ): Promise<Refusal | undefined> {
    try {
      await this.#storeStarts(session, granted, starts);
      if (session.lifetime.stored && granted.length > 0) {
        await this.#write(session, changeOf(session, granted, found));
      }
      return undefined;
    } catch (error) {
      return refusalFor(error);
    }
  }

  /**
   * Saves the offset at which a persistent session or a consumer group starts to read each newly
   * subscribed append channel. This happens before the SUBACK. Otherwise a restart could choose a
   * later start and skip messages.
   */
  async #storeStarts(session: Session, granted: readonly Grantable[], starts: Starts) {
    const unsaved = session.lifetime.stored ? [...starts].filter(([, start]) => !start) : [];
    await Promise.all(unsaved.map(([channel]) => {
      const start = channel.standingAt(channel.start);
      starts.set(channel, start);
      return channel.store.savePosition({
        reader: sessionReader(session.clientId),
        ...start,
        expiry: session.lifetime.expiry,
        lastSeen: this.context.clock.wall(),
      }, "answering");
    }));
    for (const { request: { filter, retainHandling } } of granted) {
      if (isShared(filter)) await this.groups.open(filter, retainHandling === 2);
    }
  }

  /** Puts a removal on the disk if the provider is `synced`. Resolves to false if that fails. */
  flushRemoval(session: Session, filters: readonly string[]): Promise<boolean> | true {
    const { flushes } = this.store;
    if (flushes === undefined || !session.lifetime.stored || filters.length === 0) return true;
    // A start deletes a group that this leaves without a member.
    const written = this.#writeAhead(session, removalOf(session, filters, []));
    return failureOfWrite(written.then(() => flushes.of(session))).then((failure) => !failure);
  }

  /**
   * Resolves to false if the write fails.
   * @param end the shared subscription groups to delete, because this session was their last
   *   persistent member
   */
  storeRemoval(
    session: Session,
    filters: readonly string[],
    end: readonly string[],
  ): Promise<boolean> | true {
    if (!session.lifetime.stored || filters.length === 0) return true;
    const written = this.#write(session, removalOf(session, filters, end));
    return failureOfWrite(written).then((failure) => !failure);
  }

  async #writeAhead(session: Session, change: SubscriptionChange): Promise<void> {
    const { flushes } = this.store;
    if (flushes === undefined || !session.lifetime.stored) return;
    await this.store.resubscribe(change, "answering");
    flushes.wrote(session);
    this.#writtenAhead.set(session, this.shares.deletions);
  }

  async #write(session: Session, change: SubscriptionChange): Promise<void> {
    const { store } = this;
    const { clientId, found } = change;
    const writes = [store.resubscribe(change, "answering")];
    const deletions = found.length > 0 ? this.#writtenAhead.get(session) : undefined;
    if (deletions !== undefined) {
      const groups = this.#groupStarts(change);
      writes.push(store.change({ clientId, put: [], drop: [], groups }, "answering"));
    }
    try {
      await Promise.all(writes);
    } catch (error) {
      const full = error instanceof StorageFailure && error.kind === "full";
      if (!full || !isRepeat(session, change)) throw error;
    }
    // A group that was deleted during the flush is in this write alone.
    if (deletions !== undefined && deletions !== this.shares.deletions) await store.flushes?.all();
    // A direct message must not be answered while a power cut could bring the earlier offsets back.
    if (this.#writtenAhead.delete(session)) store.flushes?.wrote(session.outbox);
  }

  /**
   * The first write has created the groups with an earlier position. They begin where their subscription
   * does, unless one has been collecting messages while it waited for room.
   */
  #groupStarts({ put, found }: SubscriptionChange): { name: string; cursor: Offset }[] {
    const created = new Set(found.map(({ name }) => name));
    return put.filter(({ filter }) => created.has(filter) && !this.shares.get(filter)?.awaitsRoom)
      .map(({ filter, logOffset }) => ({ name: filter, cursor: logOffset }));
  }

  /**
   * Call it after a refusal, with the locks of the groups among `filters`. It takes back what was
   * written ahead. If that fails too, the session's next disconnect corrects its record.
   */
  async undo(session: Session, filters: readonly string[]): Promise<void> {
    if (!this.#writtenAhead.delete(session)) return;
    const { clientId, subscriptions } = session;
    const end = this.shares.missing(filters.filter(isShared)).map(({ name }) => name);
    this.shares.deletions += end.length;
    await failureOfWrite(this.store.resubscribe({
      clientId,
      put: filters.flatMap((filter) => subscriptions.get(filter) ?? []),
      drop: filters.filter((filter) => !subscriptions.has(filter)),
      found: [],
      end,
    }, "answering"));
    this.store.flushes?.wrote(session);
  }
}

export function filtersOf(granted: readonly Grantable[]): string[] {
  return granted.map(({ request }) => request.filter);
}

function changeOf(
  { clientId }: Session,
  granted: readonly Grantable[],
  found: readonly GroupImage[],
): SubscriptionChange {
  return {
    clientId,
    put: granted.map(({ subscription }) => subscription),
    drop: [],
    found,
    end: [],
  };
}

function removalOf(
  { clientId }: Session,
  filters: readonly string[],
  end: readonly string[],
): SubscriptionChange {
  return { clientId, put: [], drop: [...new Set(filters)], found: [], end };
}

function refusalFor(error: unknown): Refusal {
  if (!(error instanceof StorageFailure)) throw error;
  return {
    code: error.kind === "full" ? Reason.QuotaExceeded : Reason.ImplementationSpecificError,
    reason: error.message,
  };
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
