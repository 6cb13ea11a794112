/** Interprets Deno's own checks of a peer's certificate. */
import { type Certificate, NAME_KIND } from "./certificate.ts";

/** An error message puts the words "the certificate" in front of this. */
export const KEY_PROOF_FAULT =
  "is not in strict DER, has a unique identifier, or does not belong to the peer's key; " +
  "give the peer a new certificate and key, made with OpenSSL for example";

/**
 * Returns true if a handshake failed because Deno could not check the peer's signature with the key
 * in its certificate. Deno says "unable to verify the first certificate", as if an authority were
 * missing. A fault of the chain has the same code, but our options keep it from ending a handshake.
 */
export function isFailedKeyProof(error: unknown): boolean {
  return (error as { code?: string } | undefined)?.code === "UNABLE_TO_VERIFY_LEAF_SIGNATURE";
}

/**
 * Returns true if Deno's refusal of a valid path counts. It compares names byte by byte, knows name
 * constraints only for hosts and addresses, and knows fewer extensions above a version 1 certificate.
 */
export function runtimeCanJudge(path: readonly Certificate[]): boolean {
  return path[0].version === 3 &&
    path.slice(1).every(({ subject, permitted, excluded }, below) =>
      subject.bytes.equals(path[below].issuer.bytes) &&
      [...permitted, ...excluded].every(({ kind }) =>
        kind === NAME_KIND.dns || kind === NAME_KIND.address
      )
    );
}
