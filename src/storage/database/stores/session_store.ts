import type { Clock } from "../../../platform/time/clock.ts";
import {
  DiskFull,
  type Flushes,
  type GroupImage,
  type Priority,
  type SessionPage,
  sessionReader,
  type SessionRecord,
  type SessionRoom,
  type SessionStore,
  type SubscriptionChange,
  type WindowChange,
} from "../../contract.ts";
import type { Offset } from "../../record.ts";
import type { DatabaseAppend } from "./append.ts";
import type { LoadedSessions } from "../requests/messages.ts";
import type { WriteQueue } from "../writes/queue.ts";

export class DatabaseSessions implements SessionStore {
  onGrowth: ((bytes: number) => void) | undefined;

  /**
   * `broadcastLog` caches each session's position. It is undefined if this database does not hold
   * that log.
   */
  constructor(
    private readonly writes: WriteQueue,
    private readonly clock: Clock,
    private readonly broadcastLog: DatabaseAppend | undefined,
    readonly flushes: Flushes | undefined,
  ) {}

  async load(page?: SessionPage): ReturnType<SessionStore["load"]> {
    const request = { op: "loadSessions", now: this.clock.wall(), page } as const;
    const loaded = await this.writes.write<LoadedSessions>("maintenance", request).catch(
      (error) => {
        if (!(error instanceof DiskFull)) throw error;
        return this.writes.write<LoadedSessions>("maintenance", { ...request, diskFull: true });
      },
    );
    const cursors = this.broadcastLog?.positions;
    if (page?.after === undefined) cursors?.clear();
    for (const { record, cursor } of loaded.sessions) {
      cursors?.set(sessionReader(record.clientId), cursor);
    }
    if (loaded.sessions.length !== page?.most) return loaded;
    return { ...loaded, last: loaded.sessions.at(-1)!.record.clientId };
  }

  async begin(
    record: SessionRecord,
    cursor: Offset,
    priority: Priority,
    groups: readonly GroupImage[] = [],
    room?: SessionRoom,
    end: readonly string[] = [],
  ): Promise<void> {
    const { clientId } = record;
    this.onGrowth?.(0);
    const endsOnlyThose = this.flushes !== undefined;
    await this.writes.write(
      priority,
      {
        op: "beginSession",
        record,
        cursor,
        groups,
        end,
        endsOnlyThose,
        room,
        now: this.clock.wall(),
      },
      clientId,
    );
    this.broadcastLog?.positions.set(sessionReader(clientId), cursor);
  }

  save(
    record: SessionRecord,
    priority: Priority,
    groups?: { readonly found: readonly GroupImage[]; readonly end: readonly string[] },
    room?: SessionRoom,
  ): Promise<void> {
    const { found = [], end = [] } = groups ?? {};
    this.onGrowth?.(0);
    return this.writes.write(
      priority,
      { op: "saveSession", record, found, end, room },
      record.clientId,
    );
  }

  resubscribe(change: SubscriptionChange, priority: Priority): Promise<void> {
    this.onGrowth?.(0);
    return this.writes.write(priority, { op: "resubscribe", change }, change.clientId);
  }

  async end(
    clientId: string,
    priority: Priority,
    groups?: {
      readonly end: readonly string[];
      readonly returned: readonly { readonly group: string; readonly offset: Offset }[];
    },
  ): Promise<void> {
    const { end = [], returned = [] } = groups ?? {};
    await this.writes.write(priority, { op: "endSession", clientId, end, returned }, clientId);
    this.broadcastLog?.positions.delete(sessionReader(clientId));
  }

  async change(change: WindowChange, priority: Priority): Promise<void> {
    const { clientId, cursor } = change;
    await this.writes.write(
      priority,
      { op: "changeWindow", change, now: this.clock.wall() },
      clientId,
    );
    if (cursor !== undefined) this.broadcastLog?.positions.set(sessionReader(clientId), cursor);
  }

  raisePriority(clientId: string): void {
    this.writes.sessions.raisePriority(clientId);
  }

  restorePriority(clientId: string): void {
    this.writes.sessions.restorePriority(clientId);
  }
}
