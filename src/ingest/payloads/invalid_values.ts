/**
 * A value that its sender marks as bad, or that is implausible, is no reading. It is not at its place in
 * the row's document, but at the same place below one key. So columns, queries, rollups and alerts need
 * not know of it.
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

/**
 * Returns what is below that key, unless the whole row has failed `valid_if`. Such a row may be another
 * tag's, and is known by the tested key, which it has in both places.
 */
export function movedValuesOf(document: unknown): JsonMembers | undefined {
  const overlaps = (valid: unknown, invalid: unknown): boolean =>
    valid !== null && invalid !== null && invalid !== undefined &&
    (typeof valid !== "object" ||
      Object.entries(valid!).some(([key, each]) =>
        Object.hasOwn(Object(invalid), key) && overlaps(each, (invalid as JsonMembers)[key])
      ));
  const part = invalidPartOf(document);
  return part && !overlaps(document, part) ? part : undefined;
}

/** Returns a document with its invalid values back at their places, as its sender wrote them. */
export function withInvalidValues(doc: string): string {
  const parsed = doc.includes(`"${INVALID}"`) ? JSON.parse(doc) : undefined;
  const part = invalidPartOf(parsed);
  if (part === undefined) return doc;
  const spellings = new Spellings(doc);
  const merged = (valid: unknown, invalid: unknown, path: DocumentPath): string => {
    if (invalid === undefined) return spellings.at(path)!;
    if (Array.isArray(valid) && Array.isArray(invalid)) {
      const item = (_: unknown, i: number) =>
        merged(valid[i], i < valid.length ? invalid[i] ?? undefined : invalid[i], [...path, i]);
      return `[${Array.from({ length: Math.max(valid.length, invalid.length) }, item)}]`;
    }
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

/**
 * Moves plain values below `_invalid`. Every other value keeps its text, and an item of a list leaves
 * null, so that the others keep their positions.
 * @param parsed the result of `JSON.parse(doc)`
 */
export function withValuesMoved(
  doc: string,
  parsed: JsonMembers,
  paths: readonly DocumentPath[],
): string {
  const spellings = new Spellings(doc);
  /** Writes `value`, which is at `at`, with what `put` returns for each of `some` from `depth` on. */
  const written = (
    value: unknown,
    at: DocumentPath,
    some: readonly DocumentPath[],
    depth: number,
    put: (path: DocumentPath) => string | undefined,
  ): string | undefined => {
    if (some.length === 0) return value === undefined ? undefined : spellings.at(at);
    if (some[0].length === depth) return put(some[0]);
    const bySteps = Map.groupBy(some, (path) => path[depth]);
    const own = new Map<string | number, unknown>(
      Array.isArray(value) ? value.entries() : Object.entries(value ?? {}),
    );
    const inner = (step: string | number) =>
      written(own.get(step), [...at, step], bySteps.get(step) ?? [], depth + 1, put);
    const steps = [...new Set([...own.keys(), ...bySteps.keys()])];
    if (typeof steps[0] === "number") {
      const length = steps.reduce((most: number, step) => Math.max(most, Number(step) + 1), 0);
      return `[${Array.from({ length }, (_, i) => inner(i) ?? "null")}]`;
    }
    return `{${
      steps.flatMap((key) => {
        const text = inner(key);
        return text === undefined ? [] : `${JSON.stringify(key)}:${text}`;
      })
    }}`;
  };
  const earlier = parsed[INVALID];
  // A sender's own key of that name may be in the way. It then moves below the new one.
  const fits = paths.every((path) => isFree(earlier, path));
  const moved = fits ? paths : [...paths, [INVALID]];
  const invalid = written(
    fits ? earlier : undefined,
    [INVALID],
    moved,
    0,
    (it) => spellings.at(it),
  );
  const put = ([key]: DocumentPath) => key === INVALID ? invalid : undefined;
  return written(parsed, [], [...paths, [INVALID]], 0, put)!;
}

/** Returns true if a value can be added at `path` without replacing anything. */
function isFree(value: unknown, [step, ...rest]: DocumentPath): boolean {
  if (value === undefined) return true;
  if (typeof step !== "string" || !isObject(value)) return false;
  return !Object.hasOwn(value, step) || isFree(value[step], rest);
}
