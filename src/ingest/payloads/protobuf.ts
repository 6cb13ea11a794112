/**
 * Decodes protobuf without holding the items of repeated messages. An item of two bytes would take
 * a hundred as an object, so only its place is kept, and it is decoded whenever it is read.
 */
import protobuf from "protobufjs";

/** The place of an item is one number: its start times this, plus its length. */
const PLACE = 2 ** 26;

type ProtobufFields = Record<string, unknown>;
type DecodeMessage = (
  reader: ItemReader,
  length: number,
  group?: number,
  depth?: number,
) => ProtobufFields;

class ItemReader extends protobuf.Reader {
  /** @param checks true to decode each item once, so that a malformed one throws */
  constructor(bytes: Uint8Array, readonly checks: boolean) {
    super(bytes);
  }
}

/** The library's own decoder for each type whose `decode` has been replaced. */
const decoders = new Map<protobuf.Type, DecodeMessage>();

export class Repeated<T> {
  constructor(
    private readonly type: protobuf.Type,
    private readonly places: readonly number[],
    private readonly reader: ItemReader,
  ) {}

  get length(): number {
    return this.places.length;
  }

  /** Returns the converted items. Each iteration decodes and converts them again. */
  map<U>(convert: (item: T, index: number) => U): Iterable<U> {
    return new Converted(this, convert);
  }

  *[Symbol.iterator](): Generator<T, undefined> {
    const { type, reader } = this;
    for (const place of this.places) {
      reader.pos = Math.floor(place / PLACE);
      yield plain(type, decoders.get(type)!(reader, place % PLACE), reader) as T;
    }
  }
}

class Converted<T, U> {
  constructor(
    private readonly items: Iterable<T>,
    private readonly convert: (item: T, index: number) => U,
  ) {}

  *[Symbol.iterator](): Generator<U, undefined> {
    let index = 0;
    for (const item of this.items) yield this.convert(item, index++);
  }
}

/**
 * Returns a decoder for messages of `root`. It gives 64-bit numbers as decimal strings, and
 * repeated messages as `Repeated`. No type may be used both for a repeated and a single field.
 */
export function lazyDecoder<T>(root: protobuf.Type): (bytes: Uint8Array) => T {
  root.root.resolveAll();
  for (const type of root.root.nestedArray as protobuf.Type[]) {
    for (const { repeated, resolvedType } of type.fieldsArray) {
      if (repeated && resolvedType instanceof protobuf.Type) keepPlaces(resolvedType);
    }
  }
  return (bytes) => {
    if (bytes.length >= PLACE) throw new RangeError("it is too large");
    const message = root.decode(new ItemReader(bytes, true)) as unknown as ProtobufFields;
    return plain(root, message, new ItemReader(bytes, false)) as T;
  };
}

function keepPlaces(type: protobuf.Type): void {
  if (decoders.has(type)) return;
  const decode = type.setup().decode.bind(type) as unknown as DecodeMessage;
  decoders.set(type, decode);
  const place = (reader: ItemReader, length: number, group?: number, depth?: number) => {
    const start = reader.pos;
    if (reader.checks) decode(reader, length, group, depth);
    else reader.pos += length;
    return start * PLACE + length;
  };
  Object.assign(type, { decode: place });
}

function plain(type: protobuf.Type, message: ProtobufFields, reader: ItemReader): ProtobufFields {
  const fields: ProtobufFields = {};
  for (const name of Object.keys(message)) {
    const { resolvedType: inner, repeated, long } = type.fields[name];
    const value = message[name];
    if (!(inner instanceof protobuf.Type)) {
      fields[name] = long ? digitsOf(value as protobuf.Long) : value;
    } else if (repeated) fields[name] = new Repeated(inner, value as number[], reader);
    else fields[name] = plain(inner, value as ProtobufFields, reader);
  }
  return fields;
}

/** The library divides 64-bit numbers slowly, and most, such as times, are exact as doubles. */
function digitsOf(long: protobuf.Long): string {
  const isExact = long.high >= 0 && long.high < 2 ** 21;
  return String(isExact ? long.high * 2 ** 32 + (long.low >>> 0) : long);
}
