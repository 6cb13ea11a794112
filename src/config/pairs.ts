/**
 * Parses a mapping of names to texts, such as the headers of a request. A value may be a secret,
 * so each pair also has the text that is printed in its place.
 *
 * A parsed setting cannot hold nested values, so each pair is kept as a JSON array.
 */
import type { DocumentNode } from "./document.ts";
import type { RefuseItem } from "./reading.ts";
import type { KindOf } from "./table/key.ts";

export const HIDDEN = "***";

export interface Pair {
  readonly name: string;
  readonly value: string;
  readonly shown: string;
}

export function readPairs(
  kind: KindOf<"pairs">,
  node: DocumentNode,
  refuse: RefuseItem,
): string[] | undefined {
  if (node.form !== "map") return undefined;
  return node.entries.flatMap(({ key: name, value }) => {
    const says = value.form === "scalar"
      ? kind.fault?.(name, value.text)
      : "is not a text; write one, in quotes if it has { or :";
    // An error message quotes the text of the node that it is given.
    if (says !== undefined) refuse({ form: "empty", place: value.place }, says, name);
    if (value.form !== "scalar") return [];
    const isPublic = value.template === undefined && kind.isPublic?.(name, value.text);
    const onlyVariable = /^(\w+ )?\$\{env:\w+\}$/.test(value.template ?? "");
    const shown = isPublic ? value.text : onlyVariable ? value.template : HIDDEN;
    return [JSON.stringify([name, value.text, shown])];
  });
}

/** Decodes the value of a setting that `readPairs` has read. */
export function pairsIn(texts: readonly string[]): Pair[] {
  return texts.map((text) => {
    const [name, value, shown] = JSON.parse(text);
    return { name, value, shown };
  });
}
