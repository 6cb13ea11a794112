import { encodeBase64 } from "../../storage/database/base64.ts";

const DEEPEST = 200;

/**
 * Serialises a decoded value as JSON. Integers keep all their digits, bytes become base64, and NaN
 * becomes null.
 * @throws RangeError if the value is nested too deeply, or a map key is a collection
 */
export function jsonText(value: unknown, depth = 0): string {
  if (depth > DEEPEST) throw new RangeError(`nested deeper than ${DEEPEST}`);
  if (typeof value === "bigint") return String(value);
  if (typeof value !== "object" || value === null) return JSON.stringify(value ?? null);
  if (value instanceof Uint8Array) return `"${encodeBase64(value)}"`;
  if (Array.isArray(value)) return `[${value.map((item) => jsonText(item, depth + 1))}]`;
  const members: string[] = [];
  for (const [key, member] of value instanceof Map ? value : Object.entries(value)) {
    if (typeof key === "object" && !(key instanceof Uint8Array)) {
      throw new RangeError("a key has no name");
    }
    const name = jsonText(key instanceof Uint8Array ? key : String(key));
    if (member !== undefined) members.push(`${name}:${jsonText(member, depth + 1)}`);
  }
  return `{${members}}`;
}
