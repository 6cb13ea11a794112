/** Finds the conditions of the usual alerts. Rules judge raw values. */
import type { PayloadValue } from "../../topics/values.ts";
import type { Formula } from "../announced/formula.ts";
import { isOneValue, isSameWord, rawWord } from "../announced/meaning.ts";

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

/**
 * Returns undefined if no rule can tell that the formula gives `word`.
 * @param raw the last value, if there is one
 */
export function conditionFor(
  formula: Formula,
  word: PayloadValue,
  raw: PayloadValue | undefined,
): UsualCondition | undefined {
  const isPlain = formula.form === "raw" ||
    formula.form === "number" && formula.scale === 1 && formula.offset === 0;
  if (isPlain) {
    return { key: "equals", value: typeof raw === "string" ? `${word}` : rawWord(formula, word) };
  }
  if (formula.form === "table") {
    const raws = formula.words.filter(([, each]) => isSameWord(each, word));
    return raws.length === 1 ? { key: "equals", value: raws[0][0] } : undefined;
  }
  if (formula.form !== "choice") return undefined;
  const { test, yes, no } = formula;
  const isMet = isSameWord(yes, word);
  if (isMet === isSameWord(no, word)) return undefined;
  if (test.is === "true" && typeof raw !== "string") {
    return { key: isMet ? "not_equals" : "equals", value: false };
  }
  if (test.is === "among" && isOneValue(test.values)) {
    return { key: isMet ? "equals" : "not_equals", value: test.values[0] };
  }
  if (test.is === ">" && isMet) return { key: "above", value: test.limit };
  return test.is === ">=" && !isMet ? { key: "below", value: test.limit } : undefined;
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
