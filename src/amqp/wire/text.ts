import { Buffer } from "node:buffer";
import { utf8Text } from "../../platform/text/decoding.ts";

/** Node's internal Buffer methods work on any Uint8Array and are much faster than a TextDecoder. */
const { latin1Slice, utf8Slice } = Buffer.prototype as unknown as {
  latin1Slice(this: Uint8Array, start: number, end: number): string;
  utf8Slice(this: Uint8Array, start: number, end: number): string;
};

/** Up to this length, a JavaScript loop is faster than calling the native decoder. */
const QUICK_TEXT_BYTES = 12;

/** Returns undefined if the bytes are not valid UTF-8. U+0000 is allowed. */
export function decodeText(bytes: Uint8Array, start: number, end: number): string | undefined {
  for (let i = start; i < end; i++) {
    if (bytes[i] >= 0x80) return decodeOtherText(bytes, start, end);
  }
  if (end - start > QUICK_TEXT_BYTES) return latin1Slice.call(bytes, start, end);
  let text = "";
  for (let i = start; i < end; i++) text += String.fromCharCode(bytes[i]);
  return text;
}

export function wholeText(bytes: Uint8Array): string | undefined {
  return decodeText(bytes, 0, bytes.length);
}

function decodeOtherText(bytes: Uint8Array, start: number, end: number): string | undefined {
  const text = utf8Slice.call(bytes, start, end);
  if (!text.includes("\ufffd")) return text;
  // The client may really have sent U+FFFD. Only the strict decoder can tell.
  return utf8Text(bytes.subarray(start, end));
}

/** Returns one character for each byte, for comparisons and map keys and not for display. */
export function bytesText(bytes: Uint8Array, start: number, end: number): string {
  return latin1Slice.call(bytes, start, end);
}

/** V8 stores a typed array up to this size inline, so it needs no separate buffer. */
const SMALL_ARRAY_BYTES = 64;

const encoder = new TextEncoder();

export function encodeText(text: string): Uint8Array {
  // TextEncoder allocates a separate buffer for each string, which is costly for short names.
  if (text.length > SMALL_ARRAY_BYTES) return encoder.encode(text);
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code >= 0x80) return encoder.encode(text);
    bytes[i] = code;
  }
  return bytes;
}

/** Returns the number of bytes written. The caller must reserve 3 for each UTF-16 code unit. */
export function writeText(text: string, bytes: Uint8Array, at: number): number {
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code >= 0x80) return encoder.encodeInto(text, bytes.subarray(at)).written;
    bytes[at + i] = code;
  }
  return text.length;
}
