/**
 * Converts the rows that SQLite and PostgreSQL return into the values of the storage contract. A
 * row is an array, and its integers may be Numbers or BigInts.
 */
import { readRanges } from "../../sessions/acknowledged_ranges.ts";
import type { InFlight, JobSketch, Position, StoredSubscription } from "../../contract.ts";
import { readOrigin } from "../../sessions/in_flight.ts";
import type { Offset } from "../../record.ts";
import type {
  ChannelPosition,
  JobsAnswer,
  LoadedSessions,
  StoredHold,
} from "../requests/messages.ts";
import { type MessageRow, packRows } from "../requests/packing.ts";
import { parseWill, storedLogin } from "./session_text.ts";
import { AFTER_MESSAGE } from "./message_sql.ts";

// deno-lint-ignore no-explicit-any
export type SelectedRow = readonly any[];

export const POSITION_COLUMNS = 'reader, "offset", expiry, last_seen, beyond, channel';
export const HOLD_COLUMNS = "channel, client, packet, held_at";
export const SKETCH_COLUMNS = '"offset", topic, timestamp, attempts, last_delivered';

/** Throws for an offset above 2^53-1 instead of rounding it. */
export function exact(value: unknown): Offset {
  const offset = Number(value);
  if (!Number.isSafeInteger(offset)) throw new Error(`stored offset ${value} is out of range`);
  return offset;
}

export function positionOf([reader, offset, expiry, lastSeen, beyond]: SelectedRow): Position {
  return {
    reader,
    offset: exact(offset),
    expiry: Number(expiry),
    lastSeen: BigInt(lastSeen),
    ...readRanges(beyond),
  };
}

export function channelPositionOf(row: SelectedRow): ChannelPosition {
  return { ...positionOf(row), channel: row.at(-1) };
}

export function holdOf([channel, clientId, packetId, heldAt]: SelectedRow): StoredHold {
  return { channel, clientId, packetId: Number(packetId), heldAt: BigInt(heldAt) };
}

export function sketchOf([offset, topic, storedAt, attempts, last]: SelectedRow): JobSketch {
  return {
    offset: exact(offset),
    topic,
    storedAt: BigInt(storedAt),
    attempts: Number(attempts),
    lastDelivered: BigInt(last),
  };
}

/** A job's row has its attempts and its first and last delivery after the message. */
export function jobsOf(rows: readonly SelectedRow[]): JobsAnswer {
  return {
    records: packRows(rows as readonly MessageRow[]),
    attempts: rows.map((row) => row[AFTER_MESSAGE]),
    firstDelivered: rows.map((row) => BigInt(row[AFTER_MESSAGE + 1])),
    lastDelivered: rows.map((row) => BigInt(row[AFTER_MESSAGE + 2])),
  };
}

export function inFlightOf([packetId, offset, qos, state, origin]: SelectedRow): InFlight {
  return { packetId, offset: exact(offset), qos, state, ...readOrigin(origin ?? "") };
}

export function sessionOf(
  [clientId, expiry, awaySince, window, will, willDue, login, cursor, beyond]: SelectedRow,
  subscriptions: StoredSubscription[],
  inFlight: InFlight[],
): LoadedSessions["sessions"][number] {
  return {
    record: {
      clientId,
      expiry: Number(expiry),
      awaySince: BigInt(awaySince),
      subscriptions,
      will: parseWill(will),
      ...login !== null && { login: storedLogin(clientId, login) },
      willDue: BigInt(willDue),
      window: Number(window),
    },
    cursor: exact(cursor),
    ...readRanges(beyond),
    inFlight,
  };
}
