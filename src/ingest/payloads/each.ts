/**
 * Splits a JSON payload into one table row for each item of an array. The `each` setting of an
 * ingest route names the array.
 */
import type { DocumentPath } from "../../config/ingest/table.ts";
import { Spellings } from "../../storage/tables/spellings.ts";
import { type Decoded, type PayloadFault, withinLimits } from "./decoded.ts";

/** The key that holds the property name when an object is split into one row per property. */
const KEY = "_key";

/**
 * If an item and its message have a field of the same name, the message's field moves under this
 * key. For example, `{"id": 1, "items": [{"id": 2}]}` gives the row `{"id": 2, "_outer": {"id":
 * 1}}`.
 */
const OUTER = "_outer";

const NO_ARRAY: PayloadFault = {
  kind: "no_array",
  lost: true,
  reason: "the payload has no array at the path that each names",
  fix: "Compare the route's each setting with the payload. The message is stored as one row.",
  setting: null,
};

type Container = Record<string | number, unknown>;

/**
 * @param paths one path for each level of nested arrays. For example, the paths `devices` and
 *   `readings` give one document for each reading of each device.
 * @param uniqueKeys the JSON keys that identify a row of the table, such as `id`. If an array has
 *   identical items, and they contain one of these keys, only the first item is kept.
 * @throws TooManyRows
 */
export function splitEach(
  decoded: Decoded,
  paths: readonly DocumentPath[],
  topic: string,
  uniqueKeys: readonly string[],
): Decoded {
  const unsplit = new Set<string>();
  let missing = false;
  function* split(docs: Iterable<string>, level: number): Generator<string> {
    if (level === paths.length) return yield* docs;
    for (const doc of docs) {
      const parsed = JSON.parse(doc) as Container;
      const path = paths[level].length > 0 ? paths[level] : wholePayload(parsed);
      const items = valueAt(parsed, path);
      if (path.length === 0) yield* split([doc], level + 1);
      else if (isContainer(items) && Object.keys(items).length > 0) {
        yield* split(itemDocuments(doc, parsed, path, items, uniqueKeys), level + 1);
      } else {
        missing ||= !isContainer(items);
        unsplit.add(doc);
        yield doc;
      }
    }
  }
  const all = withinLimits(split(decoded.docs, 0), topic);
  return {
    ...decoded,
    docs: all.filter((doc) => !unsplit.has(doc)),
    others: [...decoded.others ?? [], ...all.filter((doc) => unsplit.has(doc))],
    faults: [...decoded.faults ?? [], ...missing ? [NO_ARRAY] : []],
  };
}

/** A payload that is an array has been wrapped as `{"payload": [...]}`. */
function wholePayload(parsed: Container): DocumentPath {
  return Array.isArray(parsed.payload) ? ["payload"] : [];
}

function* itemDocuments(
  doc: string,
  parsed: Container,
  path: DocumentPath,
  items: Container,
  uniqueKeys: readonly string[],
): Generator<string> {
  const spellings = new Spellings(doc);
  const outer = membersWithout(spellings, parsed, [], path);
  const isArray = Array.isArray(items);
  const seen = new Set<string>();
  for (const key of isArray ? items.keys() : Object.keys(items)) {
    const item = items[key];
    const text = spellings.at([...path, key])!;
    const isObject = isContainer(item) && !Array.isArray(item);
    const identified = isArray && isObject &&
      uniqueKeys.some((name) => (item[name] ?? null) !== null);
    if (identified) {
      if (seen.has(text)) continue;
      seen.add(text);
    }
    const own = [isObject ? text.slice(1, -1) : `"payload":${text}`].filter(Boolean);
    if (!isArray) own.unshift(`"${KEY}":${JSON.stringify(key)}`);
    const clashes = (name: string) =>
      (isObject ? Object.hasOwn(item, name) : name === "payload") || !isArray && name === KEY;
    const anyClash = outer.some(([name]) => clashes(name));
    const hidden: string[] = [];
    for (const [name, member] of outer) {
      (anyClash && (clashes(name) || name === OUTER) ? hidden : own).push(member);
    }
    if (anyClash) own.push(`"${OUTER}":{${hidden}}`);
    yield `{${own}}`;
  }
}

/**
 * Serializes the members of a JSON object or array, leaving out one nested value. Returns each
 * member's name and JSON text. If the omitted value is an array item, null takes its place.
 * @param at the path of `container` in the document
 * @param leftOut the path of the value to omit, relative to `container`
 */
function membersWithout(
  spellings: Spellings,
  container: Container,
  at: DocumentPath,
  leftOut: DocumentPath,
): [name: string, text: string][] {
  const isArray = Array.isArray(container);
  const members: [string, string][] = [];
  for (const key of isArray ? container.keys() : Object.keys(container)) {
    let text = "null";
    if (key !== leftOut[0]) text = spellings.at([...at, key])!;
    else if (leftOut.length > 1) {
      const inner = container[key] as Container;
      const texts = membersWithout(spellings, inner, [...at, key], leftOut.slice(1))
        .map(([, member]) => member);
      text = Array.isArray(inner) ? `[${texts}]` : `{${texts}}`;
    } else if (!isArray) continue;
    members.push([String(key), isArray ? text : `${JSON.stringify(key)}:${text}`]);
  }
  return members;
}

function valueAt(value: unknown, path: DocumentPath): unknown {
  for (const step of path) {
    if (!isContainer(value) || Array.isArray(value) !== (typeof step === "number")) {
      return undefined;
    }
    value = Object.hasOwn(value, step) ? value[step] : undefined;
  }
  return value;
}

function isContainer(value: unknown): value is Container {
  return typeof value === "object" && value !== null;
}
