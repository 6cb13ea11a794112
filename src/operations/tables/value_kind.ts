/** Guesses whether a topic of single values has numbers or texts. The page uses this file too. */
import { beforeNul, isStateValue } from "../topics/values.ts";

export type SingleKind = "number" | "text";

/** Only a sensor of numbers says this when it has no reading. */
const NO_NUMBER = /^\s*[-+]?(nan|inf|infinity)\s*$/i;

/** Any device may say this when it has no value. */
const NO_VALUE = /^\s*(unavailable|unknown|undefined|none|null|nil|n\/a|-+)?\s*$/i;

/** The cells of longer texts are judged by their start. */
const LONGEST = 64;

/**
 * The kind with more different values wins, because a failed sensor repeats one word for long, and
 * a text may stay at one that looks like a number. The page's menu of kinds overrules the guess.
 * @param cells the topic's recent cells of the TEXT column
 * @returns undefined if none of them is a value
 */
export function kindOfValues(cells: readonly (string | number | null)[]): SingleKind | undefined {
  const values = cells.map((cell) => beforeNul(String(cell ?? "").slice(0, LONGEST)))
    .filter((value) => !NO_VALUE.test(value));
  if (values.length === 0) return undefined;
  const { number = [], text = [] } = Object.groupBy(
    values,
    (value) => isStateValue(value) && !NO_NUMBER.test(value) ? "text" : "number",
  );
  const lead = new Set(number).size - new Set(text).size || number.length - text.length;
  return lead > 0 ? "number" : "text";
}
