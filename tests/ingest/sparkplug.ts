/** Encodes Sparkplug B payloads by the field numbers of the specification, without the broker's schema. */
import { Buffer } from "node:buffer";

export const [INT16, INT32, STRING, TEMPLATE, PROPERTY_SET, PROPERTY_SETS] = [2, 3, 12, 19, 20, 21];

function varint(number: number): number[] {
  return number < 128 ? [number] : [number % 128 + 128, ...varint(Math.floor(number / 128))];
}

type Value = number | string | Uint8Array | undefined;

/** Encodes a protobuf message. An array is a repeated field. A negative number has 32 bits. */
export function fields(values: Record<number, Value | Value[]>): Uint8Array {
  return Buffer.concat(
    Object.entries(values).flatMap(([field, all]) =>
      [all].flat().flatMap((value) => {
        if (value === undefined) return [];
        if (typeof value === "number") {
          return Buffer.from([...varint(+field * 8), ...varint(value < 0 ? value >>> 0 : value)]);
        }
        const bytes = Buffer.from(value);
        return [Buffer.from([...varint(+field * 8 + 2), ...varint(bytes.length)]), bytes];
      })
    ),
  );
}

interface Metric {
  name?: string;
  alias?: number;
  at?: number;
  type?: number;
  historical?: 1;
  properties?: Uint8Array;
  int?: number;
  flag?: 1;
  template?: { members: Metric[]; parameters?: Uint8Array[]; ref?: string; definition?: 1 };
}

function metric({ name, alias, at, type, historical, properties, int, flag, template }: Metric) {
  const inner: Uint8Array | undefined = template && fields({
    2: template.members.map(metric),
    3: template.parameters,
    4: template.ref,
    5: template.definition,
  });
  return fields({
    1: name,
    2: alias,
    3: at,
    4: type,
    5: historical,
    9: properties,
    10: int,
    14: flag,
    18: inner,
  });
}

export function sparkplug(at: number, ...metrics: Metric[]): Uint8Array {
  return fields({ 1: at, 2: metrics.map(metric), 3: 1 });
}
