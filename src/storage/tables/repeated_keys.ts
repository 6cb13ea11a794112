/** Finds keys that occur twice in one JSON object. `JSON.parse` silently keeps the last value. */
import { endOfString } from "./spellings.ts";

const SPACE = 0x20;
const QUOTE = 0x22;

/** `doc` must be valid JSON, and `parsed` is its value. */
export function repeatsKey(doc: string, parsed: unknown): boolean {
  const kept = keysIn(parsed);
  return possibleKeys(doc) > kept && writtenKeys(doc) > kept;
}

function keysIn(value: unknown): number {
  if (typeof value !== "object" || value === null) return 0;
  let count = 0;
  if (Array.isArray(value)) { for (const item of value) count += keysIn(item); }
  else for (const key in value) count += 1 + keysIn((value as Record<string, unknown>)[key]);
  return count;
}

/** Returns a quick upper bound on the number of keys in a JSON text. */
function possibleKeys(doc: string): number {
  let count = 0;
  for (let at = doc.indexOf(":"); at >= 0; at = doc.indexOf(":", at + 1)) {
    const before = doc.charCodeAt(at - 1);
    if (before === QUOTE || before <= SPACE) count++;
  }
  return count;
}

/** Counts the colons outside strings. Each of these colons follows one key. */
function writtenKeys(doc: string): number {
  let count = 0;
  for (let at = 0; at < doc.length; at++) {
    if (doc[at] === '"') at = endOfString(doc, at) - 1;
    else if (doc[at] === ":") count++;
  }
  return count;
}
