/** Finds the fields of a payload, for plots, CSV columns and suggested table columns. */
import { documentOf } from "../../storage/tables/document.ts";

/** A longer payload is not parsed, because parsing it would delay publishes. */
const LONGEST_PARSED_BYTES = 256 * 1024;
const DEEPEST = 8;
const LONGEST_NAME = 200;

/** The maximum number of field names that one answer lists. */
export const MOST_FIELDS = 256;

const DECIMAL = /^\s*[-+]?(\d+(\.\d*)?|\.\d+)(e[-+]?\d+)?\s*$/i;
const SWITCH = /^(?:(on|true)|off|false)$/i;

export type PayloadValue = string | number | boolean;

/**
 * Calls `visit` for each text, number and boolean in a payload. A field's name is its path, such as
 * `ENERGY.Power` or `values[0].v`. A payload that is not a JSON object has the name `payload`.
 */
export function visitFields(
  payload: Uint8Array,
  visit: (name: string, value: PayloadValue) => void,
): void {
  if (payload.length === 0 || payload.length > LONGEST_PARSED_BYTES) return;
  const walk = (value: unknown, name: string, depth: number) => {
    if (value === null || value === undefined || name.length > LONGEST_NAME) return;
    if (typeof value !== "object") return visit(name, value as PayloadValue);
    if (depth === DEEPEST) return;
    if (Array.isArray(value)) {
      value.slice(0, MOST_FIELDS).forEach((each, i) => walk(each, `${name}[${i}]`, depth + 1));
    } else {
      for (const [key, each] of Object.entries(value)) {
        walk(each, depth === 0 ? key : `${name}.${key}`, depth + 1);
      }
    }
  };
  walk(documentOf(payload).parsed, "", 0);
}

/**
 * Returns the number to plot for a value, or undefined if there is none. A number in quotes counts
 * as a number. `true` and `ON` count as 1, and `false` and `OFF` count as 0.
 */
export function numberOf(value: PayloadValue): number | undefined {
  if (typeof value === "string" && !DECIMAL.test(value)) {
    const position = SWITCH.exec(value);
    return position ? Number(position[1] !== undefined) : undefined;
  }
  return Number.isFinite(Number(value)) ? Number(value) : undefined;
}

/** Returns the numeric fields of a payload, by name. */
export function numbersIn(payload: Uint8Array): Map<string, number> {
  const numbers = new Map<string, number>();
  visitFields(payload, (name, value) => {
    const number = numberOf(value);
    if (number !== undefined && numbers.size < MOST_FIELDS) numbers.set(name, number);
  });
  return numbers;
}

/** Returns the field to plot first: the first one whose name does not suggest a time or an id. */
export function firstToPlot(names: readonly string[]): string | undefined {
  const label = /(^|[._])(t|ts|tst|time|timestamp|uptime|id|seq|sequence)$/i;
  return names.find((name) => !label.test(name)) ?? names[0];
}
