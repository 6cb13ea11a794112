/** Checks the signatures of certificates. MD5 and SHA-1 are not accepted. */
import { Buffer } from "node:buffer";
import { constants, createHash, createPublicKey, type KeyObject, verify } from "node:crypto";
import type { Certificate } from "./certificate.ts";
import { keyBytes, MOST_RSA_BITS, rsaKeyOf, verifyRsa } from "./large_keys.ts";

const FEWEST_RSA_BITS = 2048;
export const TLS_CURVES = ["prime256v1", "secp384r1", "secp521r1"];

/** The size of the largest RSA key that Deno can import. */
const MOST_IMPORTED_BITS = 4096;

interface SignatureScheme {
  readonly kind: "rsa" | "rsa-pss" | "ec" | "ed25519";
  readonly hash: string | null;
}

const RSA_PSS = "2a864886f70d01010a";

/**
 * The accepted signature algorithms of certificates, by object identifier (RFC 4055, RFC 5758 and
 * RFC 8410).
 */
const CERTIFICATE_SCHEMES = new Map<string, SignatureScheme>([
  ["2a864886f70d01010b", { kind: "rsa", hash: "sha256" }],
  ["2a864886f70d01010c", { kind: "rsa", hash: "sha384" }],
  ["2a864886f70d01010d", { kind: "rsa", hash: "sha512" }],
  ["2a8648ce3d040302", { kind: "ec", hash: "sha256" }],
  ["2a8648ce3d040303", { kind: "ec", hash: "sha384" }],
  ["2a8648ce3d040304", { kind: "ec", hash: "sha512" }],
  ["2b6570", { kind: "ed25519", hash: null }],
]);

/**
 * The hashes that are accepted in the parameters of an RSA-PSS signature, with their object
 * identifiers.
 */
const PSS_HASHES = [
  ["608648016503040201", "sha256"],
  ["608648016503040202", "sha384"],
  ["608648016503040203", "sha512"],
];

/** Returns undefined if the certificate's algorithm is weak or unknown. */
export function schemeOf({ algorithm }: Certificate): SignatureScheme | undefined {
  if (algorithm.id !== RSA_PSS) return CERTIFICATE_SCHEMES.get(algorithm.id);
  const found = PSS_HASHES.find(([id]) => algorithm.parameters.includes(Buffer.from(id, "hex")));
  return found && { kind: "rsa-pss", hash: found[1] };
}

export async function isSignedBy(
  signer: Certificate,
  { kind, hash }: SignatureScheme,
  data: Uint8Array,
  signature: Uint8Array,
): Promise<boolean> {
  const rsa = kind.startsWith("rsa") ? rsaKeyOf(signer.publicKey) : undefined;
  if (rsa !== undefined && rsa.bits > MOST_IMPORTED_BITS) {
    return verifyRsa(rsa, kind === "rsa-pss", hash!, data, signature);
  }
  const key = signingKeyOf(signer);
  const type = key?.asymmetricKeyType;
  if (key === undefined || type !== kind && !(type === "rsa" && kind === "rsa-pss")) return false;
  const library = hash === "sha256" && key.asymmetricKeyDetails?.namedCurve === "secp521r1" &&
    await import("./p521.ts");
  try {
    if (library) {
      const digest = createHash("sha256").update(data).digest();
      return library.verifyP521(keyBytes(signer.publicKey), digest, signature);
    }
    const padded = kind === "rsa-pss" &&
      { key, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_AUTO };
    return verify(hash, data, padded || key, signature);
  } catch {
    // Both verifiers throw for a malformed signature, which counts as an invalid one.
    return false;
  }
}

/** Returns false if a certificate's key is so weak or unusual that no signature by it is accepted. */
export function hasUsableKey(certificate: Certificate): boolean {
  const bits = rsaKeyOf(certificate.publicKey)?.bits;
  if (bits !== undefined) return bits >= FEWEST_RSA_BITS && bits <= MOST_RSA_BITS;
  const key = signingKeyOf(certificate);
  return key?.asymmetricKeyType === "ed25519" ||
    TLS_CURVES.includes(key?.asymmetricKeyDetails?.namedCurve ?? "");
}

function signingKeyOf({ publicKey }: Certificate): KeyObject | undefined {
  try {
    const key = createPublicKey({ key: publicKey, format: "der", type: "spki" });
    const isWeak = (key.asymmetricKeyDetails?.modulusLength ?? Infinity) < FEWEST_RSA_BITS;
    return isWeak ? undefined : key;
  } catch {
    // Deno throws for a malformed or unknown key.
    return undefined;
  }
}
