/** Finds what cannot work in a listener's `client_ca_file` and `crl_file`, though both are valid. */
import type { Certificate } from "../../platform/tls/certificate.ts";
import type { DistinguishedName } from "../../platform/tls/distinguished_name.ts";
import { hasUsableKey } from "../../platform/tls/signature.ts";
import { mayIssue, ownFault } from "../../platform/tls/verifier.ts";

/** Returns a phrase that follows the file's name, if no certificate in it is fit to admit clients. */
export function authoritiesWarning(
  listed: readonly Certificate[],
  nowMs: number,
): string | undefined {
  const reasons = listed.map((each) => unfitness(each, nowMs));
  if (reasons.includes(undefined)) return undefined;
  const first = listed.length === 0
    ? "none of its certificates can be read"
    : `"${listed[0].subject.label}" ${reasons[0]}`;
  return `may admit no client: ${first}; list the version 3 certificate, with CA:TRUE, of the ` +
    "authority that signs the clients' certificates";
}

function unfitness(certificate: Certificate, nowMs: number): string | undefined {
  if (!hasUsableKey(certificate)) return "has a weak or unsupported key";
  if (certificate.version < 3) {
    return "is of X.509 version 1, so a client that presents it is refused, and only version 3 " +
      "certificates that it has signed are admitted";
  }
  if (mayIssue(certificate, true)) return undefined;
  const refused = "is not an authority, so the certificates that it has signed are refused";
  const isAdmitted = certificate.isSelfIssued &&
    ownFault(certificate, { purpose: "client", nowMs }) === undefined;
  if (!isAdmitted) return refused;
  // A certificate that names clientAuth was made for a client, and is listed for its own sake.
  if (certificate.purposes !== undefined) return undefined;
  return `${refused}, and only a client that presents this very certificate is admitted`;
}

/** Returns a phrase that follows the file's name for each revocation list of no listed authority. */
export function revocationWarnings(
  issuers: readonly DistinguishedName[],
  listed: readonly Certificate[],
): string[] {
  const unlisted = issuers.filter((issuer) =>
    !listed.some(({ subject }) => subject.equals(issuer))
  );
  return [...new Set(unlisted.map(({ label }) => label))].map((label) =>
    `has a list from "${label}", which is not in client_ca_file, so it revokes nothing unless ` +
    "that issuer is in a client's chain; use the list of a listed authority, or list the issuer"
  );
}
