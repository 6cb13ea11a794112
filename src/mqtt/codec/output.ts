/** Writes and measures the MQTT data types that have a variable length (MQTT 5, section 1.5). */
import type { OutputBuffer } from "../../platform/output_buffer.ts";
import { utf8Length } from "../../storage/record.ts";
import { LONGEST_FIELD_BYTES } from "./primitives.ts";

/** The initial size of a buffer that collects a few hundred small packets. */
export const PAGE_BYTES = 16 * 1024;

const encoder = new TextEncoder();

export function writeVariableByteInteger(out: OutputBuffer, value: number): void {
  while (value > 0x7f) {
    out.uint8((value & 0x7f) | 0x80);
    value >>>= 7;
  }
  out.uint8(value);
}

export function writeString(out: OutputBuffer, text: string): void {
  const { page } = out;
  const start = out.at + 2;
  let length = text.length;
  for (let i = 0; i < length; i++) {
    const code = text.charCodeAt(i);
    if (code >= 0x80) {
      length = encoder.encodeInto(text, page.subarray(start)).written;
      break;
    }
    page[start + i] = code;
  }
  out.uint16(length);
  out.at += length;
}

export function writeBinary(out: OutputBuffer, value: Uint8Array): void {
  out.uint16(value.length);
  out.copy(value);
}

/** Returns the encoded size in bytes, with the length prefix. */
export function textFieldSize(text: string): number {
  const size = utf8Length(text);
  if (size > LONGEST_FIELD_BYTES) throw new RangeError(`a string of ${size} bytes fits no packet`);
  return 2 + size;
}

export function binaryFieldSize(value: Uint8Array): number {
  if (value.length > LONGEST_FIELD_BYTES) {
    throw new RangeError(`binary data of ${value.length} bytes fits no packet`);
  }
  return 2 + value.length;
}
