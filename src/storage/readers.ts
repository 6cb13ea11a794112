import { type Nanoseconds, NANOSECONDS_PER_MS } from "../platform/clock.ts";
import {
  BROADCAST_LOG,
  type ChannelImage,
  type Position,
  type SessionImage,
  sessionReader,
  type StoreKind,
} from "./contract.ts";
import type { Offset } from "./record.ts";

const SESSION_PREFIX = sessionReader("");

/**
 * Returns true if a position belongs to an expired session and can be deleted. That is the case if
 * no session exists for the client id and the expiry has passed since `lastSeen`. A session with
 * expiry 0 ends with its connection. Positions of bridges and groups never expire here.
 * @param maxExpiry the current maximum expiry in seconds, which may be lower than the stored expiry
 */
export function readerEnded(
  position: Position,
  held: (clientId: string) => boolean,
  now: Nanoseconds,
  maxExpiry: number,
): boolean {
  const { reader, lastSeen } = position;
  const expiry = Math.min(position.expiry, maxExpiry);
  if (!reader.startsWith(SESSION_PREFIX)) return false;
  if (held(reader.slice(SESSION_PREFIX.length))) return false;
  return expiry === 0 || lastSeen + BigInt(expiry) * 1000n * NANOSECONDS_PER_MS < now;
}

/**
 * Returns the reader name under which the positions of `$share/<ShareName>/<filter>` are stored.
 */
export function groupReader(group: string): string {
  return "group:" + group.slice("$share/".length);
}

/**
 * The name of a marker position: new groups of the channel do not start below it. The oldest
 * storage format has no positions for groups of clean sessions, so an upgrade must assume that
 * every stored record was delivered. No real group has this name, because it contains no filter.
 */
export const GROUP_START = "group:$start";

/**
 * Returns the `GROUP_START` marker for a channel that is upgraded from the oldest format. The list
 * is empty unless it is an append channel with records.
 */
export function groupStartMark(
  { name, kind, next, floor }: { name: string; kind: StoreKind; next: Offset; floor: Offset },
): Position[] {
  if (kind !== "append" || name === BROADCAST_LOG || next <= floor) return [];
  return [{ reader: GROUP_START, offset: next, expiry: 0, lastSeen: 0n }];
}

/**
 * Returns the shared group that a reader name refers to, or undefined if the reader is not a group.
 */
export function groupOfReader(reader: string): string | undefined {
  if (reader === GROUP_START) return undefined;
  return reader.startsWith("group:") ? "$share/" + reader.slice("group:".length) : undefined;
}

/**
 * Returns the client id that a reader name refers to, or undefined if the reader is not a session.
 */
export function clientOfReader(reader: string): string | undefined {
  return reader.startsWith(SESSION_PREFIX) ? reader.slice(SESSION_PREFIX.length) : undefined;
}

/**
 * Adds the sessions' cursors to the positions of the broadcast log, which is how snapshots and
 * databases store them. Other channels are returned unchanged.
 */
export function withSessionCursors<Channel extends ChannelImage>(
  channel: Channel,
  sessions: readonly SessionImage[],
): Channel {
  if (channel.name !== BROADCAST_LOG) return channel;
  const cursors = sessions.map(({ record, cursor, acknowledgedRanges }) => ({
    reader: sessionReader(record.clientId),
    offset: cursor,
    acknowledgedRanges,
    expiry: record.expiry,
    lastSeen: record.awaySince,
  }));
  return { ...channel, positions: [...channel.positions, ...cursors] };
}

/** Removes the sessions' cursors from the broadcast log. Any other channel is returned as it is. */
export function withoutSessionCursors<Channel extends ChannelImage>(channel: Channel): Channel {
  if (channel.name !== BROADCAST_LOG) return channel;
  const positions = channel.positions.filter(({ reader }) => !reader.startsWith(SESSION_PREFIX));
  return { ...channel, positions };
}
