import { decode } from "cborg";
import { jsonText } from "./json_text.ts";

/**
 * The size limit of a CBOR bignum. A limit is needed because the time to convert a bignum to
 * decimal grows faster than its length.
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

const tags = new Proxy({}, {
  get: (_, tag: string) => (content: () => never) => NUMBERS[tag]?.(content()) ?? content(),
});

function bignum(bytes: Uint8Array): bigint {
  if (bytes.length > LONGEST_BIGNUM_BYTES) throw new RangeError("a number is too long");
  return bytes.reduce((number, byte) => number << 8n | BigInt(byte), 0n);
}

/**
 * Converts a CBOR payload to JSON text.
 * @throws Error if the payload is not valid CBOR
 */
export function cborAsJson(payload: Uint8Array): string {
  return jsonText(decode(payload, { useMaps: true, tags }));
}
