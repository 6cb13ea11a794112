/**
 * A password hash in one of mosquitto's two formats:
 *
 * - `$6$<salt>$<digest>` uses one round of SHA-512 on the password followed by the salt.
 * - `$7$<iterations>$<salt>$<digest>` uses PBKDF2 with HMAC-SHA-512.
 *
 * The salt and the digest are in base64. `plugin_hashes.ts` has the formats of mosquitto's plugins.
 * No error message in this file contains any part of a hash.
 */
import { Buffer } from "node:buffer";
import { createHash, pbkdf2, pbkdf2Sync, timingSafeEqual } from "node:crypto";
import { pluginDigest, type PluginHash, readPluginHash } from "./plugin_hashes.ts";

export interface PasswordHash {
  readonly form: "sha512" | "pbkdf2";
  /** It is 1 for `sha512`. */
  readonly iterations: number;
  readonly salt: Uint8Array<ArrayBuffer>;
  readonly digest: Uint8Array<ArrayBuffer>;
}

export type ReadableHash = PasswordHash | PluginHash;

const DIGEST_BYTES = 64;

/** Mosquitto writes 12 bytes up to version 2.0, and 64 bytes in later versions. */
const SALT_BYTES: readonly number[] = [12, 64];

/** Every version of mosquitto can read 12 bytes. */
const NEW_SALT_BYTES = 12;

/** A higher number would slow down every login. */
export const NEW_ITERATIONS = 1_000;

/**
 * Checking a hash with this many takes about three seconds, and clients would time out during a
 * longer check.
 */
export const MOST_ITERATIONS = 10_000_000;

const SET_AGAIN = "set the password again with saguin --passwd add";

/** `fault` is a text for the error message that states the problem and the fix. */
export function readHash(text: string): ReadableHash | { readonly fault: string } {
  const ofPlugin = readPluginHash(text, MOST_ITERATIONS);
  if (ofPlugin !== undefined) return ofPlugin;
  if (text.startsWith("PBKDF2$")) {
    return { fault: `has a PBKDF2 hash that is damaged or has too many iterations; ${SET_AGAIN}` };
  }
  if (text.startsWith("$argon2")) {
    return { fault: `has an argon2id hash, which is not read here; ${SET_AGAIN}` };
  }
  const parts = text.split("$");
  const [before, kind] = parts;
  if (before !== "" || parts.length < 3) {
    return { fault: `has no hash where one belongs; ${SET_AGAIN}` };
  }
  if (kind === "6" && parts.length === 4) return build("sha512", 1, parts[2], parts[3]);
  if (kind === "7" && parts.length === 5) {
    const iterations = /^[1-9]\d{0,7}$/.test(parts[2]) ? Number(parts[2]) : Infinity;
    if (iterations > MOST_ITERATIONS) {
      return {
        fault: `has a hash whose iterations are not a whole number from 1 to ${MOST_ITERATIONS}; ` +
          SET_AGAIN,
      };
    }
    return build("pbkdf2", iterations, parts[3], parts[4]);
  }
  if (kind === "6" || kind === "7") {
    return { fault: `has a $${kind}$ hash that is cut or has parts too many; ${SET_AGAIN}` };
  }
  return { fault: `has a hash of a kind that is not read here, only $6$ and $7$; ${SET_AGAIN}` };
}

function build(
  form: PasswordHash["form"],
  iterations: number,
  saltText: string,
  digestText: string,
): PasswordHash | { readonly fault: string } {
  const salt = base64(saltText);
  const digest = base64(digestText);
  if (salt === undefined || !SALT_BYTES.includes(salt.length)) {
    return { fault: `has a hash whose salt is not 12 or 64 bytes in base64; ${SET_AGAIN}` };
  }
  if (digest?.length !== DIGEST_BYTES) {
    return { fault: `has a hash that is not 64 bytes in base64; ${SET_AGAIN}` };
  }
  return { form, iterations, salt, digest };
}

/** Returns undefined unless encoding the result again gives exactly the same text. */
function base64(text: string): Uint8Array<ArrayBuffer> | undefined {
  const bytes = Buffer.from(text, "base64");
  return bytes.toString("base64") === text ? new Uint8Array(bytes) : undefined;
}

export function writeHash({ form, iterations, salt, digest }: PasswordHash): string {
  const text = (bytes: Uint8Array) => Buffer.from(bytes).toString("base64");
  const rounds = form === "sha512" ? "6" : `7$${iterations}`;
  return `$${rounds}$${text(salt)}$${text(digest)}`;
}

export async function hashPassword(
  password: Uint8Array,
  iterations = NEW_ITERATIONS,
): Promise<PasswordHash> {
  const salt = crypto.getRandomValues(new Uint8Array(NEW_SALT_BYTES));
  return { form: "pbkdf2", iterations, salt, digest: await stretch(password, salt, iterations) };
}

/**
 * Hashes a password with a salt that depends only on the user name. Use it for a password that is
 * hashed again at each start. With a random salt, each restart would look like a password change.
 */
export function hashPasswordRepeatably(password: Uint8Array, user: string): PasswordHash {
  const seed = createHash("sha512").update(`saguin:${user}`).digest();
  const salt = Uint8Array.from(seed.subarray(0, NEW_SALT_BYTES));
  const digest = pbkdf2Sync(password, salt, NEW_ITERATIONS, DIGEST_BYTES, "sha512");
  return { form: "pbkdf2", iterations: NEW_ITERATIONS, salt, digest: Uint8Array.from(digest) };
}

/** Hashes off the event loop and compares in constant time. */
export async function isPassword(hash: ReadableHash, password: Uint8Array): Promise<boolean> {
  const digest = "algorithm" in hash
    ? await pluginDigest(hash, password)
    : hash.form === "sha512"
    ? await once(password, hash.salt)
    : await stretch(password, hash.salt, hash.iterations);
  return timingSafeEqual(digest, hash.digest);
}

async function once(password: Uint8Array, salt: Uint8Array): Promise<Uint8Array> {
  const salted = new Uint8Array(password.length + salt.length);
  salted.set(password);
  salted.set(salt, password.length);
  const digest = await crypto.subtle.digest("SHA-512", salted);
  salted.fill(0);
  return new Uint8Array(digest);
}

function stretch(
  password: Uint8Array,
  salt: Uint8Array,
  iterations: number,
): Promise<Uint8Array<ArrayBuffer>> {
  return new Promise((resolve, reject) => {
    pbkdf2(password, salt, iterations, DIGEST_BYTES, "sha512", (error, digest) => {
      if (error === null) resolve(new Uint8Array(digest));
      else reject(error);
    });
  });
}
