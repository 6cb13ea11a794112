import {
  type GroupImage,
  isAtBound,
  type Position,
  sessionReader,
  type SessionStore,
} from "../../storage/contract.ts";
import { flushProviders } from "../../storage/contract/flushes.ts";
import type { AppendChannel } from "../channels/append/channel.ts";
import type { LifecycleDependencies } from "./dependencies.ts";
import type { Session } from "../session/session.ts";
import {
  listAsRequeued,
  type Returning,
  storeGroupPositions,
  unfinishedDeliveries,
} from "../share/unfinished_deliveries.ts";
import { sessionRecord } from "../session/session_record.ts";

/**
 * Replaces a client's old session with a new one, in a way that can be undone until the CONNACK is
 * sent.
 *
 * The new session overwrites the old one in storage. The old session stays in memory, but its
 * changes are no longer saved. If the CONNACK cannot be sent, this object writes the old session
 * from memory back to storage.
 */
export class Replacing {
  /** The positions that `flush` has deleted. */
  readonly #positions = new Map<AppendChannel, Position>();

  /** True if other members may have left the old session's groups during the flush. */
  isUnlocked = false;

  /** True if the old session was stored only for its Will, and that record could not be deleted. */
  leavesWill = false;

  private constructor(
    readonly old: Session,
    private readonly store: SessionStore,
    private readonly deps: LifecycleDependencies,
    /**
     * The messages that the old session got from shared subscriptions and never acknowledged. In
     * storage, they are already back in those subscriptions' queues, for other members.
     */
    readonly rows: readonly Returning[],
    /**
     * Snapshots of the shared subscriptions that are deleted together with the old session. They
     * are written back to storage if the replacement fails.
     */
    private readonly groups: readonly GroupImage[],
    private readonly unlock: () => void,
  ) {}

  /**
   * Prepares to replace the session `old` with a new session of the same client id:
   *
   * 1. Locks the shared subscriptions that `old` is a member of.
   * 2. Stops further storage writes for `old`.
   * 3. Requeues, in storage, the messages that `old` got from them and has not acknowledged.
   *
   * @throws StorageFailure, which leaves the session unchanged
   */
  static async begin(
    old: Session,
    store: SessionStore,
    deps: LifecycleDependencies,
  ): Promise<Replacing> {
    const { shares } = deps;
    const names = [...old.subscriptions.keys()].filter((filter) => filter.startsWith("$share/"));
    const unlock = await shares.lock(names);
    const deletedGroups = old.lifetime.stored ? shares.lastOf(old, names) : [];
    // A group gives a frozen session nothing more, so the returned messages are all that it has.
    old.lifetime.frozen = true;
    try {
      const rows = await storeReturns(old, store, deletedGroups);
      const groups = deletedGroups.map((name) => shares.image(name));
      return new Replacing(old, store, deps, rows, groups, unlock);
    } catch (error) {
      old.lifetime.frozen = false;
      unlock();
      throw error;
    }
  }

  /**
   * The names of the shared subscriptions in which the old session is the last persistent member.
   */
  get ends(): readonly string[] {
    return this.groups.map(({ name }) => name);
  }

  /**
   * Waits until the end of the old session is on the disks of the providers that acknowledge after a
   * flush. Its positions there are deleted first, or a later session would go on from them.
   */
  flush(): Promise<unknown> | undefined {
    const reader = sessionReader(this.old.clientId);
    const read = this.deps.appendChannels.filter(({ provider, store }) =>
      provider.flushes !== undefined && store.hasPosition(reader)
    );
    const flushed = read.length === 0
      ? this.store.flushes?.all()
      : this.#dropAndFlush(read, reader);
    // Only a group that ends needs its lock for an undo. The members of others share the flush.
    this.isUnlocked = flushed !== undefined && this.groups.length === 0;
    if (this.isUnlocked) this.unlock();
    return flushed;
  }

  async #dropAndFlush(channels: readonly AppendChannel[], reader: string): Promise<void> {
    for (const channel of channels) {
      const position = await channel.store.position(reader);
      if (position !== undefined) this.#positions.set(channel, position);
      await channel.store.dropPosition(reader, "answering");
    }
    await flushProviders([this.store, ...channels.map(({ provider }) => provider)]);
  }

  done(): void {
    this.unlock();
  }

  undo(): Promise<void> {
    this.old.lifetime.frozen = false;
    this.unlock();
    return Promise.resolve();
  }

  async restore(): Promise<void> {
    const { old, store } = this;
    const { clientId } = old;
    const image = old.rows?.image() ??
      { cursor: this.deps.broadcastLog.end, inFlight: [] };
    const record = sessionRecord(old);
    // Without its positions, the session could begin beyond records that it is owed.
    for (const [{ store }, position] of this.#positions) {
      await store.savePosition(position, "answering");
    }
    await store.begin(
      old.lifetime.stored ? record : { ...record, subscriptions: [] },
      image.cursor,
      "answering",
      this.groups,
    );
    if (image.inFlight.length > 0) {
      await store.change({ clientId, put: image.inFlight, drop: [] }, "answering");
    }
    store.flushes?.wrote(old);
  }
}

/**
 * Before the session `old` is replaced, puts its unacknowledged QoS 1 messages back into the queues
 * of their shared subscriptions. So other subscribers get these messages even if the broker crashes
 * during the replacement.
 */
async function storeReturns(
  old: Session,
  store: SessionStore,
  deletedGroups: readonly string[],
): Promise<readonly Returning[]> {
  if (!old.lifetime.stored) return [];
  await storeGroupPositions(unfinishedDeliveries(old), deletedGroups, "answering");
  const rows = unfinishedDeliveries(old).returning
    .filter(({ group }) => group.kept && !deletedGroups.includes(group.name));
  if (rows.length === 0) return rows;
  try {
    await listAsRequeued(rows, store, "answering");
    return rows;
  } catch (error) {
    // Storage is full, including its reserve. The deliveries are dropped with the session, and
    // counted.
    if (isAtBound(error)) return [];
    throw error;
  }
}
