/**
 * Verifies RSA signatures by keys of over 4096 bits, which Deno's TLS accepts but its
 * `crypto.verify` does not. Only public values are processed here.
 */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { type DerValue, expect, ifDer, NotDer, SEQUENCE, valuesIn } from "./der.ts";

const INTEGER = 0x02;
const BIT_STRING = 0x03;

/**
 * The largest accepted RSA key, as in Deno's TLS. The limit bounds the CPU time that a peer's key
 * can cost.
 */
export const MOST_RSA_BITS = 8192;
const LARGEST_EXPONENT = 2n ** 33n;

/**
 * The DigestInfo prefix that precedes the digest in an RSA signature, for each hash (RFC 8017,
 * section 9.2).
 */
const DIGEST_INFO: Readonly<Record<string, string>> = {
  sha256: "3031300d060960864801650304020105000420",
  sha384: "3041300d060960864801650304020205000430",
  sha512: "3051300d060960864801650304020305000440",
};

interface RsaKey {
  readonly modulus: bigint;
  readonly exponent: bigint;
  readonly bits: number;
}

/** Takes a SubjectPublicKeyInfo. Returns undefined for a key that is not RSA. */
export function rsaKeyOf(publicKey: Buffer): RsaKey | undefined {
  return ifDer(() => {
    const [modulus, exponent] = integerPair(keyBytes(publicKey));
    return { modulus, exponent, bits: modulus.toString(2).length };
  });
}

/**
 * Verifies an RSA-PSS or PKCS #1 v1.5 signature (RFC 8017, sections 8.1.2 and 8.2.2). A PSS salt
 * must be as long as the digest, as TLS requires.
 */
export function verifyRsa(
  { modulus, exponent, bits }: RsaKey,
  isPss: boolean,
  hash: string,
  data: Uint8Array,
  signature: Uint8Array,
): boolean {
  const size = Math.ceil(bits / 8);
  if (bits > MOST_RSA_BITS || exponent < 3n || exponent > LARGEST_EXPONENT) return false;
  if (signature.length !== size || toNumber(signature) >= modulus) return false;
  const found = power(toNumber(signature), exponent, modulus);
  const digest = digestOf(hash, data);
  // The expected message is built and compared whole, so that no padding is parsed.
  if (!isPss) {
    const tail = `00${DIGEST_INFO[hash]}${digest.toString("hex")}`;
    return found === BigInt(`0x01${tail.padStart(2 * (size - 2), "f")}`);
  }
  const digestBits = 8 * digest.length;
  const seed = toBytes(BigInt.asUintN(digestBits, found >> 8n), digest.length);
  const blockBits = bits - 1 - digestBits - 8;
  const mask = toNumber(maskOf(hash, seed, Math.ceil(blockBits / 8)));
  const block = found >> BigInt(digestBits + 8) ^ BigInt.asUintN(blockBits, mask);
  const salt = toBytes(BigInt.asUintN(digestBits, block), digest.length);
  return (found & 0xffn) === 0xbcn && block >> BigInt(digestBits) === 1n &&
    seed.equals(digestOf(hash, new Uint8Array(8), digest, salt));
}

function power(base: bigint, exponent: bigint, modulus: bigint): bigint {
  let result = 1n;
  for (; exponent > 0n; exponent >>= 1n, base = base * base % modulus) {
    if (exponent & 1n) result = result * base % modulus;
  }
  return result;
}

/** Computes the mask generation function MGF1 (RFC 8017, appendix B.2.1). */
function maskOf(hash: string, seed: Buffer, length: number): Buffer {
  const blocks = Array.from(
    { length: Math.ceil(length / seed.length) },
    (_, counter) => digestOf(hash, seed, toBytes(BigInt(counter), 4)),
  );
  return Buffer.concat(blocks).subarray(0, length);
}

function digestOf(hash: string, ...parts: readonly Uint8Array[]): Buffer {
  return createHash(hash).update(Buffer.concat(parts)).digest();
}

/** Returns the key in a SubjectPublicKeyInfo, without its algorithm. */
export function keyBytes(publicKey: Buffer): Buffer {
  const { from, to } = expect(entriesOf(publicKey)[1], BIT_STRING);
  return publicKey.subarray(from + 1, to);
}

function integerPair(der: Uint8Array): bigint[] {
  const entries = entriesOf(der).map((entry) => expect(entry, INTEGER));
  if (entries.length !== 2) throw new NotDer();
  return entries.map(({ from, to }) => toNumber(der.subarray(from, to)));
}

function entriesOf(der: Uint8Array): DerValue[] {
  const [whole] = valuesIn(der, { tag: SEQUENCE, from: 0, to: der.length });
  return valuesIn(der, expect(whole, SEQUENCE));
}

function toNumber(bytes: Uint8Array): bigint {
  return BigInt(`0x0${Buffer.from(bytes).toString("hex")}`);
}

function toBytes(number: bigint, length: number): Buffer {
  return Buffer.from(number.toString(16).padStart(2 * length, "0"), "hex");
}
