import { Buffer } from "node:buffer";
import { isDeepStrictEqual } from "node:util";
import type { PublishPacket } from "./packet.ts";

/**
 * Returns true if two publishes with one packet identifier carry the same message. Besides topic and
 * payload, it compares the fields in which a sender can tell equal payloads apart. A client may
 * lower the Message Expiry Interval of a repeat, or spell its topic with an alias.
 */
export function isSameMessage(first: PublishPacket, again: PublishPacket): boolean {
  return first.topic === again.topic && first.retain === again.retain &&
    areEqual(first.payload, again.payload) &&
    areEqual(first.properties.correlationData, again.properties.correlationData) &&
    isDeepStrictEqual(first.properties.userProperties, again.properties.userProperties);
}

function areEqual(one: Uint8Array | undefined, other: Uint8Array | undefined): boolean {
  return one === undefined || other === undefined
    ? one === other
    : Buffer.compare(one, other) === 0;
}
