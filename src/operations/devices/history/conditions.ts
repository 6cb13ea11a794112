/** Finds the conditions of the usual alerts. Rules judge raw values. */
import type { ValueDescription } from "../../../topics/descriptions.ts";
import { isStateValue, type PayloadValue } from "../../topics/values.ts";
import type { AnnouncedValue } from "../announced/announcement.ts";
import { type Formula, isBarePath } from "../announced/formula.ts";
import { keyOf } from "../announced/line_values.ts";
import {
  binaryOf,
  hazardOf,
  isNumeric,
  isOfBattery,
  isOneValue,
  isSameWord,
  rawWord,
} from "../announced/meaning.ts";
import { lowBatteryOf } from "../battery.ts";
import { alarmOf, hazardNamed } from "../signs.ts";
import type { AlertKind } from "./answers.ts";

export type UsualCondition =
  | { readonly key: "equals" | "not_equals"; readonly value: PayloadValue }
  | { readonly key: "above" | "below" | "silent_for"; readonly value: number };

/** A rule on the word for dead is safe for other devices that come to share its filter. */
const DEAD_WORDS = new Map<PayloadValue, PayloadValue>([
  ["online", "offline"],
  ["Online", "Offline"],
  [true, false],
  [1, 0],
]);

/** A state with more bad words gets no rules. */
const MOST_WORDS = 4;

function equalsAny(values: readonly PayloadValue[]): UsualCondition[] {
  const distinct = isOneValue(values) ? values.slice(0, 1) : values;
  const isBlank = distinct.some((value) => `${value}`.trim() === "");
  return isBlank || distinct.length > MOST_WORDS
    ? []
    : distinct.map((value) => ({ key: "equals", value }));
}

/** Returns how the device will write `word`, judging by its last value. */
function spellingsOf(formula: Formula, word: PayloadValue, raw?: PayloadValue): PayloadValue[] {
  if (formula.form === "number" && !isStateValue(word)) return [Number(word)];
  if (typeof word !== "boolean") {
    return [typeof raw === "string" ? `${word}` : rawWord(formula, word)];
  }
  // A device that is written in Python sends `True`.
  const capital = word ? "True" : "False";
  if (typeof raw === "string") return [/^[TF]/.test(raw) ? capital : `${word}`];
  return raw === undefined && isBarePath(formula.path) ? [capital, `${word}`] : [word];
}

/**
 * Returns the conditions of which one is met when the formula gives `word`, if rules can tell that.
 * @param raw the last value, if there is one
 */
export function conditionsFor(
  formula: Formula,
  word: PayloadValue,
  raw: PayloadValue | undefined,
): UsualCondition[] {
  const isPlain = formula.form === "raw" ||
    formula.form === "number" && formula.scale === 1 && formula.offset === 0;
  if (isPlain) return equalsAny(spellingsOf(formula, word, raw));
  if (formula.form === "table") {
    return equalsAny(formula.words.flatMap(([raw, each]) => isSameWord(each, word) ? raw : []));
  }
  if (formula.form !== "choice") return [];
  const { test, yes, no } = formula;
  const isMet = isSameWord(yes, word);
  if (isMet === isSameWord(no, word)) return [];
  if (test.is === "true" && typeof raw !== "string") {
    return [{ key: isMet ? "not_equals" : "equals", value: false }];
  }
  if (test.is === "among" && isMet) return equalsAny(test.values);
  if (test.is === "among" && isOneValue(test.values)) {
    return equalsAny(test.values).map(({ value }) => ({ key: "not_equals", value }));
  }
  if (test.is === ">" && isMet) return [{ key: "above", value: test.limit }];
  return test.is === ">=" && !isMet ? [{ key: "below", value: test.limit }] : [];
}

interface UsualAlarm {
  readonly kind: AlertKind;
  /** It is empty if no rule can express the alarm. */
  readonly conditions: readonly UsualCondition[];
}

/** Goes by a value's name, and by its last value if it has one. */
export function guessedAlarm(
  name: string,
  raw: PayloadValue | undefined,
  about: ValueDescription,
): UsualAlarm | undefined {
  const [kind, alarm] = [hazardNamed(name), alarmOf(name)];
  if (kind && (alarm !== true ? typeof raw !== "number" : /^(true|false)$/.test(`${raw}`))) {
    return { kind, conditions: equalsAny([typeof raw === "string" ? `${alarm}` : alarm]) };
  }
  const low = lowBatteryOf(name, raw, about);
  return low && { kind: "battery", conditions: [low] };
}

export function announcedAlarm(
  value: AnnouncedValue,
  raw: PayloadValue | undefined,
  about: ValueDescription,
): UsualAlarm | undefined {
  const { formula, binary, isNumber } = value;
  const kind = hazardOf(value) ?? (binary && isOfBattery(value) ? "battery" : undefined);
  // What the device really sends outranks an announcement that does not fit it.
  const guessed = kind && raw !== undefined && !binaryOf(value, raw) &&
    guessedAlarm(keyOf(value), raw, about);
  if (guessed) return guessed;
  if (kind) return { kind, conditions: conditionsFor(formula, binary!.on, raw) };
  if (formula.form !== "raw" && formula.form !== "number" || value.isSwitch) return undefined;
  const name = isOfBattery(value) ? "battery" : keyOf(value);
  // Zigbee2MQTT's list tells a word from a number before either has come.
  const sample = binary || isNumber === undefined
    ? undefined
    : !isNumber
    ? ""
    : isOfBattery(value)
    ? 100
    : undefined;
  // A number that has failed, such as `nan`, says nothing of the next one.
  const isFailed = isNumeric(value) && isStateValue(raw ?? 0);
  const alarm = guessedAlarm(name, isFailed ? sample : raw ?? sample, about);
  return binary && alarm?.kind !== "battery" ? undefined : alarm;
}

/** Returns the condition for a status topic that is not announced, by what it says now. */
export function deathOf(topic: string, raw: PayloadValue, isOnline: boolean): UsualCondition {
  // A Homie device may also be sleeping, or starting.
  const dead = topic.endsWith("/$state") ? "lost" : isOnline ? DEAD_WORDS.get(raw) : raw;
  return dead === undefined ? { key: "not_equals", value: raw } : { key: "equals", value: dead };
}

export function isMet({ key, value }: UsualCondition, raw: PayloadValue, ageMs: number): boolean {
  if (key === "silent_for") return ageMs > value;
  if (key === "above" || key === "below") return key === "above" ? +raw > value : +raw < value;
  const isEqual = typeof raw === "string" || typeof value === "string"
    ? `${raw}` === `${value}`
    : +raw === +value;
  return isEqual === (key === "equals");
}
