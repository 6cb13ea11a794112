import { Buffer } from "node:buffer";
import { pictureType } from "./pictures.ts";

export const PREVIEW_BYTES = 1_024;

/** A record or a job is shown whole up to this size if it is a picture, of which a part is useless. */
const PICTURE_BYTES = 4 * 1024 * 1024;

/** Returns how much of one payload is shown, where other payloads are cut after `most` bytes. */
export function shownBytes(payload: Uint8Array, most: number): number {
  return payload.length <= PICTURE_BYTES && pictureType(payload) ? payload.length : most;
}

/** `bytes` is the start of the payload, and `length` is its full size. */
export function payloadFields(bytes: Uint8Array, length: number) {
  const cut = bytes.length < length;
  const text = textOf(bytes, cut);
  return {
    payload: text ?? Buffer.from(bytes).toString("base64"),
    payload_encoding: text === undefined ? "base64" : "text",
    payload_cut: cut,
  };
}

/**
 * Returns undefined for a binary payload. A truncated payload may end in the middle of a character.
 */
function textOf(bytes: Uint8Array, cut: boolean): string | undefined {
  if (bytes.includes(0)) return undefined;
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, {
      stream: cut,
    });
  } catch {
    return undefined;
  }
}
