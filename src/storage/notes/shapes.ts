/** Tests that parsed JSON has the shape that the broker writes. Each test also gives the type. */
import { isObject } from "../../platform/json_object.ts";

export type JsonShape<T> = (value: unknown) => value is T;

export type Shaped<S> = S extends JsonShape<infer T> ? T : never;

type FieldShapes = Readonly<Record<string, JsonShape<unknown>>>;
type ShapedFields<F> = { -readonly [K in keyof F]: Shaped<F[K]> };

export const text = (value: unknown): value is string => typeof value === "string";
export const flag = (value: unknown): value is boolean => typeof value === "boolean";
export const integer = (value: unknown): value is number => Number.isSafeInteger(value);
export const count = (value: unknown): value is number => integer(value) && value >= 0;

/** A computed or measured number. JSON has null for one that is not finite, which is no damage. */
export const figure = (value: unknown): value is number =>
  typeof value === "number" || value === null;

export function oneOf<const T extends readonly unknown[]>(...values: T): JsonShape<T[number]> {
  return (value): value is T[number] => values.includes(value);
}

export function either<S extends JsonShape<unknown>[]>(...shapes: S): JsonShape<Shaped<S[number]>> {
  return (value): value is Shaped<S[number]> => shapes.some((shape) => shape(value));
}

export function where<T>(shape: JsonShape<T>, holds: (value: T) => boolean): JsonShape<T> {
  return (value): value is T => shape(value) && holds(value);
}

export function listOf<T>(item: JsonShape<T>): JsonShape<T[]> {
  return (value): value is T[] => Array.isArray(value) && value.every(item);
}

export function tuple<S extends JsonShape<unknown>[]>(...items: S): JsonShape<ShapedFields<S>> {
  return (value): value is ShapedFields<S> =>
    Array.isArray(value) && value.length === items.length &&
    items.every((item, i) => item(value[i]));
}

export function mapOf<T>(item: JsonShape<T>): JsonShape<Record<string, T>> {
  return (value): value is Record<string, T> => isObject(value) && Object.values(value).every(item);
}

/**
 * An unknown field is sound, because an earlier release may have written it. The exception is a field
 * that stands in for an absent optional one, whose name it has with one changed character.
 */
export function fields<R extends FieldShapes, O extends FieldShapes = Record<never, never>>(
  required: R,
  optional = {} as O,
): JsonShape<ShapedFields<R> & Partial<ShapedFields<O>>> {
  const always = Object.entries(required);
  const sometimes = Object.entries(optional);
  return (value): value is ShapedFields<R> & Partial<ShapedFields<O>> => {
    if (!isObject(value) || !always.every(([name, shape]) => shape(value[name]))) return false;
    const unknown = Object.keys(value).filter((name) => !(name in required || name in optional));
    return sometimes.every(([name, shape]) =>
      name in value ? shape(value[name]) : !unknown.some((other) => differsInOne(name, other))
    );
  };
}

function differsInOne(a: string, b: string): boolean {
  return a.length === b.length && [...a].filter((character, i) => character !== b[i]).length === 1;
}
