import { type Token, Tokenizer, Type } from "cborg";
import { DEEPEST, jsonText, serialised, SerialisedJson } from "./json_text.ts";

/**
 * A limit is needed because the time to convert a bignum to decimal grows faster than its length.
 */
const LONGEST_BIGNUM_BYTES = 64;

/**
 * Decoders for the CBOR tags of bignums and decimal fractions (RFC 8949, section 3.4). For any
 * other tag, such as a date, the tagged value is used as it is.
 */
const NUMBERS: Readonly<Record<string, (content: never) => unknown>> = {
  2: bignum,
  3: (bytes: Uint8Array) => -1n - bignum(bytes),
  4: ([exponent, mantissa]: number[]) => Number(`${mantissa}e${exponent}`),
};

/**
 * These stand for what JSON cannot hold, with characters that no JSON text has. They are no error
 * at once, because a repeated key may still replace the value that contains them.
 */
const TOO_DEEP = new SerialisedJson("\x00");
const NO_NAME = new SerialisedJson("\x01");

const NO_BYTES = new SerialisedJson('""');
const BREAK = Symbol("break");

function bignum(bytes: Uint8Array): bigint {
  if (bytes.length > LONGEST_BIGNUM_BYTES) throw new RangeError("a number is too long");
  return bytes.reduce((number, byte) => number << 8n | BigInt(byte), 0n);
}

/** @throws Error if the payload is not valid CBOR */
export function cborAsJson(payload: Uint8Array): string {
  const reader = new CborReader(payload);
  const text = jsonText(reader.value(0));
  if (!reader.tokens.done()) throw malformed("too many terminals, data makes no sense");
  if (text.includes(TOO_DEEP.text)) throw new RangeError(`nested deeper than ${DEEPEST}`);
  if (text.includes(NO_NAME.text)) throw new RangeError("a key has no name");
  return text;
}

function malformed(reason: string): Error {
  return new Error(`CBOR decode error: ${reason}`);
}

/** Turns each collection into text while it is read. As an object, one byte can take 200. */
class CborReader {
  readonly tokens: Tokenizer;
  /** The number of enclosing tags in `NUMBERS`, which need their content as values. */
  #inNumbers = 0;

  constructor(payload: Uint8Array) {
    // The slices of a Buffer would be Buffers, which convert to other strings.
    const bytes = new Uint8Array(payload.buffer, payload.byteOffset, payload.length);
    this.tokens = new Tokenizer(bytes, { allowBigInt: true });
  }

  /** @param mayEnd true inside a collection of indefinite length, whose end gives `BREAK` */
  value(depth: number, mayEnd = false): unknown {
    const token = this.tokens.next();
    if (Type.equals(token.type, Type.break)) {
      if (mayEnd) return BREAK;
      throw malformed("got unexpected break");
    }
    if (token.type.terminal) return token.value;
    if (Type.equals(token.type, Type.tag)) return this.#tagged(token, depth);
    if (Type.equals(token.type, Type.map)) {
      const members = this.#members(token.value, depth + 1);
      return this.#inNumbers > 0 ? new Map() : serialised(members);
    }
    const items = this.#items(token.value, depth + 1);
    if (this.#inNumbers === 0) return serialised(items);
    return Array.from(items, (item) => item instanceof Object ? String(item) : item);
  }

  #tagged({ value: tag }: Token, depth: number): unknown {
    if (NUMBERS[tag] === undefined) return this.value(depth);
    this.#inNumbers++;
    const content = this.value(-Infinity);
    this.#inNumbers--;
    return NUMBERS[tag](content as never);
  }

  *#items(count: number, depth: number): Generator<unknown> {
    for (let i = 0; i < count; i++) {
      const item = this.value(depth, count === Infinity);
      if (item === BREAK) return;
      yield depth > DEEPEST ? TOO_DEEP : item;
    }
  }

  /** A repeated key keeps its first place and gets its last value. */
  #members(count: number, depth: number): Map<unknown, unknown> {
    const members = new Map<unknown, unknown>();
    for (let i = 0; i < count; i++) {
      const key = this.value(depth, count === Infinity);
      if (key === BREAK) break;
      const member = this.value(depth);
      if (key === null || key instanceof SerialisedJson) members.set(NO_NAME, null);
      else if (depth > DEEPEST && member !== undefined) members.set(compact(key), TOO_DEEP);
      else members.set(compact(key), compact(member));
    }
    return members;
  }
}

function compact(value: unknown): unknown {
  if (!(value instanceof Uint8Array)) return value;
  return value.length === 0 ? NO_BYTES : serialised(value);
}
