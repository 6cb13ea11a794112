/**
 * A value that its sender marks as bad is no reading. It is not at its place in the row's document,
 * but at the same place below one key. So columns, queries, rollups and alerts need not know of it.
 */
import { Spellings } from "../../storage/tables/spellings.ts";
import type { DocumentPath } from "../../config/ingest/table.ts";
import { isObject } from "../../platform/json_object.ts";

export const INVALID = "_invalid";

type JsonMembers = Record<string, unknown>;

/** Returns what a parsed document has below that key, or undefined if all its values are valid. */
export function invalidPartOf(document: unknown): JsonMembers | undefined {
  return isObject(document) && isObject(document[INVALID]) ? document[INVALID] : undefined;
}

/** Returns a document with its invalid values back at their places, as its sender wrote them. */
export function withInvalidValues(doc: string): string {
  const parsed = doc.includes(`"${INVALID}"`) ? JSON.parse(doc) : undefined;
  const part = invalidPartOf(parsed);
  if (part === undefined) return doc;
  const spellings = new Spellings(doc);
  const merged = (valid: unknown, invalid: unknown, path: DocumentPath): string => {
    if (invalid === undefined) return spellings.at(path)!;
    if (!isObject(valid) || !isObject(invalid)) return spellings.at([INVALID, ...path])!;
    const [inValid, inInvalid] = [valid, invalid].map((each) => new Map(Object.entries(each)));
    if (path.length === 0) inValid.delete(INVALID);
    const members = Array.from(
      new Set([...inInvalid.keys(), ...inValid.keys()]),
      (key) =>
        `${JSON.stringify(key)}:${merged(inValid.get(key), inInvalid.get(key), [...path, key])}`,
    );
    return `{${members}}`;
  };
  return merged(parsed, part, []);
}
