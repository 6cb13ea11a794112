import { willText } from "../../../database/columns/session_text.ts";
import type { DatabaseSync } from "node:sqlite";
import {
  BROADCAST_LOG,
  type GroupImage,
  type Position,
  sessionReader,
  type SessionRecord,
  type StorageImage,
  type SubscriptionChange,
  type WindowChange,
} from "../../../contract.ts";
import type { Offset } from "../../../record.ts";
import type { LoadedSessions, Write } from "../../../database/requests/messages.ts";
import { prepareAll, type Statements } from "../connection/connection.ts";
import { willWithChecksum } from "../../checksums/session_checksums.ts";
import { BrokenInvariant, reportDamage } from "../../errors/damage.ts";
import { storedSessions } from "../reads/session_reads.ts";
import type { StoredChannels } from "./stored_channels.ts";
import { IN_BROADCAST_LOG, NEEDS_LOG_RECORD, originText } from "../../../sessions/in_flight.ts";
import { WriteRefused } from "./refused.ts";
import { SubscriptionRows } from "./subscription_rows.ts";

interface Positions {
  savePosition(channel: string, position: Position): void;
  dropPosition(channel: string, reader: string): boolean;
}

type SessionWrite = Extract<
  Write,
  {
    op:
      | "beginSession"
      | "saveSession"
      | "resubscribe"
      | "endSession"
      | "changeWindow"
      | "loadSessions";
  }
>;

const SQL = {
  select: "SELECT 1 FROM sessions WHERE client = ?",
  // The `window` column, the limit on in-flight messages, is never set below the number of messages
  // now in flight. A client can reconnect with a smaller limit, and the next startup would refuse a
  // database that exceeds it.
  update: "UPDATE sessions SET expiry = ?, away_since = ?, window = max(?, " +
    "(SELECT count(*) FROM session_inflight WHERE client = sessions.client)), will = ?, " +
    "will_due = ?, login = ? WHERE client = ?",
  insert: "INSERT INTO sessions (expiry, away_since, window, will, will_due, login, client) " +
    "VALUES (?, ?, ?, ?, ?, ?, ?)",
  delete: "DELETE FROM sessions WHERE client = ?",
  selectWindow:
    "SELECT window, (SELECT count(*) FROM session_inflight WHERE client = ?1) AS used " +
    "FROM sessions WHERE client = ?1",
  updateInFlight: "UPDATE session_inflight SET offset = ?, qos = ?, state = ?, share_group = ? " +
    "WHERE client = ? AND packet = ?",
  insertInFlight:
    "INSERT INTO session_inflight (offset, qos, state, share_group, client, packet) " +
    "VALUES (?, ?, ?, ?, ?, ?)",
  deleteInFlight: "DELETE FROM session_inflight WHERE client = ? AND packet = ? AND offset = ?",
  deleteAllInFlight: "DELETE FROM session_inflight WHERE client = ?",
  packetIsTaken: "SELECT 1 FROM session_inflight WHERE client = ? AND packet = ?",
  deliveryIsThere: "SELECT 1 FROM session_inflight WHERE client = ? AND packet = ? AND offset = ?",
  cursorExpiry: "SELECT expiry FROM sessions WHERE client = ?",
  groupIsThere: "SELECT 1 FROM share_groups WHERE name = ?",
  insertGroup: "INSERT INTO share_groups (name, cursor) VALUES (?, ?)",
  // The position never moves back, because writes for the group's members can arrive in any order.
  updateGroup: "UPDATE share_groups SET cursor = max(cursor, ?) WHERE name = ?",
  deleteGroup: "DELETE FROM share_groups WHERE name = ?",
  insertReturned: "INSERT INTO share_returned (share_group, offset) VALUES (?, ?)",
  returnedIsThere: "SELECT 1 FROM share_returned WHERE share_group = ? AND offset = ?",
  deleteReturned: "DELETE FROM share_returned WHERE share_group = ? AND offset = ?",
  deleteAllReturned: "DELETE FROM share_returned WHERE share_group = ?",
};

/** Writes sessions, their in-flight messages and shared subscription groups to the database. */
export class SessionWrites {
  readonly #sql: Statements<typeof SQL>;
  readonly #subscriptions: SubscriptionRows;

  constructor(
    private readonly database: DatabaseSync,
    private readonly channels: StoredChannels,
    private readonly positions: Positions,
  ) {
    this.#sql = prepareAll(database, SQL);
    this.#subscriptions = new SubscriptionRows(database);
  }

  run(write: SessionWrite): unknown {
    switch (write.op) {
      case "beginSession":
        return this.#begin(write);
      case "saveSession":
        return this.#save(write);
      case "resubscribe":
        return this.#resubscribe(write.change);
      case "endSession":
        return this.#end(write);
      case "changeWindow":
        return this.#change(write.change, write.now);
      case "loadSessions":
        return this.#load(write);
      default:
        throw new Error(`unknown write ${JSON.stringify(write)}`);
    }
  }

  /** Stores exported sessions and groups in a new file, in the caller's transaction. */
  import({ sessions, groups }: Pick<StorageImage, "sessions" | "groups">): void {
    for (const group of groups) this.#found(group);
    for (const { record, cursor, acknowledgedRanges, inFlight } of sessions) {
      const { clientId, awaySince: now } = record;
      this.#begin({ op: "beginSession", record, cursor, groups: [], now });
      this.#change({ clientId, put: inFlight, drop: [], cursor, acknowledgedRanges }, now);
    }
  }

  /** Stores a new session, and in the same write removes any old session with that client id. */
  #begin(write: Extract<SessionWrite, { op: "beginSession" }>): void {
    const { record, cursor, groups, end = [], now } = write;
    const { clientId } = record;
    const old = this.#sql.select.get(clientId);
    this.#sql.deleteAllInFlight.run(clientId);
    if (old === undefined) this.#sql.insert.run(...sessionValues(record));
    else {
      const alone = write.endsOnlyThose ? [] : this.#subscriptions.groupsHeldAlone(clientId);
      for (const group of alone) this.#endGroup(group);
      this.#sql.update.run(...sessionValues(record));
    }
    this.#subscriptions.replace(clientId, record.subscriptions);
    for (const group of groups) this.#found(group);
    for (const name of end) this.#endGroup(name);
    this.positions.savePosition(
      BROADCAST_LOG,
      { reader: sessionReader(clientId), offset: cursor, expiry: record.expiry, lastSeen: now },
    );
  }

  #resubscribe({ clientId, put, drop, found, end }: SubscriptionChange): void {
    if (this.#sql.select.get(clientId) === undefined) {
      throw new WriteRefused(`session "${clientId}" is not held`);
    }
    this.#subscriptions.change(clientId, put, drop);
    for (const group of found) this.#found(group);
    for (const name of end) this.#endGroup(name);
  }

  #save({ record, found, end }: Extract<SessionWrite, { op: "saveSession" }>): void {
    const updated = this.#sql.update.run(...sessionValues(record));
    if (Number(updated.changes) === 0) {
      throw new WriteRefused(`session "${record.clientId}" is not held`);
    }
    this.#subscriptions.replace(record.clientId, record.subscriptions);
    for (const group of found) this.#found(group);
    for (const name of end) this.#endGroup(name);
  }

  #end({ clientId, end, returned }: Extract<SessionWrite, { op: "endSession" }>): void {
    this.#sql.delete.run(clientId);
    this.#subscriptions.dropAll(clientId);
    this.#sql.deleteAllInFlight.run(clientId);
    this.positions.dropPosition(BROADCAST_LOG, sessionReader(clientId));
    for (const { group, offset } of returned) {
      // A write of higher priority may have ended the group meanwhile.
      if (this.#sql.groupIsThere.get(group) === undefined) continue;
      if (this.#sql.returnedIsThere.get(group, offset) === undefined) {
        this.#sql.insertReturned.run(group, offset);
      }
    }
    for (const name of end) this.#endGroup(name);
  }

  #found({ name, cursor, returned }: GroupImage): void {
    if (this.#sql.groupIsThere.get(name) !== undefined) return;
    this.#sql.insertGroup.run(name, cursor);
    for (const offset of returned) this.#sql.insertReturned.run(name, offset);
  }

  #endGroup(name: string): void {
    this.#sql.deleteAllReturned.run(name);
    this.#sql.deleteGroup.run(name);
  }

  #change(change: WindowChange, now: bigint): void {
    const { clientId, put, drop, cursor } = change;
    const groups = change.groups ?? [];
    const taken = change.taken ?? [];
    this.#admit(change);
    for (const { packetId, offset } of drop) {
      this.#sql.deleteInFlight.run(clientId, packetId, offset);
    }
    for (const row of put) {
      const values = [
        row.offset,
        row.qos,
        row.state,
        originText(row) || null,
        clientId,
        row.packetId,
      ];
      if (Number(this.#sql.updateInFlight.run(...values).changes) === 0) {
        this.#sql.insertInFlight.run(...values);
      }
    }
    if (cursor !== undefined) {
      const expiry = this.#sql.cursorExpiry.get(clientId)!.expiry as number;
      this.positions.savePosition(BROADCAST_LOG, {
        reader: sessionReader(clientId),
        offset: cursor,
        acknowledgedRanges: change.acknowledgedRanges,
        expiry,
        lastSeen: now,
      });
    }
    for (const group of groups) this.#sql.updateGroup.run(group.cursor, group.name);
    for (const { group, offset } of taken) this.#sql.deleteReturned.run(group, offset);
  }

  /** @throws WriteRefused if the change is not valid. Nothing has been written by then. */
  #admit({ clientId, put, drop }: WindowChange): void {
    const held = this.#sql.selectWindow.get(clientId) as unknown as
      | { window: number; used: number }
      | undefined;
    if (held === undefined) throw new WriteRefused(`session "${clientId}" is not held`);
    if (put.length > 0 && held.used + put.length > held.window) {
      let used = held.used;
      for (const { packetId, offset } of drop) {
        if (this.#sql.deliveryIsThere.get(clientId, packetId, offset) !== undefined) used--;
      }
      for (const { packetId } of put) {
        if (this.#sql.packetIsTaken.get(clientId, packetId) === undefined) used++;
      }
      if (used > held.window) {
        throw new WriteRefused(`the window of session "${clientId}" is full (${held.window})`);
      }
    }
  }

  /**
   * First deletes the inconsistent rows that a crash or a move to another storage provider left
   * behind.
   */
  #load({ now, page }: Extract<SessionWrite, { op: "loadSessions" }>): LoadedSessions {
    if (page?.after === undefined) this.#repair(now);
    return storedSessions(this.database, this.#subscriptions, page);
  }

  #repair(now: bigint): void {
    const log = this.channels.named(BROADCAST_LOG);
    const run = (sql: string, ...values: (string | bigint | number)[]) =>
      this.database.prepare(sql).run(...values);
    const cursors = "SELECT reader FROM positions WHERE channel = ?";
    // A session without a cursor had ended before this broadcast log was written.
    run(`DELETE FROM sessions WHERE 'mqtt:' || client NOT IN (${cursors})`, BROADCAST_LOG);
    run(
      "DELETE FROM positions WHERE channel = ? AND reader LIKE 'mqtt:%' " +
        "AND substr(reader, 6) NOT IN (SELECT client FROM sessions)",
      BROADCAST_LOG,
    );
    run("DELETE FROM session_inflight WHERE client NOT IN (SELECT client FROM sessions)");
    run("DELETE FROM saguin_subscriptions WHERE client NOT IN (SELECT client FROM sessions)");
    run("DELETE FROM share_returned WHERE share_group NOT IN (SELECT name FROM share_groups)");
    run("UPDATE sessions SET away_since = ? WHERE away_since = 0", now);
    this.#refuseImpossible(log?.next);
    run(
      `DELETE FROM session_inflight WHERE ${NEEDS_LOG_RECORD} ` +
        "AND NOT EXISTS (SELECT 1 FROM records WHERE channel = ?1 " +
        "AND records.offset = session_inflight.offset) OR (share_group IS NULL AND offset < " +
        "(SELECT offset FROM positions WHERE channel = ?1 AND reader = 'mqtt:' || client))",
      BROADCAST_LOG,
    );
  }

  #refuseImpossible(logNext: Offset | undefined): void {
    const first = (sql: string, ...values: number[]) => this.database.prepare(sql).get(...values);
    const any = first(`SELECT client FROM session_inflight WHERE ${IN_BROADCAST_LOG} LIMIT 1`);
    if (any !== undefined && logNext === undefined) {
      throw refusedAsDamage(
        `holds messages in flight for session "${any.client}" and no broadcast log`,
      );
    }
    const ahead = first(
      `SELECT client, offset FROM session_inflight WHERE offset >= ? AND ${IN_BROADCAST_LOG} LIMIT 1`,
      logNext ?? 0,
    );
    if (ahead !== undefined) {
      throw refusedAsDamage(
        `session "${ahead.client}" has message ${ahead.offset} in flight, which the broadcast log ` +
          `(next ${logNext}) never held`,
      );
    }
    const over = first(
      "SELECT client, window, count(*) AS used FROM session_inflight JOIN sessions USING (client) " +
        "GROUP BY client HAVING used > window LIMIT 1",
    );
    if (over !== undefined) {
      throw refusedAsDamage(
        `session "${over.client}" has ${over.used} messages in flight in a window of ${over.window}`,
      );
    }
  }
}

function refusedAsDamage(why: string): WriteRefused {
  reportDamage(new BrokenInvariant(why));
  return new WriteRefused(why);
}

function sessionValues(record: SessionRecord): (string | number | bigint | null)[] {
  return [
    record.expiry,
    record.awaySince,
    record.window,
    record.will === undefined ? null : willWithChecksum(willText(record.will)),
    record.willDue,
    record.login === undefined ? null : JSON.stringify(record.login),
    record.clientId,
  ];
}
