import { encodeBase64 } from "../database/base64.ts";

/**
 * The maximum JSON nesting depth. Deeper JSON is stored as text, because SQLite's own limit differs
 * between versions.
 */
const DEEPEST = 256;

const DECODER = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** A message's payload, converted to JSON for storing in an SQL table. */
export interface Document {
  readonly doc: string;
  /** The stored JSON document as a JavaScript value. Undefined for a binary payload. */
  readonly parsed?: unknown;
  /**
   * The original payload text, if JavaScript could parse it as JSON. It is kept as a fallback: if
   * SQLite rejects the JSON, the payload is stored as plain text.
   */
  readonly text?: string;
}

/**
 * Converts any payload to the JSON object that is stored in an SQL table. A payload that is already
 * a JSON object keeps its original text. Other text becomes `{"payload": ...}`, and binary data
 * becomes `{"payload_b64": ...}`.
 */
export function documentOf(payload: Uint8Array): Document {
  let text: string;
  try {
    text = DECODER.decode(payload);
  } catch {
    return { doc: binaryDocument(payload) };
  }
  const json = text.startsWith("\u{feff}") ? text.slice(1) : text;
  const parsed = parse(json);
  if (parsed === undefined) return { doc: textDocument(text), parsed: { payload: text } };
  if (/^[ \t\n\r]*\{/.test(json)) return { doc: json, parsed, text };
  return { doc: `{"payload":${json}}`, parsed: { payload: parsed }, text };
}

export function binaryDocument(payload: Uint8Array): string {
  return `{"payload_b64":"${encodeBase64(payload)}"}`;
}

export function textDocument(text: string): string {
  return JSON.stringify({ payload: text });
}

/** Parses JSON. Returns undefined if the text is invalid or nested too deeply. */
function parse(text: string): unknown {
  if (!isShallow(text)) return undefined;
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/**
 * Returns true if the nesting depth of JSON text is within the limit. It counts the brackets
 * outside strings, so it can run before the text is parsed.
 */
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
