/**
 * What the parts of a template mean, and how they combine. Each function either gives a term that
 * agrees with Jinja for every raw value, apart from rounding, or calls `refuse`.
 */
import { BARE_FIELD, type FieldPath } from "../../../topics/descriptions.ts";
import { LONGEST_STATE, type PayloadValue } from "../../topics/values.ts";
import { bareValueOf, type Formula, isBarePath, type RawTest } from "./formula.ts";
import type { Source } from "./template_tokens.ts";

export interface Constant {
  readonly kind: "constant";
  readonly value: PayloadValue | null;
  /** How Jinja prints it. A number has this only if it is written as a whole number. */
  readonly word?: string;
}

export interface ReadingTerm extends Source {
  readonly kind: "reading";
  /** Its type in Python. The text of `words` need not be the number that the raw value is. */
  readonly type: "json" | "text" | "number" | "words";
  /** What has been done to the raw value. */
  readonly change: "none" | "float" | "int" | "other";
  /** Present once it has been read as a number. */
  readonly linear?: { readonly scale: number; readonly offset: number };
}

interface ConditionTerm extends Source {
  readonly kind: "condition";
  readonly test: RawTest;
  readonly isNegated: boolean;
}

export type Term =
  | Constant
  | ReadingTerm
  | ConditionTerm
  | { readonly kind: "list"; readonly items: readonly Constant[] }
  | { readonly kind: "dict"; readonly entries: readonly (readonly [Constant, Constant])[] }
  | Source & { readonly kind: "formula"; readonly formula: Formula };

/** Ends the pass at once. It never leaves `recognise`. */
export const UNRECOGNISED = new Error("the template has none of the known forms");

export function refuse(): never {
  throw UNRECOGNISED;
}

export function pathOfSource({ steps }: Source): FieldPath {
  return typeof steps[0] === "string" ? steps : [BARE_FIELD, ...steps];
}

export function constantOf(term: Term): Constant {
  return term.kind === "constant" ? term : refuse();
}

function wordOf(term: Term): string {
  return constantOf(term).word?.trim() || refuse();
}

/** Returns true if `outer` is defined wherever `inner` has a value. */
export function encloses(outer: Source, inner: Source): boolean {
  return (outer.isText || !inner.isText) && outer.steps.every((step, i) => step === inner.steps[i]);
}

export function formulaOf(term: Term): Formula {
  if (term.kind === "formula") return term.formula;
  if (term.kind !== "reading") refuse();
  const path = pathOfSource(term);
  if (term.linear === undefined) return { form: "raw", path };
  const { scale, offset } = term.linear;
  const isUsable = scale > 0 && Number.isFinite(scale) && Number.isFinite(offset);
  return isUsable ? { form: "number", path, scale, offset: offset || 0 } : refuse();
}

function condition(source: Source, test: RawTest, isNegated = false): ConditionTerm {
  return { ...source, kind: "condition", test, isNegated };
}

function unchanged(term: Term): ReadingTerm {
  return term.kind === "reading" && term.change === "none" ? term : refuse();
}

function truthOf(term: Term): ConditionTerm {
  if (term.kind === "condition") return term;
  const reading = unchanged(term);
  return reading.isText
    ? condition(reading, { is: "among", values: [""] }, true)
    : condition(reading, { is: "true" });
}

export function negated(term: Term): Term {
  const truth = truthOf(term);
  return { ...truth, isNegated: !truth.isNegated };
}

export function defined(term: Term): Term {
  const reading = unchanged(term);
  return reading.hasDefault ? refuse() : condition(reading, { is: "defined" });
}

/** The left side may only ask whether the right side's value, or one above it, is defined. */
export function both(left: Term, right: Term): Term {
  const [guard, truth] = [truthOf(left), truthOf(right)];
  if (guard.test.is !== "defined" || guard.isNegated || !encloses(guard, truth)) refuse();
  // A bare word is a raw value, although it leaves `value_json` undefined.
  if (!guard.isText && truth.steps.length === 0) refuse();
  return truth.test.is === "defined" && truth.isNegated ? refuse() : truth;
}

/** Returns the raw values that Python finds equal to the constant. */
function equalsOf(reading: ReadingTerm, { value }: Constant): PayloadValue[] {
  if (value === null) return [];
  if (typeof value !== "string") {
    if (reading.isText) refuse();
    const number = Number(value);
    return number === 0 || number === 1 ? [number, number === 1] : [number];
  }
  if (value.length >= LONGEST_STATE) refuse();
  if (reading.isText) return [bareValueOf(value) ?? refuse()];
  // A lone `value_json` is a string only if the payload has quotes, which a table does not keep.
  return reading.steps.length === 0 ? refuse() : [value];
}

function among(term: Term, constants: readonly Constant[]): Term {
  const reading = unchanged(term);
  const values = constants.flatMap((each) => equalsOf(reading, each));
  return values.length > 0 ? condition(reading, { is: "among", values }) : refuse();
}

function above(term: Term, is: ">" | ">=", { value: limit }: Constant): Term {
  if (term.kind !== "reading" || term.change === "other" || typeof limit !== "number") refuse();
  if (term.type !== "json" && term.type !== "number") refuse();
  if (term.change !== "int") return condition(term, { is, limit });
  // `int` cuts towards zero.
  const least = is === ">" ? Math.floor(limit) + 1 : Math.ceil(limit);
  return condition(term, least > 0 ? { is: ">=", limit: least } : { is: ">", limit: least - 1 });
}

export function compared(left: Term, operator: string, right: Term): Term {
  if (operator === "in") {
    if (right.kind === "list") return among(left, right.items);
    const [{ value: text }, reading] = [constantOf(left), unchanged(right)];
    if (typeof text !== "string" || !reading.isText && isBarePath(pathOfSource(reading))) refuse();
    return condition(reading, { is: "containing", text });
  }
  const isMirrored = left.kind === "constant";
  const [term, constant] = isMirrored ? [right, left] : [left, constantOf(right)];
  if (operator === "==") return among(term, [constant]);
  if (operator === "!=") return negated(among(term, [constant]));
  const isStrict = operator.length === 1;
  return operator.startsWith(">") !== isMirrored
    ? above(term, isStrict ? ">" : ">=", constant)
    : negated(above(term, isStrict ? ">=" : ">", constant));
}

function choiceOf(truth: ConditionTerm, ifTrue: string, ifFalse: string): Formula {
  // No raw value says whether its payload was JSON.
  if (truth.test.is === "defined" && truth.steps.length === 0) refuse();
  const [yes, no] = truth.isNegated ? [ifFalse, ifTrue] : [ifTrue, ifFalse];
  return { form: "choice", path: pathOfSource(truth), test: truth.test, yes, no };
}

/** Reads a choice of two words, or a value with a constant that stands in while it is missing. */
export function chosen(test: Term, ifTrue: Term, ifFalse: Term): Term {
  const truth = truthOf(test);
  if (ifTrue.kind === "constant" && ifFalse.kind === "constant") {
    return { ...truth, kind: "formula", formula: choiceOf(truth, wordOf(ifTrue), wordOf(ifFalse)) };
  }
  const [present, missing] = truth.isNegated ? [ifFalse, ifTrue] : [ifTrue, ifFalse];
  if (truth.test.is !== "defined" || missing.kind !== "constant") refuse();
  if (present.kind !== "reading" && present.kind !== "formula") refuse();
  // The constant would be a third word of a choice by `is defined`.
  if (present.kind === "formula" && present.formula.form === "choice") {
    if (present.formula.test.is === "defined") refuse();
  }
  return encloses(truth, present) ? { ...present, hasDefault: true } : refuse();
}

/** A table of words could not tell the key "1" from the key 1, where JSON may have either. */
function isWordKey(key: ReadingTerm, text: string): boolean {
  const [raw] = equalsOf(unchanged(key), { kind: "constant", value: text });
  return key.isText || bareValueOf(text) === raw;
}

export function lookedUp(dict: Term, key: Term): Term {
  if (dict.kind !== "dict" || key.kind !== "reading" || key.change === "other") refuse();
  const words = new Map<string, string>();
  for (const [{ value }, word] of dict.entries) {
    if (value === null) continue;
    // In Python the keys True and 1 are one key.
    if (typeof value === "boolean") refuse();
    if (key.change === "int" && !Number.isInteger(value)) refuse();
    if (typeof value === "number" ? key.type === "text" : !isWordKey(key, value)) refuse();
    words.set(String(value), wordOf(word));
  }
  if (words.size === 0) refuse();
  const formula: Formula = { form: "table", path: pathOfSource(key), words: [...words] };
  return { ...key, kind: "formula", formula };
}
