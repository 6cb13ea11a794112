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
 * Whether a stored position belongs to a session that is over, so that it is dropped: no session is
 * held under its client id, and its expiry passed, counted from when the session was last seen. An expiry
 * of 0 ended with its connection. A bridge states none and is never swept.
 * @param maxExpiry the longest expiry in seconds that applies now, which may be lower than the stored one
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

/** The name under which the positions of `$share/<ShareName>/<filter>` are stored. */
export function groupReader(group: string): string {
  return "group:" + group.slice("$share/".length);
}

/**
 * The name of a position that belongs to no reader: new groups of its channel start there at the earliest.
 * The first release stored nothing for a group of clean sessions, so an upgrade has to assume that every
 * stored record was delivered. No group has this name, because it contains no filter.
 */
export const GROUP_START = "group:$start";

/** The `GROUP_START` position for a channel that the first release stored; none if it has no records. */
export function groupStartMark(
  { name, kind, next, floor }: { name: string; kind: StoreKind; next: Offset; floor: Offset },
): Position[] {
  if (kind !== "append" || name === BROADCAST_LOG || next <= floor) return [];
  return [{ reader: GROUP_START, offset: next, expiry: 0, lastSeen: 0n }];
}

/** The group whose position this is; undefined for any other reader. */
export function groupOfReader(reader: string): string | undefined {
  if (reader === GROUP_START) return undefined;
  return reader.startsWith("group:") ? "$share/" + reader.slice("group:".length) : undefined;
}

/** The client whose position this is; undefined for any other reader. */
export function clientOfReader(reader: string): string | undefined {
  return reader.startsWith(SESSION_PREFIX) ? reader.slice(SESSION_PREFIX.length) : undefined;
}

/** Files and tables keep each session's cursor as a position of the broadcast log. This adds them. */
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
