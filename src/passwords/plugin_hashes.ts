/**
 * The password hashes that mosquitto's plugins write, besides the two of `hash.ts`:
 *
 * - `PBKDF2$<sha512 or sha256>$<iterations>$<salt>$<digest>` comes from mosquitto-go-auth.
 * - `$argon2id$v=19$m=<KiB>,t=<passes>,p=<lanes>$<salt>$<digest>` comes from mosquitto-go-auth, and
 *   from builds of mosquitto 2.1 with Argon2.
 *
 * The broker verifies these hashes and never writes one.
 */
import { Buffer } from "node:buffer";

export interface PluginHash {
  /** The parameters of `crypto.subtle.deriveBits`, with the salt. */
  readonly algorithm: { readonly name: string; readonly [parameter: string]: unknown };
  readonly digest: Uint8Array<ArrayBuffer>;
}

/** A shorter digest could be matched by guessing, and a longer one multiplies the work. */
const SHORTEST_DIGEST_BYTES = 16;
const LONGEST_DIGEST_BYTES = 128;

/** The memory that one Argon2id check may take. Two checks run at a time. */
const MOST_ARGON_KIB = 64 * 1024;

/** With the most memory, a check of this many passes takes a few seconds. */
const MOST_ARGON_PASSES = 32;

const PBKDF2 = /^PBKDF2\$sha(256|512)\$([1-9]\d{0,7})\$([\w+/]+={0,2})\$([\w+/]+={0,2})$/;
const ARGON2 = /^\$argon2id\$v=19\$m=(\d+),t=(\d+),p=(\d+)\$([\w+/]+={0,2})\$([\w+/]+={0,2})$/;

/** Returns undefined if `text` is no such hash, or if checking it would cost too much. */
export function readPluginHash(text: string, mostIterations: number): PluginHash | undefined {
  const [, bits, iterations, salt, digest] = PBKDF2.exec(text) ?? [];
  if (bits === undefined) return readArgon2(text);
  if (Number(iterations) > mostIterations) return undefined;
  const algorithm = { name: "PBKDF2", hash: `SHA-${bits}`, iterations: Number(iterations) };
  return withDigest({ ...algorithm, salt: bytesOf(salt) }, digest);
}

function readArgon2(text: string): PluginHash | undefined {
  const parts = ARGON2.exec(text);
  if (parts === null) return undefined;
  const [memory, passes, parallelism] = parts.slice(1, 4).map(Number);
  const nonce = bytesOf(parts[4]);
  // The lower bounds are those of RFC 9106, section 3.1.
  const usable = nonce.length >= 8 && passes >= 1 && passes <= MOST_ARGON_PASSES &&
    parallelism >= 1 && memory >= 8 * parallelism && memory <= MOST_ARGON_KIB;
  const algorithm = { name: "Argon2id", memory, passes, parallelism, nonce };
  return usable ? withDigest(algorithm, parts[5]) : undefined;
}

function withDigest(algorithm: PluginHash["algorithm"], text: string): PluginHash | undefined {
  const digest = bytesOf(text);
  const usable = digest.length >= SHORTEST_DIGEST_BYTES && digest.length <= LONGEST_DIGEST_BYTES;
  return usable ? { algorithm, digest } : undefined;
}

function bytesOf(base64: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(Buffer.from(base64, "base64"));
}

/** In bytes. It is 0 for a hash that needs next to none. */
export function memoryToCheck({ algorithm }: PluginHash): number {
  return algorithm.name === "Argon2id" ? 1024 * Number(algorithm.memory) : 0;
}

/** Like `memoryToCheck`, for the text of a valid hash of any form. */
export function memoryToCheckText(hash: string): number {
  return 1024 * Number(ARGON2.exec(hash)?.[1] ?? 0);
}

/** Runs off the event loop. */
export async function pluginDigest(
  { algorithm, digest }: PluginHash,
  password: Uint8Array,
): Promise<Uint8Array> {
  const format = (algorithm.name === "PBKDF2" ? "raw" : "raw-secret") as "raw";
  const bytes = password as Uint8Array<ArrayBuffer>;
  const key = await crypto.subtle.importKey(format, bytes, algorithm.name, false, ["deriveBits"]);
  return new Uint8Array(await crypto.subtle.deriveBits(algorithm, key, 8 * digest.length));
}
