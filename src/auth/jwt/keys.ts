/**
 * Reads the keys that verify tokens: a secret, PEM, or a JSON Web Key Set. `--check-config` uses it
 * too, so it does not import `jose`.
 */
import { Buffer } from "node:buffer";
import { createHash, createPublicKey, type KeyObject, X509Certificate } from "node:crypto";
import { readClientTls } from "../../config/resolve/client_tls.ts";
import type { Fields } from "../../config/resolve/fields.ts";
import type { ReadFile } from "../../config/named_files.ts";
import { ALGORITHMS_BY_KEY } from "../../config/table/jwt.ts";
import { unreadable } from "../../config/walk.ts";
import type { Log } from "../../platform/log/log.ts";
import { jsonValue } from "../../platform/text/decoding.ts";
import { encodingOf, textOf } from "../../platform/text/file_text.ts";
import type { ClientTls } from "../../platform/tls/client_files.ts";

export type JwtConfiguration = Fields<"broker.auth.jwt">;

/** The maximum number of keys in a set. Issuers publish a handful. */
const MOST_KEYS = 256;

/** RFC 7518 allows no shorter RSA key, and `jose` refuses one at every check. */
const LEAST_RSA_BITS = 2_048;

export interface TokenKey {
  readonly kid: string | undefined;
  /** The key itself, without any private or descriptive member. */
  readonly jwk: Readonly<Record<string, string>>;
  /** The algorithms that the key may verify. A token never adds to them. */
  readonly algorithms: readonly string[];
  /** A short digest of the key, by which a login remembers the key that admitted it. */
  readonly digest: string;
}

/** The usable keys, of which there is at least one, or the end of a sentence that says why not. */
type KeysReading = readonly TokenKey[] | string;

export interface SkippedKey {
  /** Its place in the set, and its `kid`. */
  readonly key: string;
  /** The end of a sentence that begins with the key. */
  readonly why: string;
}

type KeySkipped = (skipped: SkippedKey) => void;

export const NOT_FOR_SIGNATURES = "is not meant for signatures";
const LONGEST_SHOWN_KID = 80;

const PUBLIC_MEMBERS = new Map<unknown, readonly string[]>([
  ["RSA", ["kty", "n", "e"]],
  ["EC", ["kty", "crv", "x", "y"]],
  ["OKP", ["kty", "crv", "x"]],
]);

const NO_USABLE_KEY = `has no public key for signatures: RSA of ${LEAST_RSA_BITS} bits or more, ` +
  "P-256, P-384, P-521 or Ed25519";

function tokenKey(jwk: TokenKey["jwk"], algorithms: readonly string[], kid?: string): TokenKey {
  const digest = createHash("sha256").update(JSON.stringify(jwk)).digest("base64url").slice(0, 12);
  return { kid, jwk, algorithms, digest };
}

/** Returns the key, or the end of a sentence that says why it cannot verify signatures. */
function publicKey(written: Record<string, unknown>): TokenKey | string {
  const { kty, crv, kid, alg, use = "sig", key_ops: operations = ["verify"] } = written;
  if (use !== "sig" || !Array.isArray(operations) || !operations.includes("verify")) {
    return NOT_FOR_SIGNATURES;
  }
  const members = PUBLIC_MEMBERS.get(kty);
  const type = kty === "RSA" ? kty : crv;
  const isKnown = typeof type === "string" && type !== "secret" &&
    Object.hasOwn(ALGORITHMS_BY_KEY, type);
  if (members === undefined || !isKnown) return "is not RSA, P-256, P-384, P-521 or Ed25519";
  const jwk: Record<string, string> = {};
  for (const name of members) {
    const value = written[name];
    if (typeof value !== "string" || !/^[\w+/-]+={0,2}$/.test(value)) {
      return `has no base64 in its member ${name}`;
    }
    // RFC 7518 asks for base64url without padding, but not every issuer follows it.
    jwk[name] = value.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  }
  try {
    const { modulusLength } = createPublicKey({ key: jwk, format: "jwk" }).asymmetricKeyDetails ??
      {};
    if (kty === "RSA" && !(modulusLength! >= LEAST_RSA_BITS)) {
      return `has fewer than ${LEAST_RSA_BITS} bits`;
    }
  } catch {
    return "is no valid key";
  }
  const algorithms = ALGORITHMS_BY_KEY[type as keyof typeof ALGORITHMS_BY_KEY]
    // Both names of the algorithm of an Ed25519 key mean the same.
    .filter((name) => alg === undefined || name === alg || type === "Ed25519");
  if (algorithms.length === 0) return "has an alg that does not fit its type";
  return tokenKey(jwk, algorithms, typeof kid === "string" ? kid : undefined);
}

function usable(written: readonly Record<string, unknown>[], skip?: KeySkipped): KeysReading {
  const found: TokenKey[] = [];
  for (const [i, each] of written.entries()) {
    const key = publicKey(each);
    const kid = typeof each.kid === "string"
      ? ` (kid ${each.kid.slice(0, LONGEST_SHOWN_KID)})`
      : "";
    if (typeof key === "string") skip?.({ key: `number ${i + 1}${kid}`.toWellFormed(), why: key });
    else found.push(key);
  }
  return found.length > 0 ? found : NO_USABLE_KEY;
}

/** Reads a parsed JSON Web Key Set. Keys that it cannot use are skipped (RFC 7517, section 5). */
export function keysOfSet(set: unknown, skip?: KeySkipped): KeysReading {
  const { keys } = Object(set);
  if (!Array.isArray(keys)) return 'is no JSON Web Key Set, which has the form {"keys": [...]}';
  if (keys.length > MOST_KEYS) return `has more than ${MOST_KEYS} keys`;
  return usable(keys.map((key) => Object(key)), skip);
}

export function logSkippedKey(log: Log, from: string, { key, why }: SkippedKey): void {
  log.warn("skipped a key for tokens", { from, key, reason: `it ${why}` });
}

/** Returns a set that `keysOfSet` reads back as the same keys. */
export function setOfKeys(keys: readonly TokenKey[]): { keys: object[] } {
  return {
    keys: keys.map(({ jwk, kid, algorithms }) => ({
      ...jwk,
      kid,
      alg: algorithms.length === 1 ? algorithms[0] : undefined,
    })),
  };
}

export function readKeySet(bytes: Uint8Array, skip?: KeySkipped): KeysReading {
  const set = jsonValue(textOf(bytes));
  return set === undefined ? "is not JSON" : keysOfSet(set, skip);
}

/** Reads public keys and certificates. A certificate only carries its key; its dates do not count. */
export function readPem(bytes: Uint8Array, skip?: KeySkipped): KeysReading {
  const text = textOf(bytes);
  if (text.includes("PRIVATE KEY-----")) {
    return "holds a private key, which belongs to the issuer alone; write its public key, as " +
      "`openssl pkey -pubout` prints it";
  }
  const blocks = [...text.matchAll(/-----BEGIN ([A-Z ]+)-----([^-]*)-----END \1-----/g)];
  if (blocks.length === 0) return "holds no public key or certificate in PEM";
  if (blocks.length > MOST_KEYS) return `has more than ${MOST_KEYS} keys`;
  const keys: Record<string, unknown>[] = [];
  for (const [i, [, label, body]] of blocks.entries()) {
    const der = Buffer.from(body.replaceAll(/\s/g, ""), "base64");
    try {
      const key: KeyObject = label === "CERTIFICATE"
        ? new X509Certificate(der).publicKey
        : createPublicKey({
          key: der,
          format: "der",
          type: label === "RSA PUBLIC KEY" ? "pkcs1" : "spki",
        });
      keys.push({ ...key.export({ format: "jwk" }) });
    } catch {
      return `has a block (number ${i + 1}) that is no readable public key or certificate`;
    }
  }
  return usable(keys, skip);
}

export function readSecret(bytes: Uint8Array, encoding: "plain" | "base64"): KeysReading {
  let secret = Buffer.from(bytes);
  const text = secret.toString("latin1");
  if (text.includes("-----BEGIN ")) {
    return "holds PEM, and whoever knows a public key could sign with it as a secret; write " +
      "public_key_file";
  }
  if (encoding === "base64") {
    const written = textOf(bytes).replaceAll(/\s/g, "");
    if (!/^[\w+/-]*={0,2}$/.test(written)) return "is not base64, which secret_encoding asks for";
    secret = Buffer.from(written, "base64");
  }
  if (secret.length === 0) return "is empty";
  return [tokenKey({ kty: "oct", k: secret.toString("base64url") }, ALGORITHMS_BY_KEY.secret)];
}

/**
 * Removes what an editor adds to a text: a byte order mark, and white space at the end. A file of
 * random bytes is left as it is, because its last byte may look like a line end. So is one in
 * Windows-1252, or in UTF-16 without a mark, because an issuer may sign with exactly these bytes.
 */
function secretInFile(bytes: Uint8Array): Uint8Array {
  const encoding = encodingOf(bytes);
  const whole = textOf(bytes);
  const lacksMark = encoding !== "UTF-8" && bytes.length <= 2 * whole.length;
  if (lacksMark) return bytes;
  const text = whole.trimEnd();
  const isText = !/[\p{Cc}\ufffd]/u.test(text.replaceAll(/\s/g, ""));
  return isText ? new TextEncoder().encode(text) : bytes;
}

export interface JwtFiles {
  /** The keys. There are none with `jwks_url`. */
  readonly keys: readonly TokenKey[];
  readonly skipped: readonly SkippedKey[];
  readonly tls: ClientTls;
}

/** @param refuse called for each problem, with the file, or undefined if it is about `secret` */
export function readJwtFiles(
  jwt: JwtConfiguration,
  readFile: ReadFile,
  refuse: (file: string | undefined, says: string) => void,
): JwtFiles {
  const tls = readClientTls(jwt, readFile, refuse);
  const skipped: SkippedKey[] = [];
  const skip = (each: SkippedKey) => skipped.push(each);
  if (jwt.jwksUrl !== undefined) return { keys: [], skipped, tls };
  const file = jwt.secretFile ?? jwt.publicKeyFile ?? jwt.jwksFile;
  let reading: KeysReading;
  try {
    const bytes = file === undefined ? new TextEncoder().encode(jwt.secret) : readFile(file);
    if (jwt.publicKeyFile !== undefined) reading = readPem(bytes, skip);
    else if (jwt.jwksFile !== undefined) reading = readKeySet(bytes, skip);
    else reading = readSecret(file ? secretInFile(bytes) : bytes, jwt.secretEncoding);
  } catch (error) {
    reading = unreadable(error);
  }
  if (typeof reading !== "string") {
    const fits = (name: string) => jwt.algorithms?.includes(name) ?? true;
    if (reading.some(({ algorithms }) => algorithms.some(fits))) {
      return { keys: reading, skipped, tls };
    }
    reading = `has no key for ${jwt.algorithms!.join(" or ")}, which algorithms asks for`;
  }
  const [first] = reading === NO_USABLE_KEY ? skipped : [];
  refuse(file, first ? `${reading}; key ${first.key} ${first.why}` : reading);
  return { keys: [], skipped, tls };
}
