/**
 * Defines how the broadcast log stores a payload once for several sessions.
 *
 * A persistent session gets a record of its own for each retained message that it subscribes to.
 * If the payload is large, the log holds two kinds of records:
 *
 * ```
 * Record           groupCopy   onlyFor         qos      payload
 * shared payload   true        "-"             0        the payload
 * reference        true        the client id   1 or 2   the offset of the shared payload, in digits
 * ```
 *
 * No other record has both `groupCopy` and `onlyFor`. The records are ordinary in all other ways,
 * so snapshots, migrations and `max_bytes` need not know them.
 */
import { BROADCAST_LOG } from "./contract.ts";
import { IN_BROADCAST_LOG } from "./in_flight.ts";
import type { Message, Offset } from "./record.ts";

/**
 * Returns a record that holds the payload of `message`, so that the payload is stored only once.
 * Each session's copy of the message then refers to this record.
 */
export function sharedPayloadOf(message: Message): Message {
  return { ...message, groupCopy: true, onlyFor: "-", qos: 0 };
}

/**
 * Returns a small record to store in place of one session's copy of a message. The payload is
 * stored once for all sessions, at `offset`. The returned record holds that offset instead of the
 * payload.
 */
export function referenceOf(copy: Message, offset: Offset): Message {
  return { ...copy, groupCopy: true, payload: new TextEncoder().encode(String(offset)) };
}

/**
 * Returns true if a record holds a payload that several sessions share, or holds a reference to
 * such a payload.
 */
export function isPayloadPart({ groupCopy, onlyFor }: Message): boolean {
  return groupCopy && onlyFor !== "";
}

export function isSharedPayload(message: Message): boolean {
  return isPayloadPart(message) && message.qos === 0;
}

/**
 * Returns the offset of the shared payload that `message` refers to. A stored message can hold such
 * a reference in place of its payload. Returns undefined if `message` holds no reference.
 */
export function payloadOffsetOf(message: Message): Offset | undefined {
  if (!isPayloadPart(message) || message.qos === 0) return undefined;
  return Number(new TextDecoder().decode(message.payload));
}

/**
 * Rebuilds a complete message whose payload is stored separately.
 * @param reference the stored message, which has only a reference in place of the payload
 */
export function withPayload(reference: Message, payload: Uint8Array): Message {
  return { ...reference, groupCopy: false, payload };
}

/**
 * Returns an SQL query for the offsets of the shared payloads that in-flight messages refer to.
 * These payloads must not be deleted to make space when storage is full.
 * @param digits the SQL expression that reads the column `payload` as text
 */
export function payloadsInFlightSql(digits: string): string {
  return `SELECT coalesce((SELECT CAST(${digits} AS bigint) FROM records r
      WHERE r.channel = '${BROADCAST_LOG}' AND r."offset" = session_inflight."offset"
      AND r.group_copy = 1 AND r.only_for <> '' AND r.qos > 0), 0) AS "offset"
    FROM session_inflight WHERE ${IN_BROADCAST_LOG}`;
}
