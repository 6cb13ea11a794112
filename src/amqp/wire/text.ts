import { Buffer } from "node:buffer";

/** A strict decoder: it throws on invalid UTF-8 and keeps a byte order mark. */
const utf8Decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Node's internal Buffer methods for decoding bytes to a string. They work on any Uint8Array and
 * are much faster than a TextDecoder.
 */
const { latin1Slice, utf8Slice } = Buffer.prototype as unknown as {
  latin1Slice(this: Uint8Array, start: number, end: number): string;
  utf8Slice(this: Uint8Array, start: number, end: number): string;
};

/**
 * A text of at most this many bytes is decoded in a JavaScript loop, which is faster for short
 * texts than calling the native decoder.
 */
const QUICK_TEXT_BYTES = 12;

/**
 * Decodes the string in `bytes[start, end)`. Returns undefined if it is not valid UTF-8. U+0000 is
 * allowed.
 */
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
  try {
    // The client may really have sent U+FFFD. Only the strict decoder can tell.
    return utf8Decoder.decode(bytes.subarray(start, end));
  } catch {
    return undefined; // A strict decoder throws only for invalid UTF-8.
  }
}

/**
 * Returns a string with one character for each byte. It is meant for comparisons and map keys, not
 * for display.
 */
export function bytesText(bytes: Uint8Array, start: number, end: number): string {
  return latin1Slice.call(bytes, start, end);
}

/**
 * The largest typed array, in bytes, that the V8 engine stores inline. Such an array is cheap to
 * create, because it needs no separate buffer.
 */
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

/**
 * Writes `text` as UTF-8 at index `at` and returns the number of bytes written. The caller must
 * reserve 3 bytes for each UTF-16 code unit.
 */
export function writeText(text: string, bytes: Uint8Array, at: number): number {
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code >= 0x80) return encoder.encodeInto(text, bytes.subarray(at)).written;
    bytes[at + i] = code;
  }
  return text.length;
}
