/** Writes a record as one line of JSON. A large payload is written in parts and never copied whole. */
import { recordFields } from "../../broker/channels/record_fields.ts";
import type { Clock } from "../../platform/time/clock.ts";
import { isPlainText } from "../../platform/text/plain_text.ts";
import type { StoredRecord } from "../../storage/record.ts";

/** It is a multiple of three, so the base64 of the parts is the base64 of the whole. */
const PART_BYTES = 48 * 1024;

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

export function recordJson(
  record: StoredRecord,
  clock: Clock,
  before = "",
  after = "",
): IteratorObject<string> {
  const { payload } = record.message;
  const plain = isPlainText(payload);
  const fields = JSON.stringify(
    Object.assign(recordFields(record, clock), { payload_encoding: plain ? "plain" : "base64" }),
  );
  const head = `${before}${fields.slice(0, -1)},"payload":"`;
  const tail = `"}${after}`;
  if (payload.length > PART_BYTES) return inParts(head, payload, plain, tail);
  return [head + (plain ? escaped(decoder.decode(payload)) : payload.toBase64()) + tail].values();
}

function* inParts(head: string, payload: Uint8Array, plain: boolean, tail: string) {
  yield head;
  const parts = new TextDecoder("utf-8", { ignoreBOM: true });
  for (let at = 0; at < payload.length; at += PART_BYTES) {
    const part = payload.subarray(at, at + PART_BYTES);
    yield plain ? escaped(parts.decode(part, { stream: true })) : part.toBase64();
  }
  yield tail;
}

function escaped(text: string): string {
  return JSON.stringify(text).slice(1, -1);
}
