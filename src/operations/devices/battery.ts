/** Finds a device's battery among its values. */
import { rawNumber, shownNumber, type ValueDescription } from "../../topics/descriptions.ts";
import { isStateValue, numberOf, type PayloadValue } from "../topics/values.ts";
import type { UsualCondition } from "./history/conditions.ts";
import type { LastValue } from "./source.ts";

const LOW_PERCENT = 10;

/** A fraction below this is the voltage of a cell or a car battery, unless it is a half. */
const HIGHEST_VOLTAGE = 30;

const NAME = "(^|[._/ ])(battery|batt|bat)[._/ ]?";
const LEVEL = new RegExp(`${NAME}(level|percent|percentage|pct|charge|soc)?$`, "i");
const WORD = new RegExp(`${NAME}(state|status)$`, "i");
const LOW = new RegExp(`${NAME}low$|low_?batt(ery)?$`, "i");
const NONE = /externalPowerSource$|batteryLevelUnavailable$/;
/** Matches the words for a level, and the empty one of a level that will be a word. */
const GRADE = /^(|low|middle|medium|high|full)$/;
const OK = new RegExp(`${NAME}ok$`, "i");

/** @param name a field, with the levels of its topic if it is the only one */
export const isAboutBattery = (name: string) =>
  [LEVEL, WORD, LOW, OK, NONE].some((each) => each.test(name));

export interface Battery {
  readonly percent: number | null;
  readonly isLow: boolean;
}

function percentIn(number: number, name: string, { unit }: ValueDescription): number | undefined {
  if (number < 0 || number > 100) return undefined;
  if (unit !== undefined) return unit === "%" ? number : undefined;
  // Zigbee counts in halves of a percent, but a lithium cell has 3.5 V.
  const isVoltage = !Number.isInteger(number) && number < HIGHEST_VOLTAGE &&
    (number < 5 || !Number.isInteger(2 * number)) && !/pe?r?c|soc|charge/i.test(name);
  return isVoltage ? undefined : number;
}

export function batteryOf(
  values: readonly (readonly [name: string, last: LastValue, about: ValueDescription])[],
): Battery {
  let percent: number | null = null;
  let isFlagged = false;
  let hasNone = false;
  for (const [name, { value }, about] of values) {
    const number = value === null ? undefined : numberOf(value);
    if (number === undefined) isFlagged ||= /^(low|critical|empty)$/i.test(`${value}`);
    else if (NONE.test(name)) hasNone ||= number === 1;
    else if (LOW.test(name)) isFlagged ||= number === 1;
    else if (OK.test(name)) isFlagged ||= number === 0;
    else if (LEVEL.test(name) && !isStateValue(value!)) {
      percent ??= percentIn(shownNumber(about, number), name, about) ?? null;
    }
  }
  if (hasNone) percent = null;
  return { percent, isLow: isFlagged || (percent ?? Infinity) < LOW_PERCENT };
}

/**
 * Returns the condition of a rule that fires when `batteryOf` finds this value low.
 * @param raw undefined before the first message
 */
export function lowBatteryOf(
  name: string,
  raw: PayloadValue | undefined,
  about: ValueDescription,
): UsualCondition | undefined {
  const isWord = typeof raw === "string" && isStateValue(raw);
  const isGraded = isWord && GRADE.test(raw) && about.unit === undefined;
  if (WORD.test(name) || isGraded && LEVEL.test(name)) {
    return isWord || raw === undefined ? { key: "equals", value: "low" } : undefined;
  }
  if (isWord && about.unit !== "%" || NONE.test(name)) return undefined;
  if (LOW.test(name) || OK.test(name)) {
    const isLow = LOW.test(name);
    return { key: "equals", value: raw === undefined || typeof raw === "boolean" ? isLow : +isLow };
  }
  const isPercent = about.unit === "%" || raw !== undefined && !isStateValue(raw) &&
      percentIn(shownNumber(about, numberOf(raw)!), name, about) !== undefined;
  return LEVEL.test(name) && isPercent
    ? { key: "below", value: rawNumber(about, LOW_PERCENT) }
    : undefined;
}
