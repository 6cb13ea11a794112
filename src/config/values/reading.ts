/**
 * Parses a single configuration value according to its kind. An invalid value gives an error
 * message that says how to fix it.
 */
import type { DocumentNode, ScalarNode } from "../yaml/document.ts";
import { ENVIRONMENT_LOGIN, type Key, type KindOf, NONE, type SettingValue } from "../table/key.ts";
import { readDuration, readSize, writeDuration, writeSize } from "./units.ts";

export type ParsedValue = { readonly value: SettingValue } | { readonly fault: string };

/** The examples in error messages are clamped to the range of the key. */
const EXAMPLE_MS = 90_000;
const EXAMPLE_BYTES = 64 * 1024 ** 2;

export type Written = Pick<ScalarNode, "text" | "quoted">;

/** Reports an error in one item of a list, or in the entry called `name` of a mapping. */
export type RefuseItem = (item: DocumentNode, says: string, name?: string) => void;

export function readWord(kind: KindOf<"word">, { text }: Written, key: Key): ParsedValue {
  if (kind.words.includes(text)) return { value: text };
  return fault(`is not ${kind.noun}`, key.why, `write ${list(kind.words)}${orLeaveOut(key)}`);
}

export function readFlag({ text, quoted }: Written, { why }: Key): ParsedValue {
  const isFlag = /^(true|false)$/i.test(text);
  if (isFlag && !quoted) return { value: text.toLowerCase() === "true" };
  const says = isFlag ? "is a text in quotes" : "is neither true nor false";
  return fault(says, why, "write true or false");
}

const NUMBER = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i;

export function readNumber({ text }: Written): ParsedValue {
  if (NUMBER.test(text) && Number.isFinite(Number(text))) return { value: Number(text) };
  return fault("is not a number", undefined, "write one such as -12.5, without a unit");
}

export function readTexts(
  kind: KindOf<"texts">,
  node: DocumentNode,
  refuse: RefuseItem,
): string[] | undefined {
  if (node.form !== "list") return undefined;
  return node.items.flatMap((item) => {
    const says = item.form === "scalar" ? kind.fault?.(item.text) : "is not a text; write one";
    if (says !== undefined) refuse(item, says);
    return item.form === "scalar" ? [item.text] : [];
  });
}

export function readCount(
  kind: KindOf<"count">,
  { text, quoted }: Written,
  { why }: Key,
): ParsedValue {
  if (text === NONE) return orNone(kind.none, kind, why);
  if (!/^\d+$/.test(text)) {
    const says = /^-\d+$/.test(text) ? "is below zero" : "is not a whole number";
    return fault(says, why, `write ${range(kind)}`);
  }
  if (quoted) return fault("is a text in quotes", undefined, "write the number without quotes");
  return within(Number(text), kind, why);
}

export function readBytes(kind: KindOf<"size">, { text }: Written, { why }: Key): ParsedValue {
  if (text === NONE) return orNone(kind.none, kind, why);
  const reading = readSize(text);
  if (!("fault" in reading)) return within(reading.bytes, kind, why);
  if (reading.fault === "range") return within(Infinity, kind, why);
  const example = writeSize(Math.min(Math.max(kind.min, EXAMPLE_BYTES), kind.max));
  return fault(
    "is not a size",
    undefined,
    `write one whole number of bytes, or one with KiB, MiB or GiB, such as ${example}`,
  );
}

const MONTHS = /^([1-9]\d*) ?(M|[Mm][Oo](s|n|nths?)?)$/;
const MONTH_MS = 30 * 86_400_000;

export function readMs(kind: KindOf<"duration">, { text }: Written, { why }: Key): ParsedValue {
  if (text === NONE) return orNone(kind.none, kind, why);
  const reading = readDuration(text);
  const units = kind.subsecond ? "ms, s, m, h or d" : "s, m, h or d";
  if (!("fault" in reading)) {
    if (reading.unit === "ms" && !kind.subsecond) {
      const says = "is in milliseconds, and this key is held in whole seconds";
      return fault(says, undefined, `write it in ${units}`);
    }
    return within(reading.ms, kind, why);
  }
  if (reading.fault === "range") return within(Infinity, kind, why);
  const says = reading.fault === "unit" ? "has no unit" : "is not a duration";
  const months = Number(MONTHS.exec(text)?.[1]);
  if (months * MONTH_MS <= kind.max) {
    const days = writeDuration(months * MONTH_MS);
    return fault(says, undefined, `m means minutes, so write months as days, such as ${days}`);
  }
  const example = writeDuration(Math.min(Math.max(kind.min, EXAMPLE_MS), kind.max));
  const remedy = `write one whole number and one unit of ${units}, such as ${example}`;
  return fault(says, undefined, remedy);
}

function orNone(
  none: string | undefined,
  kind: KindOf<"count" | "size" | "duration">,
  why: string | undefined,
): ParsedValue {
  return none === undefined
    ? fault("cannot be none", why, `write ${range(kind)}`)
    : { value: NONE };
}

function within(
  value: number,
  kind: KindOf<"count" | "size" | "duration">,
  why: string | undefined,
): ParsedValue {
  if (value < kind.min) {
    const says = value === 0 ? "is zero" : `is below ${unit(kind, kind.min)}`;
    return fault(says, why, `write ${range(kind)}`);
  }
  if (value > kind.max) {
    return fault(`is above ${unit(kind, kind.max)}`, why, `write ${range(kind)}`);
  }
  return { value };
}

export function range(kind: KindOf<"count" | "size" | "duration">): string {
  const noun = kind.of === "count"
    ? "a whole number"
    : kind.of === "size"
    ? "a size"
    : kind.subsecond
    ? "a duration"
    : "a duration in whole seconds";
  const from = unit(kind, kind.min);
  const bounds = isOpen(kind) ? `of at least ${from}` : `from ${from} to ${unit(kind, kind.max)}`;
  const none = kind.none === undefined ? "" : `, or none for: ${kind.none}`;
  return `${noun} ${bounds}${none}`;
}

/** Returns true if a key has no practical maximum. Messages then say only "at least N". */
export function isOpen(kind: KindOf<"count" | "size" | "duration">): boolean {
  return kind.max === Number.MAX_SAFE_INTEGER ||
    (kind.of === "duration" && kind.max >= 0xffff_fffe * 1000);
}

export function unit(kind: KindOf<"count" | "size" | "duration">, value: number): string {
  if (kind.of === "count") return String(value);
  return kind.of === "size" ? writeSize(value) : writeDuration(value);
}

export function readPath(kind: KindOf<"path">, { text }: Written, key: Key): ParsedValue {
  if (kind.none !== undefined && text === NONE) return { value: NONE };
  if (
    text === ENVIRONMENT_LOGIN && /^broker\.(mqtt|amqp|operations)\..*password_file$/.test(key.path)
  ) {
    return { value: text };
  }
  if (text.includes("\0")) {
    return fault("holds a NUL character", undefined, `write ${pathWanted(kind)}`);
  }
  if (kind.abstract && text.startsWith("@") && text.length > 1) return { value: text };
  if (text.startsWith("/")) return { value: text };
  const says = text.startsWith("~") ? "begins with ~, which only a shell expands" : "is not a path";
  return fault(says, undefined, `write ${pathWanted(kind)}`);
}

export function pathWanted(kind: KindOf<"path">): string {
  if (kind.none !== undefined) return "a path, or none";
  if (kind.abstract) return "a path, or @name for a socket without a file";
  return "a path";
}

export function readMode({ text, quoted }: Written): ParsedValue {
  if (/^0?[0-7]{3}$/.test(text) && quoted) return { value: text };
  return fault(
    quoted ? "is not a socket's permissions" : "stands without quotes, where it could be a decimal",
    undefined,
    'write three octal digits in quotes, such as "0660"',
  );
}

export function checked(text: string, faultOf: string | undefined): ParsedValue {
  if (faultOf !== undefined) return { fault: faultOf };
  return text === "" ? { fault: "is empty; write a text" } : { value: text };
}

function fault(says: string, why: string | undefined, remedy: string): ParsedValue {
  return { fault: `${says}${why === undefined ? "" : `: ${why}`}; ${remedy}` };
}

function orLeaveOut(key: Key): string {
  return typeof key.default === "string" ? `, or leave the key out for ${key.default}` : "";
}

export function list(words: readonly string[]): string {
  if (words.length < 2) return words.join("");
  return `${words.slice(0, -1).join(", ")} or ${words[words.length - 1]}`;
}

/** Returns the number that a text stands for. As in a column, true is 1 and false is 0. */
export function numberMeant(text: string): number | undefined {
  if (NUMBER.test(text)) return Number(text);
  return /^true$/i.test(text) ? 1 : /^false$/i.test(text) ? 0 : undefined;
}
