import { utf8Text } from "../text/decoding.ts";
import { type DerValue, NotDer } from "./der.ts";

const UTF8_STRING = 0x0c;
const PRINTABLE_STRING = 0x13;
const TELETEX_STRING = 0x14;
const IA5_STRING = 0x16;
const UNIVERSAL_STRING = 0x1c;
const BMP_STRING = 0x1e;
const VISIBLE_STRING = 0x1a;

/** @throws NotDer if the value is no string, or is not valid in its encoding */
export function textOf(bytes: Uint8Array, value: DerValue | undefined): string {
  if (value === undefined) throw new NotDer();
  const content = bytes.subarray(value.from, value.to);
  switch (value.tag) {
    case UTF8_STRING:
      return utf8(content);
    case PRINTABLE_STRING:
    case IA5_STRING:
    case TELETEX_STRING:
    case VISIBLE_STRING:
      return latin1(content);
    case BMP_STRING:
      return wide(content, 2);
    case UNIVERSAL_STRING:
      return wide(content, 4);
    default:
      throw new NotDer();
  }
}

function utf8(bytes: Uint8Array): string {
  const text = utf8Text(bytes);
  if (text === undefined) throw new NotDer();
  return text;
}

export function latin1(bytes: Uint8Array): string {
  let text = "";
  for (const byte of bytes) text += String.fromCharCode(byte);
  return text;
}

function wide(bytes: Uint8Array, size: 2 | 4): string {
  if (bytes.length % size !== 0) throw new NotDer();
  let text = "";
  for (let at = 0; at < bytes.length; at += size) {
    let code = 0;
    for (let i = 0; i < size; i++) code = code * 256 + bytes[at + i];
    if (code > 0x10ffff) throw new NotDer();
    text += size === 2 ? String.fromCharCode(code) : String.fromCodePoint(code);
  }
  return text;
}
