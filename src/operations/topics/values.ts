/** Names the values of a JSON document, and reads them as numbers. The page uses this file too. */

export { isSameField } from "../../topics/descriptions.ts";

export const DEEPEST = 8;
const LONGEST_NAME = 200;

/** The text of a state is cut after this many characters. */
export const LONGEST_STATE = 64;

const DECIMAL = /^\s*[-+]?(\d+(\.\d*)?|\.\d+)(e[-+]?\d+)?\s*$/i;
const SWITCH = /^(?:(on|true)|off|false)$/i;

export type PayloadValue = string | number | boolean;

/** The keys that give an array item its name in Kepware and SenML payloads. */
const ITEM_NAMES = ["id", "n", "name"];

/**
 * Calls `visit` for each string, number and boolean in `value`, with its path.
 *
 * If an array item has its own name, that name replaces the index: `values[Oven].v`. The index is
 * not stable, because a device may send only the readings that have changed.
 */
export function visitValues(
  value: unknown,
  visit: (name: string, value: PayloadValue) => void,
  name = "",
  depth = 0,
): void {
  if (value === null || value === undefined || name.length > LONGEST_NAME) return;
  if (typeof value !== "object") return visit(name, value as PayloadValue);
  if (depth === DEEPEST) return;
  if (Array.isArray(value)) {
    value.forEach((item, i) => {
      const own = ITEM_NAMES.map((key) => item?.[key]).find((each) => typeof each === "string");
      visitValues(item, visit, `${name}[${own ?? i}]`, depth + 1);
    });
  } else {
    for (const [key, each] of Object.entries(value)) {
      visitValues(each, visit, depth === 0 ? key : `${name}.${key}`, depth + 1);
    }
  }
}

/** Firmware in C may send the NUL that ends a string. A table reads a number only up to there. */
export function beforeNul(text: string): string {
  const end = text.indexOf("\0");
  return end < 0 ? text : text.slice(0, end);
}

export function isStateValue(value: PayloadValue): boolean {
  return typeof value === "boolean" || typeof value === "string" && !DECIMAL.test(beforeNul(value));
}

/** Returns the number to plot, if any. `true` and `ON` count as 1, and `false` and `OFF` as 0. */
export function numberOf(sent: PayloadValue): number | undefined {
  const value = typeof sent === "string" ? beforeNul(sent) : sent;
  if (typeof value === "string" && !DECIMAL.test(value)) {
    const position = SWITCH.exec(value);
    return position ? Number(position[1] !== undefined) : undefined;
  }
  return Number.isFinite(Number(value)) ? Number(value) : undefined;
}

/** Returns true for the name or path of a plain value in a list, such as `nrg[11]`. */
export function isListItem(name: string): boolean {
  return /\[\d+\]$/.test(name);
}
