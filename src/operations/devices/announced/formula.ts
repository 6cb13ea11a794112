/** What a recognised template does with one value of a message. */
import { BARE_FIELD, type FieldPath } from "../../../topics/descriptions.ts";
import { isStateValue, LONGEST_STATE, numberOf, type PayloadValue } from "../../topics/values.ts";

/** A test of the raw value. A negation is written by swapping the words of its choice. */
export type RawTest =
  | { readonly is: "true" | "defined" }
  | { readonly is: ">" | ">="; readonly limit: number }
  | { readonly is: "among"; readonly values: readonly PayloadValue[] }
  | { readonly is: "containing"; readonly text: string };

export type Formula =
  & {
    /** The place in a row's document, which is `[BARE_FIELD]` for a payload that is no JSON object. */
    readonly path: FieldPath;
  }
  & (
    | { readonly form: "raw" }
    /** The raw number times `scale`, which is positive, plus `offset`. */
    | { readonly form: "number"; readonly scale: number; readonly offset: number }
    | { readonly form: "choice"; readonly test: RawTest; readonly yes: string; readonly no: string }
    | { readonly form: "table"; readonly words: readonly (readonly [raw: string, word: string])[] }
    /** The template reads only this value, and does something else with it. */
    | { readonly form: "unknown" }
  );

/**
 * Returns what the template would give, without its rounding. That is undefined for an unknown
 * form, and for a value that does not suit the formula.
 */
export function resultOf(formula: Formula, raw: PayloadValue): PayloadValue | undefined {
  const isBare = isBarePath(formula.path);
  switch (formula.form) {
    case "raw":
      return raw;
    case "number": {
      const result = (floatOf(raw, isBare) ?? NaN) * formula.scale + formula.offset;
      return Number.isFinite(result) ? result : undefined;
    }
    case "choice": {
      const isMet = meets(formula.test, raw, isBare);
      return isMet === undefined ? undefined : isMet ? formula.yes : formula.no;
    }
    case "table":
      // In Jinja the key 1 does not match the string "1".
      if (typeof raw === "string" && bareValueOf(raw) !== raw) return undefined;
      return formula.words.find(([key]) => key === String(raw))?.[1];
    case "unknown":
      return undefined;
  }
}

export function isBarePath(path: FieldPath): boolean {
  return path.length === 1 && path[0] === BARE_FIELD;
}

/** Returns the raw value of a bare payload, or undefined if that would not give its text back. */
export function bareValueOf(text: string): PayloadValue | undefined {
  if (text === "true" || text === "false") return text === "true";
  if (/^\s*(["[{]|(true|false|null)\s*$)/.test(text)) return undefined;
  if (!/^\s*-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?\s*$/.test(text)) return text;
  return String(Number(text)) === text ? Number(text) : undefined;
}

function isCut(text: string): boolean {
  return text.length >= LONGEST_STATE;
}

/** Python counts a boolean as 1 or 0, but a bare `true` reaches a template as text. */
function floatOf(raw: PayloadValue, isBare: boolean): number | undefined {
  if (typeof raw === "boolean") return isBare ? undefined : Number(raw);
  return typeof raw === "string" && isCut(raw) || isStateValue(raw) ? undefined : numberOf(raw);
}

function meets(test: RawTest, raw: PayloadValue, isBare: boolean): boolean | undefined {
  switch (test.is) {
    case "defined":
      return true;
    case "true":
      // A bare string has a `value_json` only if it came in quotes, which the table does not keep.
      return isBare && typeof raw === "string" ? undefined : Boolean(raw);
    case ">":
    case ">=": {
      const number = floatOf(raw, isBare);
      if (number === undefined) return undefined;
      return test.is === ">" ? number > test.limit : number >= test.limit;
    }
    case "among":
      return test.values.includes(raw);
    case "containing":
      if (typeof raw === "string") {
        return raw.includes(test.text) || (isCut(raw) ? undefined : false);
      }
      // The spelling of a bare number is lost: 1.5 may have been sent as 1.50.
      if (!isBare || typeof raw === "number" && /^[-+.\de\s]*$/i.test(test.text)) return undefined;
      return String(raw).includes(test.text);
  }
}
