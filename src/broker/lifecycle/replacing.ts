import { type GroupImage, isAtBound, type SessionStore } from "../../storage/contract.ts";
import type { LifecycleDependencies } from "./dependencies.ts";
import type { Session } from "../session/session.ts";
import { handedAtEnd, type Returning } from "../share/handed.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import { sessionRecord } from "../broadcast/session_record.ts";

/**
 * The empty client id, which no session has. It is used for store writes that change only shared
 * groups.
 */
const NO_SESSION = "";

/**
 * Manages an old session from the moment its replacement is stored until the CONNACK is sent.
 * Nothing is written for the old session meanwhile. This object keeps the state that the store
 * deletes with it, to write that state back if the CONNACK fails.
 */
export class Replacing {
  private constructor(
    private readonly old: Session,
    private readonly store: SessionStore,
    private readonly deps: LifecycleDependencies,
    /**
     * The shared-subscription deliveries that were stored as requeued before the session's record
     * is deleted.
     */
    readonly rows: readonly Returning[],
    /** Snapshots of the shared groups that end together with the old session. */
    private readonly groups: readonly GroupImage[],
    private readonly unlock: () => void,
  ) {}

  /**
   * Locks the old session's shared groups, stores its deliveries from them as requeued, and stops
   * further writes for it.
   * @throws StorageFailure, and the session is then unchanged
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
    try {
      const rows = await storeReturns(old, store, deletedGroups);
      const groups = deletedGroups.map((name) => shares.image(name));
      old.lifetime.frozen = true;
      return new Replacing(old, store, deps, rows, groups, unlock);
    } catch (error) {
      unlock();
      throw error;
    }
  }

  /**
   * The names of the shared groups whose last durable member is the old session. They are deleted
   * together with its record.
   */
  get ends(): readonly string[] {
    return this.groups.map(({ name }) => name);
  }

  /** Releases the group locks once the new session has the client id. */
  done(): void {
    this.unlock();
  }

  /** Cancels the replacement after the new session has failed. The old session continues. */
  undo(): Promise<void> {
    this.old.lifetime.frozen = false;
    for (const { group, offset } of this.rows) group.rowStale(offset);
    this.unlock();
    return Promise.resolve();
  }

  /**
   * Writes the old session back to the store: its record, its log cursor, its in-flight messages
   * and the cursors of its shared groups.
   */
  async restore(): Promise<void> {
    const { old, store } = this;
    const { clientId } = old;
    const image = logReaders.of(old)?.window.image() ??
      { cursor: this.deps.broadcastLog.end, inFlight: [] };
    const record = sessionRecord(old);
    await store.begin(
      old.lifetime.stored ? record : { ...record, subscriptions: [] },
      image.cursor,
      "answering",
      this.groups,
    );
    if (image.inFlight.length > 0) {
      await store.change({ clientId, put: image.inFlight, drop: [] }, "answering");
    }
  }
}

/**
 * Stores the session's unacknowledged QoS 1 deliveries as requeued in the shared groups that
 * continue to exist. The groups then get them back even if the broker is killed during the
 * replacement.
 */
async function storeReturns(
  old: Session,
  store: SessionStore,
  deletedGroups: readonly string[],
): Promise<readonly Returning[]> {
  const reader = logReaders.of(old);
  if (!old.lifetime.stored || reader === undefined) return [];
  const rows = handedAtEnd(reader.window).returning
    .filter(({ group }) => group.kept && !deletedGroups.includes(group.name));
  if (rows.length === 0) return rows;
  const returned = rows.map(({ group, offset }) => ({ group: group.name, offset }));
  try {
    await store.end(NO_SESSION, "answering", { end: [], returned });
    return rows;
  } catch (error) {
    // Storage is full, including its reserve. The deliveries are dropped with the session, and
    // counted.
    if (isAtBound(error)) return [];
    throw error;
  }
}
