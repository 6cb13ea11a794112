import {
  type Headers,
  type Message,
  NO_HEADERS,
  NO_PROPERTIES,
  type PublishProperties,
  type QoS,
  type StoredRecord,
} from "../../record.ts";
import type { ByteReader } from "./byte_reader.ts";
import { WILL_SUFFIX } from "./format.ts";

/** The minimum encoded bytes of each kind of list item, for rejecting impossible lengths. */
export const SMALLEST = {
  channel: 4 + 1 + 8 + 8 + 4 + 4,
  record: 8 + 4 + 4 + 8 + 4 + 4 + 5 + 1 + 4 + 4 + 1 + 1 + 4,
  position: 4 + 8 + 4 + 8,
  header: 4 + 4,
  entry: 4 + 4,
  text: 4,
  session: 4 + 4 + 8 + 4 + 1 + 8 + 2 + 4,
  subscription: 4 + 1 + 1 + 1 + 1 + 1 + 1 + 8,
  inFlight: 8 + 2 + 1 + 1 + 4,
  group: 4 + 8 + 4,
};

export function decodeRecord(from: ByteReader): StoredRecord {
  const offset = from.offset();
  return { offset, message: message(from) };
}

export function message(from: ByteReader): Message {
  const messageId = from.text();
  const topic = from.sharedText();
  const timestamp = from.time();
  const userProperties = headers(from);
  const payload = from.bytes();
  const decoded: Message = {
    messageId,
    topic,
    timestamp,
    headers: userProperties,
    properties: properties(from),
    payload,
    retain: from.bool(),
    bridge: from.sharedText(),
    clientId: from.sharedText(),
    qos: from.oneOf(3) as QoS,
    groupCopy: from.bool(),
    onlyFor: from.sharedText(),
  };
  if (!decoded.bridge.endsWith(WILL_SUFFIX)) return decoded;
  const bridge = decoded.bridge.slice(0, -WILL_SUFFIX.length);
  return { ...decoded, bridge, properties: { ...decoded.properties, will: true } };
}

export function headers(from: ByteReader): Headers {
  if (from.skipZeros(4)) return NO_HEADERS;
  return from.list(SMALLEST.header, () => [from.text(), from.text()] as const);
}

export function properties(from: ByteReader): PublishProperties {
  if (from.skipZeros(5)) return NO_PROPERTIES;
  const contentType = from.optional(() => from.sharedText());
  const responseTopic = from.optional(() => from.sharedText());
  const correlationData = from.optional(() => from.bytes().slice());
  const payloadFormat = from.optional(() => from.oneOf(2) as 0 | 1);
  const messageExpiry = from.optional(() => from.u32());
  return {
    ...(contentType !== undefined && { contentType }),
    ...(responseTopic !== undefined && { responseTopic }),
    ...(correlationData !== undefined && { correlationData }),
    ...(payloadFormat !== undefined && { payloadFormat }),
    ...(messageExpiry !== undefined && { messageExpiry }),
  };
}
