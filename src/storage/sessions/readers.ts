/** The names under which sessions, consumer groups and bridge rules store their positions. */
import { type Nanoseconds, NANOSECONDS_PER_MS } from "../../platform/time/clock.ts";
import {
  BROADCAST_LOG,
  type ChannelImage,
  type Position,
  type SessionImage,
  sessionReader,
  type StoreKind,
} from "../contract.ts";
import type { Offset } from "../record.ts";

const SESSION_PREFIX = sessionReader("");
const GROUP_PREFIX = "group:";
export const BRIDGE_PREFIX = "bridge:";

/**
 * Returns true if a position belongs to an expired session and can be deleted. `maxExpiry` is the
 * current maximum in seconds, which may be lower than the stored expiry.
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

/** `$share/<ShareName>/<filter>` becomes `group:<ShareName>/<filter>`. */
export function groupReader(group: string): string {
  return GROUP_PREFIX + group.slice("$share/".length);
}

/**
 * The reader whose position is the earliest offset at which a new shared subscription may start.
 * The name cannot collide, because a subscription's name always includes a topic filter.
 *
 * It is written during an upgrade from the oldest storage format, which did not record how far the
 * shared subscriptions of clean sessions had read. They would otherwise get old messages again.
 * A store shows it as `groupStart()`, while snapshots and migrations carry it like any position.
 */
export const GROUP_START = "group:$start";

/** Returns the positions to add to a channel during an upgrade from the oldest storage format. */
export function groupStartPositions(
  { name, kind, next, floor }: { name: string; kind: StoreKind; next: Offset; floor: Offset },
): Position[] {
  if (kind !== "append" || name === BROADCAST_LOG || next <= floor) return [];
  return [{ reader: GROUP_START, offset: next, expiry: 0, lastSeen: 0n }];
}

/** Returns undefined if the position belongs to another kind of consumer. */
export function groupOfReader(reader: string): string | undefined {
  if (reader === GROUP_START) return undefined;
  return reader.startsWith(GROUP_PREFIX)
    ? "$share/" + reader.slice(GROUP_PREFIX.length)
    : undefined;
}

/** Returns undefined if the position does not belong to a session. */
export function clientOfReader(reader: string): string | undefined {
  return reader.startsWith(SESSION_PREFIX) ? reader.slice(SESSION_PREFIX.length) : undefined;
}

/** @param rule the bridge's name, its rule's filter and any `topic`, with spaces between them */
export function bridgeReader(rule: string): string {
  return BRIDGE_PREFIX + rule;
}

export function isBridgeReader(reader: string): boolean {
  return reader.startsWith(BRIDGE_PREFIX);
}

/** Reverses `bridgeReader`. Returns undefined if the position does not belong to a bridge. */
export function ruleOfReader(reader: string): string | undefined {
  return isBridgeReader(reader) ? reader.slice(BRIDGE_PREFIX.length) : undefined;
}

/** Names a reader for a person, such as `client pump-7` or `bridge uplink`. */
export function readerInWords(reader: string): string {
  const client = clientOfReader(reader);
  const group = groupOfReader(reader);
  if (client !== undefined) return `client ${client}`;
  return group !== undefined ? `group ${group}` : reader.split(" ")[0].replace(":", " ");
}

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

export function withoutSessionCursors<Channel extends ChannelImage>(channel: Channel): Channel {
  if (channel.name !== BROADCAST_LOG) return channel;
  const positions = channel.positions.filter(({ reader }) => !reader.startsWith(SESSION_PREFIX));
  return { ...channel, positions };
}
