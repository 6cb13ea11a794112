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
import type { BorrowedMessage, Message, Offset } from "../record.ts";

export function sharedPayloadOf(message: Message): Message {
  return { ...message, groupCopy: true, onlyFor: "-", qos: 0 };
}

/** Returns the record to store in place of `copy`, whose payload is stored at `offset`. */
export function referenceOf(copy: Message, offset: Offset): Message {
  return { ...copy, groupCopy: true, payload: new TextEncoder().encode(String(offset)) };
}

/**
 * Returns true if a record holds a payload that several sessions share, or holds a reference to
 * such a payload.
 */
export function isPayloadPart({ groupCopy, onlyFor }: BorrowedMessage): boolean {
  return groupCopy && onlyFor !== "";
}

export function isSharedPayload(message: BorrowedMessage): boolean {
  return isPayloadPart(message) && message.qos === 0;
}

/** Returns undefined if `message` holds no reference. */
export function payloadOffsetOf(message: Message): Offset | undefined {
  if (!isPayloadPart(message) || message.qos === 0) return undefined;
  return Number(new TextDecoder().decode(message.payload));
}

export function withPayload(reference: Message, payload: Uint8Array): Message {
  return { ...reference, groupCopy: false, payload };
}
