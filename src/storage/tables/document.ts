import { jsonValue } from "../../platform/text/decoding.ts";
import { repairedJson, withLatin1 } from "./repair.ts";
import { Spellings } from "./spellings.ts";

/** Deeper JSON is stored as text, because SQLite's own limit differs between versions. */
const DEEPEST = 256;

/** Repairing a larger payload would block other work for too long. */
const LONGEST_REPAIRED = 1024 * 1024;

/**
 * When the broker repairs invalid JSON, it adds its own key `payload`, which holds the original
 * text. If the publisher used the same key, the publisher's key gets this name.
 */
export const REPAIRED_PAYLOAD = "_payload";

const BEGINS_AS_JSON = /^\s*[{[]/;

const DECODER = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** A message's payload, converted to JSON for storing in an SQL table. */
export interface Document {
  readonly doc: string;
  /** The stored JSON document as a JavaScript value. Undefined for a binary payload. */
  readonly parsed?: unknown;
  /** The original payload text, if JavaScript could parse it as JSON. */
  readonly text?: string;
  /** True if the payload is not a JSON object, even after repair. */
  readonly wrapped?: boolean;
  /**
   * True if the payload was not valid UTF-8, and was parsed as JSON by reading the invalid bytes as
   * Latin-1.
   */
  readonly latin1?: boolean;
}

/**
 * Converts any payload to the JSON object that is stored in an SQL table.
 *
 * - A JSON object keeps its original text.
 * - Other text becomes `{"payload": ...}`.
 * - Binary data becomes `{"payload_b64": ...}`.
 *
 * If invalid JSON can be repaired, the repaired fields are added beside `payload` or `payload_b64`.
 * @param isDocument true if the payload is known to be a JSON object. The result then lacks `parsed`.
 */
export function documentOf(payload: Uint8Array, isDocument = false): Document {
  let text: string;
  try {
    text = DECODER.decode(payload);
  } catch {
    const doc = binaryDocument(payload);
    const isText = payload.length <= LONGEST_REPAIRED &&
      BEGINS_AS_JSON.test(withLatin1(payload.subarray(0, 64)));
    const fixed = isText && repaired(withLatin1(payload), doc);
    return fixed ? { ...fixed, latin1: true } : { doc, wrapped: true };
  }
  if (isDocument && isShallow(text)) return { doc: text, text };
  const json = text.startsWith("\u{feff}") ? text.slice(1) : text;
  const parsed = parsedJson(json);
  if (parsed === undefined) {
    const doc = textDocument(text);
    const fixed = payload.length <= LONGEST_REPAIRED && BEGINS_AS_JSON.test(text) &&
      repaired(text, doc);
    return fixed || { doc, parsed: { payload: text }, wrapped: true };
  }
  if (/^[ \t\n\r]*\{/.test(json)) return { doc: json, parsed, text };
  return { doc: `{"payload":${json}}`, parsed: { payload: parsed }, text, wrapped: true };
}

/**
 * Repairs a payload that is almost JSON, and returns it as a JSON object. Returns undefined if the
 * repair fails.
 * @param original a JSON object whose only field holds the unrepaired payload, such as
 *   `{"payload":"..."}`. This field is copied into the result, so that the original is not lost.
 */
function repaired(text: string, original: string): Document | undefined {
  let json = repairedJson(text).trim();
  const value = parsedJson(json) as object | undefined;
  if (value === undefined || Object.keys(value).length === 0) return undefined;
  const wrapped = Array.isArray(value);
  if (wrapped) json = `{"${REPAIRED_PAYLOAD}":${json}}`;
  else if ("payload" in value || "payload_b64" in value) {
    const spellings = new Spellings(json);
    const members = Object.keys(value).map((key) => {
      const name = key === "payload" || key === "payload_b64" ? `_${key}` : key;
      return `${JSON.stringify(name)}:${spellings.at([key])}`;
    });
    json = `{${members}}`;
  }
  const doc = `${json.slice(0, -1)},${original.slice(1)}`;
  return { doc, parsed: JSON.parse(doc), wrapped };
}

export function binaryDocument(payload: Uint8Array): string {
  return `{"payload_b64":"${payload.toBase64()}"}`;
}

export function textDocument(text: string): string {
  return JSON.stringify({ payload: text });
}

/** Returns undefined if the text is invalid or nested too deeply. */
export function parsedJson(text: string): unknown {
  if (!isShallow(text)) return undefined;
  return jsonValue(text);
}

/** Counts the brackets outside strings, so it can run before the text is parsed. */
function isShallow(text: string): boolean {
  if (text.length <= DEEPEST) return true;
  let depth = 0;
  let inString = false;
  for (let i = 0; i < text.length; i++) {
    const char = text[i];
    if (inString) {
      if (char === "\\") i++;
      else if (char === '"') inString = false;
    } else if (char === '"') inString = true;
    else if (char === "{" || char === "[") {
      if (++depth > DEEPEST) return false;
    } else if (char === "}" || char === "]") depth--;
  }
  return true;
}
