/**
 * Parses a mapping of names to texts, such as the headers of a request. A value may be a secret,
 * so each pair also has the text that is printed in its place.
 *
 * A parsed setting cannot hold nested values, so each pair is kept as a JSON array.
 */
import type { DocumentNode, ScalarNode } from "../yaml/document.ts";
import type { RefuseItem } from "./reading.ts";
import type { KindOf } from "../table/key.ts";

export const HIDDEN = "***";

export type PairValue = string | number | boolean | null | PairValue[] | {
  [name: string]: PairValue;
};

export interface Pair<Value = string> {
  readonly name: string;
  readonly value: Value;
  readonly shown: Value;
}

type ValueAndShown = [value: PairValue, shown: PairValue];

export function readPairs(
  kind: KindOf<"pairs">,
  node: DocumentNode,
  refuse: RefuseItem,
): string[] | undefined {
  if (node.form !== "map") return undefined;
  return node.entries.flatMap(({ key: name, place, value }) => {
    // An error message quotes the text of the node that it is given.
    const refuseAt = ({ place }: DocumentNode, says: string) =>
      refuse({ form: "empty", place }, says, keyAlone(name));
    if (value.form === "scalar" || (kind.nested && value.form !== "empty")) {
      return [JSON.stringify([name, ...readValue(kind, name, value, refuseAt)])];
    }
    // A word that stands alone may be a secret, or what follows a comma in one.
    const isAlone = value.place === place && keyAlone(name) === name;
    const says = "is not a text; write one, in quotes if it has { or :";
    refuse({ form: "empty", place: value.place }, says, isAlone ? HIDDEN : keyAlone(name));
    return [];
  });
}

/** Without a space after its colon, YAML reads a value as a part of its key. */
export function keyAlone(written: string): string {
  return written.split(/[\s:=]/)[0];
}

function readValue(
  kind: KindOf<"pairs">,
  name: string,
  node: DocumentNode,
  refuse: (node: DocumentNode, says: string) => void,
): ValueAndShown {
  const read = (inner: DocumentNode) => readValue(kind, name, inner, refuse);
  switch (node.form) {
    case "empty":
      return [null, null];
    case "list": {
      const items = node.items.map(read);
      return [items.map(([value]) => value), items.map(([, shown]) => shown)];
    }
    case "map": {
      const entries = node.entries.map(({ key, value }) => [key, read(value)] as const);
      const side = (at: 0 | 1) => Object.fromEntries(entries.map(([key, it]) => [key, it[at]]));
      return [side(0), side(1)];
    }
    case "scalar": {
      const { text, template } = node;
      const says = kind.fault?.(name, text);
      if (says !== undefined) refuse(node, says);
      const isPublic = template === undefined && kind.isPublic?.(name, text);
      const onlyVariable = /^(\w+ )?\$\{env:\w+\}$/.test(template ?? "");
      const shown = isPublic ? text : onlyVariable ? template! : HIDDEN;
      return [kind.nested ? typedValue(node) : text, shown];
    }
  }
}

/** Returns a number or a flag that is written without quotes as such, and all else as text. */
function typedValue({ text, quoted, supplied, template }: ScalarNode): PairValue {
  if (quoted || supplied || template !== undefined) return text;
  if (text === "true" || text === "false") return text === "true";
  return Number.isFinite(Number(text)) && String(Number(text)) === text ? Number(text) : text;
}

/** Decodes what `readPairs` has read. `Value` is `PairValue` if the values may be nested. */
export function pairsIn<Value extends PairValue = string>(texts: readonly string[]): Pair<Value>[] {
  return texts.map((text) => {
    const [name, value, shown] = JSON.parse(text);
    return { name, value, shown };
  });
}

/** Returns a copy of a value in which `change` has replaced every text. Names stay as they are. */
export function mapTexts(value: PairValue, change: (text: string) => string): PairValue {
  if (typeof value === "string") return change(value);
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => mapTexts(item, change));
  return Object.fromEntries(
    Object.entries(value).map(([name, inner]) => [name, mapTexts(inner, change)]),
  );
}
