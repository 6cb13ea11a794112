/** Says what a raw value means according to its announcement. */
import { BARE_FIELD, labelOf, type ValueDescription } from "../../../topics/descriptions.ts";
import { isStateValue, numberOf, type PayloadValue } from "../../topics/values.ts";
import { fieldName } from "../ranking.ts";
import { type HazardClass, hazardNamed, HAZARDS } from "../signs.ts";
import { type AnnouncedStatus, type AnnouncedValue, nameIn } from "./announcement.ts";
import { type Formula, resultOf } from "./formula.ts";

/** The words for on and off, and the classes that have them. */
const WORDS: readonly (readonly [on: string, off: string, classes: readonly string[]])[] = [
  ["open", "closed", ["door", "garage_door", "opening", "window"]],
  ["wet", "dry", ["moisture"]],
  ["detected", "clear", ["carbon_monoxide", "gas", "smoke", "motion", "occupancy", "sound"]],
  ["detected", "clear", ["tamper", "vibration"]],
  ["low", "normal", ["battery"]],
  ["cold", "normal", ["cold"]],
  ["hot", "normal", ["heat"]],
  ["charging", "not charging", ["battery_charging"]],
  ["connected", "disconnected", ["connectivity"]],
  ["light", "dark", ["light"]],
  ["unlocked", "locked", ["lock"]],
  ["moving", "still", ["moving"]],
  ["plugged in", "unplugged", ["plug"]],
  ["home", "away", ["presence"]],
  ["problem", "ok", ["problem"]],
  ["running", "not running", ["running"]],
  ["unsafe", "safe", ["safety"]],
];

/** These are meant to get wet. */
const OUTDOORS = /^(?!.*(leak|flood)).*\b(rain|soil|leaf|plant moisture)\b/i;

/** A longer table of words is cut. */
const MOST_LABELS = 64;

function wordsOf({ class: own, isSwitch, binary }: AnnouncedValue): readonly [string, string] {
  const [on = "on", off = "off"] =
    WORDS.find(([, , classes]) => !isSwitch && classes.includes(own!)) ?? [];
  // Some thermostats declare that their window is on while it says `CLOSE`.
  return on === "open" && /^close/i.test(`${binary!.on}`) ? [off, on] : [on, off];
}

export function isBinary(value: AnnouncedValue): boolean {
  return value.binary !== undefined && value.formula.form !== "unknown";
}

/** Returns the class of a value whose "on" is certainly bad. Without one, a boiler's `gas` is its flame. */
export function hazardOf(value: AnnouncedValue): HazardClass | undefined {
  const { binary, isSwitch, name, topic, field } = value;
  if (!binary || isSwitch) return undefined;
  const named = value.class === undefined ? hazardNamed(fieldName(topic, field)) : undefined;
  const own = HAZARDS.find((each) => each === value.class || each === named && each !== "gas");
  const isOutdoors = own === "moisture" &&
    [name, topic, field].some((text) => OUTDOORS.test(text.replaceAll("_", " ")));
  return isOutdoors ? undefined : own;
}

export const isOfBattery = (value: AnnouncedValue) =>
  value.class === "battery" && !value.isSwitch && value.formula.form !== "unknown";

/** Diagnostics are folded, except the battery. */
export const isMain = (value: AnnouncedValue) => !value.isDiagnostic || isOfBattery(value);

export function isNumeric(
  { formula: { form }, binary, unit, kind, isNumber }: AnnouncedValue,
): boolean {
  return !binary && (form === "number" || form === "raw" && !!(unit ?? kind ?? isNumber));
}

/** Home Assistant compares texts, in which JSON's `true` is `True`. */
export function isSameWord(one: PayloadValue | undefined, other: PayloadValue): boolean {
  if (one === undefined) return false;
  if ([one, other].some((each) => typeof each === "boolean")) {
    return `${one}`.toLowerCase() === `${other}`.toLowerCase();
  }
  const areNumbers = !isStateValue(one) && !isStateValue(other);
  return areNumbers ? numberOf(one) === numberOf(other) : one === other;
}

function sideOf(formula: Formula, raw: PayloadValue, yes: PayloadValue, no: PayloadValue) {
  const result = resultOf(formula, raw);
  return isSameWord(result, yes) ? true : isSameWord(result, no) ? false : undefined;
}

export function isOnline({ formula, online, offline }: AnnouncedStatus, raw: PayloadValue) {
  return sideOf(formula, raw, online, offline);
}

/**
 * Returns undefined for a value that is neither on nor off.
 * @param described what the user has said, whose labels decide if they are the class's words
 */
export function binaryOf(value: AnnouncedValue, raw: PayloadValue, described?: ValueDescription) {
  if (!isBinary(value)) return undefined;
  const words = wordsOf(value);
  const label = labelOf(described, raw);
  const isOn = words.includes(label!)
    ? label === words[0]
    : sideOf(value.formula, raw, value.binary!.on, value.binary!.off);
  return isOn === undefined ? undefined : { isOn, label: label ?? words[isOn ? 0 : 1] };
}

/** A template turns JSON's `true` into `True`, so announcements often ask for that text. */
export function rawWord({ path }: Formula, word: PayloadValue): PayloadValue {
  return path[0] !== BARE_FIELD && /^(True|False)$/.test(`${word}`) ? word === "True" : word;
}

/** Jinja takes 1 and `true` for the same. */
export function isOneValue(values: readonly PayloadValue[]): boolean {
  return new Set(values.map((each) => typeof each === "boolean" ? +each : each)).size === 1;
}

/** Returns the raw values that the announcement names. */
export function namedRaws(
  { formula, binary }: Pick<AnnouncedValue, "formula" | "binary">,
): PayloadValue[] {
  if (formula.form === "table") return formula.words.slice(0, MOST_LABELS).map(([raw]) => raw);
  if (formula.form !== "choice") {
    return binary ? [binary.on, binary.off].map((word) => rawWord(formula, word)) : [];
  }
  const { test } = formula;
  if (test.is !== "among") return test.is === "true" ? [true, false] : [];
  const flag = test.values.find((each) => typeof each === "boolean");
  const opposite = flag !== undefined && isOneValue(test.values) ? [!flag] : [];
  return [...test.values.slice(0, MOST_LABELS), ...opposite];
}

/** Returns as much of the announcement as `values` can express. */
export function descriptionIn(value: AnnouncedValue): ValueDescription {
  const { name, formula, unit, kind } = value;
  if (isNumeric(value)) {
    const { scale = 1, offset = 0 } = formula.form === "number" ? formula : {};
    return { name, unit, kind, ...scale !== 1 && { scale }, ...offset !== 0 && { offset } };
  }
  const labels = new Map(
    namedRaws(value).flatMap((raw) => {
      const label = value.binary ? binaryOf(value, raw)?.label : nameIn(resultOf(formula, raw));
      return label && nameIn(`${raw}`) === `${raw}` ? [[`${raw}`, label] as const] : [];
    }),
  );
  return { name, ...labels.size > 0 && { labels: [...labels] } };
}

/** Gives words to a status that has codes, so that an alert says offline. */
export function statusDescription(status: AnnouncedStatus): ValueDescription | undefined {
  const { formula, online, offline } = status;
  const raws = namedRaws({ formula, binary: { on: online, off: offline } });
  const labels = raws.flatMap((raw) => {
    const isUp = /^(true|false|\d+)$/.test(`${raw}`) ? isOnline(status, raw) : undefined;
    return isUp === undefined ? [] : [[`${raw}`, isUp ? "online" : "offline"] as const];
  });
  return labels.length > 0 ? { name: "Status", labels } : undefined;
}

export const scalesValue = ({ unit, scale, offset, labels }: ValueDescription = {}) =>
  (unit ?? scale ?? offset ?? labels) !== undefined;

export const describesValue = (about: ValueDescription | undefined) =>
  about?.name !== undefined || scalesValue(about);

/** What the user has described wins. A name alone leaves the announced unit. */
export function describedAs(value: AnnouncedValue, own: ValueDescription = {}): ValueDescription {
  const announced = descriptionIn(value);
  return {
    ...scalesValue(own) ? {} : announced,
    ...withoutGaps(own),
    name: own.name ?? value.name,
  };
}

function withoutGaps(about: ValueDescription): ValueDescription {
  return Object.fromEntries(Object.entries(about).filter(([, each]) => each !== undefined));
}
