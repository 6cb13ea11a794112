/**
 * Computes the checksums of stored messages. They are part of the stored format, so never change
 * what these functions return.
 *
 * Texts and short payloads go through 32-bit FNV-1a, and long payloads through zlib's CRC-32. Both
 * detect every change of a single byte. Loading zlib costs each thread 2.7 MB, and a call of it
 * costs as much as hashing a hundred bytes here.
 */
import { zlib } from "../../../platform/late_modules.ts";
import { FNV_BASIS, withNumber, withText } from "../../hashes/fnv.ts";
import type { Offset } from "../../record.ts";
import type { MessageRow, Unpacker } from "../../database/requests/packing.ts";

const LONG_BYTES = 512;
const SMALL_LETTER = /[a-z]/;

/** Above its 32 bits, a checksum has 15 for the topic alone. SQLite stores the sum in six bytes. */
const TOPIC_SHIFT = 2 ** 32;
const TOPIC_MASK = 0x7fff;

/**
 * Returns the checksum of a record, value, job or held publish. Its place is included, because a
 * damaged index can lead to another sound row. Its time is not, since a step of the clock changes it.
 *
 * @param offset 0 for a held publish
 * @param onlyFor null unless it is a record
 */
export function messageChecksum(
  channel: string,
  offset: Offset,
  topic: string,
  messageId: string,
  headers: string | null,
  props: string | null,
  payload: Uint8Array,
  onlyFor: string | null,
): number {
  const ofTopic = withText(FNV_BASIS, topic);
  let hash = withText(withNumber(ofTopic, offset), channel);
  // An id is usually a UUID, which is the same one in capitals.
  hash = withText(hash, SMALL_LETTER.test(messageId) ? messageId : messageId.toLowerCase());
  hash = withText(withText(withText(hash, headers ?? ""), props ?? ""), onlyFor ?? "");
  return (ofTopic & TOPIC_MASK) * TOPIC_SHIFT + (withBytes(hash, payload) >>> 0);
}

/** Returns the checksum of a message that is about to be written. */
export function packedChecksum(
  channel: string,
  offset: Offset,
  row: Unpacker,
  isRecord = false,
): number {
  const { topic, messageId, headers, properties, payload } = row;
  const onlyFor = isRecord ? row.onlyFor : null;
  return messageChecksum(channel, offset, topic, messageId, headers, properties, payload, onlyFor);
}

/** Returns the checksum that a row should have, if it was read with its payload. */
export function rowChecksum(channel: string, row: MessageRow, payload: Uint8Array): number {
  const { 0: offset, 1: topic, 2: id, 5: headers, 6: props, 11: onlyFor } = row;
  return messageChecksum(channel, offset, topic, id, headers, props, payload, onlyFor);
}

/** Tests a topic without the rest of its message. */
export function topicPasses(topic: unknown, checksum: number): boolean {
  return typeof topic === "string" &&
    (withText(FNV_BASIS, topic) & TOPIC_MASK) === Math.floor(checksum / TOPIC_SHIFT);
}

/** `body` is empty if the message shares a body, which has a checksum of its own. */
export function amqpChecksum(
  seq: number,
  exchange: string,
  routingKey: string,
  props: Uint8Array,
  body: Uint8Array,
  bodyId: number | null,
): number {
  const ofPlace = withNumber(withNumber(FNV_BASIS, seq), bodyId ?? 0);
  return withBytes(withBytes(withText(withText(ofPlace, exchange), routingKey), props), body);
}

export function bodyChecksum(id: number, body: Uint8Array): number {
  return withBytes(withNumber(FNV_BASIS, id), body);
}

function withBytes(hash: number, bytes: Uint8Array): number {
  if (bytes.length >= LONG_BYTES) return zlib().crc32(bytes, hash >>> 0) | 0;
  for (let i = 0; i < bytes.length; i++) hash = withNumber(hash, bytes[i]);
  return withNumber(hash, bytes.length);
}
