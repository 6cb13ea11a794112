/**
 * Encodes blocks of query results for a temporary file. The format is JSON, with a marker for each
 * value that JSON cannot express.
 *
 * The serializer of `node:v8` is not used. It keeps its input and its native buffers until the second
 * full garbage collection, which adds hundreds of megabytes to a large export.
 */
import { Buffer } from "node:buffer";

/**
 * The JSON key that marks a value that JSON cannot express. Real query results never use this key.
 */
const MARKER = "$";
const UNDEFINED = "undefined";
/** Marks an unused index of a sparse array. */
const HOLE = "hole";

type ArrayOrObject = Record<string | number, unknown>;

/** Encodes an array of strings, numbers, null, undefined, arrays and plain objects. */
export function encodeBlock(block: readonly unknown[]): Uint8Array {
  return Buffer.from(JSON.stringify(block, marked));
}

export function decodeBlock<T>(bytes: Uint8Array): T[] {
  const block = JSON.parse(new TextDecoder().decode(bytes));
  replaceMarkers(block);
  return block;
}

function marked(this: ArrayOrObject, key: string, value: unknown): unknown {
  if (value === undefined) return { [MARKER]: key in this ? UNDEFINED : HOLE };
  if (Object.is(value, -0)) return { [MARKER]: "-0" };
  return typeof value !== "number" || Number.isFinite(value) ? value : { [MARKER]: `${value}` };
}

function replaceMarkers(parent: ArrayOrObject): void {
  for (const key of Array.isArray(parent) ? parent.keys() : Object.keys(parent)) {
    const value = parent[key];
    if (typeof value !== "object" || value === null) continue;
    const marker = (value as ArrayOrObject)[MARKER];
    if (marker === undefined) replaceMarkers(value as ArrayOrObject);
    else if (marker === HOLE) delete parent[key];
    else parent[key] = marker === UNDEFINED ? undefined : Number(marker);
  }
}
