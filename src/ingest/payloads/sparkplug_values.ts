/** Converts the protobuf fields of a Sparkplug B value to a JavaScript value. */
import { serialised } from "./json_text.ts";
import type { Declarations } from "./sparkplug_declarations.ts";
import type { Properties, SparkplugMetric, Valued } from "./sparkplug_schema.ts";

/**
 * Maps the code of each signed Sparkplug integer type to its width in bits. Sparkplug transmits
 * signed values as unsigned numbers.
 */
const SIGNED_BITS = new Map([[1, 8], [2, 16], [3, 32], [4, 64]]);

/**
 * The list is in the order of Sparkplug's data type codes, starting at code 22. Sparkplug packs
 * array elements little-endian.
 */
const NUMBER_ARRAYS = [
  Int8Array,
  Int16Array,
  Int32Array,
  BigInt64Array,
  Uint8Array,
  Uint16Array,
  Uint32Array,
  BigUint64Array,
  Float32Array,
  Float64Array,
];
const FIRST_ARRAY = 22;
const BOOLEAN_ARRAY = 32;
const STRING_ARRAY = 33;
const TIME_ARRAY = 34;

export function valueOf(valued: Valued, datatype = valued.datatype ?? 0): unknown {
  const { isNull, single, bytes, dataset, set, list } = valued;
  if (isNull) return null;
  const whole = valued.int ?? valued.long;
  if (whole !== undefined) {
    const bits = SIGNED_BITS.get(datatype);
    return bits === undefined ? BigInt(whole) : BigInt.asIntN(bits, BigInt(whole));
  }
  if (single !== undefined) return shortest(single);
  if (bytes !== undefined) return unpacked(new Uint8Array(bytes), datatype);
  if (set !== undefined) return propertiesOf(set);
  if (list !== undefined) return list.sets.map(propertiesOf);
  if (dataset === undefined) return valued.real ?? valued.flag ?? valued.text ?? null;
  const { columns, types, rows } = dataset;
  return {
    columns,
    rows: rows.map(({ elements }) => elements.map((each, i) => valueOf(each, types[i]))),
  };
}

/**
 * Returns the digits of the number that ties a node's death to its birth. They are those on the wire,
 * because the two messages may give the number different types.
 * @param birth gives the name of a metric that has only an alias
 */
export function bdSeqOf(
  metrics: Iterable<SparkplugMetric>,
  birth: Declarations | undefined,
): string | undefined {
  for (const metric of metrics) {
    if ((metric.name || birth?.find(metric)?.name) !== "bdSeq") continue;
    return metric.isNull ? undefined : (metric.int ?? metric.long)?.toString();
  }
}

/**
 * Sparkplug's property `Quality` is 0 for bad, 192 for good and 500 for stale. Ignition 8 sends codes
 * of its own, which have bit 31 set if they are bad. That bit is the same whether the code comes signed
 * or unsigned, and in 32 bits or in 64.
 */
export function isBad(properties: ReadonlyMap<string, unknown> | undefined): boolean {
  const quality = properties?.get("Quality");
  const code = Number.isInteger(quality) ? BigInt(quality as number) : quality;
  return typeof code === "bigint" && (code === 0n || BigInt.asIntN(32, code) < 0n);
}

export function propertiesOf({ keys, values }: Properties): Map<string, unknown> {
  return new Map(values.map((value, i) => [keys[i], compact(valueOf(value))] as const));
}

/** Serialises a value that would take more memory as objects. */
export function compact(value: unknown): unknown {
  return value instanceof Object ? serialised(value) : value;
}

export function mayBeNegative({ int, long }: Valued): boolean {
  return int !== undefined ? int >= 2 ** 31 : long !== undefined && BigInt(long) >= 2n ** 63n;
}

/**
 * Returns a short decimal that equals a 32-bit float, for example 21.3 instead of
 * 21.299999237060547.
 */
function shortest(single: number): number {
  for (let digits = 6; digits < 10; digits++) {
    const short = Number(single.toPrecision(digits));
    if (Math.fround(short) === single) return short;
  }
  return single;
}

function unpacked(bytes: Uint8Array<ArrayBuffer>, datatype: number): unknown {
  if (datatype === STRING_ARRAY) return new TextDecoder().decode(bytes).split("\0").slice(0, -1);
  if (datatype === BOOLEAN_ARRAY) {
    const length = Math.min(new DataView(bytes.buffer).getUint32(0, true), (bytes.length - 4) * 8);
    // The bits are unpacked while they are written, which stops at the limit of a row.
    return { [Symbol.iterator]: () => bitsOf(bytes.subarray(4), length) };
  }
  const Numbers = datatype === TIME_ARRAY ? BigInt64Array : NUMBER_ARRAYS[datatype - FIRST_ARRAY];
  if (Numbers === undefined) return bytes;
  const numbers = new Numbers(bytes.buffer);
  if (numbers instanceof Float32Array) return Float64Array.from(numbers, shortest);
  return numbers instanceof Uint8Array ? [...numbers] : numbers;
}

function* bitsOf(bytes: Uint8Array, count: number): Generator<boolean> {
  for (let i = 0; i < count; i++) yield (bytes[i >> 3] & 0x80 >> (i & 7)) !== 0;
}
