/**
 * Finds a list of tags in a JSON payload. A PLC's gateway sends only the tags that have changed,
 * so a tag's position says nothing, and a table must read the list with `each`.
 */
import { eachPathsOf } from "../../config/values/each_path.ts";
import { TooManyRows } from "../../ingest/payloads/decoded.ts";
import { splitEach } from "../../ingest/payloads/each.ts";
import { timeOfNumber } from "../../storage/tables/times.ts";
import { isObject } from "../../platform/json_object.ts";
import { isFraction } from "./device_fields.ts";
import { isLabel, isSideline, soundsLikeState } from "./measurements.ts";
import { numberOf, type PayloadValue, visitValues } from "./values.ts";

export type PayloadObject = Record<string, unknown>;

/** The keys that name an item in most formats. Where an item has one, no other key is needed. */
const USUAL_NAME = /^(id|n|name)$/;

const NAMED =
  "tag|(data)?_?point|var(iable)?|signal|item|node|metric|param(eter)?|register|field|sensor|channel|measurement";
const NAME = new RegExp(`^(${NAMED}|display|browse|device)?_?(id|name|key|path)$`, "i");

/** Matches a key that names an item only if no key matches `NAME`. */
const DOUBTFUL_NAME = new RegExp(`^(${NAMED}|addr(ess)?|label|code|symbol|identifier)$`, "i");

const VALUE = /^(v|val|(tag|data|measurement)?_?value)$/i;

/** Matches where a row has its value, also inside an OPC UA Variant, or bare. */
const VALUE_PATH = /^(v|val|payload|body|(tag|data|measurement)?_?value(\.(body|value))?)$/i;

/** Matches the numbers that say how good a value is, or how it is encoded. */
const ABOUT_VALUE =
  /^(qc|qx|quality|rseq|mdHashVer|(value\.)?(status(code)?(\.code)?|(ua|data)?_?type))$|version$|picoseconds$/i;

/** Matches what a gateway says about a message or its link, beside the list. */
const ENVELOPE = /^(cycle|(msg|message|scan|tag)_?(count(er)?|no|num(ber)?)|rssi|snr|lqi)$/i;

/** Match the keys of a list, and of its items, that only a list of tags has. */
const LIST_OF_TAGS =
  /^[\W_]*(tags?|vals|values?|metrics|(data)?_?points|signals|variables|registers|readings|measurements|data)[\W_]*(list|values)?$/i;
const KEY_OF_TAG =
  /^(qc|quality|StatusCode|(tag|(data)?_?point|variable)_?(id|name|path)?|NodeId)$/i;

/** Matches a key that the route's `each` can name. */
const NAMEABLE = /^[^"\\[\]${\p{Cc}]+$/u;

/** The keys of an OPC UA DataSetMessage that name its writer. A field's name is unique only there. */
const WRITERS = ["DataSetWriterId", "DataSetWriterName"];

/** The number of levels in which a list is looked for. */
const DEEPEST_LIST = 4;
/** The number of items on each level in which a list is looked for. */
const MOST_SEARCHED = 8;

export interface TagList {
  /** The route's `each`. */
  readonly each: string;
  /** The paths in a row that tell the tags apart. */
  readonly names: readonly string[];
  /** True if the list is plainly one of tags, whatever stands beside it. */
  readonly isPlain: boolean;
}

export function isObjects(value: unknown): value is PayloadObject[] {
  return Array.isArray(value) && value.length > 0 && value.every(isObject);
}

export function isTagValue(from: string): boolean {
  return VALUE_PATH.test(from);
}

export function isAboutValue(from: string): boolean {
  return ABOUT_VALUE.test(from);
}

/** Returns true if `value` has a number that is worth a plot. */
function measures(value: unknown): boolean {
  let found = false;
  visitValues(value, (name, each) => {
    found ||= typeof each === "number" && !isLabel(name) && !isSideline(name) &&
      !isAboutValue(name.split(".").at(-1)!);
  });
  return found;
}

/** Returns true if `value` has anything that a device may be there to report, such as a leak. */
function hasReadings(value: unknown): boolean {
  let found = false;
  visitValues(value, (name, each) => {
    const key = name.split(".").at(-1)!;
    // A `t` may also be a temperature.
    if (key === "t" && typeof each === "number" && timeOfNumber(each, undefined) !== null) return;
    found ||= (numberOf(each) !== undefined || soundsLikeState(name)) && !isLabel(name) &&
      !isAboutValue(key) && !ENVELOPE.test(key);
  });
  return found;
}

/** Returns the keys by which every item says what it is. */
function namesOf(items: readonly PayloadObject[]): string[] {
  const isName = (value: unknown) =>
    /^(string|number)$/.test(typeof value) && !isFraction(value as PayloadValue);
  const shared = Object.keys(items[0]).filter((key) => items.every((item) => isName(item[key])));
  const matching = (pattern: RegExp) => shared.filter((key) => pattern.test(key));
  return [matching(USUAL_NAME), matching(NAME), matching(DOUBTFUL_NAME).slice(0, 1)]
    .find((keys) => keys.length > 0) ?? [];
}

/** @param at the `each` that leads to `value` */
function searched(value: PayloadObject, at: string, depth: number): TagList | undefined {
  const below = (key: string) =>
    !/^\w+$/.test(key) ? `${at}["${key}"]` : at === "" ? key : `${at}.${key}`;
  const writer = WRITERS.filter((key) => key in value).slice(0, 1);
  if (isObject(value.Payload) && (writer.length > 0 || isDataSet(value, value.Payload, at))) {
    // A row has the writer at its top only if that is where the split document had it.
    const inRow = (key: string) => below(key).replace(/^.*\[\*\]\.?/, "");
    return { each: below("Payload"), names: ["_key", ...writer.map(inRow)], isPlain: true };
  }
  if (depth === DEEPEST_LIST) return;
  for (const [key, member] of Object.entries(value)) {
    if (!NAMEABLE.test(key) || !isObject(member) && !isObjects(member)) continue;
    const found = isObjects(member)
      ? inArray(member, key, below(key), depth)
      : searched(member, below(key), depth + 1);
    if (found === undefined) continue;
    // Beside other readings, a list is a detail of the message, unless it is plainly one of tags.
    if (found.isPlain || !hasReadings({ ...value, [key]: null })) return found;
  }
}

/** Recognises an OPC UA DataSetMessage without a writer. Other formats have a `SequenceNumber` too. */
function isDataSet(message: PayloadObject, payload: PayloadObject, at: string): boolean {
  return "MetaDataVersion" in message || /(^|\.)Messages(\[\*\])?$/.test(at) ||
    "SequenceNumber" in message &&
      Object.values(payload).some((field) => isObject(field) && "Value" in field);
}

/** A tag of bad quality may come without its value, so one value is enough. */
function hasValues(items: readonly PayloadObject[]): boolean {
  return items.some((item) => Object.keys(item).some((key) => VALUE.test(key)));
}

/** Alarms and settings have names and values too, but no quality. */
function isTag(item: PayloadObject): boolean {
  return typeof item.q === "boolean" || Object.keys(item).some((key) => KEY_OF_TAG.test(key));
}

function inArray(
  items: readonly PayloadObject[],
  listKey: string,
  at: string,
  depth: number,
): TagList | undefined {
  const names = namesOf(items);
  if (names.length > 0 && hasValues(items)) {
    return { each: at, names, isPlain: LIST_OF_TAGS.test(listKey) || items.some(isTag) };
  }
  for (const item of items.slice(0, MOST_SEARCHED)) {
    const inner = searched(item, `${at}[*]`, depth + 1);
    if (inner === undefined) continue;
    if (inner.names[0] === "_key") return inner;
    // These items are groups, such as devices, whose tags may have the same names.
    const groups = names.map((key) => inner.names.includes(key) ? `_outer.${key}` : key);
    return { ...inner, names: [...inner.names, ...groups] };
  }
  const isReadings = depth === 0 && names.length > 0 && items.some(measures);
  return isReadings ? { each: at, names, isPlain: false } : undefined;
}

/**
 * @param documents the payloads of one topic, beginning with the newest. A keep-alive, or OPC UA's
 *   metadata, leaves the decision to the one before it.
 *   The document of a payload that is an array has it under `payload`.
 */
export function tagListOf(
  documents: Iterable<readonly [document: PayloadObject, isArray: boolean]>,
): TagList | undefined {
  for (const [document, isArray] of documents) {
    const list = searched(document, "", 0);
    if (list !== undefined) {
      return isArray ? { ...list, each: list.each.replace(/^payload/, "$") } : list;
    }
    if (!/^ua-/.test(String(document.MessageType)) && measures(document)) return;
  }
}

/** Returns the documents of the rows that the table would store for the tags of a payload. */
export function tagRows({ each, names }: TagList, document: PayloadObject): PayloadObject[] {
  let docs;
  try {
    docs = splitEach({ docs: [JSON.stringify(document)] }, eachPathsOf(each)!, "", []).docs;
  } catch (error) {
    if (error instanceof TooManyRows) return [];
    throw error;
  }
  const needsOuter = names.some((name) => name.startsWith("_outer."));
  return docs.map((doc) => {
    const { _outer, ...row } = JSON.parse(doc);
    return needsOuter ? { ...row, _outer } : row;
  });
}
