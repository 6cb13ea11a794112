/** The arithmetic and the filters of a template that leave its value a reading. */
import { LONGEST_STATE } from "../../topics/values.ts";
import {
  type Constant,
  constantOf,
  encloses,
  type ReadingTerm,
  refuse,
  type Term,
} from "./template_terms.ts";

/** With this length or more, `truncate` and its ellipsis leave alone what the list shows. */
const SHORTEST_TRUNCATION = 2 * LONGEST_STATE;

/** A further argument would be the base of `int`, or the characters that `trim` removes. */
const MOST_ARGUMENTS = new Map(Object.entries({
  float: 1,
  int: 1,
  round: 3,
  multiply: 2,
  default: 2,
  d: 2,
  is_defined: 0,
  string: 0,
  trim: 0,
  truncate: 4,
}));

const UNSCALED = { scale: 1, offset: 0 };

/** Python's whole numbers are exact at any size, so larger ones could give another result. */
export function numberConstant(value: number, word?: string): Constant {
  return Math.abs(value) <= Number.MAX_SAFE_INTEGER ? { kind: "constant", value, word } : refuse();
}

function numberIn(term: Term): number {
  const { value } = constantOf(term);
  return typeof value === "number" ? value : refuse();
}

function asNumber(term: Term, change: ReadingTerm["change"]): ReadingTerm {
  if (term.kind !== "reading" || term.type === "words") refuse();
  const isKept = term.change === "other" || term.change === "int" && change === "float";
  const { linear = UNSCALED } = term;
  return { ...term, type: "number", change: isKept ? term.change : change, linear };
}

export function calculated(left: Term, operator: string, right: Term): Term {
  const apply = (a: number, b: number) =>
    operator === "+" ? a + b : operator === "-" ? a - b : operator === "*" ? a * b : a / b;
  if (left.kind === "constant" && right.kind === "constant") {
    return numberConstant(apply(numberIn(left), numberIn(right)));
  }
  const isMirrored = left.kind === "constant";
  const [term, number] = isMirrored ? [right, numberIn(left)] : [left, numberIn(right)];
  // Python repeats a string that is multiplied.
  if (term.kind !== "reading" || term.type === "text" || isMirrored && operator === "/") refuse();
  let { scale, offset } = term.linear ?? UNSCALED;
  if (operator === "*" || operator === "/") scale = apply(scale, number);
  else if (isMirrored && operator === "-") scale = -scale;
  offset = isMirrored ? apply(number, offset) : apply(offset, number);
  return { ...asNumber(term, "other"), linear: { scale, offset } };
}

/** In `value | float / 10 | round(1)`, only the 10 is rounded. */
function filteredNumber(number: number, name: string, [first, second]: readonly Term[]): Term {
  if (name === "float") return numberConstant(number);
  if (name === "int") return numberConstant(Math.trunc(number));
  const digits = first ? numberIn(first) : 0;
  if (name !== "round" || second || !isPrecision(digits)) refuse();
  return Number(number.toFixed(digits)) === number ? numberConstant(number) : refuse();
}

function isPrecision(digits: number): boolean {
  return Number.isInteger(digits) && digits >= 0 && digits <= 20;
}

function defaulted(term: ReadingTerm, [fallback, replacesFalse]: readonly Constant[]): ReadingTerm {
  const reading = { ...term, hasDefault: true };
  if (!replacesFalse?.value) return reading;
  // The default also replaces a reading of 0, so it must not be another number.
  if (fallback.value === 0) return { ...reading, change: "other" };
  if (fallback.value !== "" || term.linear) refuse();
  return { ...reading, type: "words", change: "other" };
}

/** @param terms the filter's arguments, without a named `default` */
export function filtered(term: Term, name: string, terms: readonly Term[]): Term {
  if (terms.length > (MOST_ARGUMENTS.get(name) ?? -1)) refuse();
  if (term.kind === "constant") return filteredNumber(numberIn(term), name, terms);
  const isDefault = name === "default" || name === "d";
  if (term.kind === "formula" && isDefault && terms.length === 1) {
    const [other] = terms;
    const isOwn = other.kind === "reading" && encloses(other, term) && encloses(term, other);
    return isOwn || other.kind === "constant" ? term : refuse();
  }
  if (term.kind !== "reading") refuse();
  const constants = terms.map(constantOf);
  if (isDefault) return defaulted(term, constants);
  switch (name) {
    case "float":
    case "int":
      return asNumber(term, name);
    case "round":
      return isPrecision(terms[0] ? numberIn(terms[0]) : 0) ? asNumber(term, "other") : refuse();
    case "multiply":
      return calculated(asNumber(term, "other"), "*", terms[0] ?? refuse());
    case "is_defined":
      return { ...term, hasDefault: true };
    case "string":
    case "trim": {
      const type = term.type === "json" || term.type === "words" ? "words" : "text";
      return name === "string" && term.type === "text" ? term : { ...term, type, change: "other" };
    }
    case "truncate":
      if (term.type === "number" || terms[0] && numberIn(terms[0]) < SHORTEST_TRUNCATION) refuse();
      return { ...term, type: "words", change: "other" };
    default:
      return refuse();
  }
}
