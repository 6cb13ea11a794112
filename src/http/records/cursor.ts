/**
 * The text with which an HTTP reader says where it goes on: `<offset>-<checksum>`. The offset is
 * that of the last record that the reader has passed, and the checksum is of that record. An offset
 * alone is not enough. After a restore, a power cut or a start on empty storage, the same offsets
 * are given to other records, and a reader would skip those without noticing.
 */
import { Buffer } from "node:buffer";
import { createHmac, randomBytes, timingSafeEqual } from "node:crypto";
import { crc32 } from "node:zlib";
import { type OffsetRanges, sizeOf, subtract } from "../../storage/logs/offset_ranges.ts";
import type { Message, Offset } from "../../storage/record.ts";

export interface RecordCursor {
  /** The offset of the last record that was passed, or 0 before the first record. */
  readonly after: Offset;
  readonly checksum: number;
  /** Proves that this process made the cursor. Only readers that may not seek get one. */
  readonly signature?: string;
  /**
   * Set while dead letters lie ahead that were purged before the reader began, and that it does not
   * get: the offset after the last of them, and their number. It is written as `-p<end>.<count>`.
   */
  readonly purged?: { readonly end: Offset; readonly count: number } | undefined;
}

const FORM = /^(\d{1,15})-([0-9a-f]{8})(?:-([0-9a-f]{16}))?(?:-p(\d{1,15})\.(\d{1,15}))?$/;
const KEY = randomBytes(32);

export function readCursor(text: string): RecordCursor | undefined {
  const match = FORM.exec(text);
  if (match === null) return undefined;
  const [, after, checksum, signature, end, count] = match;
  const cursor = { after: Number(after), checksum: parseInt(checksum, 16), signature };
  return end === undefined
    ? cursor
    : { ...cursor, purged: { end: Number(end), count: Number(count) } };
}

export function cursorText({ after, checksum, signature, purged }: RecordCursor): string {
  let text = `${after}-${checksum.toString(16).padStart(8, "0")}`;
  if (signature !== undefined) text += `-${signature}`;
  return purged === undefined ? text : `${text}-p${purged.end}.${purged.count}`;
}

/** Returns what a cursor behind the offset `after` says of the purged letters that its reader skips. */
export function purgedAhead(hidden: OffsetRanges, after: Offset): RecordCursor["purged"] {
  const end = hidden.at(-1)?.[1] ?? 0;
  return end > after + 1 ? { end, count: sizeOf(subtract(hidden, [[0, after + 1]])) } : undefined;
}

/**
 * Returns the purged letters that the holder of a cursor skips. If their number has changed, the reader
 * was owed one of them. Nothing says which, so it then gets them all.
 */
export function hiddenFrom({ after, purged }: RecordCursor, all: OffsetRanges): OffsetRanges {
  if (purged === undefined) return [];
  const hidden = subtract(all, [[0, after + 1], [purged.end, Infinity]]);
  return sizeOf(hidden) === purged.count ? hidden : [];
}

/**
 * The checksum of a record that the reader has skipped. It tells nothing about the topic or the
 * payload, which the reader may not be allowed to know. It is 0 if the record is gone.
 */
export function checksumOfSkipped(message: Message | undefined): number {
  return message === undefined ? 0 : crc32(message.messageId);
}

/**
 * The checksum of a record that the reader has received. The content counts because publishers may
 * choose their ids and use them again. The time does not, because a step of the clock changes it.
 */
export function checksumOfReceived({ messageId, topic, payload }: Message): number {
  const head = crc32(messageId + topic);
  return payload.length === 0 ? head : crc32(payload, head);
}

export function signed(channel: string, { after, checksum }: RecordCursor): RecordCursor {
  const hmac = createHmac("sha256", KEY).update(`${after} ${checksum} ${channel}`);
  return { after, checksum, signature: hmac.digest("hex").slice(0, 16) };
}

export function isSigned(channel: string, cursor: RecordCursor): boolean {
  return cursor.signature !== undefined &&
    timingSafeEqual(Buffer.from(cursor.signature), Buffer.from(signed(channel, cursor).signature!));
}
