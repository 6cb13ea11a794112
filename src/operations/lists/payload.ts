import { Buffer } from "node:buffer";

/** Bytes of a payload that stand in a list. */
export const PREVIEW_BYTES = 1_024;

/** The fields of a payload of `length` bytes, whose first ones are `bytes`. */
export function payloadFields(bytes: Uint8Array, length: number) {
  const cut = bytes.length < length;
  const text = textOf(bytes, cut);
  return {
    payload: text ?? Buffer.from(bytes).toString("base64"),
    payload_encoding: text === undefined ? "base64" : "text",
    payload_cut: cut,
  };
}

/** A cut may fall into a character. */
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
