/**
 * Derives the fields of the resolved configuration, and their types, from the rows of the key tables.
 *
 * A key that holds one value becomes a field of its block. The field has the key's name in camel case,
 * with `Ms` added for a duration: `write_timeout` becomes `writeTimeoutMs`. A row can set another name
 * with `field`. With `field: false`, the key gets no field and is resolved by hand.
 */
import type { Block } from "./settings.ts";
import type { Key, Kind } from "./table/key.ts";
import { type KeyRow, schemaAt } from "./table/schema.ts";

/** Reads the value of a key, for each kind of key that becomes a field. */
const READERS = {
  text: readString,
  word: readString,
  path: readString,
  address: readString,
  filter: readString,
  provider: readString,
  count: readNumber,
  size: readNumber,
  duration: readNumber,
  flag: (block: Block, name: string) => block.flag(name),
  mode(block: Block, name: string) {
    const digits = block.text(name);
    return digits === undefined ? undefined : parseInt(digits, 8);
  },
  texts: (block: Block, name: string) => block.settings.has(name) ? block.texts(name) : undefined,
} satisfies { readonly [Of in Kind["of"]]?: (block: Block, name: string) => unknown };

function readString(block: Block, name: string): string | undefined {
  return block.text(name);
}

function readNumber(block: Block, name: string): number | undefined {
  return block.number(name);
}

type PlainKind = keyof typeof READERS;

/**
 * The fields of the block at `Path`, such as `Fields<"broker.limits">`. If the block has a `type` key,
 * `Type` selects the keys that apply to one type.
 */
export type Fields<Path extends string, Type extends string = never> = {
  readonly [Row in KeyRow as FieldName<Row, Path, Type>]: KeyValue<Row> | Unset<Row, Type>;
};

/** The name of a row's field in the block at `Path`, or `never` if the row has no field there. */
type FieldName<Row extends Key, Path extends string, Type extends string> = Row extends
  { path: `${Path}.${infer Name}`; kind: { of: PlainKind } }
  ? Name extends `${string}.${string}` ? never
  : AppliesTo<Row, Type> extends false ? never
  : Row extends { field: infer Field } ? Extract<Field, string>
  : `${CamelCase<Name>}${Row["kind"]["of"] extends "duration" ? "Ms" : ""}`
  : never;

type CamelCase<Name extends string> = Name extends `${infer Head}_${infer Tail}`
  ? `${Head}${Capitalize<CamelCase<Tail>>}`
  : Name;

type AppliesTo<Row extends Key, Type extends string> = Row extends { only: readonly (infer Only)[] }
  ? [Type & Only] extends [never] ? false : true
  : true;

/** The type of a row's value. For a key that takes one of several words, it is their union. */
type KeyValue<Row extends Key> = Row["kind"] extends { words: readonly (infer Word)[] } ? Word
  : NonNullable<ReturnType<(typeof READERS)[Row["kind"]["of"] & PlainKind]>>;

/** `undefined` if the key accepts `none` or can be absent, otherwise `never`. See `canBeUnset`. */
type Unset<Row extends Key, Type extends string> = Row["kind"] extends { none: string } ? undefined
  : Row extends { required: true } | { default: string | { of: unknown } } ? never
  : Row extends { required: readonly (infer Needs)[] } ? Type extends Needs ? never : undefined
  : undefined;

/**
 * Returns the fields of a block that has passed validation.
 *
 * @param path the block's path in the key tables, with `*` for a name that the user chooses
 * @param type the value of the block's `type` key, if it has one
 */
export function fieldsOf<Path extends string, Type extends string = never>(
  block: Block,
  path: Path,
  type?: Type,
): Fields<NoInfer<Path>, NoInfer<Type>> {
  const fields: Record<string, unknown> = {};
  for (const [name, { key }] of schemaAt(path).children) {
    if (key === undefined || key.field === false || !(key.kind.of in READERS)) continue;
    if (key.only !== undefined && !key.only.some((only) => only === type)) continue;
    const value = READERS[key.kind.of as PlainKind](block, name);
    if (value === undefined && !canBeUnset(key, type)) {
      throw new TypeError(`${block.path}.${name} was not checked`);
    }
    fields[key.field ?? camelCase(name) + (key.kind.of === "duration" ? "Ms" : "")] = value;
  }
  return fields as Fields<Path, Type>;
}

function camelCase(name: string): string {
  return name.replace(/_(.)/g, (_, initial: string) => initial.toUpperCase());
}

/** Returns true if the key accepts `none`, or if it is neither required nor has a default value. */
function canBeUnset(key: Key, type: string | undefined): boolean {
  if ("none" in key.kind && key.kind.none !== undefined) return true;
  if (key.required === true || key.required?.some((needs) => needs === type)) return false;
  return typeof key.default !== "string" && key.default?.of === undefined;
}
