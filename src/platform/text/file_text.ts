/**
 * Turns the bytes of a user's file into text. The file may be in UTF-8, UTF-16 or Windows-1252.
 * Payloads never come here, because a guess must not change what a device has sent.
 */
import { Buffer, isUtf8 } from "node:buffer";
import { analyse } from "chardet";

export type FileEncoding = "UTF-8" | "UTF-16LE" | "UTF-16BE" | "windows-1252";

/**
 * The confidence at which a candidate of the library counts. It would take one stray NUL for a weak
 * sign of UTF-16. It knows single-byte encodings only by the words of their languages, which rank
 * above valid UTF-8 in prose and are missing in a table, so Windows-1252 is simply what is left.
 */
const LEAST_CONFIDENCE: Readonly<Record<string, number>> = {
  "UTF-8": 1,
  "UTF-16LE": 100,
  "UTF-16BE": 100,
};

/** The library takes about a millisecond for so many bytes. */
const EXCERPT_BYTES = 1024;

/** Ends the sentence about a file for which `exactTextOf` has no text. */
export const NOT_TEXT = "is not text in one encoding; save it as UTF-8";

export function encodingOf(bytes: Uint8Array): FileEncoding {
  const match = analyse(excerptOf(bytes))
    .find(({ name, confidence }) => confidence >= LEAST_CONFIDENCE[name]);
  return (match?.name ?? "windows-1252") as FileEncoding;
}

/** Damaged characters become U+FFFD. A missing file is empty. */
export function textOf(
  bytes: Uint8Array = new Uint8Array(),
  options?: { ignoreBOM: boolean },
): string {
  return new TextDecoder(encodingOf(bytes), options).decode(bytes);
}

/**
 * Returns undefined if the file is damaged, binary, or partly in UTF-8. It is for files that grant
 * rights or are written back, where a garbled name would do harm unnoticed.
 */
export function exactTextOf(bytes: Uint8Array): string | undefined {
  const encoding = encodingOf(bytes);
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
  if (encoding !== "windows-1252") return text;
  // Any bytes are valid in this encoding, so its decoder refuses nothing.
  return !fits(bytes, encoding) || /[^\P{Cc}\s]/u.test(text) ? undefined : text;
}

/** Returns false if a part of a file that is not in UTF-16 has another encoding than the file. */
export function fits(bytes: Uint8Array, encoding: FileEncoding): boolean {
  if (encoding === "UTF-8") return isUtf8(bytes);
  // `ß–` and the end of `« café »` are valid UTF-8 by chance, but no text has `Ã¼`.
  const hasUtf8 = (line: string) =>
    /[\xc2\xc3][\x80-\xbf]/.test(line) ||
    /[\x80-\xff]{3}/.test(line) && isUtf8(Buffer.from(line, "latin1"));
  return !byteString(bytes).split("\n").some(hasUtf8);
}

/**
 * Shortens runs of ASCII, which tell nothing, so that a lone letter counts wherever it stands. The
 * line end keeps a final `é` from looking like the start of a character in UTF-8.
 */
function excerptOf(bytes: Uint8Array): Uint8Array {
  // deno-lint-ignore no-control-regex
  const short = byteString(bytes).replace(/([\x01-\x7f]{8})[\x01-\x7f]+/g, "$1");
  return Buffer.from(`${short}\n`.slice(0, EXCERPT_BYTES), "latin1");
}

function byteString(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("latin1");
}
