/**
 * Verifies two kinds of signature that Deno's TLS accepts but its `crypto.verify` does not: RSA
 * with keys over 4096 bits, and P-521 with SHA-256. Only public values are processed here.
 */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { type DerValue, expect, NotDer, SEQUENCE, valuesIn } from "./der.ts";

const INTEGER = 0x02;
const BIT_STRING = 0x03;

/**
 * The largest accepted RSA key, as in Deno's TLS. The limit bounds the CPU time that a peer's key
 * can cost.
 */
const MOST_RSA_BITS = 8192;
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

/** The prime, the order and the generator of P-521 (FIPS 186-4, D.1.2.5). */
const P = 2n ** 521n - 1n;
const N = 2n ** 521n - 0x5ae79787c40d069948033feb708f65a2fc44a36477663b851449048e16ec79bf7n;
const GENERATOR = Buffer.from(
  "0400c6858e06b70404e9cd9e3ecb662395b4429c648139053fb521f828af606b4d3dbaa14b5e77efe75928fe1d" +
    "c127a2ffa8de3348b3c1856a429bf97e7e31c2e5bd66011839296a789a3bc0045c8a5fb42c7d1bd998f5444957" +
    "9b446817afbd17273e662c97ee72995ef42640c550b9013fad0761353c7086a272c24088be94769fd16650",
  "hex",
);
const P521_BYTES = 66;

/** An elliptic-curve point in projective coordinates. A `z` of zero is the point at infinity. */
type Point = readonly [x: bigint, y: bigint, z: bigint];
const INFINITY: Point = [0n, 1n, 0n];

export interface RsaKey {
  readonly modulus: bigint;
  readonly exponent: bigint;
  readonly bits: number;
}

/** Extracts the RSA key from a SubjectPublicKeyInfo. Returns undefined for another kind of key. */
export function rsaKeyOf(publicKey: Buffer): RsaKey | undefined {
  try {
    const [modulus, exponent] = integerPair(keyBytes(publicKey));
    return { modulus, exponent, bits: modulus.toString(2).length };
  } catch (error) {
    if (error instanceof NotDer) return undefined;
    throw error;
  }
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

/**
 * Verifies an ECDSA signature on the curve P-521 (SEC 1, section 4.1.4). The caller must have
 * imported the key, which checks that it is on the curve.
 * @throws NotDer if the key or the signature is malformed
 */
export function verifyP521(
  publicKey: Buffer,
  hash: string,
  data: Uint8Array,
  signature: Uint8Array,
): boolean {
  const [r, s] = integerPair(signature);
  if (r === 0n || s === 0n || r >= N || s >= N) return false;
  const [generator, key] = [GENERATOR, keyBytes(publicKey)].map(pointOf);
  const inverse = power(s, N - 2n, N);
  const [u1, u2] = [toNumber(digestOf(hash, data)) * inverse % N, r * inverse % N];
  let sum = INFINITY;
  for (let bit = 520n; bit >= 0n; bit--) {
    sum = double(sum);
    if (u1 >> bit & 1n) sum = add(sum, generator);
    if (u2 >> bit & 1n) sum = add(sum, key);
  }
  const [x, , z] = sum;
  return z !== 0n && x * power(z, P - 2n, P) % P % N === r;
}

function pointOf(bytes: Buffer): Point {
  if (bytes.length !== 1 + 2 * P521_BYTES) throw new NotDer();
  const [x, y] = [bytes.subarray(1, 1 + P521_BYTES), bytes.subarray(1 + P521_BYTES)];
  return [toNumber(x), toNumber(y), 1n];
}

function double([x, y, z]: Point): Point {
  if (z === 0n) return INFINITY;
  const w = reduce(3n * (x * x - z * z));
  const s = reduce(y * z);
  const b = reduce(x * y * s);
  const h = reduce(w * w - 8n * b);
  return [reduce(2n * h * s), reduce(w * (4n * b - h) - 8n * (y * s) ** 2n), reduce(8n * s ** 3n)];
}

/**
 * Adds two elliptic-curve points in projective coordinates. The `z` coordinate of `other` must be
 * 1.
 */
function add([x, y, z]: Point, other: Point): Point {
  if (z === 0n) return other;
  const [v, u] = [reduce(other[0] * z - x), reduce(other[1] * z - y)];
  if (v === 0n) return u === 0n ? double(other) : INFINITY;
  const [cube, r] = [reduce(v ** 3n), reduce(v * v * x)];
  const a = reduce(u * u * z - cube - 2n * r);
  return [reduce(v * a), reduce(u * (r - a) - cube * y), reduce(cube * z)];
}

function reduce(number: bigint): bigint {
  const rest = number % P;
  return rest < 0n ? rest + P : rest;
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

function digestOf(hash: string, ...deps: readonly Uint8Array[]): Buffer {
  return createHash(hash).update(Buffer.concat(deps)).digest();
}

function keyBytes(publicKey: Buffer): Buffer {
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
