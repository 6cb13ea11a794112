/** Makes the YAML nodes that a save adds. */
import { Pair, Scalar, YAMLMap, YAMLSeq } from "yaml";
import { yamlText } from "../yaml/text.ts";
import { ChangeRefused } from "./change.ts";

/** The columns of a rollup lie deepest in a route. */
const DEEPEST = 4;

/** Returns the collection below a key, with a line for each item. It creates a missing one. */
export function under<Made extends YAMLMap | YAMLSeq>(
  map: YAMLMap,
  key: string,
  Of: new () => Made,
): Made {
  if (!(map.get(key) instanceof Of)) map.set(key, new Of());
  return Object.assign(map.get(key) as Made, { flow: false });
}

/** Converts JSON. Numbers and simple words stay without quotes, which keys such as `above` need. */
export function nodeOf(value: unknown, depth = 0): Scalar | YAMLMap | YAMLSeq {
  if (value === null || depth > DEEPEST) {
    throw new ChangeRefused("invalid", "a value is null, or is nested too deeply");
  }
  if (typeof value !== "object") {
    const text = String(value);
    const unsigned = text.replace(/^[+-](?=[\d.])/, "");
    const type = yamlText(unsigned) === unsigned ? Scalar.PLAIN : Scalar.QUOTE_DOUBLE;
    return Object.assign(new Scalar(text), { type });
  }
  const collection = Array.isArray(value) ? new YAMLSeq() : new YAMLMap();
  collection.flow = true;
  collection.items = Array.isArray(value)
    ? value.map((item) => nodeOf(item, depth + 1))
    : Object.entries(value).map(([key, item]) => new Pair(nodeOf(key), nodeOf(item, depth + 1)));
  return collection;
}
