import type { Clock } from "../../../platform/time/clock.ts";
import {
  type GroupImage,
  type InFlight,
  type Priority,
  type SessionImage,
  type SessionRecord,
  type SessionRoom,
  type SessionStore,
  StorageFailure,
  type StoredSubscription,
  type SubscriptionChange,
  type WindowChange,
} from "../../contract.ts";
import type { Offset } from "../../record.ts";
import type { ByteCount } from "./byte_count.ts";
import { filterCharge, sessionCharge } from "../../sessions/session_charge.ts";
import { type AcknowledgedRanges, rangesField } from "../../sessions/acknowledged_ranges.ts";

interface StoredSession {
  /** Its subscriptions may be outdated, so read it through `recordOf`. */
  record: SessionRecord;
  /**
   * The current subscriptions by filter, or undefined if the list in `record` is up to date.
   * SUBSCRIBE and UNSUBSCRIBE change only this map, to avoid copying the list.
   */
  changed?: Map<string, StoredSubscription>;
  bytes: number;
  cursor: Offset;
  acknowledgedRanges?: AcknowledgedRanges;
  /** The in-flight deliveries by packet id, in insertion order. */
  readonly inFlight: Map<number, InFlight>;
}

interface StoredGroup {
  cursor: Offset;
  readonly returned: Set<Offset>;
}

/**
 * Stores sessions and shared subscription groups in memory. Each write is synchronous and does all
 * its checks before it changes anything. A group's name is its full topic filter, including
 * `$share`.
 */
export class MemorySessionStore implements SessionStore {
  onGrowth: ((bytes: number) => void) | undefined;
  #sessions = new Map<string, StoredSession>();
  #groups = new Map<string, StoredGroup>();
  /** The number of persistent sessions that subscribe to each `$share/` filter. */
  #members = new Map<string, number>();

  /**
   * `logNext` returns the end of the broadcast log. Higher offsets are rejected, because a snapshot
   * with one would fail to load.
   */
  constructor(
    private readonly count: ByteCount,
    private readonly clock: Clock,
    private readonly logNext: () => Offset,
  ) {}

  bytes(): number {
    let bytes = 0;
    for (const session of this.#sessions.values()) bytes += session.bytes;
    return bytes;
  }

  load(): ReturnType<SessionStore["load"]> {
    const { sessions, groups } = this.copy();
    const now = this.clock.wall();
    // Sessions that were connected when the broker stopped count as offline from now.
    const away = sessions.map((image) =>
      image.record.awaySince === 0n
        ? { ...image, record: { ...image.record, awaySince: now } }
        : image
    );
    return Promise.resolve({ sessions: away, groups });
  }

  begin(
    record: SessionRecord,
    cursor: Offset,
    _priority: Priority,
    groups: readonly GroupImage[] = [],
    room?: SessionRoom,
    end: readonly string[] = [],
  ): Promise<void> {
    if (cursor > this.logNext()) return aheadOfLog(record.clientId, cursor);
    const bytes = sessionCharge(record);
    const old = this.#sessions.get(record.clientId);
    const refusal = this.#charge(bytes - (old?.bytes ?? 0), room);
    if (refusal !== undefined) return refusal;
    if (old !== undefined) {
      this.#forget(old);
      this.#endGroupsLeftBy(recordOf(old));
    }
    this.#keep({ record, bytes, cursor, inFlight: new Map() });
    for (const group of groups) this.#found(group);
    for (const name of end) this.#groups.delete(name);
    return Promise.resolve();
  }

  save(
    record: SessionRecord,
    _priority: Priority,
    groups?: { readonly found: readonly GroupImage[]; readonly end: readonly string[] },
    room?: SessionRoom,
  ): Promise<void> {
    const session = this.#sessions.get(record.clientId);
    if (session === undefined) return notHeld(record.clientId);
    const bytes = sessionCharge(record);
    const refusal = this.#charge(bytes - session.bytes, room);
    if (refusal !== undefined) return refusal;
    this.#countMembers(recordOf(session), -1);
    // A client that reconnects with a smaller Receive Maximum may still have more messages in
    // flight than that.
    const used = session.inFlight.size;
    session.record = record.window < used ? { ...record, window: used } : record;
    session.bytes = bytes;
    this.#countMembers(record, 1);
    for (const name of groups?.end ?? []) this.#groups.delete(name);
    for (const group of groups?.found ?? []) this.#found(group);
    return Promise.resolve();
  }

  resubscribe(
    { clientId, put, drop, found, end }: SubscriptionChange,
    _priority: Priority,
  ): Promise<void> {
    const session = this.#sessions.get(clientId);
    if (session === undefined) return notHeld(clientId);
    const { expiry, subscriptions } = session.record;
    const held = session.changed ??= new Map(subscriptions.map((each) => [each.filter, each]));
    const gone = new Set(drop.filter((filter) => held.has(filter)));
    const fresh = new Set(
      put.map(({ filter }) => filter).filter((filter) => !held.has(filter) || gone.has(filter)),
    );
    let growth = 0;
    for (const filter of gone) growth -= filterCharge(filter);
    for (const filter of fresh) growth += filterCharge(filter);
    const refusal = this.#charge(growth);
    if (refusal !== undefined) return refusal;
    session.bytes += growth;
    for (const filter of gone) held.delete(filter);
    for (const each of put) held.set(each.filter, each);
    for (const filter of gone) this.#countMember(filter, expiry, -1);
    for (const filter of fresh) this.#countMember(filter, expiry, 1);
    for (const name of end) this.#groups.delete(name);
    for (const group of found) this.#found(group);
    return Promise.resolve();
  }

  end(
    clientId: string,
    _priority: Priority,
    groups?: {
      readonly end: readonly string[];
      readonly returned: readonly { readonly group: string; readonly offset: Offset }[];
    },
  ): Promise<void> {
    const session = this.#sessions.get(clientId);
    if (session !== undefined) {
      this.#forget(session);
      this.count.adjust(-session.bytes);
    }
    for (const { group, offset } of groups?.returned ?? []) {
      this.#groups.get(group)?.returned.add(offset);
    }
    for (const name of groups?.end ?? []) this.#groups.delete(name);
    return Promise.resolve();
  }

  change(change: WindowChange, _priority: Priority): Promise<void> {
    const session = this.#sessions.get(change.clientId);
    if (session === undefined) return notHeld(change.clientId);
    const next = this.logNext();
    if (change.cursor !== undefined && change.cursor > next) {
      return aheadOfLog(change.clientId, change.cursor);
    }
    for (const { offset, channel } of change.put) {
      if (channel === undefined && offset >= next) return aheadOfLog(change.clientId, offset);
    }
    const dropped = change.drop.filter(({ packetId, offset }) =>
      session.inFlight.get(packetId)?.offset === offset
    );
    const freed = new Set(dropped.map(({ packetId }) => packetId));
    const added = change.put.filter(({ packetId }) =>
      !session.inFlight.has(packetId) || freed.has(packetId)
    );
    if (
      added.length > 0 &&
      session.inFlight.size - freed.size + added.length > session.record.window
    ) {
      return refused(`the window of session ${change.clientId} is full`);
    }
    for (const packetId of freed) session.inFlight.delete(packetId);
    for (const entry of change.put) session.inFlight.set(entry.packetId, entry);
    if (change.cursor !== undefined) {
      session.cursor = change.cursor;
      session.acknowledgedRanges = change.acknowledgedRanges;
    }
    for (const { name, cursor } of change.groups ?? []) {
      const group = this.#groups.get(name);
      // The members' writes can arrive in any order, so never move the cursor backwards.
      if (group !== undefined) group.cursor = Math.max(group.cursor, cursor);
    }
    for (const { group, offset } of change.taken ?? []) {
      this.#groups.get(group)?.returned.delete(offset);
    }
    return Promise.resolve();
  }

  /** There is no priority to raise, because writes to memory are never queued. */
  raisePriority(_clientId: string): void {}
  restorePriority(_clientId: string): void {}

  copy(): { readonly sessions: readonly SessionImage[]; readonly groups: readonly GroupImage[] } {
    const sessions: SessionImage[] = [];
    for (const session of this.#sessions.values()) {
      const { cursor, acknowledgedRanges, inFlight } = session;
      sessions.push({
        record: recordOf(session),
        cursor,
        ...rangesField(acknowledgedRanges),
        inFlight: [...inFlight.values()],
      });
    }
    const groups: GroupImage[] = [];
    for (const [name, { cursor, returned }] of this.#groups) {
      groups.push({ name, cursor, returned: [...returned] });
    }
    return { sessions, groups };
  }

  /** Loads a snapshot into the empty store, without checking the size limit. */
  restore(sessions: readonly SessionImage[], groups: readonly GroupImage[]): void {
    for (const { record, cursor, acknowledgedRanges, inFlight } of sessions) {
      const bytes = sessionCharge(record);
      const byId = new Map(inFlight.map((entry) => [entry.packetId, entry]));
      this.#keep({ record, bytes, cursor, acknowledgedRanges, inFlight: byId });
      this.count.adjust(bytes);
    }
    for (const group of groups) this.#found(group);
  }

  #charge(bytes: number, room?: SessionRoom): Promise<void> | undefined {
    const { count } = this;
    if (bytes > 0) this.onGrowth?.(bytes);
    if (count.charge(bytes, 0, room === "reserve" ? count.reserveBytes : 0)) return undefined;
    return Promise.reject(new StorageFailure("full", "the session provider is full"));
  }

  #keep(session: StoredSession): void {
    this.#sessions.set(session.record.clientId, session);
    this.#countMembers(recordOf(session), 1);
  }

  #forget(session: StoredSession): void {
    this.#sessions.delete(session.record.clientId);
    this.#countMembers(recordOf(session), -1);
  }

  #found(group: GroupImage): void {
    this.#groups.set(group.name, { cursor: group.cursor, returned: new Set(group.returned) });
  }

  /** Only persistent sessions count, because a group is stored only while it has such a member. */
  #countMembers(record: SessionRecord, by: 1 | -1): void {
    for (const { filter } of record.subscriptions) this.#countMember(filter, record.expiry, by);
  }

  #countMember(filter: string, expiry: number, by: 1 | -1): void {
    if (expiry === 0 || !filter.startsWith("$share/")) return;
    const members = (this.#members.get(filter) ?? 0) + by;
    if (members > 0) this.#members.set(filter, members);
    else this.#members.delete(filter);
  }

  #endGroupsLeftBy(record: SessionRecord): void {
    for (const { filter } of record.subscriptions) {
      if (filter.startsWith("$share/") && !this.#members.has(filter)) this.#groups.delete(filter);
    }
  }
}

function recordOf(session: StoredSession): SessionRecord {
  if (session.changed !== undefined) {
    session.record = { ...session.record, subscriptions: [...session.changed.values()] };
    session.changed = undefined;
  }
  return session.record;
}

function notHeld(clientId: string): Promise<never> {
  return refused(`the session of ${clientId} is not kept`);
}

function aheadOfLog(clientId: string, offset: Offset): Promise<never> {
  return refused(`session ${clientId} would point at ${offset}, which the broadcast log never had`);
}

function refused(message: string): Promise<never> {
  return Promise.reject(new StorageFailure("failed", message));
}
