/**
 * The text with which an HTTP reader says where it goes on: `<offset>-<checksum>`. The offset is
 * that of the last record that the reader has passed, and the checksum is of that record. An offset
 * alone is not enough. After a restore, a power cut or a start on empty storage, the same offsets
 * are given to other records, and a reader would skip those without noticing.
 */
import { Buffer } from "node:buffer";
import { createHmac, randomBytes, timingSafeEqual } from "node:crypto";
import { crc32 } from "node:zlib";
import type { Message, Offset } from "../../storage/record.ts";

export interface RecordCursor {
  /** The offset of the last record that was passed, or 0 before the first record. */
  readonly after: Offset;
  readonly checksum: number;
  /** Proves that this process made the cursor. Only readers that may not seek get one. */
  readonly signature?: string;
}

/** A reader may have stored a cursor of release 0.9.0, whose ending `-p<end>.<count>` means nothing now. */
const FORM = /^(\d{1,15})-([0-9a-f]{8})(?:-([0-9a-f]{16}))?(?:-p\d{1,15}\.\d{1,15})?$/;
const KEY = randomBytes(32);

export function readCursor(text: string): RecordCursor | undefined {
  const match = FORM.exec(text);
  if (match === null) return undefined;
  const [, after, checksum, signature] = match;
  return { after: Number(after), checksum: parseInt(checksum, 16), signature };
}

export function cursorText({ after, checksum, signature }: RecordCursor): string {
  const text = `${after}-${checksum.toString(16).padStart(8, "0")}`;
  return signature === undefined ? text : `${text}-${signature}`;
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
