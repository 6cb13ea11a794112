/** Guesses the fields that tell the devices on one topic apart. The page uses this file too. */
import { soundsLikeState } from "./measurements.ts";
import type { PayloadValue } from "./values.ts";

/** Matches a field that names a device, whatever its value. */
const DEVICE =
  /^(\w+\.)?(dev|device|sensor|probe|node|station|meter|endpoint)[._]?(id|eui|name)$|^(device|node|eui|mac(_?address)?|serial(_?(number|no))?|imei)$/i;

/** Matches a field that may name a device, or else the message, an event or a reading. */
const DOUBTFUL = /^(id|name|sensor|probe|station|addr|address|sender|room|location)$/i;

/** These match values such as `attic-2` and a MAC address, but no counter, UUID or hash. */
const NAME = /^(?!msg|message|evt|event|req)\p{L}[\p{L} _-]+\d{0,3}([ _-]\w{1,6})?$/iu;
const ADDRESS = /^([\da-f]{2}[:-]){5,7}[\da-f]{2}$|^28-[\da-f]{12}$/i;

/** Matches what a sensor says about its state. */
const STATE =
  /^(on|off|open|closed?|ok|success|timeout|error|fault|failed|true|false|nan|(on|off)line|unknown|unavailable)$/i;

/** A doubtful field that differs in so many messages, and never repeats, names the message. */
export const MESSAGES_WITHOUT_REPEAT = 20;

const plain = (text: PayloadValue) => String(text).replace(/[:-]/g, "").toLowerCase();

/** Returns true for a number that names nothing, whatever its field is called. */
export function isFraction(value: PayloadValue): boolean {
  return typeof value === "number" && !Number.isInteger(value);
}

export function areStates(values: readonly PayloadValue[]): boolean {
  return values.every((value) => STATE.test(String(value)));
}

/** What some rows say of a field, so that a user can see whether it names devices. */
export interface FieldFacts {
  readonly name: string;
  readonly examples: readonly string[];
  /** Only of messages: its values in full, which a rule can list before the table has a row. */
  readonly values?: readonly string[];
  readonly distinct: number;
  /** The number of rows with the field, and of those without it. */
  readonly present: number;
  readonly missing: number;
  /** How often its value differs from the one before. */
  readonly changes: number;
}

/** The bounds of `values`. */
export const OFFERED_NAMES = { most: 100, characters: 100 };

const MOST_EXAMPLES = 4;
const LONGEST_EXAMPLE = 40;

/** @param cells the field's value in each row */
export function factsOf(name: string, cells: readonly (PayloadValue | undefined)[]): FieldFacts {
  const values = cells.flatMap((cell) => cell?.toString() ?? []);
  const distinct = [...new Set(values)];
  return {
    name,
    examples: distinct.slice(0, MOST_EXAMPLES).map((text) => text.slice(0, LONGEST_EXAMPLE)).sort(),
    distinct: distinct.length,
    present: values.length,
    missing: cells.length - values.length,
    changes: values.slice(1).filter((value, i) => value !== values[i]).length,
  };
}

export const isInfluxTag = (name: string) => /^tags[._]\w+$/.test(name);

/**
 * Returns the tags whose values take turns, those with the most values first. A tag that changes now
 * and then holds a state, whose alert would never end. A rule ignores a row without its `by`, so a tag
 * must be in every row.
 * @param usual the field that comes first unless a tag has more values
 */
export function differingTags(fields: readonly FieldFacts[], usual?: FieldFacts): string[] {
  return fields.filter(({ name, distinct, present, missing, changes, examples }) =>
    isInfluxTag(name) && distinct > (usual?.distinct ?? 1) && missing === 0 &&
    2 * changes >= present &&
    !soundsLikeState(name) && !examples.some((value) => STATE.test(value))
  ).sort((a, b) => b.distinct - a.distinct).map(({ name }) => name);
}

/** So many messages show that a field is new in each. */
export const SEVERAL_MESSAGES = 3;

export function neverRepeats({ distinct, present }: FieldFacts): boolean {
  return distinct === present && present >= SEVERAL_MESSAGES;
}

export function hasNewUuids(field: FieldFacts): boolean {
  return field.present > 0 && field.distinct === field.present &&
    field.examples.every((text) => /^[\da-f]{8}(-?[\da-f]{4}){4}[\da-f]{8}$/i.test(text));
}

/** Returns true if a value comes back after another one. A message that is sent twice does not. */
export function recurs(values: readonly PayloadValue[]): boolean {
  return values.filter((value, i) => value !== values[i - 1]).length > new Set(values).size;
}

/**
 * Returns the fields, beginning with the one that tells the most devices apart.
 * @param messages the fields of the topic's last messages, in order. Often only one is known.
 */
export function deviceFields(
  topic: string,
  messages: readonly ReadonlyMap<string, PayloadValue>[],
): string[] {
  const valuesOf = (name: string) => messages.flatMap((fields) => fields.get(name) ?? []);
  const names = [...new Set(messages.flatMap((fields) => [...fields.keys()]))]
    .filter((name) => !valuesOf(name).some(isFraction));
  const distinct = (name: string) => new Set(valuesOf(name)).size;
  const namesDevice = (name: string) => {
    const values = valuesOf(name);
    if (distinct(name) === values.length && values.length >= MESSAGES_WITHOUT_REPEAT) return false;
    if (areStates(values)) return false;
    // Readings recur too, and a number called `sensor` may be one.
    const mayBeReading = /^(sensor|probe|room)$/i.test(name) &&
      values.some((value) => !isNaN(Number(value)));
    return !mayBeReading && recurs(values) ||
      values.every((value) =>
        typeof value === "string" && (NAME.test(value) || ADDRESS.test(value))
      );
  };
  // The short ids of rtl_433 are unique only within a model and a channel.
  const radio = ["id", "channel", "model"].filter((name) => names.includes(name));
  const isRadio = radio.includes("model") && radio.length > 1 &&
    !/[\w-]{20}/.test(valuesOf("id").join());
  const found = isRadio ? radio : [
    ...names.filter((name) => DEVICE.test(name)),
    ...names.filter((name) => DOUBTFUL.test(name) && namesDevice(name)),
  ];
  // If the topic has the device's name, another field must show that it tells more.
  const levels = topic.split("/").map(plain);
  const isInTopic = (isRadio ? found.slice(0, 1) : found).some((name) =>
    valuesOf(name).every((value) => levels.includes(plain(value)))
  );
  return found.filter((name) => !isInTopic || distinct(name) > 1 || /^(sensor|probe)/i.test(name))
    .sort((a, b) => distinct(b) - distinct(a));
}

/** A channel's plot tells so many devices apart. */
export const MOST_DEVICES = 24;
/** A channel's plot has so many points for each device. */
export const POINTS_PER_DEVICE = 500;

/** Names the line of a message's field. A plot of one of the fields `by` has only one line. */
export function lineName(
  by: readonly string[],
  field: string,
  values: ReadonlyMap<string, PayloadValue>,
): string {
  const parts = by.includes(field) ? [] : by.toSorted().flatMap((name) => values.get(name) ?? []);
  return parts.join("/") || "–";
}
