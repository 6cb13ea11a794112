import { decode } from "cborg";
import { jsonText } from "./json_text.ts";

/** Writing the digits of a longer number costs more than its length. */
const LONGEST_BIGNUM_BYTES = 64;

/** The tags for numbers of RFC 8949, section 3.4. Any other tag, such as a time's, stands for its content. */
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

/** @throws Error where the payload is no CBOR */
export function cborAsJson(payload: Uint8Array): string {
  return jsonText(decode(payload, { useMaps: true, tags }));
}
