/** Parses the route key `each`, which names the array whose items become rows of a table. */
import { pathOf } from "./ingest_items.ts";
import type { DocumentPath } from "./ingest_table.ts";

/**
 * Splits a text such as `Messages[*].Payload` into one path for each array. The first path begins
 * at the payload, and each further path begins at an item of the array before. An empty path means
 * that the payload or the item is the array. Returns undefined if the text is invalid.
 */
export function eachPathsOf(text: string): DocumentPath[] | undefined {
  const parts = text.split(/\[\*?\]/);
  if (parts.length > 1 && parts.at(-1) === "") parts.pop();
  const paths = parts.map((part, i) => {
    if (part === "" || i === 0 && part === "$") return [];
    return i === 0 ? pathOf(part) : /^[.[]/.test(part) ? pathOf(`$${part}`) : undefined;
  });
  return text !== "" && paths.every((path) => path !== undefined) ? paths : undefined;
}

/** Returns the error message for an invalid value of `each`, or undefined for a valid value. */
export function eachFault(text: string): string | undefined {
  if (eachPathsOf(text) !== undefined) return undefined;
  return "is no path to an array; write keys with dots between, [*] for each item of an outer " +
    "array, or $ for the whole payload";
}
