/** Finds the columns of a table that would store some payloads. */
import { SYSTEM_COLUMN } from "../../config/checks/postgresql.ts";
import { pathOf } from "../../config/ingest/items.ts";
import { columnName, FIXED_COLUMNS } from "../../config/ingest/names.ts";
import type { DocumentPath } from "../../config/ingest/table.ts";
import { timeOfNumber, timeOfText } from "../../storage/tables/times.ts";
import { pathText } from "../../topics/descriptions.ts";
import {
  deviceFields,
  factsOf,
  type FieldFacts,
  isFraction,
  isInfluxTag,
  OFFERED_NAMES,
} from "./device_fields.ts";
import { MOST_FIELDS } from "./fields.ts";
import {
  CLOCK_SLACK_MS,
  isIdentifier,
  isLabel,
  isTimeOfReceipt,
  measuredFirst,
} from "./measurements.ts";
import { layoutOf, type PayloadLayout, type ReceivedPayload } from "./payload_layout.ts";
import { presetDevices } from "./preset_devices.ts";
import { isAboutValue, isTagValue } from "./tag_lists.ts";
import { DEEPEST, isListItem, isSameField, numberOf, type PayloadValue } from "./values.ts";

export const MOST_COLUMNS = 32;
const LONGEST_COLUMN = 30;

/** The number of items of a JSON array that are always examined. */
const MOST_ITEMS = 8;
/** A list with more plain values is a buffer, such as raw bytes or a spectrum. */
const MOST_PLAIN_ITEMS = 32;

const PLAIN_PATH = /^[A-Za-z]\w*(\.[A-Za-z]\w*)?$/;
const TIME_NAME = /(^|[._])(t|ts|tst|time|timestamp|received_at)$/i;

/** Matches the time of the message itself. `boot_time` or `alarm.ts` may stand still for months. */
const OWN_TIME = /^(t|ts|tst|time|timestamp|received_at)$/i;

/** A tag may also have the time at which OPC UA's source measured it. */
const TAG_TIME = new RegExp(`${OWN_TIME.source}|^(Value\\.)?SourceTimestamp$`, "i");

/** Matches the columns that tell the readings of one topic apart. */
const ITEM_NAME = /^(id|n|name|measurement|tags\.\w+)$/;

const FRACTION = /\.\d/;

/** Matches a word that firmware prints in place of a number when a reading has failed. */
const FAILED_READING = /^[+-]?(nan(\(ind\))?|inf(inity)?|ovf)(\0|$)/i;

interface SampledField {
  readonly from: string;
  readonly path: DocumentPath;
  readonly values: PayloadValue[];
  /** The number of documents in which the field is a time near the time of receipt. */
  timely: number;
  /** The number of values that are the Unix time of their receipt, whatever the field is called. */
  clocked: number;
}

type DatedDocuments = readonly (readonly [document: unknown, atMs: number])[];

/** A field that gets a column however many there are. */
export interface WantedField {
  readonly name: string;
  /** For each table of the topic, how it decodes payloads, and some rows that have the field. */
  readonly stored: readonly (PayloadLayout["keys"] & { readonly rows: DatedDocuments })[];
}

/** Returns 0 for a named field, 1 for one of the first items of a list, and 2 for a later one. */
function rankOf(from: string): number {
  if (!isListItem(from)) return 0;
  return parseInt(from.slice(from.lastIndexOf("[") + 1)) < MOST_ITEMS ? 1 : 2;
}

/** @param only the name of the one field to return */
function fieldsOf(documents: DatedDocuments, ofTags = false, only?: string) {
  const ownTime = ofTags ? TAG_TIME : OWN_TIME;
  const fields = new Map<string, SampledField>();
  const counts = [0, 0, 0];
  const buffers = new Set<string>();
  const walk = (value: unknown, path: DocumentPath, atMs: number) => {
    // A tag of bad quality has no value, but needs the column for its next one.
    const isAbsent = ofTags && (value === null || value === "") && isTagValue(pathText(path));
    if (value === null && !isAbsent || value === undefined || path.length > DEEPEST) return;
    if (typeof value === "object" && value !== null) {
      const isBuffer = only === undefined && Array.isArray(value) &&
        value.length > MOST_PLAIN_ITEMS;
      if (isBuffer) buffers.add(pathText(path));
      const members = Array.isArray(value)
        ? (isBuffer ? value.slice(0, MOST_ITEMS) : value).entries().filter(([i, item]) =>
          i < MOST_ITEMS || typeof item !== "object"
        )
        : Object.entries(value);
      for (const [step, each] of members) walk(each, [...path, step], atMs);
      return;
    }
    const from = pathText(path);
    if (only !== undefined && !isSameField(from, only)) return;
    if (!fields.has(from) && counts[rankOf(from)]++ < MOST_FIELDS) {
      fields.set(from, { from, path, values: [], timely: 0, clocked: 0 });
    }
    if (isAbsent) return;
    const field = fields.get(from);
    field?.values.push(value as PayloadValue);
    if (field !== undefined && isTimeOfReceipt(value, atMs)) field.clocked++;
    if (field === undefined || !ownTime.test(from)) return;
    const time = typeof value === "number"
      ? timeOfNumber(value, undefined)
      : timeOfText(String(value), {});
    if (time !== null && Math.abs(time - atMs) < CLOCK_SLACK_MS) field.timely++;
  };
  for (const [document, atMs] of documents) walk(document, [], atMs);
  // A buffer may be shorter in some messages.
  return [...fields.values()].filter(({ from, path }) =>
    rankOf(from) < 2 || !buffers.has(pathText(path.slice(0, -1)))
  );
}

/** Returns the wanted field if the sample lacks it, and a row of the same layout has it. */
function missingField(
  { name, stored }: WantedField,
  { payload = "json", each }: PayloadLayout["keys"],
  documents: DatedDocuments,
  sampled: readonly SampledField[],
): SampledField[] {
  if (sampled.some(({ from }) => isSameField(from, name))) return [];
  const alike = stored.filter((table) => table.payload === payload && table.each === each);
  return fieldsOf([...documents, ...alike.flatMap(({ rows }) => rows)], false, name).slice(0, 1);
}

/**
 * Returns the first of `fields` that fit into a table beside the columns that it `has`. Fields of
 * each rank get only the room that the ranks before it leave, and take none from those.
 */
export function withinRoom<T extends { readonly from: string }>(
  fields: readonly T[],
  has: readonly { readonly from: string }[] = [],
): Set<T> {
  const fitting: T[] = [];
  for (const rank of [0, 1, 2]) {
    const taken = fitting.length + has.filter(({ from }) => rankOf(from) <= rank).length;
    const ofRank = fields.filter(({ from }) => rankOf(from) === rank);
    fitting.push(...ofRank.slice(0, Math.max(0, MOST_COLUMNS - taken)));
  }
  return new Set(fitting);
}

function valuesByPath(row: unknown): Map<string, PayloadValue> {
  return new Map(fieldsOf([[row, 0]]).map(({ from, values }) => [from, values[0]]));
}

/** Returns true if a column's `from` can name the field. */
function isReachable({ from, path }: SampledField): boolean {
  return !from.includes("${") && from !== "payload_b64" &&
    JSON.stringify(pathOf(from)) === JSON.stringify(path);
}

function isUnixTime({ from, values }: SampledField): boolean {
  return TIME_NAME.test(from) &&
    values.some((value) => typeof value === "number" && timeOfNumber(value, undefined) !== null);
}

function typeOf({ values }: SampledField): "REAL" | "TEXT" {
  // A whole number with leading zeros or many digits is an identifier, whose spelling must be kept.
  const isNumber = (value: PayloadValue) =>
    typeof value === "string"
      ? /\d/.test(value) && (FRACTION.test(value) || !/^0\d|\d{12}|e/i.test(value)) &&
        numberOf(value) !== undefined
      : Math.abs(Number(value)) <= Number.MAX_SAFE_INTEGER;
  const readings = values.filter((value) => !FAILED_READING.test(String(value)));
  // One sibling's "offline" must not take the plot from a topic that sends numbers.
  const isOwnNumber = typeof readings[0] === "number" && isNumber(readings[0]);
  return isOwnNumber || readings.filter(isNumber).length >= 0.75 * readings.length
    ? "REAL"
    : "TEXT";
}

/** Returns true for a value that is a number on some topics and a text on others, as in Signal K. */
function hasBothTypes(field: SampledField): boolean {
  if (field.from !== "value" && field.from !== "payload") return false;
  const readings = field.values.filter((value) => !FAILED_READING.test(String(value)));
  return readings.some((value) => typeof value === "number") &&
    new Set(readings.map((value) => typeOf({ ...field, values: [value] }))).size > 1;
}

function hasNumbers({ values }: SampledField): boolean {
  return values.some((value) => typeof value === "number");
}

/** Finds where tags have their value. The field is new if all values were objects, such as positions. */
function tagValueOf(fields: readonly SampledField[]): SampledField | undefined {
  const found = fields.filter(({ from }) => isTagValue(from));
  if (found.length > 0) return found.find(hasNumbers) ?? found[0];
  const from = fields.map(({ path }) => String(path[0])).find(isTagValue);
  return from === undefined ? undefined : { from, path: [from], values: [], timely: 0, clocked: 0 };
}

/** Turns any text into letters, digits and `_`. The result may be empty or begin with a digit. */
export function identifierOf(text: string, longest = LONGEST_COLUMN): string {
  return text.normalize("NFKD").replace(/\p{M}/gu, "").replaceAll("ß", "ss")
    .replace(/[\W_]+/g, "_").slice(0, longest).replace(/^_|_$/g, "");
}

export function numbered(name: string, isTaken: (name: string) => boolean): string {
  let free = name;
  for (let number = 2; isTaken(free); number++) free = `${name}${number}`;
  return free;
}

/** Names a column by the last key of its path, or by as many keys as make it distinct. */
export function freeName(
  { path }: Pick<SampledField, "path">,
  isTaken: (name: string) => boolean,
): string {
  const names = path.map((_, i) => identifierOf(path.slice(-1 - i).join("_")))
    .filter((name) => /^[A-Za-z]/.test(name));
  return names.find((name) => !isTaken(name)) ?? numbered(names[0] ?? "value", isTaken);
}

/** Returns true if the tags have Kepware's `q`, which is false beside a value that is no reading. */
function isQuality({ from, values }: SampledField): boolean {
  return from === "q" && values.every((value) => typeof value === "boolean");
}

/** Returns true for Kepware's `t`. A coarser time could be the same for two readings of a tag. */
function isTagTime({ from, values }: SampledField): boolean {
  return from === "t" &&
    values.every((value) => typeof value === "number" && timeOfNumber(value, undefined) === value);
}

export interface SuggestedColumns {
  readonly keys: PayloadLayout["keys"];
  /** The columns as the configuration writes them. */
  readonly columns: ReadonlyMap<string, string | { type: string; from: string }>;
  /** The column with the device's own time, if that can be trusted. */
  readonly time: string | undefined;
  /** The columns that tell the readings of one topic apart. */
  readonly items: readonly string[];
  /** The column of Kepware's `q`, which the route tests with `valid_if`. */
  readonly quality: string | undefined;
  /** The fields of the topic from which `items` can be chosen, beginning with those. */
  readonly choosable: readonly (FieldFacts & { readonly chosen: boolean })[];
  /** The columns that, with the topic, identify a reading of Kepware. Other formats have none. */
  readonly unique: readonly string[];
  /** How many readings `items` have told apart on the first sample's topic. */
  readonly devices: number;
  /** The columns of numbers that are worth a rollup. */
  readonly values: readonly string[];
  readonly leftOut: string[];
  readonly rowsOf: PayloadLayout["rowsOf"];
}

/**
 * @param samples payloads of the topics that `filter` matches. The first one decides the format.
 * @param reserved names that no column may have
 * @param chosen the paths that tell devices apart, if the user has chosen them
 */
export function suggestColumns(
  filter: string,
  samples: readonly ReceivedPayload[],
  reserved: readonly string[],
  chosen?: readonly string[],
  wanted?: WantedField,
): SuggestedColumns {
  const { keys, rowsOf, tagNames } = layoutOf(filter, samples);
  const documents = samples.flatMap((sample) =>
    rowsOf(sample).slice(0, MOST_ITEMS).map((document) => [document, sample.atMs] as const)
  );
  const fields = fieldsOf(documents, tagNames !== undefined);
  if (wanted !== undefined) fields.push(...missingField(wanted, keys, documents, fields));
  // Plots leave out a row without its time, and a time without a zone would shift them by hours.
  const time = fields.find(({ timely }) => timely === documents.length);
  const hasItems = keys.each !== undefined || keys.payload === "senml" || keys.payload === "influx";
  const topic = samples[0]?.topic ?? "";
  // The sampled rows of these formats do not have the values of their messages.
  const isSampled = keys.payload !== "senml" && keys.payload !== "sparkplug";
  const messages = samples.filter((sample) => sample.topic === topic && isSampled)
    .map((sample) => rowsOf(sample).slice(0, MOST_ITEMS).map(valuesByPath));
  const own = messages.flat();
  // Beside tags with names of another kind, an `id` is that of the message.
  const listed = tagNames?.some((name) => !ITEM_NAME.test(name))
    ? tagNames
    : fields.map(({ from }) => from).filter((from) => hasItems && ITEM_NAME.test(from))
      .sort(measuredFirst);
  const byName = [...listed, ...keys.payload === undefined ? deviceFields(topic, own) : []];
  const isOfPlc = fields.some((field) =>
    isQuality(field) || /^q/i.test(field.from) && isAboutValue(field.from)
  );
  const items = chosen ?? presetDevices(byName, messages, listed.includes("id"), isOfPlc);
  const tagValue = tagNames && tagValueOf(fields);
  const isTags = tagValue !== undefined;
  if (isTags && !fields.includes(tagValue)) fields.push(tagValue);
  const mixed = tagValue ?? (fields.length === 1 ? undefined : fields.find(hasBothTypes));
  // Tags of all types share one key, and those with texts must not take the plot from the others.
  const typeIn = (field: SampledField) =>
    field === mixed || isTags && isTagValue(field.from) && hasNumbers(field)
      ? "REAL"
      : typeOf(field);
  const isItem = ({ from }: SampledField) => items.includes(from);
  const quality = isTags ? fields.find(isQuality) : undefined;
  const tagTime = quality && fields.find(isTagTime);
  // With fewer unique columns the table would drop readings, so a choice can only add some.
  const naming = [...items, ...tagTime ? byName : []];
  const isName = ({ from }: SampledField) => naming.includes(from);
  const isMeasured = ({ from, values }: SampledField) =>
    isIdentifier(from) ? values.some(isFraction) : !isLabel(from);
  // The items of a list share a key, and one that is a clock must not take the rollup from the rest.
  const isClock = ({ from, clocked }: SampledField) =>
    clocked > 0 && !(items.length > 0 && isTagValue(from));
  const isValue = (field: SampledField) =>
    typeIn(field) === "REAL" && isMeasured(field) && !isName(field) && !isUnixTime(field) &&
    !isClock(field) &&
    !(isTags && (isAboutValue(field.from) || isQuality(field)));
  // If there are too many fields, those at the end of this order are left out.
  const order = (field: SampledField) =>
    field === time
      ? -1
      : isName(field)
      ? naming.indexOf(field.from)
      : naming.length + Number(!isValue(field));
  fields.sort((a, b) => order(a) - order(b) || measuredFirst(a.from, b.from));
  const columns = new Map<string, string | { type: string; from: string }>();
  const names = new Map<SampledField | undefined, string>();
  const taken = new Set([...FIXED_COLUMNS, ...reserved]);
  const isTaken = (name: string) =>
    taken.has(columnName(name).toLowerCase()) || SYSTEM_COLUMN.test(name);
  const leftOut: string[] = [];
  // A rule may need a tag to tell devices apart, so the topic's own tags get columns beyond the limit.
  const tags = fields.filter(({ from }) =>
    isInfluxTag(from) && own[0]?.has(from) && !byName.includes(from)
  ).slice(0, MOST_ITEMS);
  const reachable = fields.filter((field) => isReachable(field) && !tags.includes(field));
  // An item of a list that names the device must have its column.
  const { needed = [], others = [] } = Object.groupBy(
    reachable,
    (field) => field === time || isName(field) ? "needed" : "others",
  );
  const fitting = withinRoom(others, needed);
  for (const field of fields) {
    const { from } = field;
    const isWanted = wanted !== undefined && isSameField(from, wanted.name);
    if (!isReachable(field) || others.includes(field) && !fitting.has(field) && !isWanted) {
      leftOut.push(from);
      continue;
    }
    // By the name `_key`, the page draws a line for each tag even without a rollup.
    const isPlain = (PLAIN_PATH.test(from) || from === "_key" && isItem(field)) &&
      from.length <= LONGEST_COLUMN && !isTaken(from);
    const type = field === time ? "TIMESTAMP" : isName(field) ? "TEXT" : typeIn(field);
    let name = isPlain ? from : freeName(field, isTaken);
    // The page would draw a line for each value of a text column `id`.
    if (name === "id" && type === "TEXT" && !isItem(field)) name = numbered("payload_id", isTaken);
    taken.add(columnName(name).toLowerCase());
    names.set(field, name);
    columns.set(name, isPlain && name === from ? type : { type, from });
  }
  const namedColumns = [...names.keys()].filter((field) => !isListItem(field!.from)).length;
  if (mixed && names.has(mixed) && namedColumns < MOST_COLUMNS) {
    const name = numbered(`${columnName(names.get(mixed)!)}_text`, isTaken);
    columns.set(name, { type: "TEXT", from: mixed.from });
  }
  const named = (some: readonly SampledField[]) => some.flatMap((field) => names.get(field) ?? []);
  const unique = tagTime ? [...fields.filter(isName), tagTime, quality] : [];
  const mayName = (field: SampledField) =>
    ![time, mixed, quality, tagTime].includes(field) && isReachable(field) &&
    !field.values.some(isFraction);
  const open = isSampled ? fields.filter((field) => isItem(field) || mayName(field)) : [];
  return {
    keys,
    columns,
    time: names.get(time),
    items: named(fields.filter(isItem)),
    choosable: open.map(({ from }) => ({
      ...factsOf(from, own.map((row) => row.get(from))),
      values: [...new Set(own.flatMap((row) => row.get(from)?.toString() ?? []))].filter((
        { length },
      ) => length <= OFFERED_NAMES.characters).slice(-OFFERED_NAMES.most),
      chosen: items.includes(from),
    }))
      .filter(({ chosen, present }) => chosen || present > 0),
    quality: names.get(quality),
    unique: unique.every((field) => names.has(field)) ? named(unique) : [],
    devices: new Set(own.map((row) => items.map((from) => row.get(from)).join())).size,
    values: named(fields.filter(isValue)),
    leftOut,
    rowsOf,
  };
}
