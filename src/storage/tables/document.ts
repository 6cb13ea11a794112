import { encodeBase64 } from "../database/base64.ts";

/** JSON nested deeper is kept as text: what SQLite takes differs from version to version. */
const DEEPEST = 256;

const DECODER = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** What a payload is in an ingest table. */
export interface Document {
  readonly doc: string;
  /** The same as a value; undefined for bytes. */
  readonly parsed?: unknown;
  /** Set where `doc` is JSON by the runtime's opinion: if SQLite has another, it is a text like any other. */
  readonly text?: string;
}

/**
 * What a payload is in an ingest table. An object keeps its text as it came; whatever
 * else is a member of one. Every payload becomes a document.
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

/** Undefined for what is no JSON. */
function parse(text: string): unknown {
  if (!isShallow(text)) return undefined;
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Whether brackets outside of strings nest no deeper than `DEEPEST`; decided before anybody parses. */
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
