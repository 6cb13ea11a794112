import { type GroupImage, isAtBound, type SessionStore } from "../../storage/contract.ts";
import type { LifecycleDependencies } from "./dependencies.ts";
import type { Session } from "../session/session.ts";
import { handedAtEnd, type Returning } from "../share/handed.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import { sessionRecord } from "../broadcast/session_record.ts";

/** A client id that nobody has: what is written under it concerns no session. */
const NO_SESSION = "";

/**
 * A session whose successor is being stored and has no CONNACK yet: nothing of it is written, and
 * everything that the store forgets with it is known here, to be written back.
 */
export class Replacing {
  private constructor(
    private readonly old: Session,
    private readonly store: SessionStore,
    private readonly deps: LifecycleDependencies,
    /** Deliveries of shared groups that were stored as returned before the record goes. */
    readonly rows: readonly Returning[],
    /** Groups that end with it, as they are. */
    private readonly groups: readonly GroupImage[],
    private readonly unlock: () => void,
  ) {}

  /** @throws StorageFailure; the session is then as it was */
  static async begin(
    old: Session,
    store: SessionStore,
    deps: LifecycleDependencies,
  ): Promise<Replacing> {
    const { shares } = deps;
    const names = [...old.subscriptions.keys()].filter((filter) => filter.startsWith("$share/"));
    const unlock = await shares.lock(names);
    const closeReason = old.lifetime.stored ? shares.lastOf(old, names) : [];
    try {
      const rows = await storeReturns(old, store, closeReason);
      const groups = closeReason.map((name) => shares.image(name));
      old.lifetime.frozen = true;
      return new Replacing(old, store, deps, rows, groups, unlock);
    } catch (error) {
      unlock();
      throw error;
    }
  }

  /** Groups whose last member that outlives its connection it is: they end with its record. */
  get ends(): readonly string[] {
    return this.groups.map(({ name }) => name);
  }

  /** The successor owns the client id. */
  done(): void {
    this.unlock();
  }

  /** The successor came to nothing: the session goes on. */
  undo(): Promise<void> {
    this.old.lifetime.frozen = false;
    for (const { group, offset } of this.rows) group.rowStale(offset);
    this.unlock();
    return Promise.resolve();
  }

  /** Writes the session back whole: record, cursor, window, the cursors of its groups. */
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

/** QoS 1 deliveries of groups that go on: theirs again, should the broker be killed in between. */
async function storeReturns(
  old: Session,
  store: SessionStore,
  closeReason: readonly string[],
): Promise<readonly Returning[]> {
  const reader = logReaders.of(old);
  if (!old.lifetime.stored || reader === undefined) return [];
  const rows = handedAtEnd(reader.window).returning
    .filter(({ group }) => group.kept && !closeReason.includes(group.name));
  if (rows.length === 0) return rows;
  const returned = rows.map(({ group, offset }) => ({ group: group.name, offset }));
  try {
    await store.end(NO_SESSION, "answering", { end: [], returned });
    return rows;
  } catch (error) {
    // No room even in the reserve: they are dropped with the session, and counted.
    if (isAtBound(error)) return [];
    throw error;
  }
}
